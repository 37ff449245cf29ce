"""``splitbrain init``: writes a small service, a client for it, a campaign and a workflow, ready to run."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import say
from harness.cli.init_templates import FILES, INSTALLED, OWN_PROTOCOL, OWN_WORKLOAD
from harness.cli.init_workflows import with_workflows_at_root
from harness.cli.installed import origin, wheel_command
from harness.errors import UsageError, refused_file


def register(app: typer.Typer) -> None:
    app.command("init")(init)


def init(
    folder: Annotated[
        Path, typer.Argument(help="Target directory (default: the current one).", metavar="DIR")
    ] = Path(),
    workload: Annotated[
        bool, typer.Option("--workload", help="Create only an example workload with its checker.")
    ] = False,
    protocol: Annotated[
        bool,
        typer.Option("--protocol", help="Create only a small protocol with a bug, its tests and its gate."),
    ] = False,
    example: Annotated[
        bool, typer.Option("--example", help="Create the example service even beside a Compose file.")
    ] = False,
) -> int:
    """Write the files of an example project into ``folder``. Write nothing if any of them already exists."""
    from harness.cli import init_compose  # noqa: PLC0415 (slow to import)

    if workload and protocol:
        raise UsageError("init: --workload and --protocol are mutually exclusive")
    files = OWN_WORKLOAD if workload else OWN_PROTOCOL if protocol else FILES
    compose = None if workload or protocol or example else init_compose.compose_file(folder)
    remarks: list[str] = []
    if compose is not None:
        files, remarks = init_compose.starter(compose)
    files = with_workflows_at_root(files, folder)
    there = [path for path in files if (folder / path).exists()]
    if there:
        raise UsageError(f"init: {folder / there[0]} already exists; nothing was written")
    found = origin()
    for path, content in files.items():
        try:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(content.replace(INSTALLED, found.requirement), "utf-8")
        except OSError as e:
            raise refused_file(folder / path, e, "a writable location") from e
        say(f"wrote {folder / path}")
    inside = "" if folder == Path() else f"cd {folder}; "
    if compose is not None:
        for remark in remarks:
            say(remark)
        say(f"next: {inside}pytest {init_compose.FILE}")
        say(f"then: splitbrain hunt --system {compose.name} --checks {init_compose.FILE}")
        return 0
    once = "test --system splitbrain/client.py --env process --nodes 2 --workload splitbrain/workload.py"
    if protocol:
        say(f"next: {inside}pytest splitbrain/test_protocol.py")
    else:
        say(f"next: {inside}splitbrain {once if workload else 'run splitbrain/campaign.yaml'}")
    if found.path is not None and not workload:
        say(f"before using the GitHub workflow, run: {inside}{wheel_command(found.path)}")
    return 0
