"""Workloads: what clients do to a system, and which checkers verify the result."""

from splitbrain_loader import installations, old_imports

__path__ = installations.search_path(__name__, __path__)
old_imports.install()
