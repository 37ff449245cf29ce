"""Tests of ``checkers/collections/``."""
