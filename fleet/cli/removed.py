"""Hidden commands that tell the scripts of earlier releases what to do instead."""

from __future__ import annotations

import typer

from splitbrain_io.errors import UsageError

STEPS = {
    "encryption": "nodes always require TLS, so delete it from your scripts",
    "agents fallback": "give each worker and MCP server a key file with --identity",
}


def register(group: typer.Typer, command: str) -> None:
    def reject() -> int:
        raise UsageError(f"fleet {command}: this command was removed; {STEPS[command]}")

    group.command(command.rsplit(maxsplit=1)[-1], hidden=True, context_settings={"allow_extra_args": True})(
        reject
    )
