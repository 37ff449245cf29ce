"""Tries a system before its hunt, to find out what it serves and whether it is set up correctly."""
