"""Permanent faults: plans faults that never heal, and keeps a fault's family from healing them.

If every fault heals in the end, a protocol that needs all its nodes to make progress looks correct. So a minority
stays down, never starts or stays half connected, and the remaining quorum must serve.

In a cluster of three or more nodes, at least two have no permanent fault.
"""

from __future__ import annotations

from collections.abc import Sequence

from nemeses.draws import Draws, weighted
from nemeses.fault import Fault, Target
from nemeses.types.kill import NEVER_STARTS

HALF_CONNECTED = ("one-way", "partial")
KINDS = (
    (("kill", "one"), 4),
    (("kill", NEVER_STARTS), 1),
    (("partition", "isolated-node"), 1),
    (("partition", "one-way"), 2),
    (("partition", "partial"), 1),
)
"""((family, shape), weight) of the permanent faults that are planned"""
PARTIAL_NODES_MIN = 3


def permanent_faults(
    stream: Draws,
    nodes: Sequence[str],
    count: int,
    limit_ms: int,
    led: bool,
    *,
    families: Sequence[str] = ("kill", "partition"),
    half_connected: bool = True,
    never_starts: bool = True,
) -> list[Fault]:
    """Plan ``count`` permanent faults, each on one of ``nodes``, sorted by start time.

    They start in the first three quarters of ``limit_ms``, and their effect is verified at ``limit_ms``. If the
    system has a leader (``led``), some of them hit it. ``families`` are those that the environment supports.
    ``half_connected`` allows one-way and partial partitions. ``never_starts`` allows nodes that never start; these
    are always a minority, because a new cluster may need a majority to form.
    """
    found: list[Fault] = []
    limit_ms = max(1, limit_ms)
    for node in stream.shuffle(nodes)[: max(0, count)]:
        absent = sum(fault.shape == NEVER_STARTS for fault in found)
        kinds = [
            ((family, shape), weight)
            for (family, shape), weight in KINDS
            if family in families
            if half_connected or shape not in HALF_CONNECTED
            if shape != "partial" or len(nodes) >= PARTIAL_NODES_MIN
            if shape != NEVER_STARTS or (never_starts and absent < (len(nodes) - 1) // 2)
        ]
        family, shape = weighted(stream, kinds)
        # Followers often talk only to the leader, so a partial partition of a follower might drop nothing.
        on_leader = led and shape != NEVER_STARTS and (shape == "partial" or stream.below(2) == 0)
        target: Target = "leader" if on_leader else (node,)
        found.append(
            Fault(
                start_ms=0 if shape == NEVER_STARTS else stream.between(limit_ms // 8, limit_ms * 3 // 4),
                stop_ms=limit_ms,
                family=family,
                shape="leader" if on_leader and family == "kill" else shape,
                target=target,
                parameters={"direction": stream.choice(("in", "out"))} if shape == "one-way" else {},
                permanent=True,
            )
        )
    return sorted(found, key=lambda fault: fault.start_ms)


def successive_deaths(
    stream: Draws, count: int, start_ms: int, replacement_ms: int, led: bool
) -> list[Fault]:
    """Plan ``count`` permanent kills, the first at ``start_ms``, for a system that replaces its dead members.

    Most follow once the previous member must have been replaced, and the others sooner. They hit the
    leader if the system has one (``led``), since other nodes may be mere spares.
    """
    found: list[Fault] = []
    target = "leader" if led else "one"
    for _ in range(count):
        found.append(
            Fault(
                start_ms=start_ms,
                stop_ms=start_ms + 1,
                family="kill",
                shape=target,
                target=target,
                permanent=True,
            )
        )
        start_ms += 2 + (
            replacement_ms if stream.below(3) else stream.between(replacement_ms // 4, replacement_ms)
        )
    return found
