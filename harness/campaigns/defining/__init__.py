"""Reads a campaign file, and expands it into runs."""
