"""Self-checks that the harness performs on every run.

A harness bug could fail a correct system or pass a broken one, so key facts are tracked in two independent places.
If they disagree, the run ends with a ``HarnessError`` instead of a verdict.

This module checks that operation outcomes match the replies received, that all faults were healed, and that the
checkers saw every operation and trace event. Other self-checks are in checkers/runs/well_formed.py,
harness/running/recording/history_checksums.py and harness/sim/frame_balance.py.
"""

from __future__ import annotations

from collections.abc import Awaitable, Coroutine, Mapping, Sequence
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
from harness.running.recording.history_checksums import Sink
from harness.runtime import Believe
from harness.storage.trace_file import TraceFile
from nemeses.port import ANY, Link, LinkCount, NodeState
from workloads.port import CallTimeoutError

SIGKILL = -9
"""A process that was killed by SIGKILL has this exit status."""
OFFSET_NS_MAX = 1_000_000
"""A healed clock may seem to be this far off, because reading a real clock takes time."""
RATE_PPM_MAX = 500
"""A healed clock may seem to run this much too fast or too slow, because reading a real clock takes time."""

UNKNOWN_CODES = frozenset({0, 13})
"""These are Maelstrom's error codes for a timeout and for a crash, which leave a request's outcome unknown."""
CUSTOM_CODES = 1000
"""Systems define their own error codes from this one on. After such an error, as after one of ``UNKNOWN_CODES``, the
request may or may not have had an effect."""


class Attempts:
    """A wrapper of the runtime that remembers the clients whose latest request has an unknown outcome."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._latest_msg_id: dict[str, int] = {}
        self._undecided_clients: set[str] = set()
        self.now = wire.now

    async def sleep_until(self, time_ns: int) -> None:
        await self._wire.sleep_until(time_ns)

    async def call(
        self, client: str, node: str, body: dict[str, Any], msg_id: int, timeout_ns: int
    ) -> dict[str, Any]:
        return await self._note_outcome(
            client, msg_id, self._wire.call(client, node, body, msg_id, timeout_ns)
        )

    def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> Coroutine[Any, Any, dict[str, Any]]:
        asked = self._wire.ask_all(client, nodes, body, msg_id, timeout_ns, believe)
        return self._note_outcome(client, msg_id, asked)

    async def _note_outcome(
        self, client: str, msg_id: int, call: Awaitable[dict[str, Any]]
    ) -> dict[str, Any]:
        """Await a request's reply, and note whether the outcome of the request is now known."""
        client = plain_name(client)
        if self._latest_msg_id.get(client) != msg_id:
            self._latest_msg_id[client] = msg_id
            self._undecided_clients.discard(client)
        try:
            reply = await call
        except CallTimeoutError:
            self._undecided_clients.add(client)
            raise
        if reply.get("type") != "error":
            self._undecided_clients.discard(client)
            return reply
        code = reply.get("code")
        if code in UNKNOWN_CODES or type(code) is not int or code >= CUSTOM_CODES:
            self._undecided_clients.add(client)
        return reply

    def begin(self, client: str) -> None:
        """Reset the client's state at the start of a new operation."""
        self._undecided_clients.discard(client)

    def undecided(self, client: str) -> bool:
        """Return whether the outcome of the client's latest request is unknown: an attempt at it got no definite
        answer, and no later attempt succeeded.
        """
        return client in self._undecided_clients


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
    recorded = faults(ops)
    excused = away(recorded)  # These nodes are meant to stay away.
    problem = _faulty_link(before, after, excused)
    if problem:
        return problem
    for fault in recorded:
        kills_its_targets = LIFE in fault.takes
        if fault.permanent and kills_its_targets:
            for node in fault.targets:
                if states[node].up:
                    return f"{node} was running, although a permanent fault should have kept it down"
    ended = [fault for fault in recorded if fault.stop is not None]
    for node in sorted(states.keys() - excused):
        problem = _faulty_node(node, states[node], ended) or _faulty_clock(node, states[node], ended)
        if problem:
            return problem
    return ""


def _faulty_link(
    before: Mapping[Link, LinkCount], after: Mapping[Link, LinkCount], excused: frozenset[str]
) -> str:
    """Describe a link that refused or altered frames in the final phase, unless it may lead to an excused node."""
    for link in sorted(after):
        source, destination = link
        # The destination ``ANY`` stands for all receivers, which include the excused nodes.
        if source in excused or destination in excused or (excused and destination == ANY):
            continue
        earlier = before.get(link, LinkCount())
        refused = after[link].refused - earlier.refused
        if refused:
            return f"link {source}>{destination} refused {refused} frames after the last heal"
        altered = after[link].altered - earlier.altered
        if altered:
            return f"link {source}>{destination} altered {altered} frames after the last heal"
    return ""


def _faulty_node(node: str, state: NodeState, ended: Sequence[Fault]) -> str:
    """Describe a fault that is still in effect on the node's process or disk, or return ""."""
    if state.paused:
        return f"{node} was still paused after the last heal"
    is_killed = not state.up and not state.asleep and state.exit_status == SIGKILL
    # Blame the faults only if they observed this process. A later process was killed by something else.
    if is_killed and state.incarnation <= _last_incarnation(ended, node):
        return f"{node} was not restarted after the last heal"
    if state.disk:
        return f"{node}'s disk was still faulty ({state.disk}) after the last heal"
    if state.damaged:
        return f"{node}'s data was still damaged ({state.damaged} bytes) after the last heal"
    if state.limits:
        return f"{node} still had resource limits ({state.limits}) after the last heal"
    if state.lying:
        return f"{node} was still Byzantine ({state.lying}) after the last heal"
    return ""


def _faulty_clock(node: str, state: NodeState, ended: Sequence[Fault]) -> str:
    """Describe a clock fault that is still in effect on the node, or return ""."""
    clock_faults = [fault for fault in ended if CLOCK in fault.takes and node in fault.targets]
    if not clock_faults:
        return ""
    if abs(state.clock_rate_ppm) > RATE_PPM_MAX:
        return f"{node}'s clock was still running {state.clock_rate_ppm} ppm fast after the last heal"
    # Clock drift leaves an offset even after it is healed, so check the offset only if there was no drift.
    drifted = any(fault.detail.get("rate_ppm") for fault in clock_faults)
    if not drifted and abs(state.clock_offset_ns) > OFFSET_NS_MAX:
        return f"{node}'s clock was still {state.clock_offset_ns} ns off after the last heal"
    return ""


def _last_incarnation(ended: Sequence[Fault], node: str) -> int:
    """Return the highest incarnation (process start count) of ``node`` observed during these faults, or 0."""
    incarnations = []
    for fault in ended:
        observed = fault.evidence.get("nodes", {}).get(node)
        if not isinstance(observed, dict):
            continue
        # A fault cannot have killed a node that was already down. Not every fault type records whether it was.
        was_up_before_fault = observed.get("was_up", True)
        if was_up_before_fault:
            incarnations.append(observed.get("incarnation_after", 0))
    return max(incarnations, default=0)


def uncovered(results: Sequence[Result], ops: Sequence[Op]) -> str:
    """Return an error message if a checker's count of examined operations does not match the history, else ""."""
    paired = operations(ops)
    for result in results:
        did_not_run = result.verdict == "unknown" and not result.coverage
        if did_not_run or result.checker not in EXPECTED:
            continue
        expected = EXPECTED[result.checker](paired, result)
        for name, count in expected.items():
            if result.coverage.get(name) != count:
                return f"{result.checker} checked {result.coverage.get(name)} of {count} {name}"
    return ""


def _linearizability_counts(paired: Sequence[Operation], result: Result) -> dict[str, int]:
    """Count the keys and operations that the linearizability checker should examine. It skips unanswered reads."""
    model = MODELS.get(str(result.coverage.get("model")))
    reads = model.reads if model is not None else frozenset()
    seen = [operation for operation in paired if operation.type != "info" or operation.invoke.f not in reads]
    return {
        "keys": len({freeze(operation.invoke.key) for operation in seen}),
        "operations": sum(operation.type == "ok" for operation in seen),
        "crashed": sum(operation.type == "info" for operation in seen),
        "failed": sum(operation.type == "fail" for operation in seen),
    }


def _all_operations(paired: Sequence[Operation], result: Result) -> dict[str, int]:
    del result
    return {"operations": len(paired)}


def _ok_operations(paired: Sequence[Operation], result: Result) -> dict[str, int]:
    del result
    return {"operations": sum(operation.type == "ok" for operation in paired)}


EXPECTED = {
    "linearizability": _linearizability_counts,
    "stats": _all_operations,
    "availability": _all_operations,
    "progress": _all_operations,
    "echo": _ok_operations,
    "unique-ids": _ok_operations,
}
"""For each of these checkers, a function counts in the history what the checker must have examined."""


def unseen(
    counter: EventCounter, trace: TraceFile, results: Sequence[Result], counted: Mapping[str, Sequence[str]]
) -> str:
    """Return an error message if an observer or trace checker missed events of the trace file, else "".

    ``counted`` maps each trace checker to the event kinds that it should have seen.
    """
    with trace.open() as file:
        lines = sum(1 for _ in file)
    if lines != counter.events:
        return f"trace.jsonl has {lines} events, but observers saw {counter.events}"
    for result in results:
        if not counted.get(result.checker):
            continue
        seen = result.coverage.get("events")
        expected = sum(counter.kinds.get(kind, 0) for kind in counted[result.checker])
        # A checker may find no event that it can use, but then it must not pass.
        has_abstained = seen == 0 and result.verdict == "unknown"
        if seen != expected and not has_abstained:
            return f"{result.checker} saw {seen} of {expected} events"
    return ""


def raise_on(discrepancy: str) -> None:
    """Raise HarnessError if ``discrepancy``, the message returned by a self-check, is not empty."""
    if discrepancy:
        raise HarnessError(discrepancy)
