"""``splitbrain prune``: deletes old valid runs."""

from __future__ import annotations

import math
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say, say_error
from harness.errors import OK, USAGE, UsageError
from harness.storage.store import require_store, utc_now
from splitbrain_io.english import count
from splitbrain_io.printable import printable
lazy from harness.campaigns import pruning
lazy from harness.campaigns.output.html_report import campaign_report

DAY_S, MB = 86_400, 1 << 20


def register(app: typer.Typer) -> None:
    app.command("prune")(prune)


def prune(
    days: Annotated[
        int | None, typer.Option(min=0, help="Delete the valid runs that are older than this.", metavar="N")
    ] = None,
    max_mb: Annotated[
        int | None,
        typer.Option(min=0, help="Delete the oldest valid runs until the store is no larger.", metavar="N"),
    ] = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="List the runs instead of deleting them.")
    ] = False,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Delete valid runs by age or size. Return 254 if one could not be deleted."""
    if days is None and max_mb is None:
        raise UsageError("prune: expected --days N, --max-mb N or both")
    root = open_store(store).root
    require_store(root)
    size = pruning.size_of(root)
    now = datetime.fromisoformat(utc_now()).timestamp() + 1  # the end of this second
    ended_before = -math.inf if days is None else now - min(days * DAY_S, now)
    runs = [
        *pruning.chosen(pruning.spare_runs(root), ended_before, 0 if max_mb is None else size - max_mb * MB)
    ]
    if dry_run:
        for run in runs:
            say(printable(str(run.directory)))
    failed = [] if dry_run else _delete(root, [run.directory for run in runs])
    gone = [run for run in runs if run.directory not in failed]
    freed = sum(run.size for run in gone)
    verb = "would delete" if dry_run else "deleted"
    say(
        f"{verb} {count(len(gone), 'valid run')} ({freed / MB:,.1f} MB), leaving {(size - freed) / MB:,.1f} MB"
    )
    if max_mb is not None and size - freed > max_mb * MB and not failed:
        say("the rest is summaries, unfinished work, and failures with the runs that they need", "yellow")
    return USAGE if failed else OK


def _delete(root: Path, runs: list[Path]) -> list[Path]:
    """Delete runs, and bring the links and the campaigns' reports up to date. Return the runs that are left."""
    campaigns, failed = set(), []
    for run in runs:
        try:
            campaigns.add(pruning.delete(run))
        except OSError as e:
            say_error(printable(f"prune: cannot delete {run}: {e.strerror or e}"))
            failed.append(run)
    with suppress(OSError):
        pruning.repair_links(root)
    for campaign in filter(None, campaigns):
        with suppress(UsageError, OSError):
            campaign_report(campaign)
    return failed
