"""Calls the setup, drivers and checks that a user has written (docs/drivers.md)."""
