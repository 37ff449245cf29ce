"""Checks the lists of members that nodes return to clients, for the checker "membership"."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

from checkers.faults import FINAL, phase_of
from checkers.formatting import moment, who
from checkers.history import Op
from checkers.result import Anomaly
from checkers.stepwise import KEPT_MAX
from splitbrain_io.english import listing

ALIVE, SUSPECT = "alive", "suspect"
HINT = "If the lists need not be accurate, pass --promise skip=membership"


class MemberLists:
    """Keeps each node's last final read, and the first read that had each member as alive."""

    ANOMALY = "wrong-member-list"

    def __init__(self) -> None:
        self.final_since = -1
        """the time at which the final phase began; -1 if it has not"""
        self._final: dict[str, Op] = {}
        self._first_alive: dict[str, Op] = {}

    def observe(self, op: Op) -> None:
        """Add an op. Only reads that map names to states count, so other workloads' reads are ignored."""
        if phase_of(op) == FINAL:
            self.final_since = op.time
        if op.type != "ok" or op.f != "read" or op.key is not None or not isinstance(op.value, dict):
            return
        if not all(isinstance(state, str) for state in op.value.values()):
            return
        for member, state in op.value.items():
            if state == ALIVE:
                self._first_alive.setdefault(member, op)
        if self.final_since >= 0 and op.node is not None:
            self._final[op.node] = op

    def anomalies(self, nodes: Container[str], running: Mapping[str, Sequence[str]]) -> list[Anomaly]:
        """Return the wrong lists. ``running`` maps a node to the members that its final read must list."""
        wrong = [
            (read, f"had {member} as alive, but the cluster has no such node")
            for member, read in self._first_alive.items()
            if member not in nodes
        ]
        for node, read in sorted(self._final.items()):
            states = {node: ALIVE, **read.value}  # a node need not list itself
            if lacking := [
                name for name in running.get(node, ()) if states.get(name) not in (ALIVE, SUSPECT)
            ]:
                text = f"did not have {listing(lacking)} as alive or suspect, contrary to the trace"
                wrong.append((read, text))
        return [
            Anomaly(
                self.ANOMALY,
                [read.index],
                [],
                f"the list that {who(read)} read at {moment(read)} {text}. {HINT}",
            )
            for read, text in wrong[:KEPT_MAX]
        ]
