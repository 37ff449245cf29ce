"""Tests of ``harness/live/third_party/``."""
