"""Tests of ``checkers/runs/``."""
