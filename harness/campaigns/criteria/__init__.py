"""Decides whether a campaign passes, by the criteria under its key ``gate``."""
