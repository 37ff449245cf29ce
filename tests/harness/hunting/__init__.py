"""Tests of ``harness/hunting/``."""
