"""The rule that no table holds more entries than the node has a reason to keep.

A leak shows in no effect, so this rule reads private state. It uses only sizes, and skips a table that has moved.
"""

from __future__ import annotations

from collections.abc import Sized
from typing import Any

from nodes.gossip import clocks
from nodes.gossip.invariants.observed import SLACK, Observed

SPARE = 2
"""how many useless entries any table may have"""


def check_size(owner: Any, name: str, most: int) -> None:
    table = getattr(owner, name, None)
    if isinstance(table, Sized) and len(table) > most:
        raise AssertionError(
            f"the table `{type(owner).__name__}.{name}` had {len(table)} entries; expected at most {most}"
        )


def check_tables(seen: Observed, *, relays: int, unarrived: int, early: int) -> None:
    """Check the sizes after a probe period.

    ``relays`` counts recent probes for other nodes, ``unarrived`` the references to overwritten updates that the
    node lacks, and ``early`` the updates that its log has without their group.
    """
    core, replica, log = seen.core, seen.core.replica, seen.core.replica.log
    live, kept = len(seen.logged.live), log.size
    needed = [
        (core.detector, "_relays", relays),
        (core.detector, "_nacked", relays),
        (replica, "_unsent", seen.written - seen.stored),
        (replica.data, "_cells", live),
        (getattr(replica.data, "_doomed", None), "_last", unarrived),
        (log, "_partners", kept),
        (log, "_tombstones", kept - live),
    ]
    if log.complete:
        needed.append((replica, "_gone", unarrived))
    for owner, name, count in needed:
        check_size(owner, name, SLACK * count + SPARE)
    check_size(core.clocks, "_asked", clocks.ASKED_MAX + SPARE)
    check_size(core.clocks, "_heard", clocks.HEARD_MAX + SPARE)
    buffers = getattr(log, "_early", None)
    for buffer in buffers.values() if type(buffers) is dict else ():
        if type(buffer) is dict and len(buffer) > max(early, core.config.early_updates_max):
            raise AssertionError("the node buffered more updates of one writer than `early_updates_max`")
