"""Proposes smaller versions of a run that failed on a real cluster, the most promising first.

There is time for only a few runs, so the anomaly leads the way: the faults nearest to its operations are tried alone,
in a run that ends soon after them, on as few keys and nodes as it names. Halving the faults is the fallback.
A total outage is proved by requests after the last fault, so there the moment when service ended leads the way.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from checkers import faults as recorded
from checkers.formatting import canonical
from checkers.history import NEMESIS, Op, read
from checkers.record import TraceEvent
from checkers.result import Anomaly
from harness.diagnosis.identity import TOTAL_OUTAGE
from harness.diagnosis.severity import worst_first
from harness.errors import UsageError
from harness.planning.plan import looked_up
from harness.planning.spec import MS, RunSpec
from harness.running.replay import SCHEDULE_FILE, recorded_results
from harness.storage.trace_file import TraceFile
from nemeses.crash_points import RECOVERY, is_at_points
from nemeses.fault import Fault
from nemeses.registry import get
from nemeses.schedule import Schedule

MARGIN_MS = 1_000
"""how long clients work before the first fault, and after the last fault or the anomaly"""
SUSPECTS = 4
"""how many faults are tried alone"""
SHORTER = 0.8
"""a candidate with as many faults as before must take at most this share of the time"""
KEY_OPTIONS = ("keys", "key_count")
"""the options in which workloads take the number of keys that are in use at a time"""
USUAL_NODES = 3


class _Hit(NamedTuple):
    """A ``fault`` that repeats what the ``record`` shows. ``deposed_ms`` is when the leader changed during it."""

    fault: Fault
    record: recorded.Fault
    deposed_ms: int | None


def size(spec: RunSpec) -> tuple[int, float]:
    """Return what a smaller run has less of, in the order of importance."""
    return len(spec.faults), spec.time_limit


def proof_of(folder: Path, sign: str) -> Anomaly:
    """Return a stored run's worst anomaly with this sign. Raises UsageError if it has none."""
    for result, anomaly in worst_first(recorded_results(folder)):
        if f"{result.checker}:{anomaly.type}" == sign:
            return anomaly
    raise UsageError(f"{folder}: this run has no anomaly {sign}")


class Failure:
    """What the run of ``spec`` in ``folder`` shows of the anomaly ``proof``. Times are in ms of its main phase."""

    def __init__(self, spec: RunSpec, folder: Path, proof: Anomaly) -> None:
        self._spec, self._subject = replace(spec, quiet=0.0), looked_up(spec)
        self._recovery_ms = int(2_000 * (spec.recovery_s or 1.0))
        history, leads = list(read(folder / "history.jsonl")), self._subject.roles.leads
        self._origin = next((op.time for op in history if op.f == recorded.PHASE), 0)
        events = [
            e for e in TraceFile(folder / "trace.jsonl") if e.kind == "role" or e.index in proof.trace_indexes
        ]
        self._leaders = [(self._ms(e.time), e.node) for e in events if e.kind == "role" and leads(e.data)]
        cited = [op for op in history if op.index in proof.op_indexes and op.process != NEMESIS]
        witnesses: Sequence[Op | TraceEvent] = cited or [e for e in events if e.index in proof.trace_indexes]
        main_ms = self._main_ms(history)
        times = [self._ms(witness.time) for witness in witnesses]
        self._times = [time for time in times if time < main_ms]
        is_dated = times and times == self._times and not proof.facts.undated
        self._seen_ms = max(times) if is_dated else None
        """when the anomaly was complete; None if that took the final reads or checks"""
        self._last_served = _last_served(history, cited) if proof.type == TOTAL_OUTAGE else None
        suspects = {*proof.facts.nodes} or {proof.facts.node} - {""}
        self._nodes = suspects or {witness.node for witness in witnesses if witness.node}
        self._keys = _keys_of(proof, cited)
        planned = Schedule.load(folder / SCHEDULE_FILE).faults
        hits = [
            h
            for one in recorded.faults(history)
            if one.start
            for h in self._repeated(planned[one.number], one)
        ]
        self._hits = [h for h in hits if self._seen_ms is None or self._ms(h.record.since) <= self._seen_ms]

    def _ms(self, time: int) -> int:
        return max(0, time - self._origin) // MS

    def _main_ms(self, history: Sequence[Op]) -> float:
        """Return the length of the main phase, which faults extend if they wait for service."""
        limit_ms = self._spec.time_limit * 1_000
        if not any(fault.waits_for_service for fault in self._spec.faults):
            return limit_ms
        heals_ms = [self._ms(one.stop.time) for one in recorded.faults(history) if one.stop]
        return max(limit_ms, max(heals_ms, default=0) + MARGIN_MS)

    def _repeated(self, planned: Fault, one: recorded.Fault) -> list[_Hit]:
        """Return a fault with its actual time and nodes. Another run elects another leader, so it keeps roles."""
        if is_at_points(planned):  # it waits for its point, and a sweep has recorded the role
            return [_Hit(planned, one, None)]
        is_timed = not (planned.trigger or any(fault.after_write for fault in self._spec.faults))
        start_ms, ended = self._ms(one.since), None if is_timed else one.stop
        length_ms = self._ms(ended.time) - start_ms if ended else planned.stop_ms - planned.start_ms
        fault = replace(planned, start_ms=start_ms, stop_ms=start_ms + max(1, length_ms), trigger=None)
        leader = next((node for time, node in reversed(self._leaders) if time <= start_ms), None)
        faults, is_named = [fault], not isinstance(planned.target, str)
        if leader and not is_named and len(one.targets) == 1 < self._spec.nodes:
            faults = [replace(fault, target="leader" if leader in one.targets else "follower")]
        elif not (leader or is_named) and 0 < len(one.targets) < self._spec.nodes:
            faults = get(fault.family).shrinking.pinned(replace(fault, target=tuple(one.targets)), one.detail)
        elected = (time for time, node in self._leaders if start_ms < time < fault.stop_ms and node != leader)
        deposed_ms = next(elected, None)
        return [_Hit(fault, one, deposed_ms) for fault in faults]

    def _suspects(self) -> list[_Hit]:
        """Return the likeliest causes first: the fault at the anomaly's first operation, which is often not the last
        fault, and then those at any of its operations. The faults at the start of a total outage precede both.
        """

        def distance(hit: _Hit, times: Sequence[int]) -> tuple[bool, int, bool, int]:
            one = hit.record
            start_ms, stop_ms = self._ms(one.since), self._ms(one.stop.time) if one.stop else math.inf
            gap_ms = min((max(0, start_ms - time, time - stop_ms) for time in times), default=0)
            return not one.took_effect, int(gap_ms), self._nodes.isdisjoint(one.targets), -start_ms

        nearest = sorted(self._hits, key=lambda hit: distance(hit, self._times[:2]))
        first = (self._during_outage() or nearest)[:2]
        others = sorted((h for h in self._hits if h not in first), key=lambda hit: distance(hit, self._times))
        return [*first, *others][:SUSPECTS]

    def _during_outage(self) -> list[_Hit]:
        """Return the faults that took effect and after which a total outage never ended, the earliest first."""
        served = self._last_served
        if served is None:
            return []
        effective = (hit for hit in self._hits if hit.record.took_effect)
        during = (hit for hit in effective if not hit.record.stop or hit.record.stop.time >= served.time)
        return sorted(during, key=lambda hit: hit.record.since)

    def suspects(self) -> dict[int, Fault]:
        """Return the likeliest causes by their positions, as planned but aimed at the role that they hit."""
        found = {}
        for hit in self._suspects():
            planned = self._spec.faults[hit.record.number]
            has_role = hit.fault.target in ("leader", "follower") and planned.trigger is None
            found[hit.record.number] = replace(planned, target=hit.fault.target) if has_role else planned
        return found

    def candidates(self) -> list[RunSpec]:
        """Return the runs to try."""
        spec = self._spec
        smaller = [
            one
            for one in self._shorter()
            if len(one.faults) < len(spec.faults) or one.time_limit <= SHORTER * spec.time_limit
        ]
        found: list[RunSpec] = []
        for one in (*map(self._on_its_keys, smaller[:1]), *smaller, *self._narrower()):
            found += [] if one in (spec, *found) else [one]
        return found

    def _shorter(self) -> Iterator[RunSpec]:
        """Yield runs with fewer faults, or less time."""
        spec, hits, suspects = self._spec, self._hits, self._suspects()
        calm_ms = self._seen_ms or max(self._times, default=spec.time_limit * 500)
        calm = replace(spec, faults=[], time_limit=min(spec.time_limit, (calm_ms + MARGIN_MS) / 1_000))
        if not suspects:
            yield from (replace(calm, time_limit=_part(calm.time_limit, share)) for share in (0.25, 0.5, 1))
            return
        first = suspects[0]
        alone = self._only([first])
        yield self._only([self._until_needed(first)])
        if sum(hit.fault.family == first.fault.family for hit in hits) > 1 and not is_at_points(first.fault):
            yield self._only([self._stretched(first)])
        yield alone
        if self._during_outage():  # The outage may also need the faults before and beside this one.
            until = first.record.stop.time if first.record.stop else math.inf
            yield self._only([hit for hit in hits if hit.record.since <= until], in_place=True)
        if len(hits) == 1 and not is_at_points(first.fault):
            yield from (self._only([_cut(first, share)]) for share in (0.5, 0.25, 0.7))
        near = sorted(hits, key=lambda hit: (hit is first, abs(hit.record.since - first.record.since)))
        for other, neighbour in zip(suspects[1:], near, strict=False):
            yield from (self._only([other]), self._only([first, neighbour]))
        yield replace(calm, time_limit=min(calm.time_limit, alone.time_limit))
        yield self._only([first], in_place=True)  # the failure may need the data of the time before
        half = len(hits) // 2
        parts = [[h for h in hits if h is not one] for one in hits] if len(hits) <= SUSPECTS else [suspects]
        yield from (self._only(part) for part in (hits[half:], hits[:half], *parts, hits) if part)
        yield from (calm, self._only(hits, in_place=True))

    def _until_needed(self, hit: _Hit) -> _Hit:
        """End a fault soon after the anomaly or the failover, if either happened during it."""
        fault = hit.fault
        needed_ms = self._seen_ms if self._seen_ms and self._seen_ms < fault.stop_ms else hit.deposed_ms
        if needed_ms is None:
            return hit
        return _cut(hit, (1.2 * (needed_ms - fault.start_ms) + MARGIN_MS) / (fault.stop_ms - fault.start_ms))

    def _stretched(self, hit: _Hit) -> _Hit:
        """Let one fault stand in for several, up to half of the run. Some cause a failure only by chance."""
        fault = hit.fault
        stop_ms = fault.start_ms + int(self._spec.time_limit * 500) - 2 * MARGIN_MS
        return hit._replace(fault=replace(fault, stop_ms=max(fault.stop_ms, stop_ms)))

    def _only(self, hits: Sequence[_Hit], *, in_place: bool = False) -> RunSpec:
        """Return a run with just these faults. Unless ``in_place``, it has no more time between them than a recovery
        needs. A crash during a recovery comes with the crash that caused it.
        """
        causes = {h.fault.start_ms for h in hits if h.fault.parameters.get("during") == RECOVERY}
        needed = [h for h in self._hits if h.fault.start_ms in causes and h not in hits]
        faults: list[Fault] = []
        by_ms, due_ms, healed_ms = 0, MARGIN_MS, 0
        for hit in sorted((*hits, *needed), key=lambda hit: (hit.fault.start_ms, hit.record.number)):
            fault = hit.fault
            by_ms = 0 if in_place else max(by_ms, fault.start_ms - due_ms)
            faults.append(replace(fault, start_ms=fault.start_ms - by_ms, stop_ms=fault.stop_ms - by_ms))
            healed_ms = max(healed_ms, fault.stop_ms)
            due_ms = healed_ms - by_ms + self._recovery_ms
        # What only the clients of the main phase can see may need the system to recover first.
        end_ms = max(healed_ms, min(self._seen_ms or 0, healed_ms + self._recovery_ms)) + MARGIN_MS - by_ms
        return replace(self._spec, faults=faults, time_limit=min(self._spec.time_limit, end_ms / 1_000))

    def _on_its_keys(self, spec: RunSpec) -> RunSpec:
        """Put all requests on as many keys as the anomaly involves."""
        subject = self._subject
        fewer = {
            o.name: self._keys
            for o in subject.workload.options
            if o.name in KEY_OPTIONS and o.low <= self._keys < subject.workload_options.get(o.name, o.default)
        }
        options = {**spec.options, "workload": {**spec.options.get("workload", {}), **fewer}}
        return replace(spec, options=options) if fewer else spec

    def _narrower(self) -> Iterator[RunSpec]:
        """Yield the run with fewer keys, with fewer nodes, and with each fault on the anomaly's nodes only."""
        spec = self._spec
        yield self._on_its_keys(spec)
        # A smaller cluster survives less, so a fault on a part of it could cause the anomaly for another reason.
        is_whole = all(fault.target == "all" for fault in spec.faults)
        for nodes in (len(self._nodes) if is_whole else 0, USUAL_NODES) if not spec.groups else ():
            if 0 < nodes < spec.nodes:
                yield replace(spec, nodes=nodes)
        for number, fault in enumerate(spec.faults):
            if not isinstance(fault.target, str) and (
                few := tuple(n for n in fault.target if n in self._nodes)
            ):
                yield replace(
                    spec,
                    faults=[*spec.faults[:number], replace(fault, target=few), *spec.faults[number + 1 :]],
                )


def _part(seconds: float, share: float) -> float:
    return round(max(min(seconds, 2 * MARGIN_MS / 1_000), share * seconds), 3)


def _cut(hit: _Hit, share: float) -> _Hit:
    """Return the fault with at most this ``share`` of its length."""
    fault = hit.fault
    length_ms = max(1, int(min(1.0, share) * (fault.stop_ms - fault.start_ms)))
    return hit._replace(fault=replace(fault, stop_ms=fault.start_ms + length_ms))


def _last_served(history: Sequence[Op], cited: Sequence[Op]) -> Op | None:
    """Return the last success before the ``cited`` requests of an outage, among requests of their types."""
    types = {op.f for op in cited}
    before = min((op.index for op in cited), default=0)
    served = (op for op in reversed(history) if op.type == "ok" and op.f in types and op.index < before)
    return next(served, None)


def _keys_of(proof: Anomaly, cited: Sequence[Op]) -> int:
    """Return how many keys the anomaly involves; 0 if it does not say."""
    keys = [proof.facts.key, *(part.key for part in proof.facts.cycle), *(op.key for op in cited)]
    return len({canonical(key) for key in keys if key is not None})
