"""Decides whether a change to a system can be merged (docs/gate.md)."""
