"""Tests of ``harness/comparing/``."""
