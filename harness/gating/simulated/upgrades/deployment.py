"""Answers the gate's question "Can it be deployed?" (docs/gate-reference.md).

It compares the two versions' formats, simulates upgrades and rollbacks, and upgrades a built-in protocol as real
processes. Each break is one finding, however many of the three show it.
"""

from __future__ import annotations

import shutil
from concurrent.futures import wait
from pathlib import Path

import msgspec

from checkers.replicas.compatibility import MESSAGE, RECORD
from harness.campaigns.executing.jobs import DiedError, JobError, attempt, standalone_job
from harness.campaigns.executing.worker_pool import LocalPool
from harness.errors import one_line
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.attribution import CHANGE, OLD_FAILURES, FailureCase, Origin
from harness.gating.results.failed_runs import finding_of_run
from harness.gating.simulated.definitions import place_of
from harness.gating.simulated.upgrades import process_upgrades
from harness.gating.simulated.upgrades.formats import FormatDifference, by_tag, differences
from harness.gating.simulated.upgrades.process_upgrades import BEHAVIOR, Upgrade
from harness.gating.simulated.upgrades.upgrade_runs import CHECKED_MIN, Simulation, simulate, upgrade_space
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.live.processes.versions import is_built_in
from harness.planning.spec import RunSpec
from nodes.description import System
from splitbrain_io.english import count
from splitbrain_io.platforms import is_linux

MIXED = "mixed-versions"
"""the key of a failure that needs both versions, although each can decode what the other writes"""
REAL_S = 60.0
"""with less time than this, real nodes run only if they must"""
TEXTS: dict[Origin, str] = {
    "old": "The base fails when its nodes are restarted, even without an upgrade, so this does not stop the change",
    "new": "The new version fails when its nodes are restarted, even without the base in the cluster",
    "mixed": "An upgrade or a rollback fails, although each version passes alone",
    "undecided": "An upgrade or a rollback failed, and its repetitions did not show whether that is new",
}


def answer(inquiry: Inquiry, *, host_changed: bool) -> Answer:
    """Check whether a cluster can move from the base to the new version and back. Raises UsageError.

    With ``host_changed``, the change edits code that a simulation shares between versions or does not run.
    """
    old, new = inquiry.systems
    try:
        breaks = _Breaks(inquiry, new, differences(old, new))
    except (TypeError, NameError) as e:
        why = one_line(f"the types of the messages or records cannot be decoded: {e}")
        return Answer(summary="No upgrade was checked.", limitations=[Limitation(Kind.NOT_COMPARABLE, why)])
    space = upgrade_space(inquiry)
    can_be_real = is_built_in(inquiry.spec) and is_linux()
    is_real = can_be_real and not breaks.any and (host_changed or inquiry.left_s() >= REAL_S)
    simulation, real = _runs(inquiry, space, breaks, is_real=is_real, is_essential=host_changed)
    findings = breaks.findings()
    if real is not None:
        findings += [_real_finding(*one, host_changed=host_changed) for one in real.failures.items()]
    is_upgraded = real is not None and not real.run.unknown
    origins = {*simulation.failures, *(real.failures if real else ())}
    limitations = [OLD_FAILURES] if "old" in origins else []
    if "undecided" in origins:
        subject = "a failed upgrade could not be attributed to either version"
        limitations.append(Limitation(Kind.ATTRIBUTION_UNFINISHED, subject, MORE_TIME))
    if host_changed and breaks.any:
        remedy = "merge the change to the log or transport separately"
        limitations.append(Limitation(Kind.NOT_COMPARABLE, "real nodes would fail at the break", remedy))
    elif host_changed and not is_upgraded:
        why = real.run.unknown if real else "they run only for built-in protocols, and on Linux"
        subject = f"only real nodes can check this change, and their upgrade gave no result: {why}"
        limitations.append(Limitation(Kind.NOT_COMPARABLE, subject))
    if simulation.checked < CHECKED_MIN and not breaks.any:
        runs = count(simulation.runs, "simulated run")
        subject = f"only {simulation.checked} of {runs} had an upgrade that could be checked"
        limitations.append(Limitation(Kind.TOO_FEW_RUNS, subject, MORE_TIME))
    summary = _summary(new, simulation, is_upgraded if can_be_real else None)
    return Answer(
        summary=summary,
        brief=f"No incompatibility in the formats, or in {count(simulation.checked, 'simulated upgrade')}.",
        findings=findings,
        limitations=limitations,
    )


def _runs(
    inquiry: Inquiry, space: SearchSpace, breaks: _Breaks, *, is_real: bool, is_essential: bool
) -> tuple[Simulation, Upgrade | None]:
    """Simulate upgrades and add what they show to ``breaks``. Meanwhile real nodes run, which mostly wait."""
    job = process_upgrades.first_run(inquiry, space) if is_real else None
    result = None
    with LocalPool(1) as pool:
        running = pool.begin(job) if job else None
        simulation = simulate(inquiry, space, has_break=breaks.any)
        breaks.add(simulation)
        if (
            job
            and running
            and not breaks.any
            and wait([running], None if is_essential else inquiry.left_s()).done
        ):
            try:
                result = pool.ended(job, running)
            except DiedError as e:
                result = JobError(str(e), "")
    if job and result is None:
        shutil.rmtree(job.folder, ignore_errors=True)
    if job is None or result is None:
        return simulation, None
    return simulation, process_upgrades.outcome(inquiry, space, job, result, may_repeat=is_essential)


class _Breaks:
    """The findings of the static comparison and of the simulated runs."""

    def __init__(self, inquiry: Inquiry, new: System, static: list[FormatDifference]) -> None:
        self._inquiry, self._new, self._differences = inquiry, new, static
        self._findings = {one.key: _finding(one) for one in static}
        self._others: list[Finding] = []
        self._directories: dict[bytes, Path] = {}

    @property
    def any(self) -> bool:
        return any(found.level == "failure" for found in self.findings())

    def findings(self) -> list[Finding]:
        return sorted([*self._findings.values(), *self._others], key=lambda found: found.level != "failure")

    def add(self, simulation: Simulation) -> None:
        for subject, (anomaly, spec) in simulation.mismatches.items():
            found = self._findings[self._cause(*subject).key]
            if not found.run:
                found.level, found.run = "failure", str(self._with_files(spec))
                found.details.append(f"In a simulated upgrade {anomaly.explanation}")
        for origin, case in simulation.failures.items():
            self._add_failure(origin, case)

    def _cause(self, kind: str, tag: str, field: str) -> FormatDifference:
        """Return the difference that explains a mismatch in a run. One that the types do not show is added."""
        carrier, name = f"{kind}:{tag}", field.rpartition(".")[2]
        if candidates := [one for one in self._differences if carrier in one.carriers]:
            return max(candidates, key=lambda one: (one.key.endswith(f".{name}"), one.level == "failure"))
        struct = by_tag(self._new.messages if kind == MESSAGE else self._new.records).get(tag)
        text = f"One version cannot read the other's {kind} `{tag}`, although their types agree."
        place = place_of(struct.cls, field.partition(".")[0]) if struct else None
        found = FormatDifference("_".join(carrier.split()), text, "failure", place, [carrier])
        self._differences.append(found)
        self._findings[found.key] = _finding(found)
        return found

    def _add_failure(self, origin: Origin, case: FailureCase) -> None:
        run = case.shown[CHANGE] if origin == "new" else case.run
        directory = self._with_files(run.spec)
        finding = _failure(origin, case, MIXED, directory, run.why)
        # A break that no run has reported directly, such as a changed default, shows only in its consequences.
        unseen = (one for one in self._findings.values() if one.level == "failure" and not one.run)
        if origin == "mixed" and (cause := next(unseen, None)):
            cause.run, cause.events, cause.anomalies = finding.run, finding.events, finding.anomalies
            cause.details += [f"A simulated upgrade fails. {finding.symptom}", *finding.details]
        else:
            self._others.append(finding)

    def _with_files(self, spec: RunSpec) -> Path:
        """Repeat a simulated run with its files and its report."""
        key = msgspec.msgpack.encode(spec)
        if key not in self._directories:
            name = f"simulated-{len(self._directories) + 1}"
            job = standalone_job(spec, self._inquiry.directory, name)
            self._directories[key] = Path(job.folder)
            attempt(job)
        return self._directories[key]


def _finding(difference: FormatDifference) -> Finding:
    # A type with a new tag is listed under both.
    others = [] if difference.key in difference.carriers else difference.carriers[1:]
    return Finding(
        text=difference.text,
        level=difference.level,
        key=difference.key,
        details=[f"It also affects {', '.join(others)}."] if others else [],
        places=[difference.place] if difference.place else [],
    )


def _failure(origin: Origin, case: FailureCase, key: str, directory: Path, why: str) -> Finding:
    """Describe a failed run. Only an incompatibility can be accepted."""
    finding = finding_of_run(directory, case.failure.sign, f"{TEXTS[origin]}.", why)
    finding.level = "failure" if origin in ("new", "mixed") else "warning"
    finding.key = key if origin == "mixed" else ""
    finding.is_undecided = origin == "undecided"
    finding.details += [why] if why and why not in finding.symptom else []
    finding.details += [case.evidence] if case.total.rounds else []
    return finding


def _real_finding(origin: Origin, case: FailureCase, *, host_changed: bool) -> Finding:
    run, kind = case.run, case.failure.sign
    # With an unchanged host, the break is the protocol's, and another seed's simulation may be the one to find it.
    key = f"host:{kind}" if host_changed and kind != BEHAVIOR else MIXED
    finding = _failure(origin, case, key, run.directory, run.why)
    finding.details.insert(0, "The nodes ran as real processes.")
    return finding


def _summary(new: System, simulation: Simulation, is_upgraded: bool | None) -> str:
    """Say what was checked. ``is_upgraded`` tells whether real nodes were; None if the protocol has none."""
    unions = {MESSAGE: new.messages, RECORD: new.records}
    kinds = [f"{kind}:{tag}" for kind, union in unions.items() for tag in by_tag(union)]
    crossed = sum(kind in simulation.crossed for kind in kinds)
    real = {True: "; real nodes were upgraded too", False: "; real nodes were not checked", None: ""}
    return (
        f"Compared {count(len(kinds), 'type')} of messages and records, of which {crossed} crossed versions in "
        f"{count(simulation.runs, 'simulated upgrade')} under faults{real[is_upgraded]}."
    )
