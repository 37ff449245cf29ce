"""Shows the progress of ``splitbrain hunt``: the coverage and failures so far."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from textwrap import shorten
from threading import Event, Thread

from rich.console import Console

from checkers.labels import label
from harness.campaigns.failures.distinct_failures import first_unseen
from harness.campaigns.output.display import announce
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.counts import run_counts
from harness.campaigns.results.hunt_coverage import SHORT, CodeCoverage, Reason, ShortRuns, Tried, ranges
from harness.diagnosis.identity import Identity
from harness.diagnosis.run_summary import MORE
from harness.executing.entries.journal_entry import BRIEF_MAX, Entry, figures
from harness.executing.entries.workload_totals import overall, workload_lines
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import full_lines
from splitbrain_io.console import detail
from splitbrain_io.english import count
from splitbrain_io.progress import status_line

RENEWED_S = 0.5
"""seconds between two updates of the line of progress"""
UNREACHED_MAX = 12
"""how many files with unreached code the console lists"""


def lines(entries: Sequence[Entry], reached: Tried) -> list[str]:
    """Summarize verdicts, kinds of unknown, and coverage."""
    short = reached.short or ShortRuns()
    long = [entry for entry in entries if entry.group != SHORT]
    total = figures(long)
    counts = (
        coverage(reached),
        *([count(reached.leader_changes, "leader change")] if reached.leader_changes else []),
        f"{total.operations + short.operations:,} operations ({overall(reached.by_workload).ok:,} ok)",
    )
    summary = [
        *verdict_lines(entries, reached),
        *unrepeated(entries, reached.short),
        f"coverage: {', '.join(counts)}",
        *([reached.points.summary] if reached.points else []),
        *([short.points_summary] if short.points_summary else []),
        *workload_lines(reached.by_workload),
        *full_lines(campaign_limitations.limitations(entries, reached)),
    ]
    if reached.unreached:
        summary += ["not tested by any run:", *(f"  {line}" for line in reached.unreached)]
    return summary + (_code(reached.code) if reached.code is not None else [])


def verdict_lines(entries: Sequence[Entry], reached: Tried, *, together: bool = False) -> list[str]:
    """Return the first of ``lines``: the verdict counts and their reasons."""
    short = reached.short or ShortRuns()
    long = [entry for entry in entries if entry.group != SHORT]
    total = figures(long)
    counts = [total.verdicts, *([short.verdicts] if short.runs else [])]
    if together and short.runs:
        tally = run_counts(entries, short)
        counts = [f"{count(tally.runs, 'run')} ({total.runs:,} long, {short.runs:,} short): {tally}"]
    return [*counts, *_unknowns(long, short)]


def unrepeated(entries: Sequence[Entry], short: ShortRuns | None) -> list[str]:
    """Describe the failures of short runs that no stored run shows, as when the protocol is not deterministic."""
    shown = {failure.key for entry in entries for failure in entry.failures}
    return [
        f"a short run failed, but no repetition showed that ({example})"
        for key, example in (short.examples if short else {}).items()
        if key not in shown
    ]


def totals(entries: Sequence[Entry], short: ShortRuns | None) -> str:
    """Count the long and short runs together, as in ``20 runs: 19 valid, 1 invalid``."""
    tally = run_counts(entries, short)
    return f"{count(tally.runs, 'run')}: {tally.brief}" if tally.runs else "no runs"


def coverage(reached: Tried) -> str:
    """Count the workloads and the fault variants that were tested."""
    workloads = sum(runs > 0 for runs in reached.workloads.values())
    shapes = sum(faults > 0 for faults in reached.shapes.values())
    return (
        f"{workloads} of {len(reached.workloads)} workloads, "
        f"{shapes} of {len(reached.shapes)} fault variants took effect"
    )


def _unknowns(long: Sequence[Entry], short: ShortRuns) -> list[str]:
    """Return a line, with the number of runs, for each checker that could not decide."""
    both = ShortRuns()
    for entry in long:
        if entry.verdict == "unknown":
            both.count_unknown(entry.undecided, Reason(1, entry.seed, entry.why))
    for checker, reason in short.unknowns.items():
        both.count_unknown(checker, Reason(reason.runs, reason.seed, f"{label(checker)}: {reason.why}"))
    reasons = sorted(both.unknowns.values(), key=lambda reason: -reason.runs)
    return [f"  {r.runs:,} unknown, such as {r.why}" for r in reasons]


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
    """Yield a callback that shows the current step and time in the line of progress."""
    began, step, over = time.monotonic(), "", Event()

    def on_step(text: str) -> None:
        nonlocal step
        step = text

    def renew() -> None:
        while not over.wait(RENEWED_S):
            show(f"preparing for {time.monotonic() - began:.0f} s: {step}")

    thread = Thread(target=renew, daemon=True, name="splitbrain-preparing")
    with status_line("preparing", console) as show:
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
        self._announced: set[str] = set()
        """the ids of failures, and the texts of internal errors"""
        self._under_way: list[str] = []
        self._refreshed_at = time.monotonic()
        self._line = ExitStack()
        self._show: Callable[[str], None] = lambda _: None

    def extend(self, seconds: float) -> None:
        self._until += seconds

    def begin(self, name: str, total: int, done: Sequence[Entry]) -> None:
        del name, total
        self._entries = list(done)
        self._show = self._line.enter_context(status_line(self._status(), self._console))

    def started(self, folder: str) -> None:
        self._under_way.append(folder)

    def waiting(self) -> None:
        self._refresh()

    def note(self, text: str, ended: str = "") -> None:
        self._under_way = [folder for folder in self._under_way if folder != ended]
        if text:
            detail(text)

    def finished(self, entry: Entry, remaining: int) -> None:
        del remaining
        self.note("", entry.folder)
        self._entries.append(entry)
        if failure := first_unseen(entry, self._announced):
            self._announced.add(failure.id)
            self.announce(entry, failure)
        elif entry.failed and entry.why not in self._announced:
            self._announced.add(entry.why)
            self.announce(entry, None)
        self._refresh()

    def announce(self, entry: Entry, failure: Identity | None) -> None:
        announce(entry, self._console, failure)

    def counted(self, short: ShortRuns) -> None:
        """Take the totals of the short runs so far."""
        self._short = short
        self._refresh()

    def _refresh(self) -> None:
        if time.monotonic() - self._refreshed_at > RENEWED_S:
            self._refreshed_at = time.monotonic()
            self._show(self._status())

    def end(self) -> None:
        self._line.close()

    def _status(self) -> str:
        minutes, seconds = divmod(max(0, int(self._until - time.monotonic())), 60)
        running = "" if self._space.base.simulated else f"; {len(self._under_way)} running"
        so_far = totals(self._entries, self._short)
        return f"hunting {self._space.base.name}: so far {so_far}{running}; {minutes}:{seconds:02} left"
