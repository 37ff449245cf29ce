"""Tests of ``harness/live/members/``."""
