"""Shows the progress of a campaign: a live table on a terminal, else plain lines."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TextIO

from rich import box
from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.style import Style
from rich.table import Table
from rich.text import Text

from harness.campaigns.campaign import Planned
from harness.campaigns.fault_table import Cell, FaultTable
from harness.campaigns.journal_entry import Entry, Figures, figures
from harness.campaigns.time_left import TimeLeft
from harness.diagnosis import prose
from nemeses.phrases import count
from splitbrain_io.printable import printable

LINES_MAX = 200
"""A larger campaign prints a line only for about this many runs, and for each unexpected outcome."""

UNDER_WAY_MAX = 8

COLOURS = {"valid": "green", "invalid": "red", "unknown": "yellow"}
TONES = {**COLOURS, "expected": "magenta", "missed": "default"}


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


class PlainProgress:
    """A progress display that prints one line per run, suitable for logs."""

    def __init__(self, out: TextIO | None = None, planned: Sequence[Planned] = ()) -> None:
        self._left = TimeLeft(planned)
        self._out = out or sys.stdout
        self._total = 0
        self._done = 0
        self._under_way: list[str] = []

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        del name
        self._total, self._done = total, len(done)
        for entry in done:
            self._left.skip(entry)

    def started(self, folder: str) -> None:
        self._under_way.append(folder)

    def waiting(self) -> None:
        print(f"       running: {', '.join(self._under_way)}{self._left.suffix}", file=self._out, flush=True)

    def note(self, text: str, ended: str = "") -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]
        if text:
            print(f"       {printable(text)}", file=self._out, flush=True)

    def finished(self, entry: Entry, remaining: int) -> None:
        self.note("", entry.folder)
        self._done += 1
        self._left.finished(entry)
        total = self._done + remaining
        every = max(1, self._total // LINES_MAX)
        if surprising(entry) or self._done % every == 0 or not remaining:
            number = f"[{entry.number + 1}] " if entry.number >= 0 else ""
            first, newline, rest = printable(run_line(entry)).partition("\n")
            line = f"{self._done:>5}/{total} done  {number}{first}{self._left.suffix}{newline}{rest}"
            print(line, file=self._out, flush=True)

    def end(self) -> None:
        pass


class LiveProgress:
    """A table with a row for each group, system, workload, nemesis and environment, redrawn in place."""

    def __init__(self, console: Console, planned: Sequence[Planned] = ()) -> None:
        self._left = TimeLeft(planned)
        self._console = console
        self._live: Live | None = None
        self._rows: dict[tuple[str, ...], list[Entry]] = {}
        self._name = ""
        self._done = 0
        self._total = 0
        self._under_way: list[str] = []

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        self._name, self._total = name, total
        for entry in done:
            self._add(entry)
            self._left.skip(entry)
        self._live = Live(self._draw(), console=self._console, refresh_per_second=4)
        self._live.start()

    def started(self, folder: str) -> None:
        self._under_way.append(folder)
        self.waiting()

    def waiting(self) -> None:
        if self._live is not None:
            self._live.update(self._draw())

    def _add(self, entry: Entry) -> None:
        self._done += 1
        self._rows.setdefault(entry.kind, []).append(entry)

    def note(self, text: str, ended: str = "") -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]
        if text:
            self._console.print(Text(printable(text)))

    def finished(self, entry: Entry, remaining: int) -> None:
        self.note("", entry.folder)
        self._add(entry)
        self._left.finished(entry)
        self._total = self._done + remaining
        if self._live is not None:
            if surprising(entry):
                self._live.console.print(Text(run_line(entry), style=COLOURS[entry.verdict]))
            self._live.update(self._draw())

    def end(self) -> None:
        if self._live is not None:
            self._live.stop()

    def _draw(self) -> RenderableType:
        table = Table(
            title=f"{self._name}: {self._done} of {count(self._total, 'run')}{self._left.suffix}",
            title_justify="left",
        )
        for head in ("group", "system", "workload", "nemesis", "env", "results"):
            table.add_column(head, overflow="fold")
        for head in ("operations", "ok"):
            table.add_column(head, justify="right")
        table.add_column("effective faults", overflow="fold")
        for key, entries in self._rows.items():
            table.add_row(*key, *_cells(figures(entries)))
        shown = ", ".join(self._under_way[:UNDER_WAY_MAX])
        return Group(table, Text(f"running: {shown}" if shown else "", style="dim"))


def _cells(total: Figures) -> list[RenderableType]:
    results = Text(", ").join(Text(text, style=TONES[name]) for name, text in total.counts.parts.items())
    rates = {family: total.bite_rate(family) for family in total.bite}
    bite = ", ".join(f"{family} {100 * rate:.0f} %" for family, rate in rates.items() if rate is not None)
    return [results, f"{total.operations:,}", f"{100 * total.ok_fraction:.0f} %", bite]


def show_table(console: Console, table: FaultTable, folder: Path, *, brief: bool = False) -> None:
    """Print the table of systems by faults for the campaign in ``folder``.

    A terminal links each result to its run's report. The ``brief`` form neither lists these reports below the
    table nor describes the systems. A run has the same number here, in the lines of progress and in its directory.
    """
    reports: dict[int, str] = {}

    def text(cell: Cell | None) -> Text:
        if cell is None:
            return Text("not run", "dim")
        link = (folder / cell.report).absolute().as_uri() if cell.report else None
        result = Text.assemble((cell.result, Style(color=TONES[cell.tone], bold=True, link=link)))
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


def progress(console: Console, planned: Sequence[Planned] = ()) -> PlainProgress | LiveProgress:
    """Return a live table display if the console is a terminal, else a line-based one."""
    return LiveProgress(console, planned) if console.is_terminal else PlainProgress(planned=planned)
