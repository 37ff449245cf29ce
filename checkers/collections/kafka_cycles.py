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

from checkers.collections.kafka_log import Log, Witness
from checkers.columns import FAIL, INFO, OK, Int8, Int64
from checkers.formatting import moment, who
from checkers.history import Op
from checkers.txn.cycles import search
from checkers.txn.graph import PROCESS, WR, WW, build
from checkers.txn.isolation import VARIANTS

CYCLES = tuple(kind + variant for variant in VARIANTS for kind in ("G0", "G1c"))
OUTCOMES = {"ok": OK, "fail": FAIL, "info": INFO}


class TrackedOperation(msgspec.Struct, eq=False):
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
    second sent the next message of a log. ``keys`` has the key of that message.
    """

    src: list[int]
    dst: list[int]
    cls: list[int]
    keys: list[str]

    def add(self, source: int, target: int, cls: int, key: str) -> None:
        self.src.append(source)
        self.dst.append(target)
        self.cls.append(cls)
        self.keys.append(key)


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
        self._operations: list[TrackedOperation] = []
        self._number: dict[int, int] = {}
        self._polls: list[tuple[int, str, Hashable]] = []

    def began(self, op: Op, position: int) -> None:
        self._number[op.index] = len(self._operations)
        self._operations.append(TrackedOperation(op, position, op))

    def ended(self, invoke: Op, op: Op, position: int) -> None:
        operation = self._operations[self._number[invoke.index]]
        operation.done, operation.end = op, position

    def polled(self, invoke: Op, key: str, name: Hashable) -> None:
        self._polls.append((self._number[invoke.index], key, name))

    def cycles(self, logs: Mapping[str, Log]) -> tuple[list[Cycle], dict[str, int]]:
        """Return the shortest cycles of each kind, and how many of each kind were found."""
        edges = self._edges(logs)
        if not edges.src:
            return [], {}
        src, dst = np.array(edges.src, np.int32), np.array(edges.dst, np.int32)
        graph = build(
            self._spans(), src, dst, np.array(edges.cls, np.int8), len(self._operations), process=True
        )
        found = search(graph, frozenset(CYCLES))
        keys: dict[tuple[int, int, int], str] = {}
        if found.cycles:
            for source, target, cls, key in zip(*edges, strict=True):
                keys.setdefault((source, target, cls), key)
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

    def _edges(self, logs: Mapping[str, Log]) -> Edges:
        edges = Edges([], [], [], [])
        for number, key, name in self._polls:
            send = logs[key].only_send(name)
            source = -1 if send is None or send.type == "fail" else self._number[send.invoke.index]
            # no edge if the poll ended before the send began: this is reported as unwritten-message
            if source in (-1, number) or 0 <= self._operations[number].end < self._operations[source].begin:
                continue
            edges.add(source, number, WR, key)
        for log in logs.values() if self._ww else ():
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
                    edges.add(source, before, WW, log.key)
        return edges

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
