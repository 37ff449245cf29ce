"""The failures of a campaign as cards, and what they say about its result and its table of faults."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlencode

from msgspec.structs import replace

from harness.campaigns.criteria.conclusion import Criterion
from harness.campaigns.failures.distinct_failures import distinct
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.failure_cards import (
    Card,
    FailureEvidence,
    accept_command,
    evidence,
    regression_link,
    url,
)
from harness.campaigns.output.fault_table import Cell, FaultTable
from harness.campaigns.results.counts import has_keys, runs_by_anomaly
from harness.campaigns.results.recurrence import STATE_WORDS, Recurrence, failure_count
from harness.diagnosis import prose
from harness.diagnosis.identity import Identity
from harness.errors import INVALID, OK
from harness.executing.entries.journal_entry import Entry
from harness.report.commands import run_command
from harness.shrinking.other_failures import other_failures
from harness.storage.store import RUN_FILE, when
from splitbrain_io.english import count, listing

HEADLINE_MAX = 300
COUNTING_FAILURES = ("invalid runs", "known failures", "fixed failures", "other failures")
"""The criteria that count failures begin with these words, in every release."""


class Described(NamedTuple):
    """A failure's card, with the runs and the evidence behind it."""

    card: Card
    runs: list[Entry]
    evidence: FailureEvidence


def describe_failures(state: State, campaign: Path) -> list[Described]:
    """Describe each failure that the campaign in this directory has seen, the most urgent first."""
    runs = [run for run in (*state.runs, *state.baseline) if run.expect == "valid"]
    by_name = {found.identity.id or found.identity.key: found for found in distinct(runs)}
    described = []
    for status in state.failures:
        identity, own = by_name.get(status.id or status.key, (None, []))
        described.append(_describe(status, identity, own, state, campaign))
    return described


def _describe(
    status: Recurrence, identity: Identity | None, runs: list[Entry], state: State, campaign: Path
) -> Described:
    directory = campaign / status.folder
    has_run = bool(status.folder) and (directory / RUN_FILE).is_file()
    found = evidence(directory, identity, needs=status.needs, had=status.faults)
    title = status.description or status.sign
    headline = found.headline or _stored_headline(status, identity, runs, state)
    card = Card(
        id=status.id,
        title=title,
        state=STATE_WORDS[status.state],
        tone="accepted" if status.state == "accepted" else "invalid" if status.counts else "missed",
        count=f"{status.runs:,} of {count(status.of_runs, 'run')}" if status.runs else "only in reruns",
        headline=prose.shorten(headline, HEADLINE_MAX),
        is_named_unlike=found.is_named_unlike,
        needs=found.needs,
        note=" ".join(_notes(status, identity, runs, state)),
        runs_link=f"?{urlencode({'find': status.id or status.sign})}#runs-h" if runs else "",
    )
    if status.folder:
        card.link = url(found.smallest / "report.html", campaign) or url(directory / "report.html", campaign)
        card.further_links = [*regression_link(found.smallest, campaign)]
        for other_run, other in other_failures(directory):
            if target := url(other_run / "report.html", campaign):
                card.further_links.append((f"Shrinking also met: {other.title}", target))
    if has_run:
        card.commands = [run_command("Replay", "replay", found.smallest, campaign)]
        if status.is_failing and found.smallest == directory and runs:
            card.commands.append(run_command("Shrink", "shrink", directory, campaign))
        if status.id and status.state != "accepted":
            card.commands.append(accept_command(status.id, found.smallest, campaign))
    return Described(card, runs, found)


def _stored_headline(
    status: Recurrence, identity: Identity | None, runs: Sequence[Entry], state: State
) -> str:
    """Explain a failure whose run has no files."""
    if runs and runs[0].failures[0] == identity:
        return runs[0].why
    example = state.short.examples.get(status.key or status.sign) if state.short and not runs else ""
    return f"A short run failed, but no stored run shows that ({example})." if example else ""


def _notes(status: Recurrence, identity: Identity | None, runs: Sequence[Entry], state: State) -> list[str]:
    notes = []
    if runs and len({(run.system, run.bug) for run in state.runs}) > 1:
        notes.append(f"In {runs[0].system}" + (f" with the bug {runs[0].bug}." if runs[0].bug else "."))
    if status.because:
        notes.append(f"Accepted because: {status.because}.")
    if status.state == "returned":
        notes.append("It had been fixed.")
    if status.since:
        notes.append(f"First seen on {when(status.since).partition(',')[0]}.")
    if not status.counts:
        notes.append("Not counted, because this campaign does not require that configuration to pass.")
    if identity is not None and not state.short:
        by_key = has_keys(state.runs)
        with_anomaly = runs_by_anomaly(state.runs, by_key=by_key).get(
            identity.key if by_key else status.sign, []
        )
        own = {run.folder for run in runs}
        if beside := sum(run.folder not in own and run.expect == "valid" for run in with_anomaly):
            notes.append(f"{count(beside, 'more run has', 'more runs have')} it as part of another failure.")
    return notes


def outcome(state: State) -> tuple[str, str]:
    """Return the campaign's result in one word, and its main reason."""
    conclusion = state.gate.conclusion(state.code)
    failures = failure_count(state.failures)
    word = "Interrupted" if state.is_interrupted else conclusion.word.capitalize()
    if state.state == "running":
        return word if state.is_interrupted else "Still running", f"{failures or 'no failure'} so far"
    if conclusion.code == OK and not (failures or state.hunts or state.tally.expected):
        return word, f"no failure in {count(state.tally.runs, 'run')}"
    if conclusion.code == OK and failures:
        return word, failures
    if conclusion.code == INVALID and any(status.is_failing for status in state.failures):
        return word, failures
    return word, conclusion.unmet[0].text if conclusion.unmet else conclusion.reason


def further_reasons(state: State) -> list[Criterion]:
    """Return the criteria that are not met, except those that only count the failures again."""
    if state.state == "running":
        return []
    return [
        criterion
        for criterion in state.gate.conclusion(state.code).unmet
        if not (state.failures and criterion.text.startswith(COUNTING_FAILURES))
    ]


def with_causes(table: FaultTable, failures: Sequence[Described]) -> FaultTable:
    """Return the table in which only the faults that a failure is known to need are marked as failing."""
    by_run: dict[str, list[int]] = {}
    for position, failure in enumerate(failures):
        for run in failure.runs:
            by_run.setdefault(run.folder, []).append(position)
    rows = {
        label: [cell and _with_cause(cell, label, failures, by_run) for cell in cells]
        for label, cells in table.rows.items()
    }
    return FaultTable(table.columns, rows)


def _with_cause(
    cell: Cell, label: str, failures: Sequence[Described], by_run: Mapping[str, Sequence[int]]
) -> Cell:
    """``by_run`` has the positions of each failed run's ``failures``."""
    failed = [run for run in cell.runs if run.folder in by_run]
    if cell.result != "invalid" or not failed:
        return cell
    seen = [failures[position] for position in sorted({n for run in failed for n in by_run[run.folder]})]
    fault = cell.run.rows[label]
    blaming = [failure for failure in seen if not fault or failure.evidence.blames(fault)]
    result = f"{len(failed):,} of {count(len(cell.runs), 'run')} failed"
    if blaming:
        titles = listing([failure.card.title for failure in blaming], 3)
        tone = "accepted" if all(failure.card.tone == "accepted" for failure in blaming) else "invalid"
        return replace(cell, tone=tone, result=result, details=[titles])
    if any(failure.evidence.types is None for failure in seen):
        return replace(cell, tone="missed", result=result, details=["no experiment points to this fault"])
    return replace(cell, tone="missed", result=result, details=["they fail without this fault too"])
