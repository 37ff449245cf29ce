"""``splitbrain known``: lists or deletes the failures saved by earlier campaigns."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from splitbrain_io.columns import columns
lazy from harness.campaigns.failures.known_failures import drop as forget
lazy from harness.campaigns.failures.known_failures import failures


def register(app: typer.Typer) -> None:
    app.command("known")(known)


def known(
    drop: Annotated[
        str | None, typer.Option(help="Forget the failure with this name.", metavar="NAME")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """List the failures saved by earlier campaigns, with the dates when each appeared and stopped reproducing."""
    where = open_store(store)
    if drop is not None:
        forget(where, drop)
        say(f"dropped {drop}")
        return 0
    rows = [
        (
            one.name,
            one.spec.workload,
            one.known.found,
            one.known.gone and f"not reproduced since {one.known.gone}",
        )
        for one in failures(where)
    ]
    for line in columns([("name", "workload", "found", ""), *rows]) if rows else ["no known failures"]:
        say(line)
    return 0
