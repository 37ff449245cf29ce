"""What pages and summaries say about one failure: what it is, which faults it needs, and what to run next."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from harness.diagnosis.case import Case, of_run
from harness.diagnosis.extent import without_cases
from harness.diagnosis.fault_types import OF_STEP_FAULTS, alternatives_in_words, is_setting, types_in_words
from harness.diagnosis.faults import STEPPED
from harness.diagnosis.findings import findings, of_secondary_failure
from harness.diagnosis.headline import headline
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures.record import Record, implied_by
from harness.report.commands import Command, run_command
from harness.running.replay import recorded_failures
from harness.shrinking import regression
from harness.shrinking.search import shrunk_directory
from harness.storage import run_reader
from harness.storage.redaction import Redactor
from harness.storage.shrunk import read_shrunk

UNKNOWN_NEEDS = "unknown: no experiment has shown it"
REASON = "REASON"
"""The reader replaces this word in the command that accepts a failure."""


class Card(msgspec.Struct, kw_only=True):
    """One failure, in plain text. ``tone`` is a class of overview.css, and the URLs are relative to the page."""

    id: str
    title: str
    state: str
    tone: str
    count: str = ""
    headline: str = ""
    is_named_unlike: bool = False
    """whether the headline names another anomaly than the title"""
    needs: str = ""
    note: str = ""
    link: str = ""
    """the report of its smallest run"""
    page: str = ""
    """the target of its title"""
    runs_link: str = ""
    """the target of its count"""
    further_links: list[tuple[str, str]] = []
    """labels and URLs"""
    commands: list[Command] = []


class FailureEvidence(NamedTuple):
    """What the stored runs of a failure show."""

    headline: str
    needs: str
    smallest: Path
    types: Sequence[Sequence[str]] | None = None
    """``needs`` as in ``Record.needs``"""
    is_named_unlike: bool = False

    def blames(self, fault: str) -> bool:
        """Return whether the failure is known to need this type of fault, or the type of this variant."""
        return any(_families([fault]) <= _families(types) for types in self.types or ())


def evidence(
    run: Path,
    failure: Identity | None = None,
    record: Record | None = None,
    *,
    needs: Sequence[Sequence[str]] | None = None,
    had: Sequence[Sequence[str]] = (),
) -> FailureEvidence:
    """Describe a ``failure`` of the stored ``run``, by default its worst. The run's files may have been deleted.

    Its known ``needs``, and the types of faults that its other runs ``had``, outweigh the experiments with this one
    run. A ``record`` supplies both.
    """
    if record is not None:
        needs, had = record.needs, [example.faults for example in record.examples]
    found = FailureEvidence("", UNKNOWN_NEEDS, run)
    with suppress(UsageError, OSError):
        if failures := recorded_failures(run):
            failure = failure or failures[0]
            found = _of_smallest(run, failure)
            found = found._replace(is_named_unlike=failure.is_named_unlike(found.headline or failure.title))
    if not all(had):
        needs = [[]]
    if needs is not None:
        return found._replace(needs=alternatives_in_words(needs), types=needs)
    for needed in found.types or ():
        for faults in had:
            if not _families(needed) <= _families(implied_by(faults)):
                text = (
                    f"not always the same (one run needs {types_in_words(needed)}; "
                    f"another failed without that, after {types_in_words(faults)})"
                )
                return found._replace(needs=text, types=None)
    if settings := list(
        filter(is_setting, failure.faults if failure else ())
    ):  # Shrinking does not vary them.
        return found._replace(needs=f"{found.needs}; this run had {types_in_words(settings)}")
    return found


def _families(types: Iterable[str]) -> set[str]:
    return {name.partition(":")[0] for name in types}


def _of_smallest(run: Path, failure: Identity) -> FailureEvidence:
    shrunk = shrunk_directory(run, failure)
    smallest = run if read_shrunk(shrunk) is None else shrunk
    stored = run_reader.read(smallest)
    case = of_run(stored)
    failures = recorded_failures(smallest)
    shown = next((own for own in failures if own.includes(failure.key)), None)
    secondary = of_secondary_failure(case, shown.sign) if shown and shown != failures[0] else None
    found = findings(secondary or case, [])
    summary = headline(secondary or case, found)
    sentence = without_cases(summary.title) if summary else ""
    if case.is_real:  # Its nodes' errors may quote secrets.
        sentence = Redactor([smallest], public=case.nodes).text(sentence)

    has_faults = any(fault.start is not None for fault in found.faults)
    # Earlier releases did not record which faults had begun.
    had_types = shown.faults if shown and stored.summary.get("failures") else None
    faults = None if had_types is None else [name for name in had_types if not is_setting(name)]
    if not has_faults or faults == []:
        return FailureEvidence(sentence, types_in_words([]), smallest, [[]])
    replayed = None if secondary else _needed_in_replays(case, faults)
    if replayed is not None:
        return FailureEvidence(sentence, f"{types_in_words(replayed)} (from replays)", smallest, [replayed])
    if faults and case.is_smallest:
        return FailureEvidence(sentence, f"{types_in_words(faults)} (from shrinking)", smallest, [faults])
    had = f" (this run had {types_in_words(faults)})" if faults else ""
    return FailureEvidence(sentence, UNKNOWN_NEEDS + had, smallest)


def _needed_in_replays(case: Case, had: list[str] | None) -> list[str] | None:
    """Return the types of faults that a run's replays could not do without; None unless each type was tried.

    Replays name a fault by its family, so the types that the run ``had`` are more exact if they are known.
    """
    experiments = case.experiments
    if experiments is None or not experiments.replays:
        return None
    if STEPPED in experiments.remaining or not all(map(experiments.without, experiments.remaining)):
        return None
    if had is not None and experiments.remaining == experiments.types:
        return had
    if (
        had is None
    ):  # An earlier release does not say whether a precisely timed crash was a kill or a power loss.
        return experiments.remaining
    names = sorted({OF_STEP_FAULTS.get(name.removeprefix("step:"), name) for name in experiments.remaining})
    return names if _families(names) <= _families(had) else None


def url(path: Path, pages: Path) -> str:
    """Return the URL of a file, for a page in the directory ``pages``; "" if there is no such file."""
    return quote(os.fsencode(os.path.relpath(path, pages))) if path.is_file() else ""


def regression_link(smallest: Path, pages: Path) -> Iterator[tuple[str, str]]:
    """Yield the link to the regression test of a minimized run."""
    if target := url(smallest / regression.FILE, pages):
        yield "Regression test", target


def accept_command(failure_id: str, run: Path, pages: Path) -> Command:
    """Return the command that accepts a failure, which the stored ``run`` shows."""
    command = run_command("Accept", "known accept", run, pages, f"--because {REASON}")
    _run_id, *store = command.argument.partition(" --store ")
    argument = failure_id + "".join(store)
    return msgspec.structs.replace(
        command, text=command.text.replace(command.argument, argument), argument=argument
    )
