"""Tests of ``nodes/bft/``."""
