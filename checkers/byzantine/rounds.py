"""Does a BFT cluster decide within a bounded number of rounds on a healthy network? ("bft-progress")

Some rounds may fail legitimately: the proposer may be Byzantine, or a member that is locked on a value may reject all
proposals until its own turn to propose. Both delays are bounded. A height that takes more than ``rounds_max`` rounds
is therefore an anomaly, unless a non-Byzantine fault was active.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checkers import options as shared
from checkers.byzantine.honest_checker import HonestChecker
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import HONESTY, away
from checkers.formatting import seconds
from checkers.honest_trace import liars
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.stepwise import integer, number, widest_span


class BftProgress(HonestChecker):
    name = "bft-progress"
    summary = "Does a BFT cluster decide within a bounded number of rounds on a healthy network?"
    guarantee = "Honest nodes decide within a few rounds once the network is stable."
    severity = Severity.LIVENESS
    accepts = (
        shared.BYZANTINE,
        Option(
            "rounds_max",
            NUMBER,
            "how many rounds a decision may take; by default, twice the number of nodes. The harness "
            "multiplies that for a simulated run whose `recovery_s` is a multiple of the system's own",
        ),
    )
    anomalies = Anomalies(
        AnomalyType(
            "too-many-rounds",
            "the nodes kept voting without reaching a decision, although the network was healthy",
        )
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._most = int(number(self.options, "rounds_max", 0))
        self._entered: dict[int, dict[int, tuple[int, int]]] = {}
        """height -> round -> time and trace index of the first event in which a member entered it; without round 0"""
        self._heights: set[int] = set()
        self._events = self._decided = self._last = 0
        self.handlers |= {"role": self._enter, "decide": self._enter}

    def _enter(self, event: TraceEvent) -> None:
        height, at = integer(event, "height"), integer(event, "round")
        self._events += 1
        self._heights.add(height)
        self._last = event.time
        if event.kind == "decide":
            self._decided = event.time
        if at > 0:
            self._entered.setdefault(height, {}).setdefault(at, (event.time, event.index))

    def violated(self) -> bool:
        """Return False: only the complete history shows which periods were free of faults."""
        return False

    def result(self) -> Result:
        self._found, self._counts = [], {}
        members = len(self.chain.keys) if self.chain is not None else 0
        most = self._most or 2 * members
        faults = [f for f in self.disturbances.faults() if HONESTY not in f.takes]
        # Nodes that stay away delay a decision no more than Byzantine ones, if the cluster tolerates them all.
        faulty = away(faults).union(self.liars, liars(self.disturbances.ops))
        until = 0 if 3 * len(faulty) < members else self._last
        disturbed = [widest_span(fault, until if fault.permanent else self._last) for fault in faults]
        longest = 0
        for height, entered in sorted(self._entered.items()):
            # fault-free period (identified by the number of earlier faults) -> the rounds entered during it
            calm: dict[int, list[int]] = {}
            for at, (time, _) in sorted(entered.items()):
                if not any(first <= time <= last for first, last in disturbed):
                    calm.setdefault(sum(first <= time for first, _ in disturbed), []).append(at)
            for rounds in calm.values():
                count = rounds[-1] - rounds[0] + 1
                longest = max(longest, count)
                if count > most:
                    (since, begin), (last, end) = entered[rounds[0]], entered[rounds[-1]]
                    self._report(
                        "too-many-rounds",
                        [],
                        [begin, end],
                        f"height {height} took {count} extra rounds between {seconds(since)} and "
                        f"{seconds(last)}, although the network was healthy; the limit is {most}",
                        height=height,
                    )
        coverage = {"events": self._events, "rounds_wasted": longest, "rounds_max": most}
        unknown = ""
        if not self._events or not members:
            unknown = "no node reported its rounds"
        elif not any(f.permanent for f in faults) and any(self._decided <= last for _, last in disturbed):
            unknown = "nothing was decided after the last fault was healed"
        slow = sum(max(entered) - min(entered) >= most for entered in self._entered.values())
        excused = slow - self._counts.get("too-many-rounds", 0)
        exemption = Exemption(excused, len(self._heights), "height", "took too many rounds during a fault")
        return with_exemptions(self._verdict(coverage, unknown), exemption)
