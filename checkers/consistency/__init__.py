"""Checkers of consistency models that are weaker than linearizability, and of invariants of transactions."""
