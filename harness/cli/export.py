"""``splitbrain export``: writes a history for other checkers, to compare verdicts."""

from __future__ import annotations

import sys
from io import BytesIO
from pathlib import Path
from typing import Annotated

import typer

from checkers import formats
from harness.cli import histories
from harness.cli.common import say_error
from harness.errors import UsageError, nearest, refused_file
from splitbrain_io.printable import printable

FORMATS = ("edn", "elle-json", "porcupine", "jsonl", "columns")

_MODULES = {"porcupine": "porcupine-kv"}
"""format -> name of its writer, where the two differ"""


def register(app: typer.Typer) -> None:
    app.command("export", help="Convert a history for Jepsen, Elle or Porcupine.")(export)


def export(
    history: Annotated[Path, typer.Argument(help="History file, or run directory.", metavar="HISTORY")],
    format: Annotated[str, typer.Option(help=f"Output format: {', '.join(FORMATS)}.", metavar="NAME")],  # noqa: A002
    output: Annotated[
        Path | None,
        typer.Option("--output", "-o", help="Output file (default: standard output).", metavar="FILE"),
    ] = None,
    from_: Annotated[str, typer.Option("--from", help="The format of HISTORY.", metavar="FORMAT")] = "auto",
) -> int:
    """Convert a history to another format and return 0. Raises UsageError if the format cannot express it."""
    if format not in FORMATS:
        raise UsageError(f"export: --format: unknown format {format!r}{nearest(format, FORMATS)}")
    if from_ not in histories.FORMATS:
        raise UsageError(f"export: --from: unknown format {from_!r}{nearest(from_, histories.FORMATS)}")
    if output is None and format == "columns":
        raise UsageError("export: --format columns writes a binary file; specify its path with -o FILE")
    path, found = histories.load(history, from_)
    name = _MODULES.get(format, format)
    try:
        if output is None and sys.stdout.isatty():
            shown = BytesIO()
            formats.write(found, shown, name)
            sys.stdout.write(printable(shown.getvalue().decode()))
            return 0
        if output is None:
            formats.write(found, sys.stdout.buffer, name)
            sys.stdout.buffer.flush()
            return 0
        scratch = output.with_name(f".{output.name}.tmp")
        try:
            with scratch.open("wb") as out:
                formats.write(found, out, name)
            scratch.replace(output)
        finally:
            scratch.unlink(missing_ok=True)
    except formats.CannotWriteError as e:
        raise UsageError(f"{path}: cannot be written as {format}: {' '.join(str(e).split())}") from e
    except BrokenPipeError:
        raise
    except OSError as e:
        raise refused_file(output or "standard output", e, "a writable file") from e
    say_error(f"{output}: {len(found):,} ops")
    return 0
