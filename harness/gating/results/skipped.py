"""Says what the gate could not ask or measure, so that every question keeps its row."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.versions.edits import Edit
from harness.limitations import Kind, Limitation

ALREADY_FAILED = "The change had already failed."


def without_base() -> Answer:
    """Return the answer to a comparison of a protocol that the base lacks."""
    summary = "The base has no such protocol to compare it with."
    subject = "the base lacks the protocol, so nothing was compared"
    lack = Limitation(Kind.NOT_COMPARED, subject, "if it has moved, merge the move separately")
    return Answer(summary=summary, skipped=True, limitations=[lack])


def base_fails() -> Answer:
    """Return the answer to a comparison with a base that fails without faults."""
    summary = "The base fails without faults, so the change was not compared with it."
    remedy = "unless this change repairs it, check flags such as --nodes"
    lack = Limitation(Kind.NOT_COMPARED, "the base fails without faults", remedy)
    return Answer(summary=summary, skipped=True, limitations=[lack])


def not_simulated() -> Answer:
    """Return the answer to a question that needs simulated runs of the changed code, if there can be none."""
    return Answer(summary="Only real nodes run the changed code, so no simulation can test it.", skipped=True)


def after_failure() -> Answer:
    """Return the answer to a question that could no longer change the decision."""
    return Answer(summary=ALREADY_FAILED, skipped=True)


def is_after_failure(answer: Answer) -> bool:
    return answer.summary == ALREADY_FAILED and not (answer.findings or answer.limitations)


def add_early_end(answer: Answer) -> None:
    """Say that a hunt has had only its first turn."""
    text = " The search for failures ended early, because the change failed for another reason."
    answer.summary += text
    answer.brief += text


def add_no_invariants(answer: Answer) -> None:
    """Say that a hunt could not notice a mistake that stays inside the nodes."""
    text = " Without invariants, only harm to clients was checked."
    answer.summary += text
    answer.brief += text


def add_host_edits(answer: Answer, edits: Sequence[Edit]) -> None:
    """Add a warning for each of these edits to code that only real nodes run."""
    for edit in dict.fromkeys(edits):
        text = f"The change to {edit.function or 'this file'} was not tested under faults: only real nodes run it."
        places = [SourceRange(edit.file, *span) for span in edit.statements[:1] or [(1, 1)]]
        answer.findings.append(Finding(text=text, level="warning", places=places))
    if edits:
        subject = "changed code that only real nodes run was not tested"
        answer.limitations.append(Limitation(Kind.NOT_EXERCISED, subject, "review it by hand"))


def add_data_files(answer: Answer, files: Sequence[str]) -> None:
    """Add a warning for each changed file of which the base may have used the new content."""
    for file in files:
        text = (
            "Both versions use the installed libraries, and any data that they do not find from `__file__`. "
            "Review this edit by hand."
        )
        answer.findings.append(Finding(text=text, level="warning", places=[SourceRange(file, 1, 1)]))


def add_generator_inputs(answer: Answer, files: Sequence[Path]) -> None:
    """Add a warning for each changed file from which a module is generated that git ignores."""
    for file in files:
        text = (
            "Both versions use the module that is generated from this file, so its change was not compared."
        )
        answer.findings.append(Finding(text=text, level="warning", places=[SourceRange(str(file), 1, 1)]))
    if files:
        subject = "both versions share generated code that has changed"
        answer.limitations.append(Limitation(Kind.NOT_SEPARATED, subject, "review its source by hand"))
