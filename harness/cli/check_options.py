"""The options and the help of ``splitbrain check``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from checkers.formats import AUTO
from harness.checking.histories import FORMATS
from harness.checking.request import Request
from harness.cli.check import run
from harness.cli.common import VerboseOption


def register(app: typer.Typer) -> None:
    app.command("check")(check)


def check(
    history: Annotated[
        Path, typer.Argument(help="History file, run id or directory, or `latest`.", metavar="HISTORY")
    ],
    model: Annotated[
        str | None,
        typer.Option(
            help="Data type or consistency model (see: splitbrain list models), or FILE.py:NAME.",
            metavar="NAME",
        ),
    ] = None,
    workload: Annotated[
        str | None,
        typer.Option(
            "--workload",
            "--checker",
            help="Run this checker, or the checkers of this workload.",
            metavar="NAME",
        ),
    ] = None,
    json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    budget_s: Annotated[
        float | None,
        typer.Option(help="Time limit in seconds; if it is exceeded, the verdict is unknown.", metavar="S"),
    ] = None,
    budget_mb: Annotated[
        float | None,
        typer.Option(help="Memory limit in MB; if it is exceeded, the verdict is unknown.", metavar="MB"),
    ] = None,
    engine: Annotated[
        str | None, typer.Option(help="Use only this algorithm to check linearizability.", metavar="NAME")
    ] = None,
    format: Annotated[str, typer.Option(help=f"Input format: {', '.join(FORMATS)}.", metavar="NAME")] = AUTO,  # noqa: A002
    trace: Annotated[
        Path | None,
        typer.Option(
            help="Trace of the nodes' events, in JSON Lines format (default: the run's own trace).",
            metavar="FILE",
        ),
    ] = None,
    option: Annotated[
        list[str] | None,
        typer.Option(help="Set a checker option; the value is JSON. Repeatable.", metavar="NAME=VALUE"),
    ] = None,
    report: Annotated[
        Path | None, typer.Option(help="Write an HTML report to this file.", metavar="FILE")
    ] = None,
    assumptions: Annotated[
        bool, typer.Option("--assumptions", help="Also print options that state all that was guessed.")
    ] = False,
    verbose: VerboseOption = False,
    store: Annotated[
        Path | None, typer.Option(help="Directory in which an id or `latest` is looked up.", metavar="DIR")
    ] = None,
) -> int:
    """Check a history and print the verdict. Returns the verdict's exit code."""
    request = Request(history, model, workload, format, trace, engine, budget_s, budget_mb, option, report)
    return run(request._replace(json=json, verbose=verbose, assumptions=assumptions, store=store))
