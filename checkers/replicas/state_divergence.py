"""Do replicas that applied the same log have the same state? ("state-divergence")

Each node periodically logs an ``apply`` event with a log index and a hash of its state at that index. All hashes for
one index must be equal, including those from a replay after a restart. An anomaly names the first index at which two
nodes differ, the last index at which they agreed, and the entries in between.

A diverged state usually stays diverged, so each node is reported only once until it restarts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.replicas.replica_logs import KINDS, UNKNOWN, Log, Passed, Positions
from checkers.requests import named
from checkers.result import Result, partly_checked
from checkers.stepwise import Stepwise, integer, names
from splitbrain_io.english import listing

ENTRIES_MAX = 3
"""how many entries an anomaly names"""


class StateDivergence(Stepwise):
    name = "state-divergence"
    counted = ("apply",)
    summary = "Do replicas that applied the same log have the same state?"
    guarantee = "Nodes that applied the same log have the same state."
    accepts = (shared.NODES, shared.BYZANTINE)
    anomalies = Anomalies(
        AnomalyType("state-divergence", "nodes had different data at the same log index", title="divergence")
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._liars = frozenset(names(self.options, "byzantine"))
        listed = tuple(n for n in names(self.options, "nodes") if n not in self._liars)
        self._alone = len(names(self.options, "nodes")) == 1
        self._positions = Positions(listed)
        self._logs: defaultdict[str, Log] = defaultdict(Log)
        # Log index -> the first event for each distinct state hash.
        self._states: dict[int, list[TraceEvent]] = {}
        self._earlier: Passed[list[TraceEvent]] = Passed()
        self._agreed: dict[str, int] = {}  # node -> the last index at which its state matched a peer's
        self._accused: set[str] = set()
        self._reporters: set[str] = set()
        self._events = self._compared = 0

    def observe_trace(self, event: TraceEvent) -> None:
        kind, node = event.kind, event.node
        if kind == "apply":
            if node not in self._liars and "state" in event.data:
                self._apply(node, integer(event, "index"), event)
        elif kind in KINDS and node not in self._liars:
            if kind == "started":
                self._accused.discard(node)
                self._agreed.pop(node, None)
                self._positions.at[node] = 0
            self._logs[node].take(event)

    def _apply(self, node: str, index: int, event: TraceEvent) -> None:
        self._events += 1
        self._reporters.add(node)
        if index > self._positions.floor or not self._earlier.skips(index):
            variants = self._states.get(index) or self._earlier.reports.get(index)
            if variants is None:
                self._states[index] = [event]
            else:
                self._compare(node, index, variants, event)
        if self._positions.reached(node, index):
            self._forget(self._positions.floor)

    def _compare(self, node: str, index: int, variants: list[TraceEvent], event: TraceEvent) -> None:
        """Compare a node's state hash with the first hash reported for ``index``, and report each new mismatch once.

        ``variants`` holds the first event for each distinct hash seen at this index.
        """
        self._compared += 1
        state = event.data["state"]
        if variants[0].data["state"] == state:
            self._agreed[node] = index
            return
        known = any(variant.data["state"] == state for variant in variants[1:])
        if not known:
            variants.append(event)
            if node not in self._accused:
                self._diverged(index, variants[0], event)
        self._accused.add(node)

    def _forget(self, floor: int) -> None:
        self._earlier.take(self._states, floor)
        for log in self._logs.values():
            log.forget(floor)

    def _diverged(self, index: int, known: TraceEvent, event: TraceEvent) -> None:
        node, other = event.node, known.node
        since = self._agreed.get(node, 0)
        whose = f"that of {other}" if other != node else "its own before a restart"
        agreed = f"The states last agreed at index {since}" if since else "No earlier index was compared"
        details, identities = self._between(since + 1, index, node, other)
        self._report(
            self.name,
            [],
            [known.index, event.index],
            f"after applying index {index}, the state digest of {node} was {event.data['state']} (reported at "
            f"{seconds(event.time)}), but {whose} was {known.data['state']} (reported at "
            f"{seconds(known.time)}). {agreed}{details}",
            index=index,
            nodes=[other, node],
            states=[known.data["state"], event.data["state"]],
            agreed=since,
            entries=identities,
        )

    def _between(self, first: int, last: int, node: str, other: str) -> tuple[str, list[str]]:
        """Describe the log entries ``first`` to ``last`` that may have made two nodes diverge.

        Returns (text, request ids) for the entries on which the two logs differ or, if the logs match, the most
        recent entries.
        """
        own, its = self._logs[node], self._logs[other]
        differ: list[str] = []
        same: list[str] = []
        identities: list[str] = []
        for index in range(max(first, self._positions.floor + 1), last + 1):
            mine, theirs = own.value(index), its.value(index)
            if mine is UNKNOWN or theirs is UNKNOWN:
                continue
            if mine != theirs:
                differ.append(f"at index {index}, {node} had {named(mine)} and {other} had {named(theirs)}")
                identities[:0] = [mine, theirs]
            elif mine:
                same.append(f"{index} ({named(mine)})")
                identities.append(mine)
        if differ:
            ids = [i for i in dict.fromkeys(identities) if i]
            return f"; {listing(differ, ENTRIES_MAX)}", ids[:ENTRIES_MAX]
        if same:
            text = f"; both applied entry {listing(same[::-1], ENTRIES_MAX)}"
            return text, list(dict.fromkeys(identities[::-1]))[:ENTRIES_MAX]
        return "", []

    def result(self) -> Result:
        coverage = {
            "events": self._events,
            "nodes": len(self._reporters),
            "compared": self._compared,
            "anomalies": dict(sorted(self._counts.items())),
        }
        why = ""
        if not self._events:
            why = "no node reported its state (no `apply` event in the trace has a `state` field)"
        elif not self._compared and not self._alone:
            why = "no two replicas reported their state at the same index"
        return partly_checked(self._verdict(coverage, why), self._earlier.skipped)
