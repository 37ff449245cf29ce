"""Tests of ``harness/failures/``."""
