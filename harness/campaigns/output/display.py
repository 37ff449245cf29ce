"""Shows the progress of a campaign, and its table of results."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

from rich import box
from rich.console import Console
from rich.style import Style
from rich.table import Table
from rich.text import Text

from harness.campaigns.failures.distinct_failures import first_unseen
from harness.campaigns.failures.reruns import is_rerun
from harness.campaigns.output.fault_table import Cell, FaultTable
from harness.campaigns.output.time_left import TimeLeft
from harness.diagnosis import prose
from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import RunTally, Standing
from harness.executing.planned_run import Planned
from splitbrain_io.console import console, detail, is_verbose, say
from splitbrain_io.printable import printable
from splitbrain_io.progress import PREFIX, status_line

COLOURS = {"valid": "green", "invalid": "red", "unknown": "yellow"}
"""Each verdict is shown in this colour."""
TONES = {**COLOURS, "accepted": "magenta", "expected": "magenta", "missed": "default"}
"""Results have these colours in the table. A run that should fail is ``expected`` if it did, else ``missed``."""


def _standing(entry: Entry) -> Standing:
    """Return how the line of progress counts a run.

    The rerun of a known failure is planned to fail, but the user hopes that it passes. It is counted by its verdict.
    """
    return entry.verdict if is_rerun(entry.number) else entry.standing


def run_line(entry: Entry) -> str:
    """Describe a run in one line. An unexpected outcome gets more lines, with its reason and its replay command."""
    label = f"{entry.group}: {entry.label}" if entry.group else entry.label
    counts = f"{entry.ok:,} of {entry.operations:,} ok"
    text = f"{entry.verdict:<8}{label}  seed {entry.seed}  {counts}  {entry.elapsed_s:.2f} s"
    if entry.standing == "expected":
        text += "  as expected"
    if entry.late_s is not None:
        text += f"  faults injected up to {entry.late_s:.0f} s late"
    if not surprising(entry):
        return text
    lines = (text, prose.for_summary(entry.why), entry.also, entry.replay)
    return "\n         ".join(line for line in lines if line)


def surprising(entry: Entry) -> bool:
    """Return whether a run's outcome is unexpected, so that its line is shown at once."""
    has_internal_error = entry.failed
    return has_internal_error or entry.standing in ("invalid", "unknown")


def announce(entry: Entry, screen: Console, failure: Identity | None = None) -> None:
    """Show a failure at once with ``--verbose`` or in a CI log, since a CI job may be killed before the summary.

    The ``failure`` need not be the run's worst.
    """
    if is_verbose():
        say(run_line(entry), COLOURS[entry.verdict])
    elif not screen.is_terminal:
        what = "an error" if failure is None else f"failure {failure.id} ({failure.sign})"
        screen.print(Text(f"{PREFIX}found {what} in {entry.folder}"))


class CampaignProgress:
    """Counts the finished runs in the line of progress. Under ``--verbose``, each also gets a line of its own."""

    def __init__(self, planned: Sequence[Planned] = ()) -> None:
        self._time_left = TimeLeft(planned)
        self._total = 0
        self._done = RunTally()
        self._announced: set[str] = set()
        self._under_way: list[str] = []
        self._status_line = ExitStack()
        self._show: Callable[[str], None] = lambda _: None

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        self._total = total
        for entry in done:
            self._done.add(_standing(entry))
            self._time_left.skip(entry)
        self._show = self._status_line.enter_context(status_line(f"starting {name}"))

    def started(self, folder: str) -> None:
        self._under_way.append(folder)
        self.waiting()

    def waiting(self) -> None:
        results = f": {self._done.brief}" if self._done.runs else ""
        running = f"; running: {', '.join(self._under_way)}" if self._under_way else ""
        done = f"{self._done.runs}/{self._total} done"
        self._show(f"{done}{results}{self._time_left.suffix}{running}")

    def note(self, text: str, ended: str = "") -> None:
        self._remove_from_running(ended)
        if text:
            detail(text)

    def finished(self, entry: Entry, remaining: int) -> None:
        self._remove_from_running(entry.folder)
        self._done.add(_standing(entry))
        self._time_left.finished(entry)
        self._total = self._done.runs + remaining
        if is_verbose():
            is_planned = entry.number >= 0  # Baselines and reruns of known failures have negative numbers.
            number = f"[{entry.number + 1}] " if is_planned else ""
            say(f"{self._done.runs:>5}/{self._total} done  {number}{run_line(entry)}")
        elif entry.standing == "invalid" and (failure := first_unseen(entry, self._announced)):
            self._announced.add(failure.id)
            announce(entry, console(), failure)
        self.waiting()

    def end(self) -> None:
        self._status_line.close()

    def _remove_from_running(self, ended: str) -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]


def _result_text(cell: Cell | None, folder: Path) -> Text:
    """Return a cell's result, which a terminal links to its run's report."""
    if cell is None:
        return Text("not run", "dim")
    link = (folder / cell.report).absolute().as_uri() if cell.report else None
    style = Style(color=TONES[cell.tone], bold=True, link=link)
    return Text.assemble((cell.result, style))


def show_results(console: Console, table: FaultTable, folder: Path) -> None:
    """Print the table of systems by faults, with one line for each fault."""
    grid = Table(box=None, pad_edge=False)
    grid.add_column(overflow="fold")
    for column in table.columns:
        # The heading has only the details that tell this column from another one of the same system.
        same_system = [other for other in table.columns if other.system == column.system]
        differences = [
            setting
            for setting in column.details
            if any(setting not in other.details for other in same_system)
        ]
        heading = "\n".join([column.system, *differences])
        grid.add_column(Text(printable(heading)), overflow="fold")
    for label, cells in table.rows.items():
        results = [_result_text(cell, folder) for cell in cells]
        grid.add_row(Text(printable(label)), *results)
    console.print(grid, soft_wrap=False)


def show_table(console: Console, table: FaultTable, folder: Path, *, brief: bool = False) -> None:
    """Print the table of systems by faults for the campaign in ``folder``.

    A terminal links each result to its run's report. The ``brief`` form neither lists these reports below the
    table nor describes the systems. A run has the same number here, in the lines of progress and in its directory.
    """
    reports: dict[int, str] = {}

    def cell_text(cell: Cell | None) -> Text:
        """Return a cell's result and details, and note its report for the list below the table."""
        result = _result_text(cell, folder)
        if cell is None:
            return result
        if cell.report and not brief:
            number = cell.run.number + 1
            reports[number] = cell.report
            result.append(f" [{number}]")
        details = [Text(printable(line)) for line in cell.details]
        return Text("\n").join([result, *details])

    grid = Table(box=box.HORIZONTALS, show_lines=True, show_edge=False, pad_edge=False)
    grid.add_column("fault", overflow="fold")
    for column in table.columns:
        heading_lines = [column.system] if brief else [column.system, *column.details]
        heading = "\n".join(printable(line) for line in heading_lines)
        grid.add_column(Text(heading), overflow="fold")
    for label, cells in table.rows.items():
        texts = [cell_text(cell) for cell in cells]
        grid.add_row(Text(printable(label)), *texts)
    console.print(grid, soft_wrap=False)
    for number, report in sorted(reports.items()):
        console.print(Text(printable(f"[{number}] {folder / report}")))
