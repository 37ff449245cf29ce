"""The rule that no table holds more entries than the node has a reason to keep.

A leak shows in no effect, so this rule reads private state. These limits depend on what the node has received;
the others stand beside their tables.
"""

from __future__ import annotations

from typing import Any

from nodes.design_choices import departs, unchecked
from nodes.gossip import clocks, membership
from nodes.gossip.invariants.observed import SLACK, Observed
from nodes.gossip.invariants.probes import RELAY
from nodes.gossip.log import TABLE_LIMITS as LOG_LIMITS

SPARE = 2
"""how many useless entries any table may have"""
LIMITS: dict[str, Any] = {
    "clocks": clocks.TABLE_LIMITS,
    "membership": membership.TABLE_LIMITS,
    "replica.log": LOG_LIMITS,
    "replica": dict.fromkeys(("_unsent", "_gone", "_waiting", "data._cells", "data._doomed._last")),
    "detector": dict.fromkeys(("_relays", "_nacked")),
    "": dict.fromkeys(("out._effects", "membership.news._sent", "replica.news._sent")),
}


def check_size(owner: Any, name: str, most: int) -> None:
    table: Any = getattr(owner, name, None)
    if not hasattr(table, "__len__"):
        unchecked(f"the limit of `{type(owner).__name__}.{name}` does not fit the code")
    elif len(table) > most:
        departs(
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
        (core.detector, "_relays", relays if RELAY in seen.timers else 0),  # only that timer gives up a probe
        (core.detector, "_nacked", relays),
        (replica, "_unsent", seen.written - seen.stored),
        (replica.data, "_cells", live),
        (getattr(replica.data, "_doomed", None), "_last", unarrived),
        (log, "_tombstones", kept - live),
    ]
    if log.complete:
        needed.append((replica, "_gone", unarrived))
    for owner, name, count in needed:
        check_size(owner, name, SLACK * count + SPARE)
    buffers = getattr(log, "_early", None)  # its own limit warns if it has moved
    for buffer in buffers.values() if type(buffers) is dict else ():
        if type(buffer) is dict and len(buffer) > max(early, core.config.early_updates_max):
            departs("the node buffered more updates of one writer than `early_updates_max`")
