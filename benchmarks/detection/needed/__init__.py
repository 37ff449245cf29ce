"""Checks that the simulated search needs its recipes, and the gate its cost scenarios."""
