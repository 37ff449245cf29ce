"""The flag ``--open``, which shows a command's report in a browser."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated
lazy import webbrowser

import typer

from splitbrain_io.console import say_error

OpenOption = Annotated[bool, typer.Option("--open", help="Open the report in a browser.")]


def open_in_browser(page: Path) -> None:
    """Open a page, or say that no browser could. That is no error, because the exit code belongs to the test."""
    try:
        is_open = webbrowser.open(page.absolute().as_uri())
    except webbrowser.Error, OSError, ValueError:
        is_open = False
    if not is_open:
        say_error("warning: --open found no browser; name one in the environment variable BROWSER")
