"""Tests of ``checkers/liveness/``."""
