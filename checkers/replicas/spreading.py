"""How quickly does an update reach every node? ("spreading")

A member logs an ``update`` event when it accepts a client's update, and each other member logs ``learned`` on
receiving it (nodes/README.md). The time between the two events is the *lag*. Since faults can delay an update
arbitrarily, only the longest fault-free part of the lag is checked. If that exceeds ``max_convergence_s``, the
checker reports ``too-late``.

An update that never reaches some member is counted but is not an anomaly, because a newer write may have superseded
it. The "convergence" and "crdt" checkers detect missing data from clients' reads.

For the report's chart, ``coverage["curve"]`` groups updates into time buckets and gives each bucket's median lag
(``half_ms``) and maximum lag (``all_ms``).
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import PROBE, away
from checkers.formatting import quantiles_ms, seconds
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Result, Tolerated
from checkers.scope import tolerating
from checkers.stepwise import MS, SECOND, FaultAware, names, number

CHANGES = frozenset({"add", "broadcast", "remove", "write"})
POINTS = 240
"""into how many stretches of time the result's ``curve`` divides a run, at most"""


class _Update(msgspec.Struct, gc=False):
    """An update that some member lacks. ``holders`` has a bit for each member that has it."""

    time: int
    event: int
    holders: int
    origin: int


class Spreading(FaultAware):
    """The checker stores each update until all members have it, plus a few bytes per measured delay."""

    name = "spreading"
    summary = "How quickly does an update reach every node?"
    guarantee = "Once a node accepts an update, the update reaches all other nodes within the time limit."
    severity = Severity.LIVENESS
    accepts = (shared.MAX_CONVERGENCE_S, shared.NODES, shared.BYZANTINE)
    anomalies = Anomalies(AnomalyType("too-late", "the nodes took longer to converge than allowed"))

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        bound = self.options.get("max_convergence_s")
        self._bound = None if bound is None else int(number(self.options, "max_convergence_s", 0) * SECOND)
        self._places: dict[str, int] = {}  # node -> its number, in the order of appearance
        for node in names(self.options, "nodes"):
            if node not in self._liars:
                self._place(node)
        self._everybody = (1 << len(self._places)) - 1
        self._open: dict[str, _Update] = {}
        self._lags: list[tuple[int, int, int, int, int, int]] = []
        """for each update and each member that learned it: when it was accepted and when learned, in ns, the indexes
        of these two events, the member's number and that of the update's origin
        """
        self._updates = 0
        # ``_asked``: a client invoked some operation. ``_changed``: a client's update succeeded.
        self._asked = self._changed = False

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee with its time limit. Without a limit, nothing can be too late."""
        bound = options.get("max_convergence_s")
        if bound is None:
            return "The replication lag is only measured. The option `max_convergence_s` sets a limit."
        return f"While no fault is active, an update that reaches a node does so within {bound:g} s."

    def _place(self, node: str) -> int:
        return self._places.setdefault(node, len(self._places))

    def observe(self, op: Op) -> None:
        if not self._nemesis.observe(op):
            self._asked = True
            self._changed = self._changed or (op.type == "ok" and op.f in CHANGES)

    def observe_trace(self, event: TraceEvent) -> None:
        if event.kind not in ("update", "learned") or event.node in self._liars:
            return
        name, place = str(event.data.get("id")), self._place(event.node)
        if event.kind == "update":
            self._updates += 1
            self._open[name] = _Update(event.time, event.index, 1 << place, place)
            return
        update = self._open.get(name)
        if update is None or update.holders >> place & 1:
            return  # already counted: the member is receiving this update a second time
        update.holders |= 1 << place
        self._lags.append(
            (update.time, max(event.time, update.time), update.event, event.index, place, update.origin)
        )
        if update.holders & self._everybody == self._everybody > 0:
            del self._open[name]

    # --- computing the result -----------------------------------------------------------------------------

    def result(self) -> Result:
        taken, learned = [lag[0] for lag in self._lags], [lag[1] for lag in self._lags]
        nodes, gone, end = list(self._places), away(self._nemesis.faults()), max(learned, default=0)
        # A permanent fault delays only the updates from and to the nodes that it keeps away.
        calm = {True: _Calm(self._nemesis.spans(end, among=())), False: _Calm(self._nemesis.spans(end))}
        waits = [
            calm[gone.isdisjoint((nodes[origin], nodes[place]))].longest(first, last)
            for first, last, _, _, place, origin in self._lags
        ]
        self._forget_probe()
        missing = sum((self._everybody & ~update.holders).bit_count() for update in self._open.values())
        coverage: dict[str, Any] = {
            "updates": self._updates,
            "learned": len(taken),
            "never_learned": missing,
            "lag_ms": quantiles_ms([last - first for first, last in zip(taken, learned, strict=True)]),
            "lag_without_faults_ms": quantiles_ms(waits),
            "curve": _curve(taken, learned),
        }
        late = [i for i, wait in enumerate(waits) if self._bound is not None and wait > self._bound]
        self._found, self._counts = [], {}
        for i in sorted(late, key=lambda i: -waits[i]):
            self._late(i, waits[i])
        slow = sum(self._bound is not None and last - first > self._bound for first, last, *_ in self._lags)
        exemption = Exemption(slow - len(late), len(taken), "update receipt", "late while a fault was active")
        result = self._verdict(coverage, self._unknown(spread=bool(taken)))
        return with_exemptions(tolerating(result, self._never_learned(gone)), exemption)

    def _forget_probe(self) -> None:
        """Leave out the probe's updates that are still on their way, because the run ends right after them."""
        began = next((op.value["sent"] for op in self._nemesis.ops if op.f == PROBE), math.inf)
        earlier = {name: update for name, update in self._open.items() if update.time < began}
        self._updates -= len(self._open) - len(earlier)
        self._open = earlier

    def _never_learned(self, gone: frozenset[str]) -> Tolerated:
        """Describe the updates that some member never reported, other than the members that are ``gone``."""
        remaining = self._everybody & ~sum(1 << at for node, at in self._places.items() if node in gone)
        count = sum(bool(remaining & ~update.holders) for update in self._open.values())
        what = "an update was not seen to reach every node, which alone does not prove a loss"
        return Tolerated("never-learned", count, what)

    def _unknown(self, *, spread: bool) -> str:
        """Return why the verdict must be unknown, or "" if there is no such reason. A run with only reads gives "".

        ``spread`` says whether any update reached a second member.
        """
        if not self._asked and not self._updates:
            return "no operations were invoked"
        if self._changed and not self._updates:
            return "clients made changes, but the trace has no update events"
        alone = len(self._places) < 2
        return "" if spread or alone or not self._updates else "no update reached a second node"

    def _late(self, number: int, wait: int) -> None:
        taken, learned, update, event, place, _ = self._lags[number]
        assert self._bound is not None
        node = next(name for name, at in self._places.items() if at == place)
        self._report(
            "too-late",
            [],
            [update, event],
            f"an update accepted at {seconds(taken)} did not reach {node} until {seconds(learned)}. No fault "
            f"was active for {seconds(wait)} of that time; the limit is {seconds(self._bound)}",
        )


class _Calm:
    """An index of the fault-free intervals of a run."""

    def __init__(self, spans: list[tuple[int, int]]) -> None:
        self._spans = spans
        self._ends = [last for _, last in self._spans]

    def longest(self, first: int, last: int) -> int:
        """Return the length of the longest fault-free interval between the times ``first`` and ``last``."""
        longest, since = 0, first
        for at in range(bisect_right(self._ends, first), len(self._spans)):
            start, stop = self._spans[at]
            if start >= last:
                break
            longest, since = max(longest, start - since), stop
        return max(longest, last - since)


def _curve(taken: Sequence[int], learned: Sequence[int]) -> list[dict[str, float]]:
    """Return the median and maximum propagation delay per time bucket, omitting buckets without updates."""
    if not taken:
        return []
    begin = min(taken)
    length = (max(taken) - begin) // POINTS + 1
    lags: dict[int, list[int]] = {}
    for first, last in zip(taken, learned, strict=True):
        lags.setdefault((first - begin) // length, []).append(last - first)
    points = []
    for stretch, found in sorted(lags.items()):
        found.sort()
        points.append(
            {
                "at_ns": begin + stretch * length + length // 2,
                "half_ms": found[(len(found) - 1) // 2] / MS,
                "all_ms": found[-1] / MS,
            }
        )
    return points
