"""Shows the progress of ``splitbrain hunt``: the coverage and failures so far."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import PurePath
from textwrap import shorten
from threading import Event, Thread

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.text import Text

from harness.campaigns.display import COLOURS, run_line, surprising
from harness.campaigns.distinct_failures import distinct
from harness.campaigns.hunt_coverage import SHORT, CodeCoverage, Reason, ShortRuns, Tried, ranges
from harness.campaigns.journal_entry import BRIEF_MAX, Entry, figures, warnings
from harness.campaigns.workload_totals import caveat_lines, overall, workload_lines
from harness.diagnosis.identity import Identity
from harness.diagnosis.run_summary import MORE
from harness.diagnosis.severity import is_late
from harness.hunting.space import SearchSpace, tried
from nemeses.phrases import count
from splitbrain_io.printable import printable

NEWS_S = 30.0
"""seconds between two lines of progress where there is no terminal"""
COUNTED_S = 0.5
"""on a terminal, the counts of what the runs have tested are renewed after this many seconds"""
UNREACHED_MAX = 12
"""how many files with unreached code the console lists"""


def lines(entries: Sequence[Entry], reached: Tried, *, together: bool = False) -> list[str]:
    """Summarize verdicts, kinds of failure and unknown, and coverage. ``together`` counts short runs in line one."""
    short = reached.short or ShortRuns()
    long = [entry for entry in entries if entry.group != SHORT]
    total = figures(long)
    workloads = sum(runs > 0 for runs in reached.workloads.values())
    shapes = sum(faults > 0 for faults in reached.shapes.values())
    counts = (
        f"{workloads} of {len(reached.workloads)} workloads",
        f"{shapes} of {len(reached.shapes)} fault variants took effect",
        *([count(reached.leader_changes, "leader change")] if reached.leader_changes else []),
        f"{total.operations + short.operations:,} operations ({overall(reached.by_workload).ok:,} ok)",
    )
    summary = [
        *verdict_lines(entries, reached, together=together),
        f"coverage: {', '.join(counts)}",
        *([reached.points.summary] if reached.points else []),
        *([short.points_summary] if short.points_summary else []),
        *workload_lines(reached.by_workload),
        *caveat_lines(reached.by_workload, is_hunt=True),
        *warnings(long),
        *(f"stopped injecting {family} faults because {why}" for family, why in reached.dropped.items()),
    ]
    if reached.unreached:
        summary += ["not tested by any run:", *(f"  {line}" for line in reached.unreached)]
    return summary + (_code(reached.code) if reached.code is not None else [])


def verdict_lines(entries: Sequence[Entry], reached: Tried, *, together: bool) -> list[str]:
    """Return the first of ``lines``: the verdict counts, their reasons, and the workloads that were skipped."""
    short = reached.short or ShortRuns()
    long = [entry for entry in entries if entry.group != SHORT]
    total = figures(long)
    counts = [total.verdicts, *([short.verdicts] if short.runs else [])]
    if together and short.runs:
        both = (
            f"{count(total.runs + short.runs, 'run')} ({total.runs:,} long, {short.runs:,} short): "
            f"{total.valid + short.valid:,} valid, {total.invalid + short.invalid:,} invalid, "
            f"{total.unknown + short.unknown:,} unknown"
        )
        counts = [both]
    skipped = (f"skipped the workload {name}: {why}" for name, why in reached.skipped.items())
    unconfirmed = (f"unconfirmed failure: {line}" for line in reached.unconfirmed)
    unfinished = [reached.first_pass.summary] if reached.first_pass else []
    late = {entry.sign for entry in entries if entry.is_liveness}
    starved = [reached.starvation.summary] if reached.starvation else []
    return [*counts, *_kinds(long, short, late), *unconfirmed, *starved, *skipped, *unfinished]


def _kinds(long: Sequence[Entry], short: ShortRuns, late: set[str]) -> list[str]:
    """Return a line, with the number of runs, for each kind of failure and each checker that could not decide."""
    failures = Counter({Identity(sign): runs for sign, runs in short.failures.items()})
    failures.update({one.identity: len(one.runs) for one in distinct(long)})
    both = ShortRuns()
    for entry in long:
        if entry.verdict == "unknown":
            both.count_unknown(entry.undecided, Reason(1, entry.seed, entry.why))
    for checker, reason in short.unknowns.items():
        both.count_unknown(checker, Reason(reason.runs, reason.seed, f"{checker}: {reason.why}"))
    reasons = sorted(both.unknowns.values(), key=lambda reason: -reason.runs)
    return [
        *(
            f"  {runs:,} invalid: {failure}"
            for failure, runs in sorted(
                failures.most_common(), key=lambda kind: kind[0].sign in late or is_late(kind[0].sign)
            )
        ),
        *(f"  {r.runs:,} unknown, such as {r.why}" for r in reasons),
    ]


def _code(code: CodeCoverage) -> list[str]:
    """Return the code coverage, with the unreached lines of the files that have most."""
    files: dict[str, list[int]] = {}
    for place in code.unreached:
        files.setdefault(place.file, []).extend(place.lines)
    worst = sorted((name for name in files if files[name]), key=lambda name: -len(files[name]))
    rest = "; the report lists all lines and branches that were not reached" if code.unreached else ""
    listed = (f"{name}: {ranges(sorted(files[name]))}" for name in worst[:UNREACHED_MAX])
    return [code.summary + rest, *(f"  {shorten(line, BRIEF_MAX, placeholder=MORE)}" for line in listed)]


@contextmanager
def preparing(console: Console) -> Iterator[Callable[[str], None]]:
    """Yield a callback that shows the current step and time: live on a terminal, else every ``NEWS_S``."""
    began, step, over = time.monotonic(), "", Event()
    status = console.status("preparing")

    def on_step(text: str) -> None:
        nonlocal step
        step = text

    def show() -> None:
        while not over.wait(COUNTED_S if console.is_terminal else NEWS_S):
            line = Text(f"preparing for {time.monotonic() - began:.0f} s: {printable(step)}")
            (status.update if console.is_terminal else console.print)(line)

    thread = Thread(target=show, daemon=True, name="splitbrain-preparing")
    with status if console.is_terminal else nullcontext():
        thread.start()
        try:
            yield on_step
        finally:
            over.set()
            thread.join()


class HuntProgress:
    """The display of ``splitbrain hunt``: the first failure of each kind at once, and totals periodically."""

    def __init__(self, space: SearchSpace, console: Console, seconds: float) -> None:
        self._space = space
        self._console = console
        self._until = time.monotonic() + seconds
        self._entries: list[Entry] = []
        self._short = ShortRuns()
        self._printed: set[str] = set()
        self._under_way: list[str] = []
        self._summary: list[str] = []
        self._refreshed_at = time.monotonic()
        self._live = (
            Live(console=console, refresh_per_second=2, transient=True, get_renderable=self._draw)
            if console.is_terminal
            else None
        )

    def extend(self, seconds: float) -> None:
        self._until += seconds

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        del name, total
        self._entries = list(done)
        if self._live is not None:
            self._live.start()

    def started(self, folder: str) -> None:
        self._under_way.append(folder)

    def waiting(self) -> None:
        self._refresh()

    def note(self, text: str, ended: str = "") -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]
        if text:
            self._console.print(Text(printable(text)))

    def finished(self, entry: Entry, remaining: int) -> None:
        del remaining
        self.note("", entry.folder)
        self._entries.append(entry)
        kind = entry.sign or entry.why
        if (entry.verdict == "invalid" or entry.failed) and kind not in self._printed:
            self._printed.add(kind)
            text = Text(run_line(entry), style=COLOURS[entry.verdict] if surprising(entry) else "")
            (self._live.console if self._live is not None else self._console).print(text)
        self._refresh()

    def counted(self, short: ShortRuns) -> None:
        """Take the totals of the short runs so far."""
        self._short = short
        self._refresh()

    def _refresh(self) -> None:
        every = COUNTED_S if self._live is not None else NEWS_S
        if time.monotonic() - self._refreshed_at > every:
            self._refreshed_at = time.monotonic()
            self._summary = lines(self._entries, tried(self._space, self._entries, self._short))
            if self._live is None:
                verdicts = self._summary[: 2 if self._short.runs else 1]
                running = [] if self._space.base.simulated else [f"{len(self._under_way)} running"]
                self._console.print(Text("so far " + "; ".join([*verdicts, *running, self._left()])))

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
            Text(f"running: {runs}", style="dim"),
            *(Text(line) for line in self._summary),
        )
