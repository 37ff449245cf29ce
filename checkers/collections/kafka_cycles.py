"""Finds dependency cycles among operations on Kafka-style logs.

A poll depends on the send of each message it returns (a wr edge). With the option ``ww_deps``, a send also depends on
the previous send to the same log (a ww edge). Cycles are named as in checkers/txn/isolation.py: G1c has a wr edge, G0
has none. The suffixes ``-process`` and ``-realtime`` mark cycles that include a process-order or real-time edge.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import NamedTuple

import msgspec
import numpy as np

from checkers.collections.kafka_log import Log, Polled, Witness
from checkers.columns import FAIL, INFO, OK, Int8, Int64
from checkers.formatting import moment, who
from checkers.history import Op
from checkers.txn.cycles import search
from checkers.txn.graph import PROCESS, WR, WW, build
from checkers.txn.isolation import VARIANTS

CYCLES = tuple(kind + variant for variant in VARIANTS for kind in ("G0", "G1c"))
OUTCOMES = {"ok": OK, "fail": FAIL, "info": INFO}


class TrackedOperation(msgspec.Struct, eq=False, gc=False):
    """An operation with its start and end positions in the history. ``end`` is -1 until it completes."""

    invoke: Op
    begin: int
    done: Op
    end: int = -1


class Spans(NamedTuple):
    """The start, end, outcome and process of every operation, as parallel arrays for checkers/txn/graph.py."""

    begin: Int64
    end: Int64
    outcome: Int8
    process: Int64

    def __len__(self) -> int:
        return len(self.begin)


class Edges(NamedTuple):
    """Edges of the graph, each from operation ``src`` to operation ``dst``.

    ``cls`` says why the first precedes the second. WR: the second polled a message that the first had sent. WW: the
    second sent the next message of a log. ``log`` is the index of that message's log.
    """

    src: Int64
    dst: Int64
    cls: Int64
    log: Int64


class Cycle(NamedTuple):
    name: str
    by: list[Witness]
    text: str


class Precedence:
    """The dependency graph of send and poll operations.

    A poll depends on the send of each message that it returns. If ``ww`` is true, a send also depends on the send of
    the previous message in the same log.
    """

    def __init__(self, *, ww: bool) -> None:
        self._ww = ww
        self._may_have_cycles = ww
        """Otherwise all edges lead forward in time, with sends placed at their start and polls at their end."""
        self._operations: list[TrackedOperation] = []
        self._number: dict[int, int] = {}
        self._messages: list[Polled] = []
        self._pollers: list[int] = []
        self._poll_sizes: list[int] = []
        self._polled: list[int] = []
        """the numbers of the messages that each of ``_pollers`` got, ``_poll_sizes`` at a time"""

    def began(self, op: Op, position: int) -> None:
        self._number[op.index] = len(self._operations)
        self._operations.append(TrackedOperation(op, position, op))

    def ended(self, invoke: Op, op: Op, position: int) -> None:
        operation = self._operations[self._number[invoke.index]]
        operation.done, operation.end = op, position

    def message(self, key: str, name: Hashable) -> Polled:
        """Number a message for ``polled``."""
        self._messages.append(message := Polled(key, name, len(self._messages)))
        return message

    def polled(self, invoke: Op, numbers: list[int], *, also_sent: bool) -> None:
        """Add the messages that a completed operation has polled."""
        self._may_have_cycles |= also_sent
        self._pollers.append(self._number[invoke.index])
        self._poll_sizes.append(len(numbers))
        self._polled += numbers

    def cycles(self, logs: Mapping[str, Log]) -> tuple[list[Cycle], dict[str, int]]:
        """Return the shortest cycles of each kind, and how many of each kind were found."""
        if not self._may_have_cycles:
            return [], {}
        spans = self._spans()
        edges = Edges(*np.hstack((self._polls_of_sends(logs, spans), self._consecutive_sends(logs))))
        if not len(edges.src):
            return [], {}
        src, dst = edges.src.astype(np.int32), edges.dst.astype(np.int32)
        graph = build(spans, src, dst, edges.cls.astype(np.int8), len(self._operations), process=True)
        found = search(graph, frozenset(CYCLES))
        keys: dict[tuple[int, int, int], str] = {}
        if found.cycles:
            names = list(logs)
            for source, target, cls, log in zip(*(column.tolist() for column in edges), strict=True):
                keys.setdefault((source, target, cls), names[log])
        cycles: list[Cycle] = []
        for cycle in found.cycles:
            by = [self._witness(edge[0]) for edge in cycle.edges]
            words = [self._explain_edge(*edge, keys.get(edge, "")) for edge in cycle.edges]
            cycles.append(Cycle(cycle.name, by, "; ".join(words) + ": these dependencies form a cycle"))
        return cycles, dict(found.counts)

    def _spans(self) -> Spans:
        processes: dict[int | str, int] = {}
        for operation in self._operations:
            processes.setdefault(operation.invoke.process, len(processes))
        return Spans(
            np.array([d.begin for d in self._operations], np.int64),
            np.array([d.end for d in self._operations], np.int64),
            np.array([OUTCOMES.get(d.done.type, INFO) for d in self._operations], np.uint8),
            np.array([processes[d.invoke.process] for d in self._operations], np.int64),
        )

    def _witness(self, number: int) -> Witness:
        return Witness(self._operations[number].invoke, self._operations[number].done)

    def _describe(self, number: int) -> str:
        done = self._operations[number].done
        return f"{who(done)} at {moment(done)}" + (f" (op {done.index})" if done.time else "")

    def _polls_of_sends(self, logs: Mapping[str, Log], spans: Spans) -> Edges:
        places = {key: place for place, key in enumerate(logs)}
        sends = (logs[message.key].only_send(message.name) for message in self._messages)
        senders = [
            -1 if send is None or send.type == "fail" else self._number[send.invoke.index] for send in sends
        ]
        polled = np.array(self._polled, np.int64)
        src = np.array(senders, np.int64)[polled]
        dst = np.repeat(np.array(self._pollers, np.int64), np.array(self._poll_sizes, np.int64))
        log = np.array([places[message.key] for message in self._messages], np.int64)[polled]
        # no edge if the poll ended before the send began: this is reported as unwritten-message
        kept = (src != -1) & (src != dst) & (spans.end[dst] >= spans.begin[src])
        return Edges(src[kept], dst[kept], np.full(np.count_nonzero(kept), WR), log[kept])

    def _consecutive_sends(self, logs: Mapping[str, Log]) -> Edges:
        edges = []
        for place, log in enumerate(logs.values()) if self._ww else ():
            before = -1
            for offset in sorted(log.at):
                sends = (log.only_send(name) for name in log.at[offset])
                sent_by = [
                    self._number[s.invoke.index] for s in sends if s and (s.type == "ok" or s.confirmed)
                ]
                if not sent_by:
                    continue
                source, before = before, sent_by[0]
                if source not in (-1, before):
                    edges.append((source, before, WW, place))
        return Edges(*np.array(edges, np.int64).reshape(-1, 4).T)

    def _explain_edge(self, source: int, target: int, cls: int, key: str) -> str:
        one, two = self._describe(source), self._describe(target)
        if cls == WR:
            return f"{two} polled what {one} sent to key {key}"
        if cls == WW:
            return f"{one} sent a message to key {key} and {two} sent the next message to that key"
        return (
            f"{one} came before {two} in the same process"
            if cls == PROCESS
            else f"{one} had ended before {two} began"
        )
