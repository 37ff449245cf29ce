"""Tests of ``harness/running/verdict/self_checks.py``."""
