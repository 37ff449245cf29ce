"""Nemeses: the faults of a run as data, the nodes that they hit, and how they are applied and healed."""

from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
