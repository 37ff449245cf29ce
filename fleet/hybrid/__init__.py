"""Hybrid coordination: every node gossips, and a few of them, the *core*, also run Raft (docs/hybrid.md).

This is the only package that composes both protocols.
"""
