"""Coordination for a fleet of agents: the *board*, a replicated store of notes, tasks and leased locks."""

from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
