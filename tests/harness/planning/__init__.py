"""Tests of ``harness/planning/``."""
