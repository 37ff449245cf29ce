"""``splitbrain serve``: serves the stored test results to a web browser."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
lazy from harness.serving.server import Server


def register(app: typer.Typer) -> None:
    app.command("serve")(serve)


def serve(
    port: Annotated[
        int, typer.Option(min=0, max=65535, help="Port to listen on; 0 picks a free one.", metavar="N")
    ] = 8484,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Serve the store until ctrl-C."""
    with Server(open_store(store).root, port) as server:
        say(f"{server.url} is serving {store}; press Ctrl-C to stop")
        try:
            server.serve_forever()
        except KeyboardInterrupt:
            say()
    return 0
