"""Checkers of coordination services: locks, leases, watches."""
