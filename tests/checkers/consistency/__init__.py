"""Tests of ``checkers/consistency/``."""
