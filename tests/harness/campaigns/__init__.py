"""Tests of ``harness/campaigns/``."""
