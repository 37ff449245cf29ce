"""Answers "Was the change tested?": which workloads, faults and changed lines ran, and which tests were edited."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from pathlib import Path

from harness.campaigns.results.hunt_coverage import Tried
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.output.summary import sentence
from harness.gating.real.changed_lines.breakpoints import MeasuringObstacle, Observed
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.subject import Subject
from harness.gating.real.versions.used_files import Evidence
from harness.gating.simulated.coverage import untested
from harness.limitations import MORE_TIME, REQUIRE_TESTED, Effect, Kind, Limitation, having
from harness.planning.upgrades import is_upgrade
from splitbrain_io.english import count, listing

FILES_MAX = 3
OTHER_CODE = MeasuringObstacle(
    "only Python functions outside Compose, and local programs in Go, C, C++ or Rust, are observed"
)
NO_INSTRUCTIONS = MeasuringObstacle("the changed lines have no instructions of their own")


def answer(
    subject: Subject, tried: Tried, runs: Sequence[RealRun], directory: Path, *, required: bool
) -> Answer:
    """``directory`` has the ``runs``. If the changed lines are ``required``, one that never ran fails the change."""
    if subject.marked_version and all(run.spec.version != subject.marked_version for run in runs):
        found = Answer(summary="The gate ended before it measured which changed lines ran.", skipped=True)
    else:
        found = _of_lines(subject, directory, required=required)
    workloads = ", ".join(name for name, runs in tried.workloads.items() if runs) or "none"
    effective = [name for name, faults in tried.shapes.items() if faults]
    types = ", ".join(dict.fromkeys(name.partition(":")[0] for name in effective)) or "none"
    variants = f"{len(effective)} of {len(tried.shapes)} variants"
    found.brief = found.summary
    found.summary += f" Workloads: {workloads}. Faults: {types} ({variants})."
    found.limitations += having(tried.limitations, Effect.WEAK)
    found.limitations += _untried(tried)
    found.limitations += (one for one in tried.limitations if one.kind is Kind.INAPPLICABLE)
    found.limitations += _unread(subject)
    found.limitations += subject.evidence.limitations() if subject.evidence else ()
    found.skipped = found.skipped and not found.weak  # the row must say why the pass is weak
    return found


def _untried(tried: Tried) -> Iterator[Limitation]:
    """Yield one warning for the workloads and faults that no run had. Upgrades have their own question."""
    unreached = [one for one in tried.limitations if one.kind is Kind.UNREACHED]
    unreached = [one for one in unreached if not any(map(is_upgrade, one.names))]
    if unreached:
        names = list(dict.fromkeys(name for one in unreached for name in one.names or [one.subject]))
        yield Limitation(
            Kind.UNTRIED,
            f"not fully tested: {listing(names, FILES_MAX)}",
            f"If the change concerns these, {MORE_TIME}",
            names=tuple(names),
            details=tuple(one.text for one in unreached),
        )


def _unread(subject: Subject) -> Iterator[Limitation]:
    evidence = subject.evidence
    if evidence is None or not (unread := evidence.unread()):
        return
    lack = f"no build, node or client was seen to read {listing(unread, FILES_MAX)}"
    if not evidence.is_traced and subject.spec.has_local_processes:
        lack += ", and observing the nodes' modules needs seccomp and Linux 5.19"
    yield Limitation(Kind.NOT_EXERCISED, lack, "review that by hand", names=tuple(unread))


def _of_lines(subject: Subject, directory: Path, *, required: bool) -> Answer:
    """Say which changed lines ran, which never ran, and which were not measured."""
    marks, compiled = subject.marks, subject.watch.observed()
    executed = marks.executed(directory)
    is_measured = bool(marks.sources or compiled.ran or compiled.never_ran)
    found = Answer(
        summary="" if is_measured else "Which changed lines ran was not measured.", skipped=not is_measured
    )
    if marks.sources:
        found = untested.answer(marks.edits, executed, required=required, run="run")
    if compiled.ran or compiled.never_ran:
        assert subject.evidence is not None
        _add_compiled(found, compiled, subject.evidence.root, required=required)
    if is_measured and not (executed or compiled.ran):
        lack = "no node was seen to execute a changed statement"
        remedy = "review the change by hand, or test it with a workload"
        found.limitations.append(Limitation(Kind.NOT_EXERCISED, lack, remedy))
    if is_measured and subject.unmeasured:
        found.summary += f" That was not measured in {listing(list(subject.unmeasured), FILES_MAX)}."
    if compiled.obstacles or not is_measured:
        why = next(iter(compiled.obstacles), NO_INSTRUCTIONS if compiled.unmeasured else OTHER_CODE)
        _add_obstacle(found, why, required=required)
    return found


def _add_compiled(answer: Answer, compiled: Observed, root: Path, *, required: bool) -> None:
    for name, lines in groupby(sorted(compiled.never_ran), itemgetter(0)):
        places = [SourceRange(str(root / name), line, line) for _, line in lines]
        answer.findings.append(untested.never_ran(places, name, "run", required=required))
    measured = count(len(compiled.ran) + len(compiled.never_ran), "changed line")
    others = f"; {len(compiled.unmeasured)} more could not be measured" if compiled.unmeasured else ""
    executed = f"The runs executed {len(compiled.ran)} of {measured} of compiled code{others}."
    answer.summary = f"{answer.summary} {executed}".lstrip()


def _add_obstacle(answer: Answer, obstacle: MeasuringObstacle, *, required: bool) -> None:
    note = Limitation(Kind.LINES_UNMEASURED, obstacle.reason, obstacle.remedy)
    answer.limitations.append(note)
    answer.summary += f" {sentence(note.text)}"
    if required:
        lack = f"the gate cannot tell whether the changed lines ran, because {obstacle.reason}"
        remedy = obstacle.remedy or f"run it without {REQUIRE_TESTED}, and review the change by hand"
        answer.limitations.append(Limitation(Kind.LINES_UNKNOWN, lack, remedy))


def of_edited_tests(evidence: Evidence) -> Answer:
    """List the changed files of the client and the checks."""
    shared = evidence.shared()
    answer = Answer(summary="The change edits files that the client or the checks use.", skipped=True)
    lack = Limitation(Kind.CHECKS_CHANGED, "the change edits the client or the checks", "review those edits")
    answer.limitations.append(lack)
    for name in evidence.of_test():
        how = "both versions use its new content" if name in shared else "the base ran with its own"
        text = f"This file of the test is new or has changed, and {how}."
        answer.findings.append(
            Finding(text=text, level="warning", places=[SourceRange(str(evidence.root / name), 1, 1)])
        )
    return answer
