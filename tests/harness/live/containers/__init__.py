"""Tests of ``harness/live/containers/``."""
