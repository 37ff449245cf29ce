"""A second failure during recovery: a node is killed, and while it starts again, so is it or a dependency."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from msgspec.structs import replace

from nemeses import services
from nemeses.crash import NEEDS, died, evidence, observed
from nemeses.draws import Draws
from nemeses.family import BETWEEN, LIFE, Effect, Family, Parameter, Shape, Shrinking, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase
from nemeses.port import NodeState, ProcessPort
from nemeses.services import CONNECT_NS, MS, POLL_NS
from nemeses.targets import resolve
from splitbrain_io.english import duration, listing, were

NAME = "second-failure"
ITSELF = "itself"


class _Restart:
    """Restarts the ``first`` nodes, which are ``down``, and kills the ``second`` ones meanwhile."""

    def __init__(
        self, port: ProcessPort, first: Sequence[str], second: Sequence[str], down: dict[str, NodeState]
    ) -> None:
        self.struck = down
        """the states just before the second failure"""
        self.after_ns = 0
        """the time from the restart to the second failure"""
        self._port = port
        self._first = first
        self._second = second
        self._down = down

    async def run(self, peers: Sequence[str], delay_ms: int) -> None:
        """Strike ``delay_ms`` after the first attempt to connect to ``peers``. A start may wait for readiness."""
        port = self._port
        tried = await services.attempts(port, self._first, peers)
        start = partial(each, port, self._first, port.start)
        await port.at_once([start, partial(self._strike, peers, tried, delay_ms)])

    async def _strike(self, peers: Sequence[str], tried: int | None, delay_ms: int) -> None:
        port = self._port
        deadline_ns = port.now() + CONNECT_NS
        while not await self._has_restarted() and port.now() < deadline_ns:
            await port.sleep_until(port.now() + POLL_NS)
        restarted_ns = port.now()
        await services.until_connecting(port, self._first, peers, tried)
        await port.sleep_until(port.now() + delay_ms * MS)
        self.struck = await port.observe()
        self.after_ns = port.now() - restarted_ns
        await each(port, [node for node in self._second if self.struck[node].up], port.kill)

    async def _has_restarted(self) -> bool:
        states = await self._port.observe()
        return all(states[n].up and states[n].incarnation > self._down[n].incarnation for n in self._first)


@asynccontextmanager
async def applied(fault: Fault, port: ProcessPort, stream: Draws) -> AsyncIterator[Effect]:
    """Inject both failures. The second one lasts until the fault ends."""
    chosen = await resolve(fault.target, port, stream)
    before = chosen.states
    first = [node for node in chosen.nodes if before[node].up]
    peers = await services.dependencies(fault, port, chosen.nodes)
    needed = _second_targets(fault, [node for node in peers if before[node].up], stream)
    detail = {"shape": fault.shape, **chosen.detail, "services": list(chosen.nodes), "dependencies": needed}
    if not first or (fault.shape == "between" and not needed):
        idle = f"{listing(peers if first else chosen.nodes)} was already down"
        yield Effect(list(chosen.nodes), detail, {"bit": False, "idle": idle})
        return
    effect = Effect([*first, *needed], detail)
    since = port.now()
    second = needed or first
    killed = first
    try:
        await each(port, first, port.kill)
        down = await port.observe()
        killed = second
        restart = _Restart(port, first, second, down)
        await restart.run(needed or peers, int(fault.parameters["delay_ms"]))
        killed = [node for node in second if restart.struck[node].up]
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        nodes = {node: evidence(before[node], down[node]) for node in first}
        again = {node: evidence(restart.struck[node], after[node]) for node in second}
        has_restarted = any(restart.struck[node].incarnation > down[node].incarnation for node in first)
        effect.evidence = {
            "nodes": nodes,
            "second": again,
            "after_ms": restart.after_ns // MS,
            "starting": [node for node in first if restart.struck[node].starting],
            "bit": has_restarted and any(map(died, nodes.values())) and any(map(died, again.values())),
        }
    finally:
        await each(port, killed, port.start)


def _second_targets(fault: Fault, peers: list[str], stream: Draws) -> list[str]:
    """Choose the dependencies that fail second; none if the node itself does, as in a third of the random faults."""
    if fault.shape == "between":
        return peers
    return [stream.choice(peers)] if peers and fault.shape != ITSELF and stream.below(3) else []


def _pinned(fault: Fault, detail: dict[str, Any]) -> list[Fault]:
    return services.pinned(replace(fault, shape=ITSELF), detail)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    first = detail.get("services") or targets
    needed = detail.get("dependencies") or str(detail.get("others", "")).split()
    then = f"{listing(needed)} {were(needed)} killed" if needed else "killed again"
    return Phrase(listing(first) or "a node", were(first), f"killed, and {then} just after the restart")


def _observed(seen: dict[str, Any]) -> str:
    if "second" not in seen:
        return str(seen.get("idle", ""))
    when = f"{duration(seen['after_ms'] * MS)} after the restart"
    if seen["starting"]:
        when += f", before {listing(seen['starting'])} {were(seen['starting'])} ready"
    return f"{observed(seen)}; {when}, {observed({'nodes': seen['second']})}"


_DELAY = Parameter(
    "delay_ms",
    0,
    600_000,
    lambda s: s.choice((0, 0, 20, 100, 300, 1_000)),
    doc="the time from the restart to the second failure",
)

FAMILY = Family(
    NAME,
    "a node is killed, and a second failure interrupts its recovery",
    (
        Shape("one", "the second failure hits a dependency or the node itself", 1, parameters=(_DELAY,)),
        Shape(ITSELF, "the second failure hits the node itself", 1, parameters=(_DELAY,), by_name=True),
        Shape(
            "between",
            "the second failure hits the nodes in `others`",
            0,
            parameters=(_DELAY, replace(BETWEEN[0], doc="the dependencies")),
        ),
    ),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    in_turn=True,
    uses=(ProcessPort,),
    words=Words(_phrase, _observed, rank=48),
    shrinking=Shrinking(pinned=_pinned),
    evidence="both failures hit running nodes, with a restart between them",
    details="The node gets SIGKILL and restarts at once. The second SIGKILL follows without waiting for readiness, "
    "and that outage lasts until the fault ends. `second-failure:worker/db` names the dependency; otherwise "
    "dependencies are those of [`start-order`](#start-order). For a Compose service, `delay_ms` counts from its "
    "first attempt to connect to a dependency, which is awaited for up to 10 s.",
)
