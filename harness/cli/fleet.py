"""``splitbrain fleet``: the commands that manage a fleet's members, tasks, notes and workers."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import sys
from pathlib import Path
from typing import Annotated, NoReturn

import typer

from fleet.agent import AGENT_VARIABLE
from fleet.client import Fleet
from fleet.folder import FLEET_VARIABLE, KEY_VARIABLE, find_project_dir
from fleet.local import LOOPBACK, Local, free_name, members
from fleet.overview import fetch_overview
from fleet.worker import Worker
from harness.cli.common import say
from harness.cli.fleet_status import show, status, usage_errors
from harness.cli.fleet_up import up
from harness.errors import INVALID, OK, UsageError, nearest
from nodes.tcp.settings import address


def register(app: typer.Typer) -> None:
    group = typer.Typer(help="A board for a fleet of agents: notes, locks and tasks.", rich_markup_mode=None)
    group.command("up", help="Start the members of this folder, or one more machine's.")(up)
    group.command("down", help="End the members of this folder; their data stay.")(down)
    group.command("add", help="Add a task, or have a failed one tried again.")(add)
    group.command("work", help="Take tasks, and run a command for each.")(work)
    group.command("status", help="Who does what, what is ready, what came late, and the members.")(status)
    group.command("replace", help="Have a new member, on this machine, take the place of another.")(replace)
    app.add_typer(group, name="fleet")


def down() -> int:
    with usage_errors("down"):
        stopped = Local(Path(find_project_dir())).stop()
    say(
        f"ended: {', '.join(stopped)}; splitbrain fleet up starts them again"
        if stopped
        else "no member was up"
    )
    return OK


def add(
    name: Annotated[str, typer.Argument(help="What the task is called.", metavar="NAME")],
    what: Annotated[str, typer.Argument(help="What is to be done.", metavar="[WHAT]")] = "",
    after: Annotated[str, typer.Option(help="Tasks that must be done before.", metavar="NAME,...")] = "",
) -> int:
    with usage_errors("add"), Fleet() as fleet:
        fleet.add(name, what, after=[each.strip() for each in after.split(",") if each.strip()])
    return OK


def work(
    command: Annotated[
        list[str], typer.Argument(help="Run for each task; see docs/fleet.md.", metavar="-- CMD...")
    ],
    name: Annotated[str, typer.Option(help="Of this worker; host and process id.", metavar="NAME")] = "",
    lease: Annotated[
        float, typer.Option(help="Seconds after which a dead worker's task is free.", min=0.3, metavar="S")
    ] = 30.0,
    tries: Annotated[int, typer.Option(help="How often a task may fail.", min=1, metavar="N")] = 3,
    until_done: Annotated[bool, typer.Option("--until-done", help="End when no task is left.")] = False,
) -> int:
    """Run a worker until it receives a signal, then release its current task.

    With ``--until-done``, exit when no task is left; the exit code is 1 if any task failed.
    """
    if shutil.which(command[0]) is None:
        raise UsageError(f"fleet work: {command[0]}: no such program")
    worker_name = name or f"{socket.gethostname()}-{os.getpid()}"

    def log(line: str) -> None:
        sys.stderr.write(f"{worker_name}: {line}\n")

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, _stop)
    with usage_errors("work"):
        with Fleet() as fleet:
            # Fail early if the fleet is unreachable; once running, the worker retries for minutes.
            fleet.tasks("claimed")
        environment = {**os.environ, **_fleet_environment(), AGENT_VARIABLE: worker_name}
        worker = Worker(
            lambda patience_s: Fleet(patience_s=patience_s),
            command,
            environment,
            log,
            name=worker_name,
            lease_s=lease,
            tries=tries,
        )
        try:
            counts = worker.run(until_done=until_done)
        except KeyboardInterrupt:
            return OK
    say(", ".join(f"{count} {state}" for state, count in counts.items() if count))
    return INVALID if counts["failed"] or counts["waiting"] else OK


def _fleet_environment() -> dict[str, str]:
    """Return the environment variables that let a child process find this fleet from any directory."""
    found = {FLEET_VARIABLE: os.environ.get(FLEET_VARIABLE) or find_project_dir()}
    if key_file := os.environ.get(KEY_VARIABLE):
        found[KEY_VARIABLE] = key_file
    return {
        name: str(Path(value).absolute()) if Path(value).exists() else value for name, value in found.items()
    }


def _stop(*_: object) -> NoReturn:
    """Interrupt the worker at the first signal, and ignore all later ones, so that it has time to end its command."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def replace(
    node: Annotated[str, typer.Argument(help="Who goes; it may be dead.", metavar="MEMBER")],
    by: Annotated[
        str, typer.Option(help="Who comes: a member already, or a new one here.", metavar="MEMBER")
    ] = "",
    host: Annotated[
        str, typer.Option(help="The new one's address; as its neighbours here.", metavar="HOST")
    ] = "",
) -> int:
    with usage_errors("replace"):
        local = Local(Path(find_project_dir()))
        with local.client() as fleet:
            present = members(fleet)
            if node not in present:
                raise UsageError(f"fleet replace: {node} is no member{nearest(node, present)}")
            if by in present:
                fleet.request("remove_member", member=node)
                local.save_members(members(fleet))
        if by not in present:
            here = [process.address for process in local.processes.values()]
            where = host or (address(here[0])[0] if here else LOOPBACK)
            local.join(by or free_name((*present, *local.processes)), where, instead_of=node)
        local.remove(node)
        with local.client() as fleet:
            show(fetch_overview(fleet, {}))
    return OK
