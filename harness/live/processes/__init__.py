"""Runs nodes as local processes."""
