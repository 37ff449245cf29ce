"""Refutes a pause or a crash whose target has responded to a request that was sent after the fault began."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any, Protocol

from checkers.history import NEMESIS, Op
from nemeses.family import EXECUTION, LIFE, not_felt
from splitbrain_io.english import listing

ESCAPED = (
    "{} responded while {}, so its server is no process that Splitbrain can signal; make the node's command run the "
    "server itself, or use --env docker"
)


class Watch(Protocol):
    """Watches nodes that are paused or down (harness/live/members/escapes.py)."""

    def responders(self, served: Container[str]) -> list[str]: ...
    def close(self) -> None: ...


class Refutation:
    """The nodes that have escaped a fault. ``correct`` is complete once ``watching`` has ended."""

    def __init__(self, cluster: object, takes: Sequence[str]) -> None:
        self._watch = getattr(cluster, "watch", None)  # no simulated node can escape
        self._takes = takes
        self._responders: list[str] = []

    @contextmanager
    def watching(self, targets: Sequence[str], ops: Sequence[Op]) -> Iterator[None]:
        """Watch the targets while the fault is in force. ``ops`` is the history, which grows meanwhile."""
        if self._watch is None or {LIFE, EXECUTION}.isdisjoint(self._takes):
            yield
            return
        first = len(ops)
        watch: Watch = self._watch(targets, are_paused=LIFE not in self._takes)
        with closing(watch):
            yield
            self._responders = watch.responders(served_at(ops[first:]))

    def correct(self, evidence: dict[str, Any]) -> dict[str, Any]:
        if not self._responders:
            return evidence
        why = ESCAPED.format(listing(self._responders), "down" if LIFE in self._takes else "paused")
        return not_felt({**evidence, "responded": self._responders}, why)


def served_at(ops: Sequence[Op]) -> set[str]:
    """Return the nodes that have served an operation which both begins and ends within ``ops``."""
    invoked = set()
    nodes: set[str] = set()
    for op in ops:
        if op.type == "invoke":
            invoked.add(op.process)
        elif op.type == "ok" and op.process != NEMESIS and op.process in invoked and op.node:
            nodes.update(op.responders or [op.node])
    return nodes
