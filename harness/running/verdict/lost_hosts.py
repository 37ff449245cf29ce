"""Warns that hosts were out of reach during a run, which is a fault that no schedule has."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.declarations import Topic
from checkers.result import Result
from splitbrain_io.english import listing, were

NAME = "hosts"


def lost_hosts(hosts: Sequence[str]) -> list[Result]:
    """Return a warning that names these hosts, if there are any."""
    if not hosts:
        return []
    why = (
        f"{listing(hosts)} {were(hosts)} out of reach during the run, so a node counted as down, and was neither "
        "disturbed nor checked meanwhile; check the connection, and repeat the run"
    )
    return [Result("valid", NAME, why=why, topic=Topic.RUN)]
