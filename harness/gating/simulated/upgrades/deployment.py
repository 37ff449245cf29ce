"""Answers the gate's question "Can it be deployed?" (docs/gate-reference.md).

It compares the two versions' formats, simulates upgrades and rollbacks, and upgrades a built-in protocol as real
processes. A *break* is an incompatibility between the versions. Each is one finding, however many of the three
checks show it. A *carrier* is a type of message or record, written as ``kind:tag``.
"""

from __future__ import annotations

import shutil
from concurrent.futures import wait
from dataclasses import replace
from itertools import filterfalse
from pathlib import Path

import msgspec

from checkers.replicas.compatibility import MESSAGE, RECORD
from harness.errors import one_line
from harness.executing.executor import Executor
from harness.executing.jobs import attempt, standalone_job
from harness.gating.answers import Answer, Finding
from harness.gating.attribution import Attribution, FailureCase
from harness.gating.failure_findings import finding_of_upgrade, report_cases
from harness.gating.rounds import CHANGE
from harness.gating.simulated.class_source_lookup import place_of
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.upgrades import process_upgrades
from harness.gating.simulated.upgrades.formats import FormatDifference, by_tag, differences
from harness.gating.simulated.upgrades.process_upgrades import BEHAVIOR, Upgrade
from harness.gating.simulated.upgrades.simulated_upgrades import (
    CHECKED_MIN,
    Simulation,
    simulate,
    upgrade_space,
)
from harness.gating.versions.acceptance import MIXED_VERSIONS_KEY
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.live.processes.versions import is_built_in
from harness.planning.spec import RunSpec
from nodes.description import System
from splitbrain_io.english import count
from splitbrain_io.platforms import is_linux

REAL_UPGRADE_S = 60.0
"""With less time left than this, real nodes run only if nothing else can check the change."""


def answer(inquiry: Inquiry, *, host_changed: bool) -> Answer:
    """Check whether a cluster can move from the base to the new version and back. Raises UsageError.

    With ``host_changed``, the change edits code that a simulation shares between versions or does not run.
    """
    old, new = (system.as_protocol for system in inquiry.systems)
    try:
        breaks = _Breaks(inquiry, new, differences(old, new))
    except (TypeError, NameError) as e:
        why = one_line(f"the types of the messages or records cannot be decoded: {e}")
        return Answer(summary="No upgrade was checked.", limitations=[Limitation(Kind.NO_VERDICT, why)])
    space = upgrade_space(inquiry)
    can_be_real = is_built_in(inquiry.spec) and is_linux()
    has_static_break = breaks.has_failure
    is_real_worthwhile = host_changed or inquiry.left_s() >= REAL_UPGRADE_S
    runs_real = can_be_real and not has_static_break and is_real_worthwhile
    simulation, real = _run_upgrades(inquiry, space, breaks, runs_real=runs_real, needs_real=host_changed)
    findings = breaks.findings()
    if real is not None:
        findings += [_real_finding(real, case, host_changed=host_changed) for case in real.attribution.cases]
    found = Answer(
        summary=_summary(new, simulation, real, can_be_real=can_be_real),
        brief=f"No incompatibility in the formats, or in {count(simulation.checked, 'simulated upgrade')}.",
        findings=findings,
        limitations=_limitations(simulation, real, has_break=breaks.has_failure, host_changed=host_changed),
    )
    attribution = simulation.attribution
    report_cases(attribution, filterfalse(attribution.is_new, attribution.cases), found)
    return found


def _has_result(real: Upgrade | None) -> bool:
    """Return whether real nodes were upgraded, and their run has a verdict."""
    return real is not None and not real.run.unknown


def _limitations(
    simulation: Simulation, real: Upgrade | None, *, has_break: bool, host_changed: bool
) -> list[Limitation]:
    """Return what the upgrades have left unchecked or undecided."""
    limitations = []
    if host_changed and has_break:
        remedy = "merge the change to the log or transport separately"
        limitations.append(Limitation(Kind.NO_VERDICT, "real nodes would fail at the break", remedy))
    elif host_changed and not _has_result(real):
        why = real.run.unknown if real else "they run only for built-in protocols, and on Linux"
        subject = f"only real nodes can check this change, and their upgrade gave no result: {why}"
        limitations.append(Limitation(Kind.NO_VERDICT, subject))
    if simulation.checked < CHECKED_MIN and not has_break:
        runs = count(simulation.runs, "simulated run")
        subject = f"only {simulation.checked} of {runs} had an upgrade that could be checked"
        limitations.append(Limitation(Kind.TOO_FEW_RUNS, subject, MORE_TIME))
    return limitations


def _run_upgrades(
    inquiry: Inquiry, space: SearchSpace, breaks: _Breaks, *, runs_real: bool, needs_real: bool
) -> tuple[Simulation, Upgrade | None]:
    """Simulate upgrades, and add what they show to ``breaks``. Return them, and the real upgrade if it ended.

    With ``runs_real``, real nodes are upgraded meanwhile, which takes little CPU time because they mostly wait.
    With ``needs_real``, their run is awaited even after the question's time is up.
    """
    job = process_upgrades.first_run(inquiry, space) if runs_real else None
    result = None
    with Executor() as executor:
        running = executor.submit([job]) if job else []
        simulation = simulate(inquiry, space, has_break=breaks.has_failure)
        breaks.add(simulation)
        # Real nodes would only fail at a break that is already known.
        if job and running and not breaks.has_failure:
            timeout_s = None if needs_real else inquiry.left_s()
            has_ended = bool(wait(running, timeout_s).done)
            if has_ended:
                result = running[0].result().result
    if job is None:
        return simulation, None
    if result is None:
        shutil.rmtree(job.folder, ignore_errors=True)
        return simulation, None
    return simulation, process_upgrades.outcome(inquiry, space, job, result, may_repeat=needs_real)


class _Breaks:
    """The findings of the static comparison and of the simulated runs."""

    def __init__(self, inquiry: Inquiry, new: System, static: list[FormatDifference]) -> None:
        self._inquiry = inquiry
        self._new = new
        self._differences = static
        self._format_findings = {difference.key: _format_finding(difference) for difference in static}
        """This has the finding for each of the ``_differences``, by its key."""
        self._run_findings: list[Finding] = []
        """The change has caused these failed runs, which no difference in the formats explains."""
        self._directories: dict[bytes, Path] = {}
        """This has the directory of each run that was repeated with files, by its encoded settings."""

    @property
    def has_failure(self) -> bool:
        return any(finding.level == "failure" for finding in self.findings())

    def findings(self) -> list[Finding]:
        """Return all findings, with the failures first."""
        findings = [*self._format_findings.values(), *self._run_findings]
        return sorted(findings, key=lambda finding: finding.level != "failure")

    def add(self, simulation: Simulation) -> None:
        """Add the mismatches and failures of simulated runs. Each finding gets the first run that shows it."""
        for (kind, tag, field), (anomaly, spec) in simulation.mismatches.items():
            difference = self._explain_mismatch(kind, tag, field)
            finding = self._format_findings[difference.key]
            if not finding.run:
                finding.level = "failure"
                finding.run = str(self._repeat_with_files(spec))
                finding.details.append(f"In a simulated upgrade {anomaly.explanation}")
        attribution = simulation.attribution
        for case in filter(attribution.is_reported, attribution.cases):
            self._add_failure(attribution, case)
        attribution.remember()

    def _explain_mismatch(self, kind: str, tag: str, field: str) -> FormatDifference:
        """Return the difference that explains a mismatch in a run. If the types show none, add one."""
        carrier = f"{kind}:{tag}"
        field_path = field.split(".")

        def fit(difference: FormatDifference) -> tuple[bool, bool]:
            is_same_field = difference.key.endswith(f".{field_path[-1]}")
            return is_same_field, difference.level == "failure"

        candidates = [difference for difference in self._differences if carrier in difference.carriers]
        if candidates:
            return max(candidates, key=fit)
        union = self._new.messages if kind == MESSAGE else self._new.records
        struct = by_tag(union).get(tag)
        added = FormatDifference(
            key="_".join(carrier.split()),
            text=f"One version cannot read the other's {kind} `{tag}`, although their types agree.",
            level="failure",
            place=place_of(struct.cls, field_path[0]) if struct else None,
            carriers=[carrier],
        )
        self._differences.append(added)
        self._format_findings[added.key] = _format_finding(added)
        return added

    def _add_failure(self, attribution: Attribution, case: FailureCase) -> None:
        origin = attribution.origin(case)
        run = case.shown.get(CHANGE, case.run) if origin == "new" else case.run
        case.shown[case.failed_arm] = replace(run, directory=self._repeat_with_files(run.spec))
        if not attribution.is_new(case):
            return
        finding = _run_finding(attribution, case, MIXED_VERSIONS_KEY)
        # A break that no run has reported directly, such as a changed default, shows only in its consequences.
        cause = self._break_without_run() if origin == "mixed" else None
        if cause is None:
            self._run_findings.append(finding)
            return
        cause.run = finding.run
        cause.events = finding.events
        cause.anomalies = finding.anomalies
        cause.details += [f"A simulated upgrade fails. {finding.symptom}", *finding.details]

    def _break_without_run(self) -> Finding | None:
        """Return the first incompatibility of the formats that no run has shown yet, if any."""
        for finding in self._format_findings.values():
            if finding.level == "failure" and not finding.run:
                return finding
        return None

    def _repeat_with_files(self, spec: RunSpec) -> Path:
        """Repeat a simulated run with its files and its report, unless that was done. Return its directory."""
        key = msgspec.msgpack.encode(spec)
        if key not in self._directories:
            name = f"simulated-{len(self._directories) + 1}"
            job = standalone_job(spec, self._inquiry.directory, name)
            self._directories[key] = Path(job.folder)
            attempt(job)
        return self._directories[key]


def _format_finding(difference: FormatDifference) -> Finding:
    # A type whose tag has changed is listed under its old and its new tag, but these are not other types.
    others = [] if difference.key in difference.carriers else difference.carriers[1:]
    return Finding(
        text=difference.text,
        level=difference.level,
        key=difference.key,
        details=[f"It also affects {', '.join(others)}."] if others else [],
        places=[difference.place] if difference.place else [],
    )


def _run_finding(attribution: Attribution, case: FailureCase, key: str) -> Finding:
    finding, why = finding_of_upgrade(attribution, case, "An upgrade or a rollback", key), case.run.why
    if why and why not in finding.symptom:
        finding.details.append(why)
    return finding


def _real_finding(real: Upgrade, case: FailureCase, *, host_changed: bool) -> Finding:
    """Describe a failed upgrade of real nodes. The store has no record of it."""
    signature = case.failure.sign
    # With an unchanged host, a simulation may find the same break under another seed, so both use the same key.
    key = f"host:{signature}" if host_changed and signature != BEHAVIOR else MIXED_VERSIONS_KEY
    finding = _run_finding(real.attribution, case, key)
    finding.failure, finding.may_be_old = "", False
    finding.details.insert(0, "The nodes ran as real processes.")
    return finding


def _summary(new: System, simulation: Simulation, real: Upgrade | None, *, can_be_real: bool) -> str:
    """Say what was checked. Real nodes are mentioned only if the protocol can run as such."""
    unions = {MESSAGE: new.messages, RECORD: new.records}
    carriers = [f"{kind}:{tag}" for kind, union in unions.items() for tag in by_tag(union)]
    crossed = [carrier for carrier in carriers if carrier in simulation.crossed]
    text = (
        f"Compared {count(len(carriers), 'type')} of messages and records, of which {len(crossed)} crossed "
        f"versions in {count(simulation.checked, 'simulated upgrade')} under faults"
    )
    if unchecked := simulation.runs - simulation.checked:
        text += f" ({unchecked:,} more failed or could not be checked)"
    if not can_be_real:
        return f"{text}."
    if _has_result(real):
        return f"{text}; real nodes were upgraded too."
    return f"{text}; real nodes were not checked."
