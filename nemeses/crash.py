"""Code shared by the ``kill`` and ``power-loss`` faults, which crash nodes and later restart them.

To confirm the crash, each node's start count and exit status are recorded before the fault and before the restart.
Nodes that were already down are recorded as such.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from nemeses.draws import Draws, weighted
from nemeses.family import (
    BRIEF,
    LIFE,
    PAIR,
    STABILITY,
    Applied,
    Effect,
    Shape,
    Slot,
    each,
    linger,
    not_felt,
    on_new_leader,
)
from nemeses.fault import Fault, Target
from nemeses.phrases import of_nodes
from nemeses.port import NodeState, ProcessPort
from nemeses.targets import resolve
from splitbrain_io.english import listing

Strike = Callable[[Any, str], Awaitable[None]]
"""(port, node) -> brings the node down. The port has the interfaces that the fault uses"""
NEEDS = (LIFE, STABILITY)
"""a kill has an observable effect only on a node that no other fault has brought down (``Family.needs``)"""
NO_FILES = (
    "{} had written nothing in the data directory while serving, so the power loss was only a kill; keep data in "
    "$SPLITBRAIN_DATA and inject the fault after some writes, or use `kill` for a node without files"
)


def crashing(strike: Strike, *, needs_files: bool = False) -> Applied:
    """Return a fault context manager that crashes each target with ``strike(port, node)`` and restarts it on exit.

    With ``needs_files``, the fault takes effect only on a node that has written to its data directory while
    it served, in this or an earlier incarnation.
    """

    @asynccontextmanager
    async def applied(fault: Fault, port: ProcessPort, stream: Draws) -> AsyncIterator[Effect]:
        chosen = await resolve(fault.target, port, stream)
        before = chosen.states
        effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail})
        since = port.now()
        to_start = restarted(fault, chosen.nodes, before)
        try:
            await each(port, [n for n in chosen.nodes if before[n].up], partial(strike, port))
            # Keep the others down too, even if the fault that stopped them ends first.
            await each(port, [n for n in to_start if not before[n].up], port.kill)
            yield effect
            await linger(fault, port, since)
            after = await port.observe()
            nodes = {n: evidence(before[n], after[n]) for n in chosen.nodes}
            kept_down = fault.permanent and not any(after[n].up for n in chosen.nodes)
            effect.evidence = {"nodes": nodes, "bit": kept_down or any(map(died, nodes.values()))}
            dead = [n for n in chosen.nodes if died(nodes[n])]
            if needs_files and dead and not any(after[n].has_written for n in dead):
                effect.evidence = not_felt(effect.evidence, NO_FILES.format(listing(dead)))
        finally:
            await each(port, to_start, port.start)

    return applied


def restarted(fault: Fault, nodes: Sequence[str], before: Mapping[str, NodeState]) -> list[str]:
    """Return the nodes to start when a crash ends.

    A node that was down although the fault waited for all restarts has ended for good. To start it would hide that.
    """
    return [node for node in nodes if before[node].up or not fault.waits_for_service]


def evidence(before: NodeState, after: NodeState) -> dict[str, Any]:
    """Return a node's process state before and during a crash fault, as evidence of its effect."""
    return {
        "was_up": before.up,
        "incarnation_before": before.incarnation,
        "incarnation_after": after.incarnation,
        "exit_status": after.exit_status,
        "up": after.up,
        "lost_bytes": after.lost_bytes - before.lost_bytes,
    }


def died(node: dict[str, Any]) -> bool:
    """Return whether a node's entry in a fault's evidence shows that the node died during the fault."""
    gone = node.get("up") is False and node.get("exit_status") is not None
    return bool(node.get("was_up")) and (
        gone or node.get("incarnation_after", 0) > node.get("incarnation_before", 0)
    )


def observed(evidence: dict[str, Any]) -> str:
    """Describe for the report whether and how each targeted node died."""
    parts = []
    for name, node in of_nodes(evidence):
        if not died(node):
            parts.append(f"{name} was {'still up' if node.get('up') else 'already down'}")
            continue
        lost = node.get("lost_bytes", 0)
        ended = _ended(node.get("exit_status"))
        parts.append(f"{name} went down{ended}" + (f", {lost:,} unsynced bytes lost" if lost else ""))
        if node.get("up") is True:
            parts[-1] += ", but was running again before the fault ended"
    return "; ".join(parts)


def _ended(status: Any) -> str:
    """Describe an exit status; a negative one is the number of a signal."""
    if not isinstance(status, int):
        return ""
    return f" (signal {-status})" if status < 0 else f" (exit status {status})"


ROLLING_OF_TWO = 5
"""the weight of ``rolling`` in a two-node cluster, where only it exposes writes that one node accepted alone"""
CATCH_UP_MS = 20
"""longest time in which the first node of two may catch up before the other one fails"""


def rolling(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan a rolling restart: one crash per node, in random order and without overlap.

    In a two-node cluster, the second node crashes right after the first restarts, to expose unreplicated writes.
    """
    pulse = max(50, slot.length_ms // len(slot.nodes))
    gap = pulse // 5 if len(slot.nodes) > PAIR else slot.stream.between(1, CATCH_UP_MS)
    return [
        Fault(
            start_ms=slot.start_ms + i * (pulse + gap),
            stop_ms=slot.start_ms + i * (pulse + gap) + pulse,
            family=family,
            shape=shape.name,
            target=(node,),
        )
        for i, node in enumerate(slot.stream.shuffle(slot.nodes))
    ]


CRASHES = 6
"""the number of crashes in one crash loop"""


def _crash_loop(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan a series of crashes, each followed by an immediate restart, as under a supervisor.

    The nodes are back before the others have noticed, so they rejoin the very election, round or snapshot transfer in
    which they crashed. Longer outages never test this part of recovery.
    """
    draws, start, crashes = slot.stream, slot.start_ms, []
    target: Target = weighted(draws, shape.targets)
    if target == "one":
        target = (draws.choice(slot.nodes),)
    for _ in range(CRASHES):
        stop = start + draws.between(1, max(1, slot.recovery_ms // 20))
        crashes.append(Fault(start_ms=start, stop_ms=stop, family=family, shape=shape.name, target=target))
        start = stop + draws.between(1, max(1, slot.recovery_ms // 2))
    return crashes


def _kill_leader(family: str) -> Callable[[Slot], Fault]:
    # Crash the leader to force an election. The crash lasts only 60 ms, less than any election, because the
    # follow-up fault on the new leader is armed only after this one ends.
    def prelude(slot: Slot) -> Fault:
        return Fault(
            start_ms=slot.start_ms,
            stop_ms=slot.start_ms + 60,
            family=family,
            shape="leader",
            target="leader",
        )

    return prelude


# target name -> (description, whether a majority of the nodes stays up)
_TEXTS: dict[str, tuple[str, bool]] = {
    "one": ("one random node", True),
    "minority": ("a minority of the nodes", True),
    "majority": ("a majority of the nodes", False),
    "all": ("all nodes at once", False),
    "leader": ("the leader", True),
    "followers": ("all nodes except the leader", False),
    "random": ("a random number of nodes", False),
}


def shapes(weights: dict[str, int], family: str, percent: tuple[int, int]) -> tuple[Shape, ...]:
    """Build the fault variants shared by kill, power-loss and pause.

    ``weights`` maps variant names to relative frequencies. ``percent`` is the (min, max) duration, as a percentage of
    the interval between faults; it applies only to variants that leave a majority running.
    """
    made = [
        Shape(
            name,
            text,
            weights[name],
            ((name, 1),),
            percent=percent if leaves else BRIEF,
        )
        for name, (text, leaves) in _TEXTS.items()
    ]
    if "rolling" in weights:
        text = "one node after another"
        made.append(Shape("rolling", text, weights["rolling"], series=rolling, weight_of_two=ROLLING_OF_TWO))
    if "new-leader" in weights:
        series = on_new_leader(_kill_leader(family))
        text = "a leader just after its election"
        made.append(
            Shape("new-leader", text, weights["new-leader"], (("leader", 1),), succession=True, series=series)
        )
    if "crash-loop" in weights:
        text = "the same nodes crash six times in quick succession, which exposes state loss during recovery"
        targets = (("one", 2), ("minority", 2), ("majority", 1))
        made.append(
            Shape("crash-loop", text, weights["crash-loop"], targets, by_name=True, series=_crash_loop)
        )
    made.append(Shape("explicit", "the named nodes", 0))
    return tuple(made)
