"""Does every acknowledged element of a set or broadcast become visible and stay visible? ("set-full")

Modelled on Jepsen's checker of that name. An element is *known* once its ``add`` (or ``broadcast``) is acknowledged
or a read returns it. In a linearizable set, every later read must contain it. In an eventually consistent set, only
the final reads must. Outcomes of an element:

| outcome | meaning |
|---|---|
| stable | the last reads have it; *stale* if an earlier one lacked it although it was known |
| lost | acknowledged, and missing from the last reads |
| unacknowledged-divergence | known only from a read, and missing from the last reads of some nodes |
| undurable-read | known only from a read, and missing from the last reads of all nodes |
| resurrected | read after its removal without being re-added (if eventually consistent: by a final read) |
| never-read | not known, or nothing was read afterwards |
| unexpected | read before any add of it had begun; failed adds do not count |
| duplicated | twice in one read |

``visible_after_ms``: quantiles of the time from when an element was known to the last read that lacked it.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

import numpy as np
from msgspec.structs import replace

from checkers import options as shared
from checkers.collections import set_explanations
from checkers.collections.set_columns import NEVER, REMOVES, Sets
from checkers.collections.set_explanations import ADDS, UNACKNOWLEDGED, UNDURABLE
from checkers.columns import Int64, columnar
from checkers.declarations import (
    Anomalies,
    AnomalyType,
    Detects,
    Evidence,
    Extent,
    Requires,
    Severity,
    option_value,
)
from checkers.formatting import quantiles_ms
from checkers.operations import Operation
from checkers.record import Record
from checkers.result import Result
from checkers.running import KEPT_MAX, Findings, conclude
from checkers.scope import tolerating


class SetFull:
    name = "set-full"
    detects = Detects(lost_writes=4)
    functions = ADDS | REMOVES | {"read"}
    summary = "Does every acknowledged element of a set or broadcast become visible and stay visible?"
    guarantee = "Every acknowledged element is visible to every later read."
    initial_state = "empty"
    requires = Requires(whole_reads=True)
    accepts = (
        shared.LINEARIZABLE.using(
            "whether every read must be up to date, and not only the final reads", False
        ),
        shared.UNACKNOWLEDGED_CONVERGE,
        shared.FINAL_FROM,
        shared.PREFILLED.using("whether a set starts with the unknown elements of its first read", False),
    )
    anomalies = Anomalies(
        AnomalyType(
            "lost",
            "acknowledged elements are missing from the final reads",
            evidence=Evidence.LOST_WRITE,
            extent=Extent.ELEMENTS,
        ),
        AnomalyType(
            "stale",
            "acknowledged elements were temporarily missing from reads",
            evidence=Evidence.MISSED_WRITE,
        ),
        AnomalyType(
            "resurrected", "an element was present after its removal", evidence=Evidence.RESURRECTION
        ),
        AnomalyType("unexpected", "a read returned an element that was never added, or whose add failed"),
        AnomalyType(
            "duplicated",
            "an element was returned more often than it was added",
            Severity.MINOR,
            title="duplicate write",
        ),
        AnomalyType(
            UNACKNOWLEDGED,
            "elements whose adds were never acknowledged were read, but are missing from some nodes' final reads",
            Severity.MINOR,
            "A write of unknown outcome ends on all nodes or on none.",
            title="divergence",
            evidence=Evidence.UNREPLICATED_WRITE,
        ),
        AnomalyType(
            UNDURABLE,
            "a read returned elements that were not yet durable: their adds were never acknowledged, and they "
            "were lost afterwards",
            Severity.MINOR,
            "An element that a read has returned is never lost.",
            title="dirty read",
            evidence=Evidence.LOST_WRITE,
        ),
    )

    @staticmethod
    def final_violations(options: Mapping[str, Any]) -> tuple[str, ...]:
        """Return the anomaly types that no later read can undo.

        For a linearizable set, that is every type. In an eventually consistent set, a missing element may still
        appear and a removed one may still disappear.
        """
        return SetFull.anomalies if options.get("linearizable") else ("unexpected", "duplicated")

    @staticmethod
    def guarantee_for(options: Mapping[str, Any]) -> str:
        """Return the guarantee for a linearizable set, or else that for an eventually consistent one."""
        if options.get("linearizable"):
            return SetFull.guarantee
        return "Every acknowledged element is in the final reads. Earlier reads may be stale."

    def check(self, record: Record) -> Result:
        linearizable = record.options.get("linearizable", False)
        if not isinstance(linearizable, bool):
            raise ValueError(  # noqa: TRY004 (as for other options)
                f"{self.name}: the `linearizable` option is {linearizable!r}, expected true or false"
            )
        converge_all = option_value(self, record.options, "unacknowledged_converge")
        sets = Sets(columnar(record.history), option_value(self, record.options, "final_from"))
        prefilled = option_value(self, record.options, "prefilled")
        return _SetAnalysis(sets, linearizable, converge_all, prefilled).result()


class _SetAnalysis:
    """A run of the checker: it classifies each element (stable, lost, stale, ...) and reports anomalies."""

    def __init__(self, sets: Sets, linearizable: bool, converge_all: bool, prefilled: bool) -> None:
        self._prefilled = prefilled
        self._unread = 0
        self._converge_all = converge_all
        self._sets = sets
        self._linearizable = linearizable
        self._found = Findings()
        self._latencies: list[int] = []
        self.counts: dict[str, int] = {}

    def result(self) -> Result:
        sets = self._sets
        final = {} if sets.final is None else sets.final
        self.counts = {
            "keys": len(sets.names),
            "elements": len(sets.key),
            "reads": len(sets.reads.begin),
            "final_reads": sum(map(len, final.values())),
        }
        self._classify_elements()
        unread = len(sets.names) > len(np.unique(sets.reads.key))
        unknown = ""
        if not sets.names:
            unknown = "nothing was added or read"
        elif unread:
            unknown = "no read succeeded"
        elif not self.counts["stable"] + self.counts["removed"]:
            unknown = "no element was ever read"
        elif not self._linearizable and sets.final is not None and len(final) < len(sets.names):
            unknown = "no read succeeded in the final phase"
        totals = {**self.counts, "visible_after_ms": quantiles_ms(self._latencies)}
        result = conclude(SetFull.name, SetFull.anomalies, self._found, totals, unknown)
        if not self._linearizable:
            what = "an element was missing from a read that began after it was acknowledged or read"
            result = tolerating(result, shared.stale_reads(self.counts["stale"], what))
        if not self._converge_all:
            undurable = replace(
                shared.diverged(self.counts.get(UNDURABLE, 0)),
                type=UNDURABLE,
                what="an element whose add was never acknowledged was read, and then lost",
            )
            result = tolerating(result, shared.diverged(self.counts.get(UNACKNOWLEDGED, 0)), undurable)
        return set_explanations.noting_unread(result, self._unread)

    def _classify_elements(self) -> None:
        """Decide the outcome of each element."""
        sets, counts = self._sets, self.counts
        unexpected = sets.unexpected()
        if self._prefilled:
            initial = sets.initial()
            unexpected &= ~initial
            sets.acknowledged[initial] = sets.seen[initial]
        removed = np.zeros(len(sets.key), bool)
        removed[sets.removes.element] = True
        removed &= ~unexpected
        plain = ~unexpected & ~removed
        known, present, absent = sets.known, sets.begun(sets.present), sets.begun(sets.absent)
        lacking = np.zeros(len(known), np.int64)
        missing = plain & (absent > present) & (absent > known)
        lost = missing & (absent > sets.acknowledged)
        if not self._linearizable and sets.final is not None:  # earlier reads may just be stale
            lacking = sets.lacking(known)
            missing = plain & (lacking > 0)
            lost = missing & (sets.lacking(sets.acknowledged) > 0) if missing.any() else missing
        never = plain & ~missing & ((known == NEVER) | (present < 0))
        stable = plain & ~missing & ~never
        known = known if self._converge_all else sets.acknowledged
        time, late = sets.history.time, stable & (absent > known)
        wait = np.zeros(len(known), np.int64)
        wait[late] = np.maximum(0, time[absent[late]] - time[known[late]] + 1)
        self._latencies = wait[stable].tolist()
        counts["removed"] = int(removed.sum())
        counts["stable"] = int(stable.sum())
        counts.update(dict.fromkeys(("lost", "stale", "resurrected"), 0))
        counts["never-read"] = int(never.sum())
        self._unread = int(np.count_nonzero(never & (sets.acknowledged < NEVER)))
        self._report_missing("lost", np.flatnonzero(lost), lacking)
        if (missing & ~lost).any():
            self._report_unacknowledged(np.flatnonzero(missing & ~lost), lacking)
        for number in self._count_and_sample("stale", np.flatnonzero(wait > 0), judged=self._linearizable):
            set_explanations.stale(self._found, sets.element(number))
        if counts["removed"]:
            self._judge_removed(np.flatnonzero(removed))
        for number in self._count_and_sample("unexpected", np.flatnonzero(unexpected)):
            set_explanations.unexpected(self._found, sets.element(number))
        for number in self._count_and_sample("duplicated", np.flatnonzero(sets.twice)):
            set_explanations.duplicated(self._found, sets.read(number))

    def _count_and_sample(self, kind: str, numbers: Int64, *, judged: bool = True) -> list[int]:
        """Add the element or read ids in ``numbers`` to the count for ``kind``, and return a few as examples.

        If ``judged`` is false, ``kind`` does not count as an anomaly: only the statistics are updated, and the result
        is empty.
        """
        self.counts[kind] = self.counts.get(kind, 0) + len(numbers)
        if not judged or not len(numbers) or (kind in (UNACKNOWLEDGED, UNDURABLE) and not self._converge_all):
            return []
        before = self._found.counts.get(kind, 0)
        self._found.counts[kind] = before + len(numbers)
        few: list[int] = numbers[: max(0, KEPT_MAX - before)].tolist()
        return few

    def _report_unacknowledged(self, elements: Int64, lacking: Int64) -> None:
        """Report elements that were read and then missing, by whether any node's last read still has them."""
        sets = self._sets
        last = [read for reads in (sets.final or {}).values() for read in reads.values()]
        if not last:
            last = [
                *{(key, sets.read(at).node): at for at, key in enumerate(sets.reads.key.tolist())}.values()
            ]
        is_kept = np.zeros(len(sets.key), bool)
        for read in last:
            is_kept[sets.items[sets.start[read] : sets.start[read + 1]]] = True
        for kind, chosen in ((UNACKNOWLEDGED, is_kept[elements]), (UNDURABLE, ~is_kept[elements])):
            if chosen.any():
                self._report_missing(kind, elements[chosen], lacking)

    def _report_missing(self, kind: str, elements: Int64, lacking: Int64) -> None:
        """Report missing elements, starting with those missing from every node."""
        sets, final = self._sets, self._sets.final or {}
        nodes = np.array([len(final.get(key, ())) for key in range(len(sets.names))], np.int64)
        partly = lacking[elements] < nodes[sets.key[elements]]
        for number in self._count_and_sample(kind, elements[np.argsort(partly, kind="stable")]):
            last = final.get(int(sets.key[number]), {}) if lacking[number] else {}
            without: list[Operation] = []
            having: list[Operation] = []
            for _, read in sorted(last.items()):
                late = sets.known[number] < sets.reads.begin[read]
                (without if late and not sets.has(read, number) else having).append(sets.read(read))
            set_explanations.lost(self._found, kind, sets.element(number), without, having)

    def _judge_removed(self, elements: Int64) -> None:
        sets = self._sets
        misread = partial(sets.misread, linearizable=self._linearizable)
        wrong = list(misread(elements))
        suspects = np.array([number for number, _, _ in wrong], np.int64)
        by_acknowledged = {found[0]: found for found in misread(suspects, by_reads=False)} if wrong else {}
        for found in wrong:
            number, read, had = by_acknowledged.get(found[0], found)
            last = read + 1 == len(sets.reads.key) or sets.reads.key[read + 1] != sets.reads.key[read]
            kind = "resurrected" if had else "lost" if last or not self._linearizable else "stale"
            if number not in by_acknowledged and (kind == "lost" or not self._converge_all):
                kind = UNACKNOWLEDGED
            for _ in self._count_and_sample(kind, np.array([number])):
                set_explanations.misread(self._found, kind, sets.element(number), sets.read(read))
