"""Tests of ``harness/live/faults/``."""
