"""Decides when a run's main phase and its quiet period end."""
