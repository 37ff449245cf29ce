"""Minimizes the failures of a campaign or a hunt within a shared time limit."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from pathlib import Path

import msgspec

from harness.campaigns.failures.reruns import is_rerun
from harness.campaigns.results.recurrence import Recurrence
from harness.errors import HarnessError, UsageError
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import Entry
from harness.planning.spec import RunSpec
from harness.planning.traits import traits_of
from harness.shrinking.search import shrink
from harness.storage.shrunk import Shrunk

CAMPAIGN_S = 20.0
"""Shrinking the failures of a campaign may take this long."""

OnProgress = Callable[[RunSpec, int], None]
"""Such a function receives the smallest failing run so far, and the number of runs that were tried."""


class Minimized(msgspec.Struct, frozen=True):
    """A failed run, and what shrinking made of it."""

    run: Entry
    directory: Path
    smallest: Path | None = None
    """If a smaller run was found that fails in the same way, it is in this directory."""
    outcome: Shrunk | None = None
    """This is None if the run was not shrunk."""
    status: Recurrence | None = None


def no_progress() -> AbstractContextManager[OnProgress]:
    """Return a reporter that shows nothing."""
    return nullcontext(lambda *_: None)


def minimized(
    failures: Sequence[Minimized],
    time_s: float,
    *,
    jobs: int,
    admission: Admission,
    report: bool = True,
    progress: Callable[[], AbstractContextManager[OnProgress]] = no_progress,
) -> Iterator[Minimized]:
    """Shrink the ``failures`` one by one, dividing ``time_s`` among them.

    ``jobs`` simulated runs execute at once, and as many real ones as the campaign's ``admission`` allows.
    With ``report``, each smallest run gets an HTML report.
    """
    until = time.monotonic() + time_s
    for number, failure in enumerate(failures):
        run, directory, result = failure.run, failure.directory, failure
        if is_rerun(run.number):  # A reproducer is already as small as it gets.
            yield failure
            continue
        now = time.monotonic()
        failures_left = len(failures) - number
        equal_share_s = (until - now) / failures_left
        # On a real cluster, a failure gets the time for two runs even if that is more than its share.
        one_run_s = 0.0 if traits_of(run.env).is_simulated else run.elapsed_s
        share_s = max(equal_share_s, 2 * one_run_s)
        # A run that cannot be shrunk must not make the campaign fail.
        with suppress(UsageError, HarnessError), progress() as on_progress:
            smallest, outcome = shrink(
                directory,
                jobs,
                on_progress,
                until=min(until, now + share_s),
                report=report,
                clusters=admission,
                failure=run.failures[0],
            )
            result = Minimized(run, directory, smallest, outcome, failure.status)
        yield result
