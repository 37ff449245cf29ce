"""Checkers of liveness: something good must happen once nodes are healthy (docs/liveness.md)."""
