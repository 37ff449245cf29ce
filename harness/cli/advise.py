"""``splitbrain advise``: recommends a replication protocol and a cluster size for coordinating agents."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import msgspec
import typer

from harness.campaigns.fleet_advice import Requirements, campaign
from harness.campaigns.fleet_advice import advise as advised
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.errors import UsageError
from harness.storage.store import write_atomic


def register(app: typer.Typer) -> None:
    app.command("advise", help="How many members of which protocol a fleet of agents needs, and why.")(advise)


def advise(
    agents: Annotated[int, typer.Option(help="Agents that work at a time.", min=1, metavar="N")] = 10,
    machines: Annotated[
        int | None, typer.Option(help="Machines for members; as many as it takes.", min=1, metavar="N")
    ] = None,
    survive: Annotated[
        int | None, typer.Option(help="Machines that may be lost; 1 of 3 and more.", min=0, metavar="N")
    ] = None,
    liars: Annotated[int, typer.Option(help="Members that may lie.", min=0, metavar="N")] = 0,
    cut_off: Annotated[
        bool, typer.Option("--cut-off", help="Each side of a split network goes on writing notes.")
    ] = False,
    json: Annotated[bool, typer.Option("--json", help="Print the answer as JSON.")] = False,
    prove: Annotated[
        bool, typer.Option("--prove", help="Run the campaign that tests this configuration.")
    ] = False,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Print a recommended cluster configuration. With ``--prove``, also test it and return the test's exit code."""
    if json and prove:
        raise UsageError("advise: --json and --prove exclude each other")
    answer = advised(Requirements(agents, machines, survive, liars, cut_off))
    if json:
        say(msgspec.json.encode(answer).decode())
        return 0
    say(answer.headline, "bold")
    for reason in answer.reasons:
        say(f"  {reason}")
    say(f"start it: {answer.start}")
    if not prove:
        return 0
    from harness.cli.run import run  # noqa: PLC0415 (imports every system)

    content = campaign(answer)
    path = open_store(store).root / f"{content['name']}.yaml"
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomic(path, msgspec.yaml.encode(content).decode())
    say()
    return run(path, store=store)
