"""``splitbrain init``: writes a small service, a client for it, a campaign and a workflow, ready to run."""

from __future__ import annotations

from contextlib import chdir
from pathlib import Path
from typing import Annotated

import typer

from harness.cli import init_gate
from harness.cli.common import say
from harness.cli.init_templates import FILES, INSTALLED, OWN_PROTOCOL, OWN_WORKLOAD
from harness.cli.init_workflows import with_workflows_at_root
from harness.cli.installed import origin, wheel_command
from harness.errors import UsageError, refused_file
lazy from harness.cli import init_compose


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
    system: Annotated[
        str | None, typer.Option(help="Create only the workflow that gates this system.", metavar="NAME")
    ] = None,
    program: Annotated[
        str | None,
        typer.Option("--bin", help="Create only the workflow that gates this program.", metavar="PATH"),
    ] = None,
    checks: Annotated[
        str | None, typer.Option(help="The drivers and checks for that gate.", metavar="FILE")
    ] = None,
    build: Annotated[
        str | None, typer.Option(help="The build command for that gate.", metavar="COMMAND")
    ] = None,
    env: Annotated[
        str | None, typer.Option(help="With `vm`, that gate runs in the deterministic guest.", metavar="ENV")
    ] = None,
) -> int:
    """Write an example project, or a gate's workflow, into ``folder``. Write nothing if a file already exists."""
    if workload and protocol:
        raise UsageError("init: --workload and --protocol are mutually exclusive")
    inside = "" if folder == Path() else f"cd {folder}; "
    lines: list[str] = []
    if not any((system, program, checks, build, env)):
        files, lines = _starter(folder, inside, workload=workload, protocol=protocol, example=example)
    elif workload or protocol or example or not folder.is_dir():
        raise UsageError("init: --system and --bin need an existing project, and create no example")
    else:
        with chdir(folder):
            files = init_gate.of_existing(system, program, checks, build, env)
    found = origin()
    _write(with_workflows_at_root(files, folder), folder, found.requirement)
    for line in lines:
        say(line)
    if found.path is not None and not workload:
        say(f"before using the GitHub workflow, run: {inside}{wheel_command(found.path)}")
    return 0


def _starter(
    folder: Path, inside: str, *, workload: bool, protocol: bool, example: bool
) -> tuple[dict[str, str], list[str]]:
    """Return the files of a new project, and what to do next. ``inside`` changes to its directory."""
    if workload:
        once = "test --system splitbrain/client.py --env process --nodes 2 --workload splitbrain/workload.py"
        return OWN_WORKLOAD, [f"next: {inside}splitbrain {once}"]
    if protocol:
        gate = init_gate.workflow(init_gate.PROTOCOL, system="splitbrain/protocol.py")
        return OWN_PROTOCOL | gate, [f"next: {inside}pytest splitbrain/test_protocol.py"]
    if example or (compose := init_compose.compose_file(folder)) is None:
        return FILES, [f"next: {inside}splitbrain run splitbrain/campaign.yaml"]
    files, remarks = init_compose.starter(compose)
    gate = init_gate.workflow(init_gate.STACK, system=compose.name, checks=init_compose.FILE)
    return files | gate, [
        *remarks,
        f"next: {inside}pytest {init_compose.FILE}",
        f"then: splitbrain hunt --system {compose.name} --checks {init_compose.FILE}",
    ]


def _write(files: dict[str, str], folder: Path, requirement: str) -> None:
    there = [path for path in files if (folder / path).exists()]
    if there:
        raise UsageError(f"init: {folder / there[0]} already exists; nothing was written")
    for path, content in files.items():
        try:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(content.replace(INSTALLED, requirement), "utf-8")
        except OSError as e:
            raise refused_file(folder / path, e, "a writable location") from e
        say(f"wrote {folder / path}")
