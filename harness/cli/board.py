"""The board's commands: ``fleet``, which is in ``fleet/cli``, and ``advise``, whose ``--prove`` needs the harness."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import msgspec
import typer

from fleet.advice import Requirements, campaign
from fleet.advice import advise as advised
from fleet.cli import commands
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.errors import UsageError
from harness.storage.store import create_root, write_atomic
lazy from harness.cli.run import run


def register(app: typer.Typer) -> None:
    commands.register(app)
    app.command("advise")(advise)


def advise(
    agents: Annotated[int, typer.Option(help="Number of concurrent agents.", min=1, metavar="N")] = 10,
    machines: Annotated[
        int | None, typer.Option(help="Machines available. Default: as many as needed.", min=1, metavar="N")
    ] = None,
    survive: Annotated[
        int | None,
        typer.Option(
            help="Number of machine failures to tolerate (default: 1 if there are at least 3 machines).",
            min=0,
            metavar="N",
        ),
    ] = None,
    liars: Annotated[
        int, typer.Option(help="Number of Byzantine nodes to tolerate.", min=0, metavar="N")
    ] = 0,
    cut_off: Annotated[
        bool, typer.Option("--cut-off", help="Require that notes stay writable on both sides of a partition.")
    ] = False,
    tasks: Annotated[
        bool, typer.Option("--tasks", help="Require tasks and locks as well as notes (use with --cut-off).")
    ] = False,
    json: Annotated[bool, typer.Option("--json", help="Print the recommendation as JSON.")] = False,
    prove: Annotated[
        bool, typer.Option("--prove", help="Test the recommended configuration under faults.")
    ] = False,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Print a recommended cluster configuration. With ``--prove``, also test it and return the test's exit code."""
    if json and prove:
        raise UsageError("advise: --json and --prove are mutually exclusive")
    answer = advised(Requirements(agents, machines, survive, liars, cut_off, tasks))
    if json:
        say(msgspec.json.encode(answer).decode())
        return 0
    say(answer.headline, "bold")
    for reason in answer.reasons:
        say(f"  {reason}")
    say(f"start it: {answer.start}")
    if not prove:
        return 0
    content = campaign(answer)
    path = open_store(store).root / f"{content['name']}.yaml"
    create_root(path.parent)
    write_atomic(path, msgspec.yaml.encode(content).decode())
    say()
    return run(path, store=store)
