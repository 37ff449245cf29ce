"""Answers "Was the change tested?": which workloads, faults and changed lines ran, and which tests were edited."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.campaigns.hunt_coverage import Tried
from harness.gating import untested
from harness.gating.answers import Answer, Finding, Place
from harness.gating.real.evidence import Evidence
from harness.gating.real.runs import Run
from harness.gating.real.subject import Subject
from harness.limitations import MORE_TIME, REQUIRE_TESTED, Effect, Kind, Limitation, having
from harness.planning.upgrades import is_upgrade
from nemeses.phrases import listing

FILES_MAX = 3


def answer(subject: Subject, tried: Tried, runs: Sequence[Run], directory: Path, *, required: bool) -> Answer:
    """``directory`` has the ``runs``. If the changed lines are ``required``, one that never ran fails the change."""
    if subject.marked_version and all(run.spec.version != subject.marked_version for run in runs):
        found = Answer(summary="The gate ended before it measured which changed lines ran.")
    else:
        found = _of_lines(subject, directory, required=required)
    workloads = ", ".join(name for name, runs in tried.workloads.items() if runs) or "none"
    effective = [name for name, faults in tried.shapes.items() if faults]
    types = ", ".join(dict.fromkeys(name.partition(":")[0] for name in effective)) or "none"
    variants = f"{len(effective)} of {len(tried.shapes)} variants"
    found.brief = found.summary
    found.summary = f"Workloads: {workloads}. Faults: {types} ({variants}). {found.summary}"
    found.limitations += having(tried.limitations, Effect.WEAK)
    found.limitations += _untried(tried)
    found.limitations += (one for one in tried.limitations if one.kind is Kind.INAPPLICABLE)
    found.limitations += _unread(subject)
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
    marks = subject.marks
    found = Answer(summary="Which changed lines ran was not measured.")
    if marks.sources:
        executed = marks.executed(directory)
        found = untested.answer(marks.edits, executed, required=required, run="run")
        if not executed:
            remedy = "review the change by hand, or test it with a workload"
            found.limitations.append(
                Limitation(Kind.NOT_EXERCISED, "no node executed a changed statement", remedy)
            )
        if subject.unmeasured:
            found.summary += f" That was not measured in {listing(list(subject.unmeasured), FILES_MAX)}."
    elif required:
        lack = (
            "the gate cannot tell whether the changed lines ran, because it sees that only in Python functions "
            "outside Compose"
        )
        remedy = f"run it without {REQUIRE_TESTED}, and review the change by hand"
        found.limitations.append(Limitation(Kind.LINES_UNKNOWN, lack, remedy))
    return found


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
            Finding(text=text, level="warning", places=[Place(str(evidence.root / name), 1, 1)])
        )
    return answer
