"""The client of a fleet's notes, locks and tasks (docs/fleet.md). It needs only the standard library."""

from splitbrain_loader.names import own_packages

with own_packages():
    from fleet.client import AsyncFleet, Changes, Claim, Fleet, Note, Refused, Tasks, Unknown

__all__ = ["AsyncFleet", "Changes", "Claim", "Fleet", "Note", "Refused", "Tasks", "Unknown"]
