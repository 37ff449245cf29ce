"""Specialized linearizability checks ("engines") that avoid a general search, mostly by assuming unique elements.

Each engine's module explains why its method is correct.
"""
