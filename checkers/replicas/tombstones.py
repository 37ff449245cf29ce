"""Do nodes eventually garbage-collect their tombstones? ("tombstones")

A member keeps a tombstone for each remove until no peer can bring the element back. It then drops the tombstone and
logs a ``forgot`` event (nodes/README.md). All tombstones must be gone once the cluster has spent ``settle_s`` with
all members up, no updates and no faults. Any that remains is a memory leak, reported as ``kept-tombstone``.

There are two exceptions. A tombstone may stay if the remove is its writer's latest update (update ids are
``writer:number``), because the writer's next update will name it as its predecessor. Tombstones from before a restart
are ignored, because the disk may have lost them.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType, Evidence
from checkers.formatting import seconds
from checkers.liveness.quorums import ENDS
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, not_checked
from checkers.stepwise import SECOND, FaultAware, names
from splitbrain_io.english import count, listing

SETTLE_S = 10.0
SHOWN_MAX = 5


class _Member(msgspec.Struct):
    """A member's tombstones since its last start.

    - ``removes``: remove id -> the trace index at which the member stored the tombstone.
    - ``newest``: originating replica -> the highest update sequence number received from it.
    """

    removes: dict[str, int] = {}
    newest: dict[str, int] = {}
    since: int = 0
    until: int | None = None


class Tombstones(FaultAware):
    name = "tombstones"
    summary = "Do nodes eventually garbage-collect their tombstones?"
    guarantee = "Nodes eventually drop the tombstones of removed elements."
    accepts = (
        shared.SETTLE_S.using("the time allowed for dropping tombstones", SETTLE_S),
        shared.NODES,
        shared.BYZANTINE,
    )
    anomalies = Anomalies(
        AnomalyType(
            "kept-tombstone",
            "a node kept a tombstone that no node needed any more",
            evidence=Evidence.OMISSION,
        )
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(self.option("settle_s") * SECOND)
        self._members: dict[str, _Member] = {}
        self._removes: set[str] = set()
        self._changed = 0
        self._at_rest: tuple[int, dict[str, _Member], int] | None = None
        """when the last period of ``settle_s`` without updates ended, and the members and ``_changed`` until then"""

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        kind, node = event.kind, event.node
        if kind == "started":
            self._members[node] = _Member(since=event.time)
        elif node in self._members and kind in ENDS:
            self._members[node].until = event.time
        elif kind == "member" and event.data.get("state") == "left" and event.data.get("member") == node:
            self._members.setdefault(node, _Member()).until = event.time
        elif kind in ("update", "learned", "forgot") and node not in self._liars:
            self._on_update(self._members.setdefault(node, _Member()), event)

    def _on_update(self, member: _Member, event: TraceEvent) -> None:
        name = str(event.data.get("id"))
        if event.kind == "forgot":
            member.removes.pop(name, None)
            return
        if event.time - self._changed >= self._settle:
            self._at_rest = event.time, deepcopy(self._members), self._changed
        self._changed = max(self._changed, event.time)
        origin, _, text = name.rpartition(":")
        if text.isdecimal():
            member.newest[origin] = max(int(text), member.newest.get(origin, 0))
        if event.data.get("f") == "remove":
            self._removes.add(name)
        elif event.kind == "update":
            # The id of a remove that was lost in a power failure can be reused for another kind of update.
            self._removes.discard(name)
        if name in self._removes:
            member.removes[name] = event.index

    def result(self) -> Result:
        end = self._last_op or self._last_event  # events after the last op come from shutting the run down
        if (
            self._at_rest is not None and self._at_rest[0] >= end and self._last_op
        ):  # the probe ended the rest
            _, self._members, self._changed = self._at_rest
        spans = self._nemesis.spans(end)
        calm = max(self._changed, spans[-1][1] if spans else 0)
        coverage = {"removes": len(self._removes), "members": len(self._members)}
        if not self._last_op and not self._last_event:
            return Result("unknown", self.name, why="the history and the trace are both empty")
        why = self._why_unjudged(calm, end)
        if why:
            return not_checked(self.name, why, coverage)
        found = [a for node in sorted(self._members) if (a := self._kept(node, calm, end)) is not None]
        return self._verdict(coverage, "", found)

    def _why_unjudged(self, calm: int, end: int) -> str:
        """Return why tombstone collection cannot be checked in this run, or "" if it can."""
        if not self._removes:
            return "nothing was removed"
        if end - calm < self._settle:
            return (
                f"the history ends less than {seconds(self._settle)} after the last fault and the last change"
            )
        there = [
            node
            for node, member in self._members.items()
            if member.since <= end - self._settle and (member.until is None or member.until > end)
        ]
        absent = sorted({*names(self.options, "nodes"), *self._members}.difference(there))
        return f"{listing(absent, 4)} did not stay up throughout the final settling period" if absent else ""

    def _kept(self, node: str, calm: int, end: int) -> Anomaly | None:
        member = self._members[node]
        kept = []
        for name, event in member.removes.items():
            origin, _, text = name.rpartition(":")
            if text.isdecimal() and int(text) < member.newest.get(origin, 0):
                kept.append((event, name))
        if not kept or node in self._liars:
            return None
        text = (
            f"at the end of the run ({seconds(end)}), {node} still kept tombstones for "
            f"{count(len(kept), 'remove')} ({listing([name for _, name in kept], 4)}), although there had "
            f"been no updates or faults since {seconds(calm)}"
        )
        events = sorted(event for event, _ in kept[:SHOWN_MAX])
        return Anomaly("kept-tombstone", [], events, text, {"member": node, "removes": len(kept)})
