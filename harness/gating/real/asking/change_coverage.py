"""Answers "Was the change tested?": which workloads, faults and changed lines ran, and which tests were edited."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.campaigns.results.hunt_coverage import Tried
from harness.diagnosis.prose import sentence
from harness.gating import unexecuted_statements
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.real.changed_lines.breakpoints import MeasuringObstacle, Observed
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.real.versions.used_files import Evidence
from harness.limitations import Kind, Limitation
from harness.planning.upgrades import is_upgrade
from splitbrain_io.english import count, listing

NAMES_MAX = 3
"""A sentence lists at most this many files, workloads or faults."""
OTHER_CODE = MeasuringObstacle(
    "only Python functions outside Compose, and local programs in Go, C, C++ or Rust, are observed"
)
NO_INSTRUCTIONS = MeasuringObstacle("the changed lines have no instructions of their own")


def answer(
    subject: Subject, tried: Tried, runs: Sequence[RealRun], directory: Path, *, required: bool
) -> Answer:
    """Say what the ``runs``, which are stored in ``directory``, have tested.

    If the changed lines are ``required``, a line that never ran fails the change.
    """
    has_marked_run = any(run.spec.version == subject.marked_version for run in runs)
    if subject.marked_version and not has_marked_run:
        tested = Answer(summary="The gate ended before it measured which changed lines ran.", skipped=True)
    else:
        tested = _answer_about_lines(subject, directory, required=required)
    tested.brief = tested.summary
    tested.summary += f" {_describe_workloads_and_faults(tried)}"
    tested.limitations += filter(_is_about_coverage, tried.limitations)
    if subject.evidence:
        tested.limitations += _unread_files(subject, subject.evidence)
        tested.limitations += subject.evidence.limitations()
        if tested.skipped and not subject.evidence.is_change_used():
            tested.limitations.append(unexecuted_statements.NO_LINE_RAN)
    return tested


def _is_about_coverage(limitation: Limitation) -> bool:
    """Return whether a limitation of the hunt names what no run had. Upgrades have their own question."""
    if limitation.kind is Kind.UNREACHED:
        return not any(map(is_upgrade, limitation.names))
    return limitation.kind in (Kind.FAULTS_MISSING, Kind.INAPPLICABLE)


def _describe_workloads_and_faults(tried: Tried) -> str:
    workloads = [name for name, runs in tried.workloads.items() if runs]
    effective_variants = [name for name, faults in tried.shapes.items() if faults]
    fault_types = dict.fromkeys(variant.partition(":")[0] for variant in effective_variants)
    workloads_text = ", ".join(workloads) or "none"
    types_text = ", ".join(fault_types) or "none"
    variants_text = f"{len(effective_variants)} of {len(tried.shapes)} variants"
    return f"Workloads: {workloads_text}. Faults: {types_text} ({variants_text})."


def _unread_files(subject: Subject, evidence: Evidence) -> Iterator[Limitation]:
    """Yield one limitation for the changed files that nothing was seen to read."""
    unread = evidence.unread()
    if not unread:
        return
    lack = f"no build, node or client was seen to read {listing(unread, NAMES_MAX)}"
    if not evidence.is_traced and subject.spec.has_local_processes:
        lack += ", and observing the nodes' modules needs seccomp and Linux 5.19"
    yield Limitation(Kind.UNTRIED, lack, "review that by hand", names=tuple(unread))


def _answer_about_lines(subject: Subject, directory: Path, *, required: bool) -> Answer:
    """Say which changed lines ran, which never ran, and which were not measured."""
    marks = subject.marks
    compiled = subject.watch.observed()
    executed_in_python = marks.executed(directory)
    has_compiled_lines = bool(compiled.ran or compiled.never_ran)
    if not (marks.sources or has_compiled_lines):
        answer = Answer(summary="Which changed lines ran was not measured.", skipped=True)
        _add_obstacle(answer, _main_obstacle(compiled), required=required)
        return answer

    if marks.sources:
        answer = unexecuted_statements.answer(marks.edits, executed_in_python, required=required, run="run")
    else:
        answer = Answer(summary="")
    if has_compiled_lines:
        assert subject.evidence is not None
        _add_compiled_lines(answer, compiled, subject.evidence.root, required=required)
    if not (executed_in_python or compiled.ran):
        answer.limitations.append(unexecuted_statements.NO_LINE_RAN)
    if subject.unmeasured:
        answer.summary += f" That was not measured in {listing(list(subject.unmeasured), NAMES_MAX)}."
    if compiled.obstacles:
        _add_obstacle(answer, _main_obstacle(compiled), required=required)
    elif required and subject.unmeasured:
        _add_obstacle(answer, OTHER_CODE, required=required)
    return answer


def _add_compiled_lines(answer: Answer, compiled: Observed, root: Path, *, required: bool) -> None:
    """Add a finding for each file with compiled lines that never ran, and add the counts to the summary."""
    places_by_file: dict[str, list[SourceRange]] = {}
    for name, line in sorted(compiled.never_ran):
        places_by_file.setdefault(name, []).append(SourceRange(str(root / name), line, line))
    for name, places in places_by_file.items():
        answer.findings.append(unexecuted_statements.never_ran(places, name, "run", required=required))
    measured = count(len(compiled.ran) + len(compiled.never_ran), "changed line")
    others = f"; {len(compiled.unmeasured)} more could not be measured" if compiled.unmeasured else ""
    executed = f"The runs executed {len(compiled.ran)} of {measured} of compiled code{others}."
    answer.summary = f"{answer.summary} {executed}".lstrip()


def _main_obstacle(compiled: Observed) -> MeasuringObstacle:
    """Return why some changed lines were not measured. Of several reasons, this is the first."""
    if compiled.obstacles:
        return next(iter(compiled.obstacles))
    return NO_INSTRUCTIONS if compiled.unmeasured else OTHER_CODE


def _add_obstacle(answer: Answer, obstacle: MeasuringObstacle, *, required: bool) -> None:
    """Say why changed lines were not measured. If they are ``required``, that leaves the change undecided."""
    reason = "; ".join(filter(None, (obstacle.reason, obstacle.remedy)))
    answer.summary += f" {sentence(reason)}"
    if required:
        lack = f"the gate cannot tell whether the changed lines ran, because {obstacle.reason}"
        remedy = obstacle.remedy or "run it without --require-tested, and review the change by hand"
        answer.limitations.append(Limitation(Kind.NO_VERDICT, lack, remedy))


def of_edited_tests(evidence: Evidence) -> Answer:
    """List the changed files of the client and the checks."""
    shared = evidence.shared()
    answer = Answer(summary="The change edits files that the client or the checks use.", skipped=True)
    for name in evidence.of_test():
        how = "both versions use its new content" if name in shared else "the base ran with its own"
        text = f"This file of the test is new or has changed, and {how}."
        first_line = SourceRange(str(evidence.root / name), 1, 1)
        answer.findings.append(Finding(text=text, level="warning", places=[first_line]))
    return answer
