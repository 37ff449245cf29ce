"""Tests of ``harness/executing/``."""
