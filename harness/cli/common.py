"""What the commands share: options, the store and the console."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Annotated

import typer

from harness import compiled
from harness.storage.opening import open_store
from harness.storage.store import DEFAULT_STORE, default_root
from splitbrain_io.console import console, detail, say, say_error, verbosity
lazy from checkers.kernels import COMPILED

__all__ = [
    "DEFAULT_STORE",
    "StoreOption",
    "VerboseOption",
    "console",
    "detail",
    "open_store",
    "say",
    "say_error",
]


def is_given(context: typer.Context, parameter: str) -> bool:
    """Return whether the user has set a parameter, by its flag or its environment variable."""
    source = context.get_parameter_source(parameter)
    return source is not None and source.name != "DEFAULT"


def _store(context: typer.Context, given: Path) -> Path:
    return given if is_given(context, "store") else default_root()


StoreOption = Annotated[
    Path,
    typer.Option(
        "--store",
        envvar="SPLITBRAIN_STORE",
        callback=_store,
        help="Directory in which runs are stored.",
        metavar="DIR",
    ),
]
BugOption = Annotated[
    str | None, typer.Option(help="Enable this deliberate bug; see: splitbrain list bugs.", metavar="BUG")
]
ImageOption = Annotated[
    str | None, typer.Option(help="Container image of a third-party system.", metavar="NAME")
]
JobsOption = Annotated[
    int | None,
    typer.Option(min=1, help="Number of parallel simulated runs (default: one per CPU).", metavar="N"),
]
AllRunsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--option",
        help="Set a workload, system or checker option for all runs; repeatable.",
        metavar="NAME=VALUE",
    ),
]
JunitOption = Annotated[Path | None, typer.Option(help="Also write JUnit XML to this file.", metavar="FILE")]
SummaryOption = Annotated[
    Path | None, typer.Option(help="Also write the Markdown summary to this file.", metavar="FILE")
]
NoShrinkOption = Annotated[bool, typer.Option("--no-shrink", help="Do not shrink failed runs.")]


def _set_verbosity(context: typer.Context, verbose: bool) -> bool:
    context.find_root().with_resource(verbosity(verbose=verbose))
    return verbose


VerboseOption = Annotated[
    bool,
    typer.Option(
        "--verbose",
        "-v",
        callback=_set_verbosity,
        help="Also print the details that are otherwise left to the report.",
    ),
]
"""turns ``detail`` on until the command ends"""


def say_if_uncompiled() -> None:
    """Say how to get the faster build, unless it is in use or the user has turned it off."""
    if os.environ.get("SPLITBRAIN_PURE") or (COMPILED and compiled.extensions()):
        return
    root = Path(compiled.__file__).parents[1]
    is_clone = (root / "Makefile").is_file()
    remedy = f"run `make setup` in {root}" if is_clone else "install it from source without SPLITBRAIN_PURE"
    say(f"Splitbrain is running uncompiled. For the faster build, {remedy} (needs a C compiler).")
