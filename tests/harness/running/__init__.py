"""Tests of ``harness/running/``."""
