"""Tests of ``harness/``."""
