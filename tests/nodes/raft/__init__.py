"""Tests of ``nodes/raft/``."""
