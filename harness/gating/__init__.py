"""Decides whether a change to a protocol can be merged (docs/gate.md)."""
