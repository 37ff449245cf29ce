"""Workloads: what clients do to a system, and which checkers verify the result."""

from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
