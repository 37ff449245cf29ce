"""Chooses which run a hunt executes next, until its limits are reached."""
