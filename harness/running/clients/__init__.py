"""Sends the requests of a run's clients."""
