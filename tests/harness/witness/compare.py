"""Compares the record of a run's faults with what the witnesses experienced, in both directions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, pairwise, starmap
from typing import Any, NamedTuple

from checkers.faults import FINAL, phase_position
from tests.harness.witness import senses
from tests.harness.witness.log import SECOND, Period
from tests.harness.witness.rules import LINKS, NODES, Place, Record, Run
from tests.harness.witness.senses import ACTIVITY, DELAY, DISK, OFFSET, PACE, REACH, Sense

SETTLE_SHARE = 0.15
"""the share of the slack after which a change must have reached the node"""
PART_S = 0.2
BUSY_MACHINE = ("silent", "throttled", "slow", "cut", "full")
"""These readings disagree only if they last longer than the slack, as does a delay. A node keeps its ``full`` pace
while the harness waits for Docker to pause it."""


class Disagreement(NamedTuple):
    """``kind`` is one of these:

    - ``not-felt``: a fault is recorded as having taken effect, but no witness felt it.
    - ``no-clients``: it is recorded so, but no request was under way.
    - ``denied``: it is recorded as having no effect, but a witness felt it while clients were active.
    - ``not-in-force``: within the recorded interval, a witness did not experience what the active faults add up to.
    - ``unexplained``: a witness experienced something outside of any fault that explains it.
    - ``error``: the run did not finish.
    """

    kind: str
    subject: str
    """a fault type or a sense"""
    details: str
    is_certain: bool = False
    """whether it rests only on the order of events, so that no busy machine can cause it"""

    def __str__(self) -> str:
        return f"{self.kind} {self.subject}: {self.details}"


def disagreements(records: Sequence[Record], run: Run) -> Iterator[Disagreement]:
    if unhealed := [record for record in records if record.fault.stop is None]:
        yield Disagreement("error", "harness", f"the run ended during {unhealed[0].fault.describe()}")
        return
    for record in records:
        yield from _claim(record, records, run)
        yield from _silence(record, run)
    for node in NODES:
        yield from _restarts(node, records, run)
    for place in (*((node,) for node in NODES), *LINKS):
        yield from _states(place, records, run)


def _claim(record: Record, records: Sequence[Record], run: Run) -> Iterator[Disagreement]:
    requests = [
        op.time / SECOND for op in run.history[: phase_position(run.history, FINAL)] if op.type == "invoke"
    ]
    had_clients = any(record.whole.begin < time < record.whole.end for time in requests)
    was_felt = record.rule.felt(record, run)
    is_alone = not any(other is not record and other.whole.touches(record.whole) for other in records)
    where = f"{record.fault.describe()}, {record.whole}"
    if record.is_claimed and not was_felt and not _is_imperceptible(record, records, run):
        yield Disagreement("not-felt", record.rule.family, where)
    if record.fault.took_effect and not had_clients:
        yield Disagreement("no-clients", record.rule.family, where)
    if record.is_observable and not record.is_claimed and was_felt and had_clients and is_alone:
        yield Disagreement("denied", record.rule.family, where)


def _is_imperceptible(record: Record, records: Sequence[Record], run: Run) -> bool:
    """Return whether a node crashed before it could measure its pace, or was cut off while it altered messages."""
    if PACE in record.rule.gives:
        return bool(record.restarts(run))
    cuts = [other for other in records if other.rule.gives.get(REACH) == "cut" and other is not record]
    return record.rule.family == "byzantine" and all(
        any(link in cut.places(REACH) and cut.whole.touches(record.whole) for cut in cuts)
        for link in record.places(REACH)
    )


def _silence(record: Record, run: Run) -> Iterator[Disagreement]:
    """A node that a fault holds must log nothing, whichever other faults begin or end meanwhile."""
    if ACTIVITY not in record.rule.gives or _is_optional(record, run):
        return
    begin, end = record.in_force(run.slack)
    settle = run.slack * SETTLE_SHARE
    for node in record.rule.on_nodes(record.fault):
        events = run.logs[node].during(Period(begin + settle, end - settle))
        if (
            record.rule.family == "pause"
        ):  # it runs to handle a stop signal, and must come up to be paused again
            downs = [restart.down for restart in run.logs[node].restarts]
            running = [Period(down.begin - run.slack, down.end + run.slack) for down in downs]
            events = [e for e in events if not any(p.begin <= e["time"] < p.end for p in running)]
        if events:
            details = f"{node} ran at {events[0]['time']:.2f} s, in {record.fault.describe()}, {record.whole}"
            is_certain = events[0]["time"] < record.scheduled.end and record.rule.family != "pause"
            yield Disagreement("not-in-force", "silence", details, is_certain)


def _restarts(node: str, records: Sequence[Record], run: Run) -> Iterator[Disagreement]:
    for restart in run.logs[node].restarts:
        # A node can die of an error just after its fault has ended.
        period = Period(restart.down.begin - run.slack, restart.down.end)
        causes = [r for r in records if node in r.fault.targets and r.whole.touches(period)]
        explained = {effect for cause in causes for effect in cause.rule.may}
        for effect in sorted({"restart", *restart.lost} - explained):
            subject = effect if effect == "restart" else f"{effect}-loss"
            yield Disagreement("unexplained", subject, f"{node}, {restart.down}", is_certain=True)


def _states(place: Place, records: Sequence[Record], run: Run) -> Iterator[Disagreement]:
    """Compare each sense with the active faults, in each period in which none begins or ends."""
    near = [r for r in records if len(place) > 1 or place[0] in r.fault.targets]
    for period in _steady_periods(near, run.history[-1].time / SECOND, run.slack):
        active = [record for record in near if record.in_force(run.slack).overlaps(period)]
        for sense in senses.OF_LINKS if len(place) > 1 else senses.OF_NODES:
            for part in _parts(period, PART_S if sense is OFFSET else 2 * run.slack):
                yield from _state(sense, place, part, active, run)


def _parts(period: Period, least_s: float) -> Iterator[Period]:
    """Yield a period, and then its parts, so that its medians hide nothing short."""
    yield period
    count = int(period.length / least_s)
    if count > 1:
        times = [period.begin + period.length * n / count for n in range(count + 1)]
        yield from starmap(Period, pairwise(times))


def _steady_periods(records: Sequence[Record], end: float, slack: float) -> Iterator[Period]:
    settle = slack * SETTLE_SHARE
    changes = [Period(0, settle), Period(end, end)]
    for record in records:
        whole, in_force = record.whole, record.in_force(slack)
        changes += [
            Period(whole.begin, in_force.begin + settle),
            Period(in_force.end - settle, whole.end + settle),
        ]
    for begin, until in pairwise(sorted({time for change in changes for time in change})):
        period = Period(begin, until)
        if until <= end and period.length > 2 * senses.STUTTER_S and not any(map(period.overlaps, changes)):
            yield period


def _state(
    sense: Sense, place: Place, period: Period, active: Sequence[Record], run: Run
) -> Iterator[Disagreement]:
    seen = run.read(sense, place, period)
    allowed = [_expected(sense, place, chosen) for chosen in _possibly_applied(active, run)]
    if seen is None or seen in allowed or _is_excused(sense, seen, place, period, active, run):
        return
    is_noise = seen in BUSY_MACHINE or (sense is DELAY and seen > allowed[0])
    if is_noise and period.length < run.slack:
        return
    kind = "unexplained" if allowed[0] == sense.normal else "not-in-force"
    details = f"{'>'.join(place)}, {period}: {seen} instead of {allowed[0]}"
    is_certain = sense is OFFSET and all(period.end <= record.scheduled.end for record in active)
    yield Disagreement(kind, sense.name, details, is_certain)


def _possibly_applied(active: Sequence[Record], run: Run) -> Iterator[list[Record]]:
    """Yield the active faults, and then each choice without some that claim no effect and had a reason."""
    optional = [record for record in active if _is_optional(record, run)]
    for size in range(len(optional) + 1):
        for absent in combinations(optional, size):
            yield [record for record in active if record not in absent]


def _is_optional(record: Record, run: Run) -> bool:
    return not record.is_claimed and (record.rule.needs_process or record.rule.family in run.out_of_reach)


def _expected(sense: Sense, place: Place, applied: Sequence[Record]) -> Any:
    values = [
        record.rule.gives[sense]
        for record in applied
        if sense in record.rule.gives
        and place in record.places(sense)
        and not _is_replaced(record, place, applied)
    ]
    if sense.adds_up:
        return round(sum(values), 2)
    return values[-1] if values else sense.normal


def _is_replaced(record: Record, place: Place, applied: Sequence[Record]) -> bool:
    later = applied[applied.index(record) + 1 :]
    setting = record.rule.setting
    return bool(setting) and any(r.rule.setting == setting and place[0] in r.fault.targets for r in later)


def _is_excused(
    sense: Sense, seen: Any, place: Place, period: Period, active: Sequence[Record], run: Run
) -> bool:
    """Return whether a reading follows from the active faults, although it is not their sum."""
    if sense is ACTIVITY:  # ``_silence`` reports a node that runs although it should not
        return seen == "running" or any("crash" in record.rule.may for record in active)
    if sense is DISK and seen == "healthy":  # only one sync in a second fails
        return period.length < 1 + run.slack and any(r.rule.gives.get(DISK) == "EIO" for r in active)
    if seen == "one":  # a copy may be delayed twice as long as its original
        return period.length < 2 * _expected(DELAY, place, active)
    if seen == "cut":  # the first pings are still under way
        return period.length < _expected(DELAY, place, active) + run.slack
    return False
