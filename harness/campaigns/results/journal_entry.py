"""A campaign's journal and its totals. An `Entry` is a line of `runs.jsonl`, and one of `campaign.json`'s `runs`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import shorten
from typing import Any, ClassVar, Literal

import msgspec

from checkers.result import Result, Verdict
from harness.campaigns.results.tally import RunTally, Standing
from harness.campaigns.results.workload_totals import CheckedScope, WorkloadTotals
from harness.diagnosis.identity import Identity
from harness.diagnosis.run_summary import MORE, convergence
from harness.diagnosis.run_summary import why as why  # noqa: PLC0414  programs import it from here
from harness.planning.long_fault import Remedy
from harness.running.recording.resource_use import Use
from splitbrain_io.english import count
from splitbrain_loader.renamed import RenamedKeywords

BRIEF_MAX = 200
CONTROL = "without-faults"
"""the directory of a ``Control``, inside that of its run; it is kept unless the control is valid"""


class FaultEffects(msgspec.Struct, metaclass=RenamedKeywords):
    """Numbers of faults by outcome: with an observable effect, without one, or never triggered."""

    effective: int = msgspec.field(default=0, name="bit")
    ineffective: int = msgspec.field(default=0, name="did_not_bite")
    unfired: int = 0
    unobservable: int = 0
    """those of the effective faults whose effect was assumed"""

    bit = property(lambda self: self.effective)  # released names
    did_not_bite = property(lambda self: self.ineffective)
    _released_keywords: ClassVar = {"bit": "effective", "did_not_bite": "ineffective"}


class Control(msgspec.Struct, frozen=True):
    """The repetition of an expected failure without its faults. It keeps the seed and any planted bug."""

    verdict: Verdict
    anomalies: list[str] = []
    why: str = ""


Bite = FaultEffects  # released name


class Entry(msgspec.Struct, kw_only=True):
    """The record of one run in a campaign's journal.

    - ``folder``: the run's path, relative to the campaign folder.
    - ``failed``: the harness had an internal error.
    - ``refused``: the run could not start; ``why`` gives the reason.
    - ``anomalies``: the anomaly types found, each as ``checker:type``.
    - ``wanted``: the anomaly types expected from a planted bug. ``caught_by`` is the subset that was found.
    - ``caught``: the run is invalid and, if ``wanted`` is set, shows at least one of those types.
    - ``operations``, ``ok``: the numbers of client operations, in total and successful.
    - ``history_sha256``, ``trace_sha256``: hashes that a simulated replay must reproduce.
    """

    number: int
    cell: int
    group: str
    expect: Literal["valid", "invalid"]
    folder: str
    seed: int
    system: str
    bug: str | None
    workload: str
    setting: str = ""
    """the settings that distinguish the run's cell in the matrix, except those that have a field here"""
    recipe: str = ""
    """the kind of run, if a hunt generated it"""
    nodes: int = 0
    checkers: list[str] = []
    """the checkers that are specific to the workload, if the run belongs to the campaign's ``table``"""
    rows: dict[str, str] = {}
    """the rows of the campaign's ``table`` to which the run belongs, each with its fault"""
    nemesis: list[str]
    env: str
    verdict: Verdict
    why: str = ""
    reason: str = ""
    """the code of the warning that a valid run has in ``why``"""
    anomalies: list[str] = []
    timing: list[str] = []
    """those ``anomalies`` that a slow machine can cause, as their checkers declared"""
    overdue_s: float = 0.0
    """on a real cluster, by how much its worst outage outlasted the time allowed"""
    sign: str = ""
    """the worst anomaly, as ``checker:type``"""
    identities: list[Identity] = []
    """the unrelated failures of a run on a real cluster, the worst first"""
    meaning: str = ""
    is_liveness: bool = False
    """what its checker declares about that anomaly; earlier releases recorded neither"""
    undecided: str = ""
    """the checker that made an unknown run unknown"""
    wanted: list[str] = []
    caught: bool = False
    caught_by: list[str] = []
    control: Control | None = None
    """only an expected failure under faults has one, and none from before 0.9.0"""
    operations: int = 0
    ok: int = 0
    bite: dict[str, FaultEffects] = {}
    shapes: dict[str, FaultEffects] = {}
    """the counts of ``bite`` for each variant of a fault (``family:shape``) instead of each family"""
    fault_lengths: dict[str, list[tuple[int, int]]] = {}
    """for each fault type, a histogram: the shortest length in ms of each bin, and its number of faults"""
    byzantine: list[str] = []
    """the nodes on which a Byzantine fault was injected, if the checker ``accountability`` ran"""
    identified: list[str] = []
    """the nodes that signed evidence proves to be Byzantine"""
    leader_changes: int | None = None
    """how many times the leader changed; None if no member was seen to lead"""
    late_s: float | None = None
    """how late the faults began at worst, against their planned times; None if the delay is too short to matter"""
    max_recovery_s: float | None = None
    max_convergence_s: float | None = None
    outage_fraction: float | None = None
    """the share of the main phase in which no request was served"""
    compared: bool = False
    """whether the checker ``convergence`` checked the staleness of reads"""
    held: dict[str, bool] = {}
    """for each assertion inside the nodes that should hold at least once, whether it did"""
    scope: CheckedScope = msgspec.field(default_factory=CheckedScope)
    """the guarantees that held, and what the checkers tolerated or could not check"""
    longer_faults: Remedy | None = None
    """the setting that would give the run a long fault, if all its faults were too short to check availability"""
    elapsed_s: float = 0.0
    use: Use | None = None
    """the CPU time and memory of a run on a real cluster"""
    replay: str = ""
    kept: bool = True
    failed: bool = False
    refused: bool = False
    history_sha256: str = ""
    trace_sha256: str = ""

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
        faults = "+".join(dict.fromkeys(self.nemesis)) or "no faults"
        return " ".join(filter(None, (self.system, self.bug, self.task, faults, self.env)))

    @property
    def kind(self) -> tuple[str, ...]:
        """The columns by which tables group runs: group, system, workload, faults and environment."""
        system = f"{self.system} ({self.bug})" if self.bug else self.system
        return self.group, system, self.task, self.faults, self.env

    @property
    def standing(self) -> Standing:
        """How the run counts: by its verdict, unless it is meant to fail."""
        if self.expect == "valid":
            return self.verdict
        return "expected" if self.caught else "missed"

    @property
    def needs_no_fault(self) -> bool:
        """Whether the control would have met the expectation too, as far as this run does."""
        if self.control is None or self.control.verdict != "invalid":
            return False
        return not self.wanted or set(self.caught_by) <= set(self.control.anomalies)

    @property
    def has_open_cause(self) -> bool:
        """Whether the control had no verdict."""
        return self.control is not None and self.control.verdict == "unknown"

    @property
    def failures(self) -> list[Identity]:
        """The failures of an invalid run. Those of simulated runs and of earlier releases have only a sign."""
        return (self.identities or [Identity(self.sign)]) if self.verdict == "invalid" else []

    @property
    def brief(self) -> str:
        """The reason for the verdict (``why``), shortened for a list of many runs."""
        return shorten(self.why, BRIEF_MAX, placeholder=MORE)

    @property
    def also(self) -> str:
        """A line that lists the anomaly types of an invalid run other than the worst; empty if there are none."""
        others = [signature for signature in self.anomalies if self.sign and signature != self.sign]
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
    bite: dict[str, FaultEffects] = {}
    elapsed_s: float = 0.0
    tally: RunTally | None = None
    """Unlike ``invalid``, this keeps expected failures apart. Releases before 0.6.0 did not store it."""

    @property
    def counts(self) -> RunTally:
        """The runs as summaries show them."""
        return self.tally or RunTally(self.valid, self.invalid, self.unknown)

    @property
    def verdicts(self) -> str:
        """The runs by verdict, as in ``4 runs: 1 valid, 3 invalid, 0 unknown``."""
        return f"{count(self.runs, 'run')}: {self.counts}"

    def bite_rate(self, family: str) -> float | None:
        """Return the fraction of a family's faults that had an observable effect; None if none was injected."""
        counts = self.bite.get(family, FaultEffects())
        applied = counts.effective + counts.ineffective
        return counts.effective / applied if applied else None


def figures(entries: Iterable[Entry], started: str = "") -> Figures:
    """Return the totals over the given runs."""
    tally = RunTally()
    total = Figures(started=started, tally=tally)
    effects: dict[str, FaultEffects] = {}
    for entry in entries:
        total.runs += 1
        tally.add(entry.standing)
        setattr(total, entry.verdict, getattr(total, entry.verdict) + 1)
        total.operations += entry.operations
        total.ok += entry.ok
        total.elapsed_s += entry.elapsed_s
        if entry.max_recovery_s is not None:
            total.max_recovery_s = max(total.max_recovery_s or 0.0, entry.max_recovery_s)
        if entry.max_convergence_s is not None:
            total.max_convergence_s = max(total.max_convergence_s or 0.0, entry.max_convergence_s)
        for family, counts in entry.bite.items():
            into = effects.setdefault(family, FaultEffects())
            into.effective += counts.effective
            into.ineffective += counts.ineffective
            into.unfired += counts.unfired
            into.unobservable += counts.unobservable
    total.bite = {family: effects[family] for family in sorted(effects)}
    total.ok_fraction = round(total.ok / total.operations, 6) if total.operations else 0.0
    total.elapsed_s = round(total.elapsed_s, 3)
    return total


def by_workload(entries: Iterable[Entry]) -> dict[str, WorkloadTotals]:
    """Return the totals of each workload. What runs that were meant to fail have checked is left out."""
    totals: dict[str, WorkloadTotals] = {}
    for entry in entries:
        covered = entry.scope if entry.expect == "valid" else CheckedScope()
        run = WorkloadTotals.of_run(entry.operations, entry.ok, covered, is_valid=entry.verdict == "valid")
        totals.setdefault(entry.workload, WorkloadTotals()).add(run)
    return totals


def convergence_s(results: Sequence[Result]) -> float | None:
    """Return the maximum replication lag, in seconds, while no fault was active."""
    lags = convergence(results).get("lag_without_faults_ms")
    return lags["max"] / 1000 if lags else None


def outage_fraction(results: Sequence[Result]) -> float | None:
    """Return the share of the main phase without service; None if the run sent no requests."""
    ppm = next((r.coverage.get("outage_ppm") for r in results if r.checker == "availability"), None)
    return None if ppm is None else float(ppm) / 1e6


def recovery_s(results: Sequence[Result]) -> float | None:
    """Return the longest time, in seconds, from the end of a fault to the next successful operation.

    Intervals that overlap another fault are ignored. Time in which no client was asking does not count.
    """
    found = next((r for r in results if r.checker == "availability"), None)
    rows: list[dict[str, Any]] = found.coverage.get("faults", []) if found else []
    progress = next((r for r in results if r.checker == "progress"), None)
    idle_ms: dict[str, float] = progress.coverage.get("idle_ms", {}) if progress else {}
    worst: float | None = None
    for row in rows:
        if row.get("first_ok_ms") is None:
            continue
        heal = row["stop_ns"]
        first = heal + row["first_ok_ms"] * 1_000_000
        if not any(other["start_ns"] <= first and other["stop_ns"] > heal for other in rows):
            took_ms = row["first_ok_ms"] - idle_ms.get(str(row.get("fault")), 0)
            worst = max(worst or 0.0, took_ms / 1000)
    return worst
