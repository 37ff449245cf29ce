"""The answers to questions that the gate skipped, and the remarks on what an answer could not check."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.versions.edits import Edit
from harness.limitations import Kind, Limitation

ALREADY_FAILED = "The change had already failed."
EARLY_END = "The search for failures ended early, because the change failed for another reason."
NO_INVARIANTS = "Without invariants, only harm to clients was checked."


def without_base() -> Answer:
    """Return the answer to a comparison that was skipped because the base lacks the protocol."""
    summary = "The base has no such protocol to compare it with."
    subject = "the base lacks the protocol, so nothing was compared"
    limitation = Limitation(Kind.NOT_COMPARED, subject, "if it has moved, merge the move separately")
    return Answer(summary=summary, skipped=True, limitations=[limitation])


def base_fails() -> Answer:
    """Return the answer to a comparison that was skipped because the base fails without faults."""
    summary = "The base fails without faults, so the change was not compared with it."
    remedy = "unless this change repairs it, check flags such as --nodes"
    limitation = Limitation(Kind.NOT_COMPARED, "the base fails without faults", remedy)
    return Answer(summary=summary, skipped=True, limitations=[limitation])


def not_simulated() -> Answer:
    """Return the answer to a question that was skipped because no simulation runs the changed code."""
    return Answer(summary="Only real nodes run the changed code, so no simulation can test it.", skipped=True)


def after_failure() -> Answer:
    """Return the answer to a question that was skipped because the change had already failed."""
    return Answer(summary=ALREADY_FAILED, skipped=True)


def is_after_failure(answer: Answer) -> bool:
    """Return whether an answer says nothing except that the change had already failed."""
    return answer.summary == ALREADY_FAILED and not answer.findings and not answer.limitations


def add_host_edits(answer: Answer, edits: Sequence[Edit]) -> None:
    """Add a warning for each of these edits to code that only real nodes run."""
    for edit in dict.fromkeys(edits):
        name = edit.function or "this file"
        text = f"The change to {name} was not tested under faults: only real nodes run it."
        answer.findings.append(Finding(text=text, level="warning", places=edit.places[:1]))


def add_data_files(answer: Answer, files: Sequence[str]) -> None:
    """Add a warning for each changed data or requirements file, because the base may have used the new one too."""
    text = (
        "Both versions use the installed libraries, and any data that they do not find from `__file__`. "
        "Review this edit by hand."
    )
    for file in files:
        answer.findings.append(Finding(text=text, level="warning", places=[SourceRange(file, 1, 1)]))


def add_generator_inputs(answer: Answer, files: Sequence[Path]) -> None:
    """Leave the answer open if the change edits the source of a generated module that git ignores."""
    if files:
        subject = f"both versions use the module that is generated from the changed {files[0].name}"
        remedy = "remove that module from .gitignore, and commit it to the base first"
        answer.limitations.append(Limitation(Kind.NOT_SEPARATED, subject, remedy))
