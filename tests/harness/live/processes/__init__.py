"""Tests of ``harness/live/processes/``."""
