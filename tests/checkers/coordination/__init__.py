"""Tests of ``checkers/coordination/``."""
