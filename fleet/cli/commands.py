"""``splitbrain fleet``: the commands that manage a fleet's members, tasks, notes and workers."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import sys
from contextlib import closing
from functools import wraps
from inspect import Parameter, Signature, signature
from pathlib import Path
from typing import Annotated, Any, NoReturn

import typer

from fleet import peers
from fleet.agent import AGENT_VARIABLE
from fleet.cli import agents, backup, removed, tasks
from fleet.cli.interrupts import repeating_lost_interrupts
from fleet.cli.lock import lock, unlock
from fleet.cli.service import down
from fleet.cli.status import as_text, show, similar, status, usage_errors
from fleet.cli.up import up
from fleet.client import Fleet
from fleet.folder import FLEET_VARIABLE, FOLDER, IDENTITY_VARIABLE, KEY_VARIABLE, find_project_dir
from fleet.local import Local, free_name
from fleet.overview import fetch_overview
from fleet.ports import LOOPBACK
from fleet.presence import Presence
from fleet.unattended import connect
from fleet.worker import Worker
from nodes.tcp.settings import address
from splitbrain_io.console import say
from splitbrain_io.errors import INVALID, OK, UsageError, nearest
from splitbrain_io.platforms import require_linux
from splitbrain_io.printable import printable


def _check_platform(context: typer.Context) -> None:
    clients = ("add", "list", "edit", "cancel", "retry", "purge", "postpone", "fail")
    if context.invoked_subcommand not in (*clients, "note", "status", "unlock"):
        require_linux(f"fleet {context.invoked_subcommand}")


def register(app: typer.Typer) -> None:
    group = typer.Typer(rich_markup_mode=None)
    group.callback()(_check_platform)
    group.command("up", help="Create, restart or join a fleet.")(up)
    group.command("down", help="Stop this directory's nodes and keep their data.")(down)
    tasks.register(group)
    group.command("note", help="List, read, write or remove shared notes.")(note)
    group.command("lock", help="Acquire a lock, or run a command while holding one.")(lock)
    group.command("unlock", help="Release a lock.")(unlock)
    group.command("work", help="Claim tasks and run a command for each.")(work)
    group.command("status", help="Show tasks, locks, late results and nodes.")(status)
    group.command("replace", help="Replace a Raft node with a new one on this machine.")(replace)
    removed.register(group, "encryption")
    group.command("export", help="Write a consistent copy of the board to a file.")(backup.export)
    group.command("import", help="Start a new board from an exported file.")(backup.import_)
    group.command("recover", help="After a lost majority, start a new board from this machine.")(
        backup.recover
    )
    group.add_typer(inner := agents.commands(), name="agents")
    for command in (*group.registered_commands, *inner.registered_commands):
        command.callback = _with_identity(command.callback)
    app.add_typer(group, name="fleet")


def _with_identity(command: Any) -> Any:
    """Add the option ``--identity`` to a command. It sets the variable, which clients and child processes read."""

    @wraps(command)
    def run(*, identity: str | None, **options: Any) -> Any:
        path = os.environ.get(IDENTITY_VARIABLE) if identity is None else identity
        if path == "":
            source = f"${IDENTITY_VARIABLE}" if identity is None else "--identity"
            raise UsageError(f"fleet: {source} is empty; expected the path of a key file")
        if path:
            os.environ[IDENTITY_VARIABLE] = str(Path(path).absolute())
        return command(**options)

    option = typer.Option(None, help=f"Your key file. Default: ${IDENTITY_VARIABLE}.", metavar="FILE")
    added = Parameter("identity", Parameter.KEYWORD_ONLY, default=option, annotation=str | None)
    run.__signature__ = Signature([*signature(command, eval_str=True).parameters.values(), added])  # type: ignore[attr-defined]
    return run


def note(
    key: Annotated[
        str | None, typer.Argument(help="The note's key. Omit it to list all keys.", metavar="[KEY]")
    ] = None,
    value: Annotated[
        str | None,
        typer.Argument(
            help="The value to write, or `-` for standard input. Omit it to read the note.", metavar="[VALUE]"
        ),
    ] = None,
    remove: Annotated[bool, typer.Option("--remove", help="Remove the note.")] = False,
    if_revision: Annotated[
        int | None,
        typer.Option(
            help="Write only if the note has this revision (0: the note must not exist).", min=0, metavar="N"
        ),
    ] = None,
    json: Annotated[bool, typer.Option("--json", help="Print JSON, with revisions and the writer.")] = False,
    consistent: Annotated[
        bool | None,
        typer.Option(
            "--consistent/--no-consistent",
            help="Hybrid: use the separate notes that live in Raft, which locks and --if-revision protect.",
        ),
    ] = None,
) -> int:
    writes = remove or value is not None
    if remove and (key is None or value is not None):
        raise UsageError("fleet note: --remove needs a KEY and takes no VALUE")
    if if_revision is not None and not writes:
        raise UsageError("fleet note: --if-revision needs either a VALUE or --remove")
    with usage_errors("note"), Fleet() as fleet:
        result: object
        if key is None:
            result = keys = fleet.keys(consistent=bool(consistent))
            lines = [printable(each).replace("\n", "\\n") for each in keys]
        elif writes:
            value = _read_stdin() if value == "-" else value
            revision = fleet.put(key, value, if_revision=if_revision, consistent=consistent)
            result, lines = {"key": key, "revision": revision}, []
        else:
            result = found = fleet.note(key, consistent=bool(consistent))
            if found["value"] is None and not json:
                hint = similar(
                    key,
                    lambda prefix, limit: (
                        fleet.find_keys(prefix, limit=limit, consistent=bool(consistent)).items
                    ),
                )
                raise UsageError(f"fleet note: no note named {key!r:.200}{hint}")
            lines = [as_text(found["value"])]
    for line in [printable(as_text(result))] if json else lines:
        # A note that goes to a pipe or file is data, and must arrive unchanged.
        sys.stdout.write(f"{printable(line) if sys.stdout.isatty() else line}\n")
    return OK


def _read_stdin() -> str:
    """Return the text on standard input without its final newline."""
    try:
        return sys.stdin.buffer.read().decode().removesuffix("\n")
    except UnicodeDecodeError as e:
        raise UsageError(f"fleet note: standard input: expected text in UTF-8: {e.reason}") from e


def work(
    command: Annotated[
        list[str], typer.Argument(help="The command to run for each task.", metavar="-- CMD...")
    ],
    name: Annotated[str, typer.Option(help="The worker's name. Default: HOST-PID.", metavar="NAME")] = "",
    lease: Annotated[
        float,
        typer.Option(
            help="Seconds until a dead worker's task is released.", min=0.3, max=86_400, metavar="S"
        ),
    ] = 30.0,
    tries: Annotated[
        int,
        typer.Option(
            help="Maximum number of attempts per task. A task's own --max-tries takes precedence.",
            min=1,
            metavar="N",
        ),
    ] = 3,
    until_done: Annotated[bool, typer.Option("--until-done", help="Exit when no tasks remain.")] = False,
) -> int:
    """Run a worker until it receives a signal, then release its current task.

    With ``--until-done``, exit when no task is left; the exit code is 1 if any task failed.
    """
    if shutil.which(command[0]) is None:
        raise UsageError(f"fleet work: {command[0]}: no such program")
    worker_name = name or f"{socket.gethostname()}-{os.getpid()}"

    def log(line: str) -> None:
        sys.stderr.write(f"{worker_name}: {printable(line)}\n")

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, _stop)
    with usage_errors("work"), repeating_lost_interrupts():
        with connect() as fleet:
            # Fail early if the fleet is unreachable; once running, the worker retries for minutes.
            fleet.brief_tasks(limit=1)
        environment = {**os.environ, **_fleet_environment(), AGENT_VARIABLE: worker_name}
        worker = Worker(
            connect,
            command,
            environment,
            log,
            name=worker_name,
            lease_s=lease,
            tries=tries,
        )
        folder = Path(environment.get(FLEET_VARIABLE, "."))
        try:
            local = Local(folder.parent if folder.name == FOLDER else folder)
            with local.register_worker(), closing(Presence(worker_name, log)):
                counts = worker.run(until_done=until_done)
        except KeyboardInterrupt:
            return OK
    say(", ".join(f"{count} {state}" for state, count in counts.items() if count) or "no tasks")
    return INVALID if counts["failed"] or counts["waiting"] else OK


def _fleet_environment() -> dict[str, str]:
    """Return the environment variables that let a child process find this fleet from any directory."""
    found = {name: value for name in (FLEET_VARIABLE, KEY_VARIABLE) if (value := os.environ.get(name))}
    if FLEET_VARIABLE not in found and not os.environ.get(IDENTITY_VARIABLE):  # a key file has the addresses
        found[FLEET_VARIABLE] = find_project_dir()
    return found | {name: str(Path(path).absolute()) for name, path in found.items() if Path(path).exists()}


def _stop(*_: object) -> NoReturn:
    """Handle a signal by interrupting the worker. Ignore further signals so that it can stop its subprocess."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def replace(
    node: Annotated[str, typer.Argument(help="The node to remove; it may be down.", metavar="NODE")],
    by: Annotated[
        str,
        typer.Option(help="The replacement: an existing node, or a name for a new node.", metavar="NODE"),
    ] = "",
    host: Annotated[
        str,
        typer.Option(help="The new node's address. Default: the address of the local nodes.", metavar="HOST"),
    ] = "",
) -> int:
    with usage_errors("replace"), (local := Local(Path(find_project_dir()))).locked():
        if local.strategy == "bft":
            raise UsageError(
                "fleet replace: a bft fleet's validators are fixed; use `fleet export` and `import`"
            )
        if local.strategy != "raft":
            why = (
                "a hybrid fleet replaces dead voters automatically"
                if local.strategy == "hybrid"
                else f"a {local.strategy} fleet has no voters"
            )
            raise UsageError(f"fleet replace: {why}; to retire a machine, run `fleet down` on it")
        with local.client() as fleet:
            present = local.current_members(fleet)
            if node not in present:
                raise UsageError(f"fleet replace: {node} is not a member{nearest(node, present)}")
            if by in present and host:
                raise UsageError(f"fleet replace: --host: {by} is already a member, at {present[by]}")
            if by in present:
                # Refresh the saved member list, which may lack members that joined from other machines.
                local.save_members(present)
                fleet.request("remove_member", member=node)
                local.save_members(local.current_members(fleet))
        if by not in present:
            here = [process.address for process in local.processes.values()]
            where = host or (address(here[0])[0] if here else LOOPBACK)
            local.join(
                by or free_name((*present, *local.processes), local.generation), where, instead_of=node
            )
        local.remove(node)
        peers.announce(local)
        with local.client() as fleet:
            show(fetch_overview(fleet, local.saved_members))
    return OK
