"""Self-checks that the harness performs on every run.

A harness bug could fail a correct system or pass a broken one, so key facts are tracked in two independent places.
If they disagree, the run ends with a ``HarnessError`` instead of a verdict.

This module checks that operation outcomes match the replies received, that all faults were healed, and that the
checkers saw every operation and trace event. Other self-checks are in harness/running/recording/ledger.py,
checkers/runs/well_formed.py and harness/sim/frame_balance.py.
"""

from __future__ import annotations

from collections.abc import Awaitable, Mapping, Sequence
from typing import Any

from checkers.faults import CLOCK, LIFE, Fault, away, faults
from checkers.history import Op
from checkers.honest_trace import ByzantineFilter
from checkers.models import MODELS, freeze
from checkers.operations import Operation, operations
from checkers.requests import plain_name
from checkers.result import Result
from harness.errors import HarnessError
from harness.running.clients.caller import Wire, client_name
from harness.running.recording.ledger import Sink
from harness.runtime import Believe
from harness.storage.trace_file import TraceFile
from nemeses.port import ANY, Link, LinkCount, NodeState
from workloads.port import CallTimeoutError

SIGKILL = -9
OFFSET_NS_MAX = 1_000_000
RATE_PPM_MAX = 500
"""In a live run, the clock of a node without a fault may seem too fast or slow by this much, because reading it takes
time."""

UNKNOWN_CODES = frozenset({0, 13})
CUSTOM_CODES = 1000
"""Systems define their own error codes from this one on. After such an error, as after one of ``UNKNOWN_CODES``, the
request may or may not have had an effect."""


class Attempts:
    """A wrapper of the runtime that remembers the clients whose latest request has an unknown outcome."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._latest: dict[str, int] = {}
        self._open: set[str] = set()
        self.now = wire.now

    async def sleep_until(self, time_ns: int) -> None:
        await self._wire.sleep_until(time_ns)

    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]:
        return await self._noted(client, msg_id, self._wire.call(client, node, body, msg_id, timeout_ns))

    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]:
        asked = self._wire.ask_all(client, nodes, body, msg_id, timeout_ns, believe)
        return await self._noted(client, msg_id, asked)

    async def _noted(self, client: str, msg_id: int, call: Awaitable[dict[str, Any]]) -> dict[str, Any]:
        client = plain_name(client)
        if self._latest.get(client) != msg_id:
            self._latest[client] = msg_id
            self._open.discard(client)
        try:
            reply = await call
        except CallTimeoutError:
            self._open.add(client)
            raise
        if reply.get("type") != "error":
            self._open.discard(client)
        elif (code := reply.get("code")) in UNKNOWN_CODES or type(code) is not int or code >= CUSTOM_CODES:
            self._open.add(client)
        return reply

    def begin(self, client: str) -> None:
        """Reset the client's state at the start of a new operation."""
        self._open.discard(client)

    def undecided(self, client: str) -> bool:
        """Return whether the outcome of the client's latest request is unknown: an attempt at it got no definite
        answer, and no later attempt succeeded.
        """
        return client in self._open


class Outcomes:
    """A self-check on recorded operations: raises HarnessError if one is marked ``ok`` or ``fail`` although its
    request got no definite reply.

    The operations named in ``reads`` are exempt: they have no side effects, so a timeout may count as ``fail``.
    """

    def __init__(self, sink: Sink, attempts: Attempts, reads: frozenset[str]) -> None:
        self._sink = sink
        self._attempts = attempts
        self._reads = reads

    def record(self, op: Op) -> Op:
        client = client_name(op.process)
        if op.type == "invoke":
            self._attempts.begin(client)
        elif op.type != "info" and op.f not in self._reads and self._attempts.undecided(client):
            raise HarnessError(
                f"{op.f} by process {op.process} was recorded as {op.type}, but its outcome is unknown: one "
                "of its requests got no definite response"
            )
        return self._sink.record(op)


class EventCounter:
    """A trace observer that counts events, in total and by kind, to verify later that the checkers saw them all."""

    def __init__(self) -> None:
        self.events = 0
        self.kinds: dict[str, int] = {}
        self._filter = ByzantineFilter()

    def observe(self, index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        del index, time, data
        self.events += 1
        if self._filter.accepts(node, kind):
            self.kinds[kind] = self.kinds.get(kind, 0) + 1


def unhealed(
    ops: Sequence[Op],
    states: Mapping[str, NodeState],
    before: Mapping[Link, LinkCount],
    after: Mapping[Link, LinkCount],
) -> str:
    """Return an error message if a fault that is not permanent is still active after the last heal, else "".

    ``before`` and ``after`` are the per-link message counters at the start and the end of the final phase.
    """
    found = faults(ops)
    excused = away(found)
    for link in sorted(after):
        if not excused.isdisjoint(link) or (excused and link[1] == ANY):
            continue
        was = before.get(link, LinkCount())
        for what, count in (
            ("refused", after[link].refused - was.refused),
            ("altered", after[link].altered - was.altered),
        ):
            if count:
                return f"link {link[0]}>{link[1]} {what} {count} frames after the last heal"
    for node in (n for f in found if f.permanent and LIFE in f.takes for n in f.targets if states[n].up):
        return f"{node} was running, although a permanent fault should have kept it down"
    applied = [f for f in found if f.stop is not None]
    for node in sorted(states.keys() - excused):
        state = states[node]
        if state.paused:
            return f"{node} was still paused after the last heal"
        if (
            not state.up
            and not state.asleep
            and state.exit_status == SIGKILL
            and state.incarnation <= _crashed(applied, node)
        ):
            return f"{node} was not restarted after the last heal"
        if state.disk:
            return f"{node}'s disk was still faulty ({state.disk}) after the last heal"
        if state.damaged:
            return f"{node}'s data was still damaged ({state.damaged} bytes) after the last heal"
        if state.limits:
            return f"{node} still had resource limits ({state.limits}) after the last heal"
        if state.lying:
            return f"{node} was still Byzantine ({state.lying}) after the last heal"
        asked = [f.detail for f in applied if CLOCK in f.takes and node in f.targets]
        if asked and abs(state.clock_rate_ppm) > RATE_PPM_MAX:
            return f"{node}'s clock was still running {state.clock_rate_ppm} ppm fast after the last heal"
        # Clock drift leaves an offset even after it is healed, so check the offset only if there was no drift.
        drifted = any(detail.get("rate_ppm") for detail in asked)
        if asked and not drifted and abs(state.clock_offset_ns) > OFFSET_NS_MAX:
            return f"{node}'s clock was still {state.clock_offset_ns} ns off after the last heal"
    return ""


def _crashed(applied: Sequence[Fault], node: str) -> int:
    """Return the highest incarnation (process start count) of ``node`` observed during these faults, or 0."""
    seen = [
        state.get("incarnation_after", 0)
        for fault in applied
        for name, state in fault.evidence.get("nodes", {}).items()
        if name == node and isinstance(state, dict) and state.get("was_up", True)
    ]
    return max(seen, default=0)


def uncovered(results: Sequence[Result], ops: Sequence[Op]) -> str:
    """Return an error message if a checker's count of examined operations does not match the history, else ""."""
    found = operations(ops)
    for result in results:
        if result.checker not in EXPECTED or (result.verdict == "unknown" and not result.coverage):
            continue  # no expected counts for this checker, or it did not run
        expected = EXPECTED[result.checker](found, result)
        for name, count in expected.items():
            if result.coverage.get(name) != count:
                return f"{result.checker} checked {result.coverage.get(name)} of {count} {name}"
    return ""


def _linearizability(found: Sequence[Operation], result: Result) -> dict[str, int]:
    """Count the keys and operations that the linearizability checker should examine. It skips unanswered reads."""
    model = MODELS.get(str(result.coverage.get("model")))
    reads = model.reads if model is not None else frozenset()
    seen = [o for o in found if o.type != "info" or o.invoke.f not in reads]
    counts = {"operations": "ok", "crashed": "info", "failed": "fail"}
    return {
        "keys": len({freeze(o.invoke.key) for o in seen}),
        **{name: sum(o.type == kind for o in seen) for name, kind in counts.items()},
    }


def _all(found: Sequence[Operation], result: Result) -> dict[str, int]:
    del result
    return {"operations": len(found)}


def _ok(found: Sequence[Operation], result: Result) -> dict[str, int]:
    del result
    return {"operations": sum(o.type == "ok" for o in found)}


EXPECTED = {
    "linearizability": _linearizability,
    "stats": _all,
    "availability": _all,
    "progress": _all,
    "echo": _ok,
    "unique-ids": _ok,
}
"""checker -> the function that counts, from the history, what the checker must have looked at"""


def vacuous(result: Result) -> Result:
    """Downgrade a ``valid`` result to ``unknown`` if the checker examined no operations or events."""
    counts = [result.coverage[name] for name in ("operations", "events", "ops") if name in result.coverage]
    if result.verdict != "valid" or not counts or any(counts):
        return result
    return Result("unknown", result.checker, why="nothing was checked", coverage=result.coverage)


def unseen(
    tally: EventCounter, trace: TraceFile, results: Sequence[Result], counted: Mapping[str, Sequence[str]]
) -> str:
    """Return an error message if an observer or trace checker missed events of the trace file, else "".

    ``counted`` maps each trace checker to the event kinds that it should have seen.
    """
    with trace.open() as file:
        lines = sum(1 for _ in file)
    if lines != tally.events:
        return f"trace.jsonl has {lines} events, but observers saw {tally.events}"
    for result in results:
        if not counted.get(result.checker):
            continue
        seen = result.coverage.get("events")
        expected = sum(tally.kinds.get(kind, 0) for kind in counted[result.checker])
        if seen not in (0, expected):
            return f"{result.checker} saw {seen} of {expected} events"
    return ""


def raise_on(discrepancy: str) -> None:
    """Raise HarnessError if ``discrepancy``, the message returned by a self-check, is not empty."""
    if discrepancy:
        raise HarnessError(discrepancy)
