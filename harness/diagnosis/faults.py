"""Collect a run's faults for display: their times, target nodes and observed effects.

Injected faults are read from the history and assessed with the checkers' own code. Faults that were planned but never
started are read from the schedule.
"""

from __future__ import annotations

import re
import sys
from bisect import bisect_left
from collections.abc import Sequence
from contextlib import suppress
from itertools import zip_longest
from typing import Any

import msgspec

import checkers.faults
import checkers.runs.fault_effect
from checkers.faults import EXECUTION, LIFE, MESSAGES
from checkers.record import TraceEvent
from checkers.result import Result
from checkers.spans import Spans
from harness.diagnosis import lost_files, prose
from harness.diagnosis.case import Case
from harness.diagnosis.operations import of_nemesis
from harness.diagnosis.step_list import CRASHES, PARTITIONS, count_faults, fault_steps
from nemeses import registry
from nemeses.crash import died
from nemeses.family import Words
from nemeses.phrases import Phrase, mapping
from nemeses.steps import ROUNDS, Step, recorded_steps
from nemeses.types import disk, maintenance, upgrade
from nemeses.types.request import FOLLOW_UPS, RETRY
from nemeses.types.restart import GRACEFUL
from nemeses.types.step import SHUTDOWN
from nodes.wal_files import marker

STEPPED = f"step:{ROUNDS}"
PAUSE_MIN_NS = 500_000_000
"""if clients pause this long after a fault, the next response does not show when the system recovered"""
_OUTCOMES = {
    "bit": "took effect",
    "did not bite": "no effect",
    "unfired": "not injected",
    "unhealed": "not healed",
}


class Fault(msgspec.Struct):
    """A fault, prepared for display.

    - ``start``, ``stop``: times in ns; None if the fault never began or never ended, respectively.
    - ``phrase``: a description of the fault.
    - ``bite``: equals "bit" if the fault had an observable effect. ``seen`` describes the effect.
    - ``after``: a description of the time to recover.
    - ``indexes``: the positions of the fault's entries in the history.
    """

    number: int
    family: str
    targets: list[str]
    start: int | None
    stop: int | None
    detail: dict[str, Any]
    bite: str
    phrase: Phrase
    seen: str
    after: str = ""
    indexes: list[int] = []
    dated_by: list[int] = []
    """The positions in the history of the responses that show when the fault had ended."""
    disk_healed: int | None = None
    """When a full, failing or slow disk worked again. ``stop`` also includes the restart that follows."""
    takes: tuple[str, ...] = ()
    """The capabilities that the targets lose during the fault, such as ``MESSAGES`` for a partition."""
    rank: int = 0
    """Faults with a low rank are shown first."""
    lost_writes: dict[str, int] = {}
    """target -> how many bytes it lost that it had written but not synced"""
    losses: list[TraceEvent] = []
    """The events that say which files those bytes belonged to."""
    crashed: list[str] = []
    """The targets that went down."""
    forced: list[str] = []
    """The targets that were asked to shut down, and were killed when their grace period had passed."""
    sides: tuple[frozenset[str], frozenset[str]] | None = None
    """The two groups between which a partition cut links."""
    struck: tuple[str, str] | None = None
    """The receiver and the type of the message that a step fault hit; empty strings if it hit something else."""
    strikes: list[Fault] = []
    """A step or request fault that fired several times, narrowed to each of them."""
    steps: list[Step] = []
    """The steps of ``step:rounds``."""
    is_script: bool = False
    """True for ``step:rounds`` if its steps are known. It is then no fault itself; only its strikes are."""
    cut_links: list[tuple[str, str]] = []
    """The (sender, receiver) of each link that a step of a script cut."""
    is_idle: bool = False
    """True if the fault's evidence says that it had no effect. Maintenance that failed may have had one."""
    why_not_felt: str = ""
    """The recorded reason why the fault does not count, if there is one."""
    is_observable: bool = True
    """False if nothing at the node could confirm the effect."""
    clocks_read: str = ""
    """The shifted clocks that a third-party server read: ``wall``, ``monotonic`` or ``both``."""

    @property
    def what(self) -> str:
        """Return a short text such as ``n2 cut off from n0 and n1``."""
        return self.phrase.short

    @property
    def type(self) -> str:
        """Return the name by which summaries and experiments know faults like this one."""
        return type_name(self.family, str(self.detail.get("shape", "")))

    @property
    def is_follow_up(self) -> bool:
        return is_follow_up(self.family, str(self.detail.get("shape")))

    @property
    def outcome(self) -> str:
        """Return ``bite`` in the report's wording, such as ``took effect``."""
        if self.bite == "bit" and not self.is_observable:
            return "not observable"
        return _OUTCOMES.get(self.bite, self.bite)

    @property
    def leader(self) -> str | None:
        """Return the target that was known to be the leader when the fault was injected, or None."""
        named = self.detail.get("leader")
        return named if isinstance(named, str) and named in self.targets else None

    def gap(self, moment: int) -> int:
        """Return the distance in ns from ``moment`` to the fault's active interval, or 0 if it lies inside."""
        start = self.start or 0
        if moment < start:
            return start - moment
        return 0 if self.stop is None else max(0, moment - self.stop)

    def active(self, start: int, stop: int) -> bool:
        """Return whether the fault was in force at some time in [start, stop]."""
        return self.start is not None and self.start <= stop and (self.stop is None or self.stop >= start)

    def bears_on(self, start: int, stop: int) -> bool:
        """Return whether the fault, or the version that it left its nodes on, was in force in [start, stop]."""
        return self.active(0 if self.family == upgrade.NAME else start, stop)


def type_name(family: str, shape: str) -> str:
    """Return the type of a fault: its family, with its variant if the family's variants have little in common."""
    return f"{family}:{shape}" if family in ("step", "request") and shape else family


def is_follow_up(family: str, shape: str) -> bool:
    """Return whether a scheduled fault only sends a request that observes the system."""
    return family == "request" and shape in FOLLOW_UPS


def without_scripts(faults: Sequence[Fault]) -> list[Fault]:
    """Replace each script by the faults that its steps injected."""
    return [one for fault in faults for one in (fault.strikes if fault.is_script else [fault])]


def disturbances(faults: Sequence[Fault]) -> list[Fault]:
    """Return what the faults did: each strike of a trap, and no idle fault unless it paused or cut off nodes."""
    return [
        one
        for fault in faults
        if fault.start is not None and not fault.is_follow_up
        if fault.strikes or fault.type != STEPPED
        for one in fault.strikes or [fault]
        if not one.is_idle or one.lost_writes or {EXECUTION, MESSAGES} & set(one.takes)
    ]


def faults(
    case: Case,
    crashes: Sequence[TraceEvent] = (),
    losses: Sequence[TraceEvent] = (),
    exits: Sequence[int] = (),
) -> list[Fault]:
    """Return the run's faults, sorted by number. ``crashes`` and pauses in the trace date them best.

    ``losses`` are the trace's ``unsynced`` events, and ``exits`` the times at which nodes ended by themselves.
    """
    measured = _availability_by_fault(case.results)
    recorded = checkers.faults.faults(of_nemesis(case.history))
    timed = Spans((event.time, event.time, event) for event in crashes)
    found = [
        _fault(fault, outcome, measured.get(fault.number, {}), case, timed, exits)
        for fault, outcome in zip(recorded, checkers.runs.fault_effect.outcomes(recorded), strict=True)
    ]
    for one in found:
        _add_losses(one, losses)
    known = {fault.number for fault in found}
    found.extend(_unfired(n, planned) for n, planned in enumerate(case.schedule) if n not in known)
    return sorted(found, key=lambda fault: fault.number)


def _add_losses(fault: Fault, losses: Sequence[TraceEvent]) -> None:
    """Give a fault and its strikes the next ``unsynced`` event of each target that lost writes."""
    for one in (fault, *fault.strikes):
        if one.lost_writes:
            firsts = {event.node: event for event in reversed(losses) if event.time >= (one.start or 0)}
            one.losses = [firsts[node] for node in one.lost_writes if node in firsts]
    fault.seen = "; ".join(filter(None, (fault.seen, *map(lost_files.itemized, fault.losses))))


_FORMAT_ERRORS = (AttributeError, LookupError, TypeError, ValueError)
"""Exceptions that formatting a fault may raise if another tool or version recorded it."""
BY_PACKETS = ("packet filter", "netem")
"""Fault injection mechanisms whose statistics count packets rather than messages."""
SIGKILL = 9


def _fault(
    fault: checkers.faults.Fault,
    outcome: str,
    measured: dict[str, Any],
    case: Case,
    crashes: Spans[TraceEvent],
    exits: Sequence[int],
) -> Fault:
    wording = family_words(fault.family)
    evidence = fault.evidence
    detail = fault.detail
    if fault.family == maintenance.NAME:
        detail = maintenance.with_operations(detail, evidence)
    if case.means.get(fault.family) in BY_PACKETS:
        evidence = {**evidence, "unit": "packet"}
    bite = outcome.replace("_", " ")
    seen = "the recording ended before the fault's effect was measured"
    if fault.start is None:
        seen = _why_not_injected(fault, case)
    if fault.stop or fault.kept:
        seen = _observed(wording, evidence)
    if fault.acted and not fault.took_effect:
        seen += f"; but {fault.idle}"
    if isinstance(failed := evidence.get("failed_requests"), int):
        seen += f"; {prose.count(failed, 'client request')} failed meanwhile"
    if fault.start and fault.kept and not fault.stop and evidence.keys() & {"refused", "altered"}:
        seen += f" in the first {prose.duration(fault.kept.time - fault.start.time)}"  # counting ended then
    # Splitbrain's log updates a marker after each sync. To lose only that update is to lose no write.
    harmless = (0, len(marker(0))) if case.has_own_log else (0,)
    effects = mapping(evidence.get("nodes"))
    if forced := _forced(fault, case, crashes):
        seen += f"; {forced_words(forced)}"
    found = Fault(
        number=fault.number,
        family=fault.family,
        targets=fault.targets,
        start=_start(fault, case, crashes, exits),
        stop=fault.stop.time if fault.stop else None,
        detail=_shown_detail(detail),
        bite=bite,
        phrase=_phrase(wording, fault, detail, case.nodes)
        if fault.start
        else _planned_phrase(fault.family, _planned(fault, case)),
        seen=seen,
        after=_describe_recovery(measured, _pause_after(fault, case)),
        indexes=[op.index for op in (fault.start, fault.stop, fault.kept, fault.unfired) if op is not None],
        disk_healed=_disk_healed(fault),
        takes=fault.takes,
        rank=wording.rank,
        lost_writes={
            node: lost
            for node, effect in effects.items()
            if "power-loss" in (fault.family, fault.detail.get("how"))
            and isinstance(lost := mapping(effect).get("lost_bytes"), int)
            and lost not in harmless
        },
        crashed=[n for n in fault.targets if LIFE in fault.takes or died(mapping(effects.get(n)))],
        forced=forced,
        sides=fault.sides,
        is_idle=evidence.get("bit") is False and not (fault.acted or evidence.get("operations")),
        why_not_felt=fault.idle if outcome == checkers.runs.fault_effect.MISSED else "",
        is_observable=fault.is_observable,
        clocks_read=str(evidence.get("clocks", "")),
    )
    strikes = evidence.get("strikes")
    if not evidence and "nth" in fault.detail and "point" not in fault.detail:
        found.phrase = Phrase("a trap", "was", f"armed, but its strikes were not recorded: {found.what}")
    elif evidence and not fault.acted:
        if not (found.lost_writes or any(mapping(effect).get("paused") for effect in effects.values())):
            found.phrase = Phrase("no effect", "was", f'observed from the fault "{found.what}"')
    elif not evidence and found.phrase.subject.startswith(("messages ", "some replies")):
        found.phrase = msgspec.structs.replace(found.phrase, verb="were to be")  # nothing counted them
    if fault.family in ("step", "request") and (isinstance(strikes, list) or "steps" in evidence):
        every = crashes.during(0, sys.maxsize)
        losses = {(e.node, e.time): n for e in every if (n := e.data.get("lost_bytes", 0)) not in harmless}
        with suppress(*_FORMAT_ERRORS):
            if strikes is None:
                return _with_steps(found, evidence, losses)
            pairs = zip_longest(strikes, strikes[1:])
            found.strikes = [_at_strike(found, *two, wording, losses) for two in pairs]
    return found.strikes[0] if len(found.strikes) == 1 else found


def _start(
    fault: checkers.faults.Fault, case: Case, crashes: Spans[TraceEvent], exits: Sequence[int]
) -> int | None:
    """Return when a fault began to act: when its first target was seen to die or to pause, if it does that at once.

    A real node's death is seen late, and can bring down another node before that. The injection's start then counts.
    """
    if fault.start is None:
        return None
    if not {LIFE, EXECUTION} & set(fault.takes) or _is_graceful(fault, case):
        return fault.since
    during = (e for e in crashes.during(fault.since, fault.start.time) if e.node in fault.targets)
    latest = {e.node: e.time for e in during if (e.kind == "paused") != (LIFE in fault.takes)}
    seen = min(latest.values(), default=fault.since)
    return fault.since if case.is_real and any(fault.since <= time <= seen for time in exits) else seen


def _forced(fault: checkers.faults.Fault, case: Case, crashes: Spans[TraceEvent]) -> list[str]:
    """Return the targets of a graceful stop that ended by SIGKILL."""
    if fault.start is None or not (case.is_real and _is_graceful(fault, case)):
        return []
    during = crashes.during(fault.since, fault.start.time)
    killed = {e.node for e in during if e.data.get("exit_status") == -SIGKILL}
    return [node for node in fault.targets if node in killed]


def forced_words(nodes: list[str]) -> str:
    return f"{prose.listing(nodes)} did not shut down within the grace period, and got SIGKILL"


def _disk_healed(fault: checkers.faults.Fault) -> int | None:
    is_damage = fault.detail.get("shape") in (*disk.DAMAGES, disk.LOST_SNAPSHOTS)
    return fault.until if fault.stop and fault.family == disk.FAMILY.name and not is_damage else None


def _shown_detail(detail: dict[str, Any]) -> dict[str, Any]:
    """Keep only the reason of a ``fallback``. Its node stood in for the leader, and may be no target."""
    fallback = detail.get("fallback")
    return detail | {"fallback": fallback.partition(":")[0]} if isinstance(fallback, str) else detail


def _pause_after(fault: checkers.faults.Fault, case: Case) -> int:
    """Return the time in ns from the end of a fault to the next request; 0 if there is no such end or request."""
    if fault.stop is None:
        return 0
    times = case.history.time
    begin = case.operations.begin
    following = bisect_left(begin, fault.stop.time, key=times.item)
    return int(times[begin[following]]) - fault.stop.time if following < len(begin) else 0


def _is_graceful(fault: checkers.faults.Fault, case: Case) -> bool:
    """Return whether the targets were asked to shut down. They may then reject requests long before they exit."""
    if fault.family == upgrade.NAME:
        return not case.has_own_log
    return fault.family in GRACEFUL or fault.detail.get("shape") == SHUTDOWN


def _planned(fault: checkers.faults.Fault, case: Case) -> dict[str, Any]:
    return case.schedule[fault.number] if 0 <= fault.number < len(case.schedule) else {}


def _why_not_injected(fault: checkers.faults.Fault, case: Case) -> str:
    if fault.skipped:
        return f"skipped, because {fault.skipped}"
    if _planned(fault, case).get("trigger") or fault.family == "step":
        return "its trigger never fired"
    return "skipped; the record does not say why"


def _with_steps(fault: Fault, evidence: dict[str, Any], losses: dict[tuple[str, int], int]) -> Fault:
    """Return ``step:rounds`` with its steps, and with a strike for each step that injected a fault."""
    steps = recorded_steps(evidence)
    origin = fault.start or 0
    strikes = []
    for one in fault_steps(steps):
        start = origin + one.step.at_us * 1_000
        crashed = one.nodes if one.step.do in CRASHES else []
        strike = msgspec.structs.replace(
            fault,
            targets=one.nodes,
            start=start,
            stop=fault.stop if one.stop_us is None else origin + one.stop_us * 1_000,
            phrase=one.phrase,
            bite="injected",
            seen="",
            after="",
            cut_links=one.cut_links,
            takes=(LIFE,) if crashed else (MESSAGES,) if one.step.do in PARTITIONS else (),
            lost_writes={node: losses[node, start] for node in crashed if (node, start) in losses},
            crashed=crashed,
            struck=(one.step.peer, one.step.name) if one.step.name else None,
        )
        strikes.append(strike)
    seen = f"{prose.count(len(steps), 'scripted action')}, of which {len(strikes):,} injected a fault"
    if skipped := evidence.get("steps_skipped"):
        seen += f"; skipped {prose.count(skipped, 'written step')} as impossible or too late"
    return msgspec.structs.replace(fault, steps=steps, strikes=strikes, seen=seen, is_script=True)


def _at_strike(
    fault: Fault, strike: Any, following: Any, wording: Words, losses: dict[tuple[str, int], int]
) -> Fault:
    """Narrow a trap from the time and the nodes on which it was armed to one step that it hit."""
    start, node, detail = int(strike["time_ns"]), str(strike["node"]), fault.detail | {"times": 1}
    message = re.fullmatch(r"(?:\w+ after )?(\S+) to (\S+)", strike["step"])
    kind, to = message.groups() if message else ("", "")
    stop = start + int(detail.get("down_ms", detail.get("delay_ms", 0))) * 1_000_000
    released = following["time_ns"] if following and "down_ms" in detail else stop
    assert wording.phrase is not None
    step = {"message": kind, "to": "itself" if to == node else to} if message else {}
    crashed = [node] if str(detail.get("shape")).startswith("crash") else []
    retry = Phrase(node, "", "was sent a retry of a timed-out request")
    return msgspec.structs.replace(
        fault,
        targets=[node],
        start=start,
        stop=min(stop, released, fault.stop or stop),
        phrase=retry if detail.get("shape") == RETRY else wording.phrase([node], detail | step),
        lost_writes={n: losses[n, start] for n in crashed if (n, start) in losses},
        crashed=crashed,
        takes=(*fault.takes, *(EXECUTION,) * (detail.get("shape") in ("pause", "isolate"))),
        struck=(to, kind),
        after="",  # it was measured around the whole time for which the trap was armed
    )


def _availability_by_fault(results: Sequence[Result]) -> dict[int, dict[str, Any]]:
    """Return what the availability checker measured around each fault, by the fault's number."""
    rows = (row for one in results if one.checker == "availability" for row in one.coverage.get("faults", []))
    return {row["fault"]: row for row in rows if isinstance(row, dict) and isinstance(row.get("fault"), int)}


def _describe_recovery(row: dict[str, Any], pause_ns: int) -> str:
    if "first_ok_ms" not in row:
        return ""
    if (first := row["first_ok_ms"]) is None:
        return "no successful response afterwards"
    if pause_ns >= PAUSE_MIN_NS:
        return f"clients sent no new request for {prose.duration(pause_ns)} after the fault healed"
    return f"first successful response {prose.duration(int(first * 1_000_000))} after the fault healed"


def _planned_phrase(family: str, planned: dict[str, Any]) -> Phrase:
    """Name a fault that never began, without saying that it did anything."""
    shape, target = planned.get("shape"), planned.get("target")
    aim = ", ".join(map(str, target)) if isinstance(target, list) else str(target or "")
    return Phrase(aim or "the cluster", "", f"{family}{f' ({shape})' if shape else ''}")


def _unfired(number: int, planned: dict[str, Any]) -> Fault:
    """Describe a planned fault that the history lacks, because the run ended first."""
    family = str(planned.get("family", "fault"))
    phrase = _planned_phrase(family, planned)
    detail = mapping(planned.get("parameters"))
    seen = "the recording ended before this planned fault started"
    return Fault(
        number,
        family,
        [],
        None,
        None,
        detail,
        "unfired",
        phrase,
        seen,
        rank=family_words(family).rank,
        is_script=not count_faults(planned),
    )


# --- fault descriptions -----------------------------------------------------------------------------------


def family_words(family: str) -> Words:
    """Return the formatters that describe faults of this family, or defaults if the family is not installed."""
    try:
        return registry.get(family).words
    except ValueError:
        return Words()


def _phrase(
    wording: Words, fault: checkers.faults.Fault, detail: dict[str, Any], nodes: Sequence[str]
) -> Phrase:
    """Describe a fault as a phrase: "n2", "was", "cut off from all others". ``nodes`` is the whole cluster."""
    targets = fault.targets
    if len(nodes) > 2 and sorted(targets) == sorted(nodes):
        targets = ["all nodes"]
    if wording.phrase is not None:
        with suppress(*_FORMAT_ERRORS):
            return wording.phrase(targets, detail)
    return Phrase(prose.listing(targets) or "the cluster", "suffered", fault.family)


def _observed(wording: Words, evidence: dict[str, Any]) -> str:
    if wording.observed is not None:
        with suppress(*_FORMAT_ERRORS):
            return wording.observed(evidence)
    return prose.compact(evidence)
