"""Decides whether the simulated runs have exercised a change."""
