"""Tests of ``harness/serving/``."""
