"""Tests of ``harness/shrinking/``."""
