"""Measures how long a system takes to recover from a fault, before its runs are planned."""
