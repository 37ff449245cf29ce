"""Fault types that register themselves: each file here defines a ``FAMILY``. CONTRIBUTING.md shows how to add one."""
