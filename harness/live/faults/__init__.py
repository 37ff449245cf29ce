"""Fault injection on real machines, mostly as shell scripts run through ``Remote`` in containers or on hosts."""
