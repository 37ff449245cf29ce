"""``splitbrain schema``: prints the JSON Schema of campaign files, schedule files or ``splitbrain.toml``."""

from __future__ import annotations

import json
import sys
from typing import Annotated

import typer

from harness.errors import UsageError, nearest
lazy from harness.campaigns.defining.schema import campaign_schema, project_schema, schedule_schema

KINDS = ("campaign", "schedule", "project")


def register(app: typer.Typer) -> None:
    app.command("schema", epilog=EPILOG)(schema)


EPILOG = (
    "Save it beside your file with `splitbrain schema > campaign.schema.json`, and begin that file with the line "
    "`# yaml-language-server: $schema=campaign.schema.json`."
)


def schema(
    kind: Annotated[
        str,
        typer.Argument(
            help="`campaign` (default), `schedule`, or `project` for splitbrain.toml.", metavar="[KIND]"
        ),
    ] = "campaign",
) -> int:
    """Print the schema of one kind of file."""
    if kind not in KINDS:
        raise UsageError(f"schema: unknown kind of file {kind!r}{nearest(kind, KINDS)}")
    document = {"campaign": campaign_schema, "schedule": schedule_schema, "project": project_schema}[kind]()
    sys.stdout.write(f"{json.dumps(document, indent=1)}\n")
    return 0
