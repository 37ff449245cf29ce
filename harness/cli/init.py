"""``splitbrain init``: writes ``splitbrain.toml``, the beginning of a test, and the workflows for CI."""

from __future__ import annotations

import json
from contextlib import chdir
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from harness.cli import init_jobs, init_skeleton
from harness.cli.common import say
from harness.cli.init_jobs import Kind
from harness.cli.init_templates import FILES, OWN_PROTOCOL, OWN_WORKLOAD
from harness.cli.init_workflows import with_workflows_at_root
from harness.cli.installed import origin, wheel_command
from harness.cli.run_flags import one_of_envs
from harness.errors import UsageError, refused_file
from harness.planning import project_file
from harness.planning.project import Project
from harness.planning.project_root import PROJECT_FILE
from harness.storage.store import store_of_project
lazy from harness.cli import init_compose

SETTINGS = """\
# How this project is tested. A key is the name of a flag, which overrides it.
{keys}
[hunt]
# minutes = 60

[gate]
# minutes = 10
"""


class Starter(NamedTuple):
    """The files to write besides the workflows, the kind of their jobs, and what to tell the user."""

    files: dict[str, str]
    kind: Kind | None
    next_command: str
    remarks: tuple[str, ...] = ()
    steps: str = ""
    """These steps of a job set up the project's language."""
    systems: tuple[str, ...] = ()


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
        bool, typer.Option("--example", help="Create an example service, even in a project that has code.")
    ] = False,
    system: Annotated[
        str | None,
        typer.Option(help="Create only the settings and workflows for this system.", metavar="NAME"),
    ] = None,
    program: Annotated[
        str | None,
        typer.Option(
            "--bin", help="Create only the settings and workflows for this program.", metavar="PATH"
        ),
    ] = None,
    checks: Annotated[
        str | None, typer.Option(help="The drivers and checks of that system.", metavar="FILE")
    ] = None,
    build: Annotated[
        str | None, typer.Option(help="The command that builds that system.", metavar="COMMAND")
    ] = None,
    env: Annotated[
        str | None, typer.Option(help="Where its nodes run, such as `docker` or `vm`.", metavar="ENV")
    ] = None,
) -> int:
    """Write a project's files into ``folder``. Write nothing if one of them already exists."""
    if workload and protocol:
        raise UsageError("init: --workload and --protocol are mutually exclusive")
    flags = {"system": system, "bin": program, "checks": checks, "build": build, "env": env}
    settings = {key: value for key, value in flags.items() if value}
    if not settings:
        starter = _starter(folder, workload=workload, protocol=protocol, example=example)
    elif workload or protocol or example or not folder.is_dir():
        raise UsageError("init: --system and --bin need an existing project, and create no example")
    else:
        with chdir(folder):
            starter = _of_flags(settings)
    found = origin()
    files = starter.files
    if starter.kind is not None:
        store = store_of_project(folder).name
        files = files | init_jobs.workflows(
            starter.kind, found.requirement, store, starter.steps, starter.systems
        )
    _write(with_workflows_at_root(files, folder), folder)
    inside = "" if folder == Path() else f"cd {folder}; "
    for remark in starter.remarks:
        say(remark)
    say(f"next: {inside}{starter.next_command}")
    if found.path is not None and starter.kind is not None:
        say(f"before using the GitHub workflows, run: {inside}{wheel_command(found.path)}")
    return 0


def _starter(folder: Path, *, workload: bool, protocol: bool, example: bool) -> Starter:
    """Return the example that a flag asks for, or else what suits the directory's content."""
    if workload:
        once = "test --system splitbrain/client.py --env process --nodes 2 --workload splitbrain/workload.py"
        return Starter(OWN_WORKLOAD, None, f"splitbrain {once}")
    if protocol:
        files = _settings_file({"system": "splitbrain/protocol.py"}) | OWN_PROTOCOL
        return Starter(files, init_jobs.PROTOCOL, "pytest splitbrain/test_protocol.py")
    if not example:
        if (folder / PROJECT_FILE).exists():
            with chdir(folder):
                return _of_project()
        if compose := init_compose.compose_file(folder):
            files, remarks = init_compose.starter(compose)
            files = _settings_file({"system": compose.name, "checks": init_compose.FILE}) | files
            remark = f"edit {init_compose.FILE}, which uses your application"
            return Starter(files, init_jobs.STACK, "splitbrain doctor", (*remarks, remark))
        if language := init_skeleton.language_of(folder):
            return _skeleton(folder, language)
    files = _settings_file({"system": "splitbrain/client.py", "nodes": 2}) | FILES
    return Starter(files, init_jobs.PROCESSES, "splitbrain run splitbrain/campaign.yaml")


def _skeleton(folder: Path, language: init_skeleton.Language) -> Starter:
    client, checks = init_skeleton.CLIENT_FILE, init_skeleton.CHECKS_FILE
    settings = _settings_file({"system": client, "checks": checks, "build": language.build})
    remark = f"edit {client}, which starts your service, and {checks}, which uses it"
    files = settings | init_skeleton.files(folder, language)
    return Starter(files, init_jobs.PROCESSES, "splitbrain doctor", (remark,), language.steps)


def _of_flags(settings: dict[str, str]) -> Starter:
    """Return the settings and workflows for a system that the user has. Raises UsageError."""
    if ("system" in settings) == ("bin" in settings):
        raise UsageError("init: expected either --system or --bin")
    if "env" in settings:
        one_of_envs(settings["env"], "init: --env")
    kind = init_jobs.kind_of(settings)
    return Starter(_settings_file({**settings}), kind, "splitbrain doctor", steps=_steps_for(kind))


def _of_project() -> Starter:
    """Return the workflows for a project that has its settings. Raises UsageError."""
    project = Project(Path.cwd(), project_file.read(Path(PROJECT_FILE)))
    names = tuple(project.file.systems)
    systems = [project.completed({"system": name}, "gate") for name in names] or [
        project.completed({}, "gate")
    ]
    kind = init_jobs.for_all([init_jobs.kind_of(settings) for settings in systems])
    return Starter({}, kind, "splitbrain doctor", steps=_steps_for(kind), systems=names)


def _steps_for(kind: Kind) -> str:
    """Return the steps that set up the working directory's language. Compose builds its images itself."""
    language = init_skeleton.language_of(Path())
    return "" if language is None or kind.steps == init_jobs.STACK.steps else language.steps


def _settings_file(settings: dict[str, str | int]) -> dict[str, str]:
    for value in map(str, settings.values()):
        if not value.isprintable():
            raise UsageError(f"init: {value!r}: expected one line of text")
    keys = "".join(
        f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in settings.items() if value
    )
    return {PROJECT_FILE: SETTINGS.format(keys=keys)}


def _write(files: dict[str, str], folder: Path) -> None:
    there = [path for path in files if (folder / path).exists()]
    if there:
        raise UsageError(f"init: {folder / there[0]} already exists; nothing was written")
    for path, content in files.items():
        try:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(content, "utf-8")
        except OSError as e:
            raise refused_file(folder / path, e, "a writable location") from e
        say(f"wrote {folder / path}")
