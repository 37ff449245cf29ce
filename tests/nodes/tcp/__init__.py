"""Tests of ``nodes/tcp/``."""
