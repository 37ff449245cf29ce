"""Sums up a finished run in a journal entry, and totals such entries."""
