"""Tests of ``harness/diagnosis/``."""
