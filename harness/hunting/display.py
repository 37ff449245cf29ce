"""Shows the progress of ``splitbrain hunt``: the coverage and failures so far."""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import PurePath

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.text import Text

from harness.campaigns.display import COLOURS, run_line, surprising
from harness.campaigns.failure_rate import odds
from harness.campaigns.journal_entry import Entry, figures, warnings
from harness.campaigns.tried import Tried
from harness.hunting.space import SearchSpace, tried
from nemeses.words import count

NEWS_S = 30.0
"""seconds between two lines of progress where there is no terminal"""
COUNTED_S = 0.5
"""on a terminal, the counts of what the runs have tested are renewed after this many seconds"""


def lines(entries: Sequence[Entry], reached: Tried) -> list[str]:
    """Return summary lines: verdict counts, the workloads and faults covered, and those not covered yet."""
    total = figures(entries)
    workloads = sum(runs > 0 for runs in reached.workloads.values())
    shapes = sum(faults > 0 for faults in reached.shapes.values())
    changes = f"{count(reached.leader_changes, 'change')} of the leader"
    counts = (
        f"{workloads} of {len(reached.workloads)} workloads",
        f"{shapes} of {len(reached.shapes)} kinds of faults that bit",
        *([changes] if reached.leader_changes else []),
        f"{total.operations:,} operations",
    )
    summary = [
        total.verdicts,
        *([often] if (often := odds(entries)) else []),
        f"tried: {', '.join(counts)}",
        *warnings(entries),
    ]
    if reached.unreached:
        summary += ["no run has tested:", *(f"  {line}" for line in reached.unreached)]
    return summary


class HuntProgress:
    """The progress display of ``splitbrain hunt``. It prints failures immediately and totals periodically."""

    def __init__(self, space: SearchSpace, console: Console, seconds: float) -> None:
        self._space = space
        self._console = console
        self._until = time.monotonic() + seconds
        self._entries: list[Entry] = []
        self._under_way: list[str] = []
        self._summary: list[str] = []
        self._refreshed_at = time.monotonic()
        self._live = (
            Live(console=console, refresh_per_second=2, transient=True, get_renderable=self._draw)
            if console.is_terminal
            else None
        )

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        del name, total
        self._entries = list(done)
        if self._live is not None:
            self._live.start()

    def started(self, folder: str) -> None:
        self._under_way.append(folder)

    def waiting(self) -> None:
        """Do nothing: this display needs no update while it waits for runs."""

    def finished(self, entry: Entry, remaining: int) -> None:
        del remaining
        self._under_way.remove(entry.folder)
        self._entries.append(entry)
        if entry.verdict == "invalid" or entry.failed:
            text = Text(run_line(entry), style=COLOURS[entry.verdict] if surprising(entry) else "")
            (self._live.console if self._live is not None else self._console).print(text)
        every = COUNTED_S if self._live is not None else NEWS_S
        if time.monotonic() - self._refreshed_at > every:
            self._refreshed_at = time.monotonic()
            self._summary = lines(self._entries, tried(self._space, self._entries))
            if self._live is None:
                self._console.print(Text(f"{self._summary[0]}; {self._left()}"))

    def end(self) -> None:
        if self._live is not None:
            self._live.stop()

    def _left(self) -> str:
        minutes, seconds = divmod(max(0, int(self._until - time.monotonic())), 60)
        return f"{minutes}:{seconds:02} left"

    def _draw(self) -> RenderableType:
        runs = ", ".join(PurePath(folder).name for folder in self._under_way)
        return Group(
            Text(f"hunting {self._space.base.name}, {self._left()}", style="bold"),
            Text(f"under way: {runs}", style="dim"),
            *(Text(line) for line in self._summary),
        )
