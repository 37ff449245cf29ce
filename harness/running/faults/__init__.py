"""Injects a run's faults, and records their effects."""
