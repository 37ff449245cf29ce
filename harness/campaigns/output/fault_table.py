"""The table of systems by faults, for a campaign's page, its console output and its summary."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from harness.campaigns.criteria.conclusion import Conclusion, Criterion
from harness.campaigns.criteria.expected_bugs import Hunt, expected_failure_results
from harness.campaigns.defining.campaign import is_variant_of
from harness.executing.entries.journal_entry import Entry
from splitbrain_io.english import count, listing

Tone = Literal["valid", "expected", "invalid", "accepted", "unknown", "missed"]
COLUMNS_MAX = 4
NO_FAULTS = {"No faults": ""}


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
    runs: list[Entry] = []

    @property
    def basis(self) -> str:
        """The runs behind the cell, as in ``6 runs, seeds 1..3``."""
        seeds = sorted({run.seed for run in self.runs})
        if len(seeds) == 1:
            named = f"seed {seeds[0]}"
        elif seeds and seeds[-1] - seeds[0] == len(seeds) - 1:
            named = f"seeds {seeds[0]}..{seeds[-1]}"
        else:
            named = count(len(seeds), "seed")
        shared = ", shared with other rows" if any(len(run.rows) > 1 for run in self.runs) else ""
        return f"{count(len(self.runs), 'run')}, {named}{shared}"

    @property
    def short_faults(self) -> int:
        """The number of runs that should pass, and whose faults were too short to test service during them."""
        return sum(run.scope.short_faults for run in self.runs if run.expect == "valid")

    @property
    def report(self) -> str:
        """The path of the run's report in the campaign's directory; empty if it has none."""
        has_report = self.run.kept and self.run.operations > 0
        return f"{self.run.folder}/report.html" if has_report else ""


class FaultTable(msgspec.Struct, frozen=True):
    """``rows`` maps the label of each fault to one cell per column, or to None where no run has that fault."""

    columns: list[Column]
    rows: dict[str, list[Cell | None]]

    def parts(self) -> Iterator[FaultTable]:
        """Split the table into tables that fit a page, each without its empty rows."""
        for first in range(0, len(self.columns), COLUMNS_MAX):
            shown = slice(first, first + COLUMNS_MAX)
            rows = {label: cells[shown] for label, cells in self.rows.items() if any(cells[shown])}
            yield FaultTable(self.columns[shown], rows)


def fault_table(entries: Iterable[Entry], conclusion: Conclusion | None = None) -> FaultTable | None:
    """Build the table from a campaign's runs, in the order of its plan. Return None if no run belongs to a row."""
    runs = [entry for entry in entries if entry.rows]
    if not runs:
        return None
    by_column: dict[Column, list[Entry]] = {}
    for run in runs:
        by_column.setdefault(_column(run), []).append(run)
    return _table(runs, by_column, conclusion)


def default_table(entries: Iterable[Entry], conclusion: Conclusion | None = None) -> FaultTable:
    """Build the table of a campaign that defines none. A column has all the workloads and sizes of a system."""
    runs = [msgspec.structs.replace(entry, rows=_default_rows(entry)) for entry in entries]
    by_system: dict[tuple[str, str], list[Entry]] = {}
    for run in runs:
        by_system.setdefault((_system(run), run.env), []).append(run)
    by_column = {}
    for (system, env), own in by_system.items():
        *smaller, largest = sorted({run.nodes for run in own})
        size = (f"{smaller[0]} to " if smaller else "") + count(largest, "node")
        workloads = listing(list(dict.fromkeys(run.workload for run in own)), 3)
        by_column[Column(system, (f"{size}, {env}" if largest else env, workloads))] = own
    return _table(runs, by_column, conclusion)


def matrix_tables(entries: Iterable[Entry], conclusion: Conclusion | None = None) -> list[FaultTable]:
    """Build the console's table of a campaign that defines none, in parts. All but the faults make the columns."""
    runs = [msgspec.structs.replace(entry, rows=_default_rows(entry)) for entry in entries]
    by_column: dict[Column, list[Entry]] = {}
    for run in runs:
        by_column.setdefault(Column(_system(run), (run.task, run.env)), []).append(run)
    return list(_table(runs, by_column, conclusion).parts())


def _default_rows(run: Entry) -> dict[str, str]:
    """Return a row for each fault type of a run, or for the variant if the campaign named only one."""
    if not run.recipe and len(run.nemesis) == 1 and run.nemesis[0] in run.shapes:
        return {run.nemesis[0]: run.nemesis[0]}
    types = list(run.fault_effects) or [name.partition(":")[0] for name in run.nemesis]
    return {name: name for name in types} or NO_FAULTS


def _table(
    runs: Sequence[Entry], by_column: Mapping[Column, Sequence[Entry]], conclusion: Conclusion | None
) -> FaultTable:
    missed = {hunt.cell: hunt for hunt in expected_failure_results(runs) if not hunt.caught}

    def cell(label: str, of_column: Sequence[Entry]) -> Cell | None:
        own = [run for run in of_column if label in run.rows]
        if not own:
            return None
        by_verdicts = msgspec.structs.replace(_cell(label, own, missed), runs=own)
        return _with_criteria(by_verdicts, conclusion.unmet if conclusion else ())

    labels = dict.fromkeys(label for run in runs for label in run.rows)
    rows = {label: [cell(label, own) for own in by_column.values()] for label in labels}
    return FaultTable(list(by_column), rows)


def _with_criteria(cell: Cell, unmet: Sequence[Criterion]) -> Cell:
    """Keep a cell from passing if one of its runs broke a pass criterion, although its history is valid."""
    if cell.tone != "valid":
        return cell
    for criterion in unmet:
        blamed = set(criterion.runs)
        if runs := [run for run in cell.runs if run.folder in blamed]:
            name = criterion.text.partition(":")[0]  # the figure after it may be that of another cell
            return Cell(criterion.verdict, "criterion not met", [name], runs[0], cell.runs)
    return cell


def _system(run: Entry) -> str:
    return f"{run.system} ({run.bug})" if run.bug else run.system


def _column(run: Entry) -> Column:
    details = (f"{count(run.nodes, 'node')}, {run.env}", run.task, ", ".join(run.checkers))
    return Column(_system(run), tuple(filter(None, details)))


def _cell(label: str, runs: Sequence[Entry], missed: Mapping[int, Hunt]) -> Cell:
    """Summarize runs by the worst of their results. ``missed`` has the expected failures that no run showed."""
    should_pass = [run for run in runs if run.expect == "valid"]
    should_fail = [run for run in runs if run.expect == "invalid"]
    if failed := next((run for run in should_pass if run.verdict == "invalid"), None):
        return Cell("invalid", "invalid", _failure(label, failed, [failed.sign]), failed)
    for run in should_fail:
        if hunt := missed.get(run.cell):
            missing = (
                _types(signature for signature, seed in hunt.seeds.items() if seed is None) or "a failure"
            )
            return Cell("invalid", "not as expected", [run.verdict, f"not found: {missing}"], run)
    if undecided := next((run for run in should_pass if run.verdict == "unknown"), None):
        return Cell("unknown", "unknown", [undecided.undecided or "no result"], undecided)
    caught = [run for run in should_fail if run.caught]
    credited = [run for run in caught if not (run.needs_no_fault or run.has_open_cause)]
    if caught and not credited:
        return _uncredited(caught[0])
    supporting = credited or should_pass
    if not supporting:
        return Cell("missed", "no expected failure", ["it occurred under other faults"], runs[0])
    return _as_expected(label, supporting)


def _uncredited(run: Entry) -> Cell:
    """Describe an expected failure that was not shown to need its faults."""
    if run.needs_no_fault:
        return Cell(
            "unknown",
            "fails without faults too",
            [_types(run.caught_by), "says nothing about this fault"],
            run,
        )
    return Cell("unknown", "fails, cause unknown", [_types(run.caught_by), "no verdict without faults"], run)


def _as_expected(label: str, supporting: Sequence[Entry]) -> Cell:
    """Summarize runs that have the expected verdict. A cell passes only if its fault took effect in some run."""
    effective = [run for run in supporting if run.rows == NO_FAULTS or _effects(label, [run])[0]]
    if not effective:
        return Cell("unknown", "not tested", ["no fault took effect"], supporting[0])
    run = effective[0]
    if run.caught and run.expect == "invalid":
        details = [*_failure(label, run, run.caught_by if run.wanted else [run.sign]), *_identified(run)]
        return Cell("expected", "fails as expected", details, run)
    took_effect, injected = _effects(label, supporting)
    details = [f"{took_effect} of {injected} effective"] if injected else []
    if run.rows[label].startswith("byzantine"):
        details += _identified(run)
    return Cell("valid", "valid", details, run)


def _effects(label: str, runs: Iterable[Entry]) -> tuple[int, int]:
    """Return how many faults of a row took effect in these runs, and how many were injected."""
    counts = [
        n
        for run in runs
        for name, n in (run.shapes or run.fault_effects).items()
        if is_variant_of(name, run.rows[label])
    ]
    return sum(n.effective for n in counts), sum(n.effective + n.ineffective for n in counts)


def _failure(label: str, run: Entry, signatures: Iterable[str]) -> list[str]:
    """Name the anomalies of a run, and say if it had faults besides the row's, which may be their cause."""
    is_alone = all(is_variant_of(name, run.rows[label]) for name in run.shapes)
    return [_types(signatures), *([] if is_alone else ["with other faults"])]


def _types(signatures: Iterable[str]) -> str:
    return ", ".join(signature.rpartition(":")[2] for signature in signatures)


def _identified(run: Entry) -> list[str]:
    return [f"{listing(run.identified)} identified"] if run.identified else []
