"""Runs nodes in Docker containers."""
