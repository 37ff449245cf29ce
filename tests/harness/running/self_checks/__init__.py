"""Tests of ``harness/running/self_checks/``."""
