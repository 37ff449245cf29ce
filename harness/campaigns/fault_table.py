"""The table of systems by faults with which a campaign's summaries open, if its file has the key ``table``."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal

import msgspec

from harness.campaigns.expected_bugs import hunts
from harness.campaigns.journal_entry import Entry
from nemeses.phrases import count, listing

Tone = Literal["valid", "expected", "invalid", "unknown"]


class Column(msgspec.Struct, frozen=True):
    """A system as it was tested, with its size, environment, workload and the checkers of its histories."""

    system: str
    details: tuple[str, ...]


class Cell(msgspec.Struct, frozen=True):
    """What the runs of one system show about one fault, and the run that shows it best."""

    tone: Tone
    result: str
    details: list[str]
    run: Entry

    @property
    def report(self) -> str:
        """The path of the run's report in the campaign's directory; empty if it has none."""
        has_report = self.run.kept and self.run.operations > 0
        return f"{self.run.folder}/report.html" if has_report else ""


class FaultTable(msgspec.Struct, frozen=True):
    """``rows`` maps the label of each fault to one cell per column, or to None where no run has that fault."""

    columns: list[Column]
    rows: dict[str, list[Cell | None]]


def is_variant_of(variant: str, fault: str) -> bool:
    """Return whether ``variant``, such as ``kill:leader``, is ``fault`` or one of its variants."""
    return fault in (variant, variant.partition(":")[0])


def fault_table(entries: Iterable[Entry]) -> FaultTable | None:
    """Build the table from a campaign's runs, in the order of its plan. Return None if no run belongs to a row."""
    runs = [entry for entry in entries if entry.rows]
    if not runs:
        return None
    by_column: dict[Column, list[Entry]] = {}
    for run in runs:
        by_column.setdefault(_column(run), []).append(run)
    labels = dict.fromkeys(label for run in runs for label in run.rows)
    rows = {
        label: [_cell(label, [run for run in own if label in run.rows]) for own in by_column.values()]
        for label in labels
    }
    return FaultTable(list(by_column), rows)


def _column(run: Entry) -> Column:
    system = f"{run.system} ({run.bug})" if run.bug else run.system
    details = (f"{count(run.nodes, 'node')}, {run.env}", run.task, ", ".join(run.checkers))
    return Column(system, tuple(filter(None, details)))


def _cell(label: str, runs: Sequence[Entry]) -> Cell | None:
    """Summarize runs by the worst of their results. A cell passes only if its fault took effect in some run."""
    if not runs:
        return None
    should_pass = [run for run in runs if run.expect == "valid"]
    should_fail = [run for run in runs if run.expect == "invalid"]
    if failed := next((run for run in should_pass if run.verdict == "invalid"), None):
        return Cell("invalid", "invalid", _failure(label, failed, [failed.sign]), failed)
    for hunt in hunts(should_fail):
        if not hunt.caught:
            run = next(run for run in should_fail if run.cell == hunt.cell)
            missing = _types(sign for sign, seed in hunt.seeds.items() if seed is None) or "a failure"
            return Cell("invalid", "not as expected", [run.verdict, f"not found: {missing}"], run)
    if undecided := next((run for run in should_pass if run.verdict == "unknown"), None):
        return Cell("unknown", "unknown", [undecided.undecided or "no result"], undecided)
    supporting = [run for run in should_fail if run.caught] or should_pass
    effective = [run for run in supporting if _effects(label, [run])[0]]
    if not effective:
        return Cell("unknown", "not tested", ["no fault took effect"], supporting[0])
    run = effective[0]
    if run.caught and run.expect == "invalid":
        details = [*_failure(label, run, run.caught_by if run.wanted else [run.sign]), *_identified(run)]
        return Cell("expected", "fails as expected", details, run)
    took_effect, injected = _effects(label, supporting)
    details = [f"{took_effect} of {injected} effective"]
    if run.rows[label].startswith("byzantine"):
        details += _identified(run)
    return Cell("valid", "valid", details, run)


def _effects(label: str, runs: Iterable[Entry]) -> tuple[int, int]:
    """Return how many faults of a row took effect in these runs, and how many were injected."""
    counts = [n for run in runs for name, n in run.shapes.items() if is_variant_of(name, run.rows[label])]
    return sum(n.effective for n in counts), sum(n.effective + n.ineffective for n in counts)


def _failure(label: str, run: Entry, signs: Iterable[str]) -> list[str]:
    """Name the anomalies of a run, and say if it had faults besides the row's, which may be their cause."""
    is_alone = all(is_variant_of(name, run.rows[label]) for name in run.shapes)
    return [_types(signs), *([] if is_alone else ["with other faults"])]


def _types(signs: Iterable[str]) -> str:
    return ", ".join(sign.rpartition(":")[2] for sign in signs)


def _identified(run: Entry) -> list[str]:
    return [f"{listing(run.identified)} identified"] if run.identified else []
