"""Answers "Was the change tested?": which workloads, faults and changed lines ran, and which tests were edited."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.campaigns.hunt_coverage import Tried
from harness.gating import untested
from harness.gating.answers import Answer, Finding, Place
from harness.gating.real.evidence import Evidence
from harness.gating.real.runs import Run
from harness.gating.real.subject import Subject
from harness.planning.upgrades import is_upgrade
from nemeses.phrases import listing

FILES_MAX = 3


def answer(
    subject: Subject,
    tried: Tried,
    runs: Sequence[Run],
    directory: Path,
    *,
    required: bool,
    inapplicable: Sequence[str] = (),
) -> Answer:
    """``directory`` has the ``runs``. If the changed lines are ``required``, one that never ran fails the change.

    ``inapplicable`` are the lines of ``tried.unreached`` about faults that the system cannot get.
    """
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
    unreached = [line for line in tried.unreached if not is_upgrade(line)]  # those have their own question
    unreached = [line for line in unreached if line not in inapplicable]
    if missing := [*unreached, *(f"{name}: {why}" for name, why in tried.dropped.items())]:
        kinds = listing(list(dict.fromkeys(line.partition(":")[0] for line in missing)), FILES_MAX)
        text = f"Not fully tested: {kinds}. If the change concerns these, allow more --minutes."
        found.findings.append(Finding(text=text, level="warning", details=missing))
    if reasons := [*inapplicable, *(f"{name}: {why}" for name, why in tried.skipped.items())]:
        found.findings.append(
            Finding(text="These faults and workloads do not apply:", level="note", details=reasons)
        )
    if unread := subject.evidence.unread() if subject.evidence else []:
        found.weak.append(
            f"no build, node or client was seen to read {listing(unread, FILES_MAX)}; review that by hand"
        )
        if subject.evidence and not subject.evidence.is_traced and subject.spec.has_local_processes:
            found.weak.append("the nodes' modules could not be observed, which needs seccomp and Linux 5.19")
    return found


def _of_lines(subject: Subject, directory: Path, *, required: bool) -> Answer:
    marks = subject.marks
    found = Answer(summary="Which changed lines ran was not measured.")
    if marks.sources:
        executed = marks.executed(directory)
        found = untested.answer(marks.edits, executed, required=required, run="run")
        if not executed:
            found.weak.append(
                "no node executed a changed statement; review the change by hand, or test it with a workload"
            )
        if subject.unmeasured:
            found.summary += f" That was not measured in {listing(list(subject.unmeasured), FILES_MAX)}."
    elif required:
        found.undecided = (
            "the gate cannot tell whether the changed lines ran, because it sees that only in Python functions "
            "outside Compose; run it without --require-tested, and review the change by hand"
        )
    return found


def of_edited_tests(evidence: Evidence) -> Answer:
    """List the changed files of the client and the checks."""
    shared = evidence.shared()
    answer = Answer(summary="The change edits files that the client or the checks use.", skipped=True)
    answer.weak.append("the change edits the client or the checks; review those edits")
    for name in evidence.of_test():
        how = "both versions use its new content" if name in shared else "the base ran with its own"
        text = f"This file of the test is new or has changed, and {how}."
        answer.findings.append(
            Finding(text=text, level="warning", places=[Place(str(evidence.root / name), 1, 1)])
        )
    return answer
