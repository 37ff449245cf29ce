"""Executes short simulated runs in batches, and measures what they reach."""
