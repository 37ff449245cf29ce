"""``splitbrain evidence verify``: verifies a self-contained, signed proof of Byzantine behaviour."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, say
from harness.cli.latest import file_or_latest
from harness.errors import INVALID, OK, UsageError, one_line, refused_file
lazy from checkers.byzantine import evidence
lazy from checkers.byzantine.signatures import NoCryptographyError

BYTES_MAX = 10_000_000
"""The maximum number of bytes read from an evidence file. Real ones have a few hundred bytes per member."""


def register(app: typer.Typer) -> None:
    group = typer.Typer(rich_markup_mode=None)
    # Without a callback, typer would run a lone subcommand directly and reject its name as an argument.
    group.callback()(lambda: None)
    group.command(
        "verify",
        help="Verify the signatures and identify the Byzantine nodes. Exit with status 1 if the file proves nothing.",
    )(verify)
    app.add_typer(group, name="evidence")


def verify(
    file: Annotated[
        Path, typer.Argument(help="A run's evidence.json file, its id, or `latest`.", metavar="FILE")
    ],
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Print each cluster member that the file proves to be Byzantine, or the reason why the proof fails."""
    file = file_or_latest(file, "evidence.json", store)
    try:
        with file.open("rb") as opened:
            data = opened.read(BYTES_MAX)
    except OSError as e:
        raise refused_file(file, e, "a run's evidence.json file") from e
    try:
        proved = evidence.verify(data)
    except evidence.NotProvedError as e:
        say(one_line(f"not proved: {file}: {e}"), "bold red")
        return INVALID
    except (evidence.NoEvidenceError, NoCryptographyError) as e:
        raise UsageError(f"{file}: {e}") from e
    for guilty, proof in proved:
        say(f"proved: {one_line(guilty.member)} is Byzantine, because it {proof} (its key is {guilty.key})")
    return OK
