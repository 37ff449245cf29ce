"""Upgrades and rollbacks: nodes are killed, and start again with their data on another version of the protocol.

A node keeps that version after the fault, also when other faults restart it. So the faults of a run depend on one
another, and ``rollout`` plans them all at once.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any, NamedTuple, Protocol

from nemeses import crash
from nemeses.draws import Draws, weighted
from nemeses.family import BRIEF, LIFE, PAIR, Effect, Family, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, of_nodes
from nemeses.port import ProcessPort
from nemeses.targets import resolve
from splitbrain_io.english import listing, were

NAME = "upgrade"
OLD, NEW = "old", "new"
"""the version on which the nodes start, and the run's own"""
ROLLING, CANARY, ALL, ROLLBACK = "rolling", "canary", "all", "rollback"
WAVES_MAX = 7
"""a larger cluster changes several nodes at a time"""
FIRST_PERCENT, LAST_PERCENT = 10, 85
"""the part of the main phase in which versions change"""


class UpgradePort(ProcessPort, Protocol):
    """Runs two versions of a system. It also sets ``NodeState.version``."""

    @property
    def versions(self) -> Mapping[str, str]:
        """``OLD`` and ``NEW`` -> the version's name in reports."""
        ...

    async def install(self, node: str, version: str) -> None:
        """Make the node run ``OLD`` or ``NEW`` from its next start on."""
        ...


class Step(NamedTuple):
    """Nodes that change their version together, by the variant ``shape``."""

    shape: str
    nodes: Sequence[str]


def destination(fault: Fault) -> str:
    """Return the version on which a fault starts its nodes."""
    return OLD if fault.shape == ROLLBACK else NEW


@asynccontextmanager
async def applied(fault: Fault, port: UpgradePort, stream: Draws) -> AsyncIterator[Effect]:
    """Kill the targets, and start them on the fault's version. It took effect if a node's version changed."""
    version = destination(fault)
    chosen = await resolve(fault.target, port, stream)
    before, since = chosen.states, port.now()
    detail = {"shape": fault.shape, **chosen.detail, "to": version, "versions": dict(port.versions)}
    effect = Effect(list(chosen.nodes), detail)
    try:
        await each(port, chosen.nodes, lambda node: port.install(node, version))
        await each(port, chosen.nodes, port.kill)
        yield effect
        await linger(fault, port, since)
        down = await port.observe()
    finally:
        await each(port, chosen.nodes, port.start)
    after = await port.observe()
    nodes = {
        node: {
            **crash.evidence(before[node], down[node]),
            "version_before": before[node].version,
            "version_after": after[node].version,
            "up_after": after[node].up,
        }
        for node in chosen.nodes
    }
    effect.evidence = {"nodes": nodes, "bit": any(map(_changed, nodes.values()))}


def _changed(node: Mapping[str, Any]) -> bool:
    return node.get("version_before") != node.get("version_after")


def rollout(
    shapes: Sequence[str],
    nodes: Sequence[str],
    limit_ms: int,
    recovery_ms: int,
    stream: Draws,
    *,
    spares: Sequence[str] = (),
) -> list[Fault]:
    """Plan a run's upgrades by one of the variants ``shapes``, spread over the first ``limit_ms`` of the run.

    Each of the ``spares`` changes its version together with one of the ``nodes``.
    """
    shape = weighted(stream, [(one.name, one.weight) for one in FAMILY.shapes if one.name in shapes])
    order, size = stream.shuffle(nodes), -(-len(nodes) // WAVES_MAX)
    waves = [list(order[first : first + size]) for first in range(0, len(order), size)]
    for spare in spares:
        stream.choice(waves).append(spare)
    forward = weighted(stream, ((ROLLING, 3), (CANARY, 2), (ALL, 1))) if shape == ROLLBACK else shape
    if forward == CANARY:
        waves = waves[: stream.between(1, max(1, len(waves) - 1))]
    everybody = [node for wave in waves for node in wave]
    steps = [(forward, wave) for wave in ([everybody] if forward == ALL else waves)]
    if shape == ROLLBACK:
        back = stream.shuffle(waves)[: max(stream.between(1, len(waves)) for _ in range(2))]
        steps += [(ROLLBACK, wave) for wave in (back if stream.below(4) else [everybody])]
    ordered = [Step(name, [node for node in (*nodes, *spares) if node in wave]) for name, wave in steps]
    return spread(ordered, limit_ms, recovery_ms, stream)


def spread(steps: Sequence[Step], limit_ms: int, recovery_ms: int, stream: Draws) -> list[Fault]:
    """Make a fault of each step, within the first ``limit_ms`` of a run. A canary is left half of that time."""
    first_ms = limit_ms * FIRST_PERCENT // 100
    last_ms = limit_ms // 2 if steps[-1].shape == CANARY else limit_ms * LAST_PERCENT // 100
    gap_ms = max(2, (last_ms - first_ms) // len(steps))
    faults = []
    for number, (name, wave) in enumerate(steps):
        start = first_ms + number * gap_ms + stream.below(gap_ms // 2)
        # Some nodes are back before the others have noticed, and some only after a failover.
        down_ms = stream.between(1, max(1, min(gap_ms // 2, 2 * recovery_ms) >> stream.below(4)))
        target = tuple(wave)
        faults.append(Fault(start_ms=start, stop_ms=start + down_ms, family=NAME, shape=name, target=target))
    return faults


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    names = detail.get("versions") or {}
    old, new = names.get(OLD, "the old version"), names.get(NEW, "the new version")
    if detail.get("to") == OLD:
        verb, change = "rolled back", f"from {new} to {old}"
    else:
        verb, change = "upgraded", f"from {old} to {new}"
    return Phrase(listing(targets) or "a node", were(targets), f"{verb} {change}")


def _observed(evidence: dict[str, Any]) -> str:
    parts = []
    for name, node in of_nodes(evidence):
        version = f"the {node.get('version_after')} version"
        if _changed(node):
            parts.append(f"{name} {'started' if node.get('up_after') else 'failed to stay up'} on {version}")
        elif node.get("up_after"):
            parts.append(f"{name} stayed on {version}")
        else:
            parts.append(f"{name} stayed down until after this fault")
    return "; ".join(parts)


FAMILY = Family(
    NAME,
    "nodes are restarted with their data on another version",
    (
        Shape(ROLLING, "all nodes are upgraded, one after another", 3, percent=BRIEF),
        Shape(
            CANARY, "some nodes are upgraded, and the cluster stays mixed", 2, nodes_min=PAIR, percent=BRIEF
        ),
        Shape(ALL, "all nodes are upgraded at once", 1, (("all", 1),), percent=BRIEF),
        Shape(ROLLBACK, "upgraded nodes return to the old version, one by one or at once", 6, percent=BRIEF),
    ),
    applied,
    takes=(LIFE,),
    needs=crash.NEEDS,
    in_turn=True,
    uses=(UpgradePort,),
    is_timed=False,
    words=Words(_phrase, _observed, rank=52),
    evidence="a node started on the other version",
    details="Needs `upgrade_from` (`--upgrade-from REF`), the version on which the nodes start. A node is killed "
    "(a third-party one is stopped gracefully), "
    "and starts on the other version when the fault ends. If another fault keeps it down, it does so at its next "
    "start, which does not count as an effect. It keeps that version until the next `upgrade` fault. In a "
    "schedule, `rollback` moves its targets to the old version, and every other variant to the new one. In a "
    "[Compose stack](upgrades.md#compose-stacks), the services that differ get new containers.",
)
