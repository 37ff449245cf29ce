"""Tests of ``checkers/replicas/``."""
