"""Tests of ``harness/live/hosts/``."""
