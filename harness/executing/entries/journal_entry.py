"""Defines the record of one run (``Entry``) and the totals over many (``Figures``).

An entry is a line of ``runs.jsonl``, and an item of ``runs`` in ``campaign.json``. A field that is renamed must keep
its stored key.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import shorten
from typing import Any, Literal

import msgspec

from checkers.result import Result, Verdict
from harness.diagnosis.identity import Identity
from harness.diagnosis.repeated_lines import LoggedError
from harness.diagnosis.run_summary import MORE, convergence
from harness.executing.entries.verdict_counts import RunTally, Standing
from harness.executing.entries.workload_totals import CheckedScope, WorkloadTotals
from harness.planning.long_fault import Remedy
from harness.running.recording.resource_use import Use
from splitbrain_io.english import count

BRIEF_MAX = 200
"""In a list of many runs, the reason for a verdict is shortened to this many characters."""
CONTROL = "without-faults"
"""A control run is stored in this subdirectory of the run that it repeats, unless the control is valid."""
MS_PER_S = 1000
NS_PER_MS = 1_000_000
PARTS_PER_MILLION = 1_000_000


class FaultEffects(msgspec.Struct):
    """Numbers of faults by outcome: with an observable effect, without one, or never triggered."""

    effective: int = msgspec.field(default=0, name="bit")
    ineffective: int = msgspec.field(default=0, name="did_not_bite")
    unfired: int = 0
    unobservable: int = 0
    """This many of the effective faults have an effect that cannot be observed, and was assumed."""

    @property
    def injected(self) -> int:
        return self.effective + self.ineffective

    def add(self, other: FaultEffects) -> None:
        self.effective += other.effective
        self.ineffective += other.ineffective
        self.unfired += other.unfired
        self.unobservable += other.unobservable


class Control(msgspec.Struct, frozen=True):
    """The result of a control run: an expected failure repeated without its faults, with the same seed and bug."""

    verdict: Verdict
    anomalies: list[str] = []
    why: str = ""


class Entry(msgspec.Struct, kw_only=True):
    """The record of one run in a campaign's journal. A *signature* names an anomaly type, as ``checker:type``."""

    number: int
    cell: int
    """Runs of the same combination of matrix values have the same cell."""
    group: str
    expect: Literal["valid", "invalid"]
    folder: str
    """This is the run's directory, relative to the campaign's."""
    seed: int
    system: str
    bug: str | None
    workload: str
    setting: str = ""
    """These settings distinguish the run's cell in the matrix. Those that have a field here are left out."""
    recipe: str = ""
    """If a hunt generated the run, this names the kind of run."""
    nodes: int = 0
    checkers: list[str] = []
    """If the run belongs to the campaign's ``table``, these are the checkers that are specific to its workload."""
    rows: dict[str, str] = {}
    """The run belongs to these rows of the campaign's ``table``. Each row's label maps to its fault."""
    nemesis: list[str]
    env: str
    verdict: Verdict
    why: str = ""
    """This explains the verdict in words."""
    reason: str = ""
    """If a valid run has a warning in ``why``, this is the warning's code."""
    anomalies: list[str] = []
    """The checkers found anomalies with these signatures."""
    timing: list[str] = []
    """This lists the ``anomalies`` that a slow machine can cause, according to their checkers."""
    conditional: list[str] = []
    """This lists the ``anomalies`` that a weaker promise may allow, such as those after a power loss."""
    overdue_s: float = 0.0
    """On a real cluster, the worst outage outlasted the time allowed by this much."""
    outage_s: float = 0.0
    """On a real cluster, the longest outage that is an anomaly lasted this long while the cluster was healthy."""
    other_recovery_s: float = 0.0
    """Apart from the outages that are anomalies, the run's slowest recovery from a fault took this long."""
    sign: str = ""
    """This is the signature of the worst anomaly."""
    identities: list[Identity] = []
    """The run showed these failures, worst first. ``failures`` also works for the entries of earlier releases."""
    meaning: str = ""
    """This says in words what the worst anomaly means. Entries of early releases lack it."""
    is_liveness: bool = False
    """The worst anomaly violates liveness rather than safety. Entries of early releases lack this."""
    undecided: str = ""
    """If the run is unknown, this names the checker that could not decide."""
    wanted: list[str] = []
    """A run that is meant to fail is expected to show these signatures."""
    caught: bool = False
    """The run is invalid and, if ``wanted`` is not empty, shows at least one of its signatures."""
    caught_by: list[str] = []
    """This lists the ``anomalies`` that are in ``wanted``, or all of them if ``wanted`` is empty."""
    control: Control | None = None
    """Only an expected failure under faults has a control run. Entries from before 0.9.0 have none."""
    operations: int = 0
    """The clients invoked this many operations."""
    ok: int = 0
    """This many operations succeeded."""
    fault_effects: dict[str, FaultEffects] = msgspec.field(default_factory=dict, name="bite")
    """For each fault type, such as ``kill``, this counts the faults that did and did not take effect."""
    shapes: dict[str, FaultEffects] = {}
    """For each fault variant, such as ``kill:leader``, this counts the faults that did and did not take effect."""
    fault_lengths: dict[str, list[tuple[int, int]]] = {}
    """Each fault type has a histogram of its lengths. A bin is its shortest length in ms and its number of faults."""
    byzantine: list[str] = []
    """A Byzantine fault was injected on these nodes. It is recorded only if the checker ``accountability`` ran."""
    identified: list[str] = []
    """Signed evidence proves that these nodes are Byzantine."""
    leader_changes: int | None = None
    """The leader changed this many times. It is None if no node was seen to be the leader."""
    late_s: float | None = None
    """Faults began up to this much later than planned. It is None if the delay is too short to matter."""
    max_recovery_s: float | None = None
    max_convergence_s: float | None = None
    outage_fraction: float | None = None
    """No request was served during this fraction of the main phase."""
    compared: bool = False
    """The checker ``convergence`` ran, so the staleness of reads was checked."""
    held: dict[str, bool] = {}
    """For each assertion inside the nodes that should hold at least once, this says whether it did."""
    scope: CheckedScope = msgspec.field(default_factory=CheckedScope)
    """This lists the guarantees that held, and what the checkers tolerated or could not check."""
    longer_faults: Remedy | None = None
    """If all faults were too short to check availability, this setting would give the run a long one."""
    logged_errors: list[LoggedError] = []
    """The nodes of a valid run on a real cluster logged these crashes, or kept logging these errors."""
    elapsed_s: float = 0.0
    use: Use | None = None
    """A run on a real cluster used this much CPU time and memory."""
    replay: str = ""
    """This command repeats the run."""
    kept: bool = True
    """The run's history and trace are still in its directory."""
    failed: bool = False
    """The harness had an internal error."""
    refused: bool = False
    """The run could not start or finish, for the reason in ``why``."""
    history_sha256: str = ""
    """A replay of a simulated run must reproduce this hash, and that of the trace."""
    trace_sha256: str = ""

    @property
    def has_error(self) -> bool:
        """Whether the run could not start or ended with an internal error, and so says nothing about the system."""
        return self.failed or self.refused

    @property
    def task(self) -> str:
        """The run's workload, plus any parameters that the campaign varies, such as ``register (nodes=3)``."""
        return f"{self.workload} ({self.setting})" if self.setting else self.workload

    @property
    def faults(self) -> str:
        return ", ".join(self.nemesis) or "none"

    @property
    def label(self) -> str:
        """What the run tests, such as ``raft register kill+partition sim``."""
        distinct_faults = dict.fromkeys(self.nemesis)
        faults = "+".join(distinct_faults) or "no faults"
        parts = (self.system, self.bug, self.task, faults, self.env)
        return " ".join(part for part in parts if part)

    @property
    def kind(self) -> tuple[str, ...]:
        """The columns by which tables group runs: group, system, workload, faults and environment."""
        system = f"{self.system} ({self.bug})" if self.bug else self.system
        return self.group, system, self.task, self.faults, self.env

    @property
    def standing(self) -> Standing:
        """The run's verdict or, if it is meant to fail, whether it did (``expected``) or not (``missed``)."""
        if self.expect == "valid":
            return "accepted" if self.is_accepted else self.verdict
        return "expected" if self.caught else "missed"

    @property
    def is_accepted(self) -> bool:
        """Whether the run is invalid, but has only failures that the project has accepted."""
        return self.verdict == "invalid" and all(failure.is_accepted for failure in self.failures)

    @property
    def needs_no_fault(self) -> bool:
        """Whether the control run showed the expected failure too, so that the faults are not its cause."""
        if self.control is None or self.control.verdict != "invalid":
            return False
        if not self.wanted:
            return True
        return set(self.caught_by) <= set(self.control.anomalies)

    @property
    def has_open_cause(self) -> bool:
        """Whether the control run was unknown, so that the faults may or may not be the cause."""
        return self.control is not None and self.control.verdict == "unknown"

    @property
    def failures(self) -> list[Identity]:
        """The failures of an invalid run. Those of earlier releases may have only a signature."""
        if self.verdict != "invalid":
            return []
        return self.identities or [Identity(self.sign)]

    @property
    def brief(self) -> str:
        """The reason for the verdict (``why``), shortened for a list of many runs."""
        return shorten(self.why, BRIEF_MAX, placeholder=MORE)

    @property
    def also(self) -> str:
        """A line that lists the anomaly types of an invalid run other than the worst; empty if there are none."""
        if not self.sign:
            return ""
        others = [signature for signature in self.anomalies if signature != self.sign]
        return f"also: {', '.join(others)}" if others else ""


class Figures(msgspec.Struct, kw_only=True):
    """Aggregate statistics for one execution of a campaign, stored as one line of ``trend.jsonl``."""

    started: str = ""
    runs: int = 0
    valid: int = 0
    invalid: int = 0
    unknown: int = 0
    operations: int = 0
    ok: int = 0
    ok_fraction: float = 0.0
    max_recovery_s: float | None = None
    max_convergence_s: float | None = None
    fault_effects: dict[str, FaultEffects] = msgspec.field(default_factory=dict, name="bite")
    """For each fault type, this counts the faults that did and did not take effect."""
    elapsed_s: float = 0.0
    tally: RunTally | None = None
    """This counts expected failures separately, unlike ``invalid``, and since 0.10.0 includes a hunt's short runs.
    Releases before 0.6.0 did not store it.
    """

    @property
    def counts(self) -> RunTally:
        """The numbers of runs that summaries show: ``tally``, or the plain verdicts if it was not stored."""
        return self.tally or RunTally(self.valid, self.invalid, self.unknown)

    @property
    def verdicts(self) -> str:
        """The runs by verdict, as in ``4 runs: 1 valid, 3 invalid, 0 unknown``."""
        return f"{count(self.counts.runs, 'run')}: {self.counts}"

    def effective_fraction(self, fault_type: str) -> float | None:
        """Return the fraction of a type's faults that had an observable effect; None if none was injected."""
        effects = self.fault_effects.get(fault_type, FaultEffects())
        return effects.effective / effects.injected if effects.injected else None


def figures(entries: Iterable[Entry], started: str = "") -> Figures:
    """Return the totals over the given runs."""
    tally = RunTally()
    total = Figures(started=started, tally=tally)
    effects_by_type: dict[str, FaultEffects] = {}
    for entry in entries:
        total.runs += 1
        tally.add(entry.standing)
        if entry.verdict == "valid":
            total.valid += 1
        elif entry.verdict == "invalid":
            total.invalid += 1
        else:
            total.unknown += 1
        total.operations += entry.operations
        total.ok += entry.ok
        total.elapsed_s += entry.elapsed_s
        if entry.max_recovery_s is not None:
            total.max_recovery_s = max(total.max_recovery_s or 0.0, entry.max_recovery_s)
        if entry.max_convergence_s is not None:
            total.max_convergence_s = max(total.max_convergence_s or 0.0, entry.max_convergence_s)
        for fault_type, effects in entry.fault_effects.items():
            effects_by_type.setdefault(fault_type, FaultEffects()).add(effects)
    total.fault_effects = dict(sorted(effects_by_type.items()))
    total.ok_fraction = round(total.ok / total.operations, 6) if total.operations else 0.0
    total.elapsed_s = round(total.elapsed_s, 3)
    return total


def by_workload(entries: Iterable[Entry]) -> dict[str, WorkloadTotals]:
    """Return the totals of each workload. A run that is meant to fail adds its operations, but no guarantees."""
    totals: dict[str, WorkloadTotals] = {}
    for entry in entries:
        scope = entry.scope if entry.expect == "valid" else CheckedScope()
        is_valid = entry.verdict == "valid"
        run_totals = WorkloadTotals.of_run(entry.operations, entry.ok, scope, is_valid=is_valid)
        totals.setdefault(entry.workload, WorkloadTotals()).add(run_totals)
    return totals


def coverage_of(checker: str, results: Sequence[Result]) -> dict[str, Any]:
    """Return what a checker has measured; an empty dictionary if it did not run."""
    for result in results:
        if result.checker == checker:
            return result.coverage
    return {}


def convergence_s(results: Sequence[Result]) -> float | None:
    """Return the maximum replication lag, in seconds, while no fault was active."""
    lag_ms = convergence(results).get("lag_without_faults_ms")
    return lag_ms["max"] / MS_PER_S if lag_ms else None


def outage_fraction(results: Sequence[Result]) -> float | None:
    """Return the fraction of the main phase without service; None if the run sent no requests."""
    outage_ppm = coverage_of("availability", results).get("outage_ppm")
    return None if outage_ppm is None else float(outage_ppm) / PARTS_PER_MILLION


def recovery_s(results: Sequence[Result], outside: Sequence[tuple[int, int]] = ()) -> float | None:
    """Return the longest time, in seconds, from the end of a fault to the next successful operation.

    Intervals that overlap another fault, or one of the periods ``outside`` (in nanoseconds), are ignored. Time in
    which no client sent requests does not count.
    """
    faults: list[dict[str, Any]] = coverage_of("availability", results).get("faults", [])
    idle_ms_by_fault: dict[str, float] = coverage_of("progress", results).get("idle_ms", {})
    ignored = [*outside, *((fault["start_ns"], fault["stop_ns"]) for fault in faults)]
    longest_s: float | None = None
    for fault in faults:
        if fault.get("first_ok_ms") is None:
            continue
        healed_ns = fault["stop_ns"]
        first_ok_ns = healed_ns + fault["first_ok_ms"] * NS_PER_MS
        if any(start_ns <= first_ok_ns and stop_ns > healed_ns for start_ns, stop_ns in ignored):
            continue
        idle_ms = idle_ms_by_fault.get(str(fault.get("fault")), 0)
        took_s = (fault["first_ok_ms"] - idle_ms) / MS_PER_S
        longest_s = max(longest_s or 0.0, took_s)
    return longest_s
