"""Validation of the required fields of Raft trace events."""

from __future__ import annotations

from checkers.history import MalformedHistoryError
from checkers.honest_trace import LYING
from checkers.record import TraceEvent
from checkers.replicas.replica_logs import entries_of
from checkers.stepwise import integer

INTEGERS: dict[str, tuple[tuple[str, int], ...]] = {
    "started": (("term", 0), ("last_index", 0), ("last_term", 0)),
    "role": (("term", 0),),
    "vote": (("term", 0),),
    "append": (("index", 1),),
    "truncate": (("after", 0),),
    "snapshot": (("last_index", 1), ("last_term", 1)),
    "commit": (("index", 1), ("term", 0)),
    "apply": (("index", 0),),
    "members": (("index", 0),),
    "synced": (("events", 0),),
    "killed": (),
    "power_lost": (),
    LYING: (),
}
"""kind -> its integer fields, each with the smallest allowed value"""


def expect(event: TraceEvent) -> None:
    """Raise MalformedHistoryError if the event lacks a field that its kind requires."""
    kind, data = event.kind, event.data
    for name, least in INTEGERS[kind]:
        if integer(event, name) < least:
            raise _malformed(event, f"`{name}` to be at least {least}")
    if kind == "append":
        entries_of(event)
    elif kind == "members":
        voters = data.get("voters")
        if not isinstance(voters, list) or not all(isinstance(voter, str) for voter in voters):
            raise _malformed(event, f"`voters` to be a list of node names, got {voters!r}")
    elif kind in ("vote", "started"):
        voted = data.get("for" if kind == "vote" else "vote")
        if not isinstance(voted, str) and (kind == "vote" or voted is not None):
            raise _malformed(event, f"the vote to be a node name, got {voted!r}")


def _malformed(event: TraceEvent, expected: str) -> MalformedHistoryError:
    return MalformedHistoryError(
        f"trace event {event.index}: {event.kind} of {event.node}: expected {expected}"
    )
