"""Protocols and faults from other packages work like the project's own."""
