"""Executes the gate's own runs on real clusters, and reads what they have shown."""
