"""Tests of ``harness/inspecting/``."""
