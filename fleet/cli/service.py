"""``splitbrain fleet down``, and the foreground mode of ``splitbrain fleet up``."""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from fleet.cli.status import usage_errors
from fleet.errors import Refused, Unknown
from fleet.folder import find_project_dir
from fleet.local import Local
from fleet.overview import fetch_health, fetch_topology
from nodes.daemon import end
from splitbrain_io.console import say, say_error
from splitbrain_io.errors import INVALID, OK, UsageError

PATIENCE_S = 3.0
WATCH_S = 0.2


def down(
    everything: Annotated[
        bool,
        typer.Option(
            "--all", help="Stop this directory's workers and their commands before stopping the nodes."
        ),
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Stop even if the board loses its quorum.")] = False,
) -> int:
    with usage_errors("down"):
        local = Local(Path(find_project_dir()))
        if risk := _risk(local):
            if not yes and not (sys.stdin.isatty() and sys.stderr.isatty()):
                raise UsageError(f"fleet down: {risk}. Nothing was stopped; add --yes to stop anyway")
            say_error(f"warning: {risk}")
            if not yes and not _confirmed():
                raise UsageError("fleet down: nothing was stopped")
        with local.locked():
            workers = local.workers
            if everything:
                # Stop the workers first: they need the cluster in order to release their tasks.
                end(workers)
            stopped = _stop(local)
    say(
        f"stopped: {', '.join(stopped)}; run `splitbrain fleet up` to start them again"
        if stopped
        else "no node was running"
    )
    if workers and everything:
        say(f"workers stopped: {len(workers)}")
    elif workers:
        say(f"workers still running: {len(workers)}; run `splitbrain fleet down --all` to stop them")
    return OK


def _confirmed() -> bool:
    sys.stderr.write("stop anyway? [y/N] ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _risk(local: Local) -> str:
    """Return how stopping the nodes here would stop the board for other machines; "" if it would not."""
    here = {name for name, process in local.processes.items() if process.up}
    if not here or local.original or local.strategy == "gossip":
        return ""
    try:
        with local.client(PATIENCE_S) as fleet:
            if size := len(fleet.cluster.validators):
                left = len(fleet.request("evidence")["validators"].keys() - here)
                breaks = len(local.processes) < size and 3 * left <= 2 * size < 3 * (left + len(here))
                return f"this breaks the quorum: only {left} of {size} validators will be left" * breaks
            if topology := fetch_topology(fleet):
                peers = {name: machine.address for name, machine in topology.machines.items() if machine.live}
                voters = set(topology.voters)
            else:
                peers = local.current_members(fleet)
                voters = {name for name, state in fleet.members().items() if state == "voter"}
    except (Refused, Unknown):
        return ""  # there is no quorum to break
    alive = fetch_health({name: peers[name] for name in (voters - here) & peers.keys()})
    left = sum(page is not None and page["status"] != "draining" for page in alive.values())
    if peers.keys() <= here or not 2 * left <= len(voters) < 2 * (left + len(here & voters)):
        return ""
    what = "tasks and locks" if topology else "the whole board"
    return (
        f"this breaks the quorum: {left} of {len(voters)} voters will be left, so {what} will be unavailable on "
        "every machine until more of them run"
    )


def _stop(local: Local) -> list[str]:
    """Stop the nodes, and warn of notes that may exist only here. Return the names of those that were running."""
    stopped = local.stop()
    for name in stopped if local.strategy in ("gossip", "hybrid") else ():
        with suppress(Refused):
            roster = local.roster(name)
            if roster.nodes.keys() - {name} and not roster.handed_over:
                say_error(
                    f"warning: no other machine confirmed that it has the latest notes of {name}; they spread "
                    "after the next `splitbrain fleet up` here, so keep .fleet"
                )
    return stopped


class Foreground:
    """Keeps the command running for as long as this directory's nodes, for a service manager or a container."""

    def __init__(self, local: Local) -> None:
        self._local = local
        self._is_stopping = False
        self._shown = {path: path.stat().st_size for path in local.root.glob("*/stderr.log")}

    @contextmanager
    def starting(self) -> Iterator[None]:
        """Defer signals while the nodes start, and leave no node behind if that fails."""
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, self._on_signal)
        before = {name for name, process in self._local.processes.items() if process.up}
        try:
            yield
        except BaseException:
            end(process for name, process in self._local.processes.items() if name not in before)
            raise

    def run(self) -> int:
        """Copy the nodes' logs to standard error until a signal arrives or a node exits. Then stop them all."""
        local = self._local
        watched = local.processes
        while not self._is_stopping:
            if not all(process.up for process in watched.values()):
                if local.exists:
                    with local.locked():  # another command may be restarting or replacing the node
                        watched = local.processes
                if not watched or not all(process.up for process in watched.values()):
                    break
            self._copy_logs()
            time.sleep(WATCH_S)
        failed = [name for name, process in watched.items() if not (process.up or local.roster(name).stopped)]
        if local.exists:
            with local.locked():
                _stop(local)
        self._copy_logs()
        if failed:
            say_error(f"fleet up: {', '.join(failed)} exited unexpectedly")
        return INVALID if failed else OK

    def _on_signal(self, *_: object) -> None:
        self._is_stopping = True

    def _copy_logs(self) -> None:
        for path in self._local.root.glob("*/stderr.log"):
            with suppress(OSError), path.open("rb") as log:
                shown = self._shown.get(path, 0)
                log.seek(shown if shown <= path.stat().st_size else 0)  # it may have been rotated
                sys.stderr.buffer.write(log.read())
                sys.stderr.buffer.flush()
                self._shown[path] = log.tell()
