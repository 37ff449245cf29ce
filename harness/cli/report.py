"""``splitbrain report``: writes report.html again."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.browser import OpenOption, open_in_browser
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.errors import UsageError
from harness.storage.store import RUN_FILE, run_argument
lazy from harness.campaigns.output.html_report import campaign_report
lazy from harness.report import run_report


def register(app: typer.Typer) -> None:
    app.command("report")(report)


def report(
    folder: Annotated[
        str, typer.Argument(help="Id or directory of a run or campaign, or `latest`.", metavar="RUN|CAMPAIGN")
    ],
    store: StoreOption = Path(DEFAULT_STORE),
    open_report: OpenOption = False,
) -> int:
    """Regenerate the HTML report of a run or campaign, and print its path."""
    found = open_store(store).find(folder)
    if not (found / RUN_FILE).is_file():
        page = campaign_report(found)
    elif (found / "history.jsonl").is_file():
        page = run_report(found)
    else:
        raise UsageError(
            f"{found}: the history was deleted because the run passed; "
            f"restore it with: splitbrain replay {run_argument(found)}"
        )
    say(str(page))
    if open_report:
        open_in_browser(page)
    return 0
