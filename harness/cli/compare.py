"""``splitbrain compare``: two campaigns side by side, and whether the second is worse."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated

import typer
lazy import msgspec

from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from splitbrain_io.errors import check_output
from splitbrain_io.printable import printable
lazy from harness.comparing import sentences
lazy from harness.comparing.comparison import compare as compared
lazy from harness.comparing.html_report import comparison_report
lazy from harness.comparing.metrics import OF_CAMPAIGNS, parse_tolerances
lazy from harness.comparing.sides import side

COLOURS = {"worse": "red", "better": "green", "unsure": "yellow", "same": ""}


def register(app: typer.Typer) -> None:
    app.command("compare")(compare)


def compare(
    first: Annotated[
        str,
        typer.Argument(
            help="The baseline: a campaign's name or directory, `latest`, or CAMPAIGN:FIELD=VALUE.",
            metavar="FIRST",
        ),
    ],
    second: Annotated[
        str,
        typer.Argument(
            help="The campaign to compare with the baseline, specified in the same way.", metavar="SECOND"
        ),
    ],
    tolerance: Annotated[
        list[str] | None,
        typer.Option(
            help="Ignore smaller differences in this metric, or without NAME in all. Can be repeated. "
            "Default: 10, and 25 for tail latency and recovery times.",
            metavar="[NAME=]PERCENT",
        ),
    ] = None,
    json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    report: Annotated[
        Path | None, typer.Option(help="Write an HTML report to this file.", metavar="FILE")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Compare two campaigns and print the result. Returns 1 if the second campaign is worse, 0 if not, and 2 if there
    are too few runs to tell.
    """
    percents = parse_tolerances(tolerance or (), OF_CAMPAIGNS)
    if report is not None:
        check_output(report, "--report", (first, second))
    opened = open_store(store)
    found = compared(side(opened, first), side(opened, second), percents)
    if report is not None:
        comparison_report(found, report)
    if json:
        sys.stdout.write(printable(msgspec.json.encode(found).decode()) + "\n")
        return found.code
    say(
        sentences.headline(found),
        {"worse": "bold red", "unknown": "bold yellow"}.get(found.verdict, "bold green"),
    )
    say(f"compared: {sentences.compared(found)}")
    basis = "between runs of the same kind" if any(found.others) else "in a typical pair"
    for answer in found.answers:
        figures = f"{sentences.figure(answer, 0)} -> {sentences.figure(answer, 1)}"
        if change := sentences.change(answer):
            figures, change = f"median {figures}", f"{basis}, {change}"
        told = [figures, change, sentences.outcome(answer)]
        text = f"{answer.words}: {'; '.join(filter(None, told))}"
        say(f"  {sentences.label(answer):<8}{text}", COLOURS[answer.outcome])
    return found.code
