"""Tests of ``harness/live/remote/``."""
