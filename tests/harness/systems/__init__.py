"""Tests of ``harness/systems/``."""
