"""What the commands share: options, the store, the console, and the printing of verdicts."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.verdicts import STYLES, checker_lines, result_lines, say_results
from harness.errors import UsageError
from harness.storage import node_data
from harness.storage.store import DEFAULT_STORE, Store
from splitbrain_io.console import console, say, say_error

__all__ = [
    "DEFAULT_STORE",
    "STYLES",
    "StoreOption",
    "VerboseOption",
    "checker_lines",
    "console",
    "open_store",
    "result_lines",
    "say",
    "say_error",
    "say_results",
]


StoreOption = Annotated[
    Path,
    typer.Option(
        "--store", envvar="SPLITBRAIN_STORE", help="Directory in which runs are stored.", metavar="DIR"
    ),
]
PromiseOption = Annotated[
    list[str] | None,
    typer.Option(
        help="State a promise of the system, such as `consistency=eventual` (docs/promises.md); repeatable.",
        metavar="NAME=VALUE",
    ),
]
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="Print the result of every checker.")]


def open_store(path: Path) -> Store:
    if path.exists() and not path.is_dir():
        raise UsageError(f"--store: {path} is a file; expected a directory")
    node_data.limit_bytes()  # a wrong value is reported before anything runs
    return Store(path)
