"""Tests of ``checkers/txn/``."""
