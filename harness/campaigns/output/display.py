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

from harness.campaigns.defining.campaign import Planned
from harness.campaigns.failures.known_failures import FIRST
from harness.campaigns.output.fault_table import Cell, FaultTable
from harness.campaigns.output.time_left import TimeLeft
from harness.campaigns.results.journal_entry import Entry
from harness.campaigns.results.tally import RunTally, Standing
from harness.diagnosis import prose
from splitbrain_io.console import console, detail, is_verbose, say
from splitbrain_io.printable import printable
from splitbrain_io.progress import PREFIX, status_line

COLOURS = {"valid": "green", "invalid": "red", "unknown": "yellow"}
TONES = {**COLOURS, "expected": "magenta", "missed": "default"}


def _standing(entry: Entry) -> Standing:
    """Count the retry of a known failure by its verdict, because the user hopes that it passes."""
    return entry.verdict if entry.number <= FIRST else entry.standing


def run_line(entry: Entry) -> str:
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
    return entry.failed or (entry.expect == "valid" and entry.verdict != "valid")


def announce(entry: Entry, screen: Console) -> None:
    """Show a failure as soon as it is found. A log needs that, as its job may be killed before the summary."""
    if is_verbose():
        say(run_line(entry), COLOURS[entry.verdict])
    elif not screen.is_terminal:
        screen.print(Text(f"{PREFIX}found {entry.sign or 'an error'} in {entry.folder}"))


class CampaignProgress:
    """Counts the finished runs in the line of progress. Under ``--verbose``, each also gets a line of its own."""

    def __init__(self, planned: Sequence[Planned] = ()) -> None:
        self._left = TimeLeft(planned)
        self._total = 0
        self._done = RunTally()
        self._signatures: set[str] = set()
        self._under_way: list[str] = []
        self._line = ExitStack()
        self._show: Callable[[str], None] = lambda _: None

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        self._total = total
        for entry in done:
            self._done.add(_standing(entry))
            self._left.skip(entry)
        self._show = self._line.enter_context(status_line(f"starting {name}"))

    def started(self, folder: str) -> None:
        self._under_way.append(folder)
        self.waiting()

    def waiting(self) -> None:
        results = f": {self._done.brief}" if self._done.runs else ""
        running = f"; running: {', '.join(self._under_way)}" if self._under_way else ""
        self._show(f"{self._done.runs}/{self._total} done{results}{self._left.suffix}{running}")

    def note(self, text: str, ended: str = "") -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]
        if text:
            detail(text)

    def finished(self, entry: Entry, remaining: int) -> None:
        self.note("", entry.folder)
        self._done.add(_standing(entry))
        self._left.finished(entry)
        self._total = self._done.runs + remaining
        if is_verbose():
            number = f"[{entry.number + 1}] " if entry.number >= 0 else ""
            say(f"{self._done.runs:>5}/{self._total} done  {number}{run_line(entry)}")
        elif entry.standing == "invalid" and entry.sign not in self._signatures:
            self._signatures.add(entry.sign)
            announce(entry, console())
        self.waiting()

    def end(self) -> None:
        self._line.close()


def _result(cell: Cell | None, folder: Path) -> Text:
    """Return a cell's result, which a terminal links to its run's report."""
    if cell is None:
        return Text("not run", "dim")
    link = (folder / cell.report).absolute().as_uri() if cell.report else None
    return Text.assemble((cell.result, Style(color=TONES[cell.tone], bold=True, link=link)))


def show_results(console: Console, table: FaultTable, folder: Path) -> None:
    """Print the table of systems by faults, with one line for each fault."""
    grid = Table(box=None, pad_edge=False)
    grid.add_column(overflow="fold")
    for column in table.columns:
        namesakes = [other for other in table.columns if other.system == column.system]
        differences = [one for one in column.details if any(one not in other.details for other in namesakes)]
        grid.add_column(Text(printable("\n".join([column.system, *differences]))), overflow="fold")
    for label, cells in table.rows.items():
        grid.add_row(Text(printable(label)), *(_result(cell, folder) for cell in cells))
    console.print(grid, soft_wrap=False)


def show_table(console: Console, table: FaultTable, folder: Path, *, brief: bool = False) -> None:
    """Print the table of systems by faults for the campaign in ``folder``.

    A terminal links each result to its run's report. The ``brief`` form neither lists these reports below the
    table nor describes the systems. A run has the same number here, in the lines of progress and in its directory.
    """
    reports: dict[int, str] = {}

    def text(cell: Cell | None) -> Text:
        result = _result(cell, folder)
        if cell is None:
            return result
        if cell.report and not brief:
            reports[cell.run.number + 1] = cell.report
            result.append(f" [{cell.run.number + 1}]")
        return Text("\n").join([result, *(Text(printable(detail)) for detail in cell.details)])

    grid = Table(box=box.HORIZONTALS, show_lines=True, show_edge=False, pad_edge=False)
    grid.add_column("fault", overflow="fold")
    for column in table.columns:
        head = Text("\n".join(map(printable, (column.system, *([] if brief else column.details)))))
        grid.add_column(head, overflow="fold")
    for label, cells in table.rows.items():
        grid.add_row(Text(printable(label)), *map(text, cells))
    console.print(grid, soft_wrap=False)
    for number, report in sorted(reports.items()):
        console.print(Text(printable(f"[{number}] {folder / report}")))
