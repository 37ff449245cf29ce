"""Starts, commands and removes a cluster that a supervisor (supervisor.py) keeps in the background."""

from __future__ import annotations

import asyncio
import fcntl
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UsageError, nearest, one_line
from harness.live.faults import lazyfs
from harness.live.members.last_words import last_line
from harness.live.playground.messages import Answer, Command, Kind, Node
from harness.live.playground.supervisor import CLIENT_KEYS, KEY, LOG, SPEC, planned_cluster, socket_path
from harness.live.third_party.conversation import CLOSE_S, reply_to
from harness.planning.plan import looked_up
from harness.planning.spec import RunSpec
from harness.storage.json_file import read_json
from harness.systems.port import Adapter, Place, blame
from nodes.daemon import Daemon, end, start_time
from nodes.systems import SYSTEMS
from splitbrain_loader.names import ROOT
lazy from harness.live.containers import engine
lazy from harness.live.containers.engine import Engine

PROCESS = "supervisor.json"
ANSWER_S, CLEAN_UP_S, POLL_S = 180.0, 30.0, 0.05
COUNT_S = 5.0
REFRESH_S = 0.5
PROGRAM = """import sys; from pathlib import Path; sys.path.append(sys.argv[1])
from splitbrain_loader.names import own_packages
with own_packages():
    from harness.live.playground.supervisor import main
    main(Path(sys.argv[2]))"""
"""PYTHONPATH stays as it is, because the nodes inherit it"""


class Supervised:
    """The cluster whose files are in ``folder``. All methods raise UsageError."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.absolute()
        self.client_keys = self.folder / CLIENT_KEYS
        """the directory with the keys by which clients sign, if the protocol has any"""
        self.key_file = self.folder / KEY
        """the secret that a protocol's nodes require of clients"""

    def exists(self) -> bool:
        """Return whether such a cluster was started, and has not been removed. It may have ended."""
        return (self.folder / SPEC).exists()

    def is_reference(self) -> bool:
        """Return whether this is a cluster of a built-in protocol, which this user may read."""
        with suppress(OSError, msgspec.MsgspecError):
            return self._spec().system in SYSTEMS
        return False

    def _spec(self) -> RunSpec:
        return msgspec.json.decode((self.folder / SPEC).read_bytes(), type=RunSpec)

    def _process(self) -> Daemon:
        return read_json(self.folder / PROCESS, Daemon) or Daemon(0, "")

    def clear(self) -> None:
        """Make way for a new cluster of this name, by removing one that has ended."""
        if self._process().up:
            name = self.folder.name
            raise UsageError(
                f"cluster: {name!r} is already running; remove it with `splitbrain cluster down`"
            )
        if self.exists():
            self.down()

    def up(self, spec: RunSpec) -> None:
        """Start the cluster and wait until it is ready. If it fails, only its files remain, for their logs."""
        is_protocol = planned_cluster(spec).adapter is None
        self.clear()
        try:
            # A protocol's nodes keep their keys here. Other systems' nodes may run as other users.
            self.folder.mkdir(mode=0o700 if is_protocol else 0o777, parents=True)
        except OSError as e:
            hint = "; use another --name, or `cluster down` with its --env" if self.folder.exists() else ""
            raise UsageError(f"cluster up: {self.folder}: {e.strerror}{hint}") from e
        ours, theirs = socket.socketpair()
        try:
            (self.folder / SPEC).write_bytes(msgspec.json.encode(spec))
            with theirs, (self.folder / LOG).open("wb") as log:
                fcntl.flock(log, fcntl.LOCK_EX)  # held until all processes that inherit the log have ended
                command = [sys.executable, "-uPc", PROGRAM, str(ROOT), str(self.folder)]
                pid = subprocess.Popen(
                    command, stdin=theirs.fileno(), stdout=log, stderr=log, start_new_session=True
                ).pid
            (self.folder / PROCESS).write_bytes(msgspec.json.encode(Daemon(pid, start_time(pid))))
            is_ready = bool(ours.recv(1))
        except BaseException:
            self.down()
            raise
        finally:
            ours.close()
        if not is_ready:
            self._stop()
            raise UsageError(f"cluster up: {self._last_words()}; see: splitbrain cluster logs")

    def _last_words(self) -> str:
        return last_line(self.folder / LOG) or "its supervisor was stopped"

    def ask(self, kind: Kind, names: Sequence[str] = (), parameters: Mapping[str, int | str] = {}) -> Answer:
        """Have the supervisor execute a command, and return the cluster's state after it."""
        return self._send(Command(kind, list(names), dict(parameters)))

    def change(self, kind: Kind, nodes: Sequence[str]) -> Answer:
        """Add, remove or replace a node of a protocol."""
        if any(node.place for node in self.ask("status").nodes):
            raise UsageError(
                "cluster: change a third-party system's members with `splitbrain cluster inject membership`"
            )
        return self.ask(kind, nodes)

    def _send(self, command: Command, timeout_s: float = ANSWER_S) -> Answer:
        name = self.folder.name
        if not self.exists():
            raise UsageError(
                f"cluster: no cluster is named {name!r} in {self.folder.parent}; create one with "
                "`splitbrain cluster up`"
            )
        try:
            with socket.socket(socket.AF_UNIX) as connection, socket_path(self.folder) as path:
                connection.settimeout(timeout_s)
                connection.connect(path)
                connection.sendall(msgspec.json.encode(command) + b"\n")
                with connection.makefile("rb") as lines:
                    answer = msgspec.json.decode(lines.readline(), type=Answer)
        except PermissionError as e:
            raise UsageError(f"cluster: {name!r} belongs to another user") from e
        except (OSError, msgspec.DecodeError) as e:
            if self._process().up:
                raise UsageError(f"cluster: {name!r} is still starting, or does not respond") from e
            why = f"has ended ({self._last_words()}); `splitbrain cluster down` removes its files"
            raise UsageError(f"cluster: {name!r} {why}") from e
        if answer.error:
            raise UsageError(f"cluster {command.kind}: {answer.error}")
        return answer

    def update_logs(self) -> None:
        with suppress(OSError, UsageError):  # the cluster has ended, so its logs are complete
            if self._spec().traits.has_containers:
                self.ask("logs")

    def request(self, node: str | None, body: dict[str, Any]) -> tuple[str, dict[str, Any]]:
        """Send a request to ``node``, by default the leader or a running node. Return the node and the reply.

        A third-party system's client runs in this process, so it is always the latest version of the user's file.
        """
        nodes = self.ask("status").nodes
        planned = looked_up(self._spec())
        if planned.adapter is None:
            name = _recipient(nodes, node).name
            return name, self._send(Command("request", [name], body=body)).reply
        if not planned.sut.requests:
            raise UsageError(f"cluster request: {planned.spec.system} has no class `Client` yet")
        recipient = _recipient([one for one in nodes if one.name in planned.served], node)
        place = msgspec.convert(
            recipient.place, Place, strict=False, dec_hook=lambda kind, value: kind(value)
        )
        try:
            return recipient.name, asyncio.run(_call(planned.adapter, place, body))
        except Exception as e:
            fields = "; does the request lack that field?" if isinstance(e, KeyError) else ""
            raise UsageError(
                one_line(f"cluster request: {planned.sut.name}: {blame('client', e)}{fields}")
            ) from e

    def _stop(self) -> None:
        """End the supervisor. If it was killed, wait for its reaper, and remove the mounts and containers."""
        end([self._process()])
        deadline = time.monotonic() + CLEAN_UP_S
        with suppress(FileNotFoundError), (self.folder / LOG).open("rb") as log:
            while time.monotonic() < deadline:
                with suppress(BlockingIOError):
                    fcntl.flock(log, fcntl.LOCK_SH | fcntl.LOCK_NB)
                    break
                time.sleep(POLL_S)
        lazyfs.sweep()
        with suppress(OSError, UsageError, msgspec.MsgspecError):  # the next run in containers sweeps too
            if self._spec().traits.has_containers:
                with closing(engine.Engine()) as host, suppress(*engine.TROUBLE):
                    engine.sweep(host.client)

    def down(self) -> int:
        """Stop the cluster, delete its files, and return the number of its nodes."""
        nodes = self._count_nodes()
        try:
            self._stop()
            with suppress(FileNotFoundError):
                shutil.rmtree(self.folder)
        except OSError as e:
            raise UsageError(f"cluster down: cannot remove {self.folder}: {e.strerror}") from e
        return nodes

    def _count_nodes(self) -> int:
        """Count the nodes that the status lists or, if there is none in time, those that have a log."""
        with suppress(UsageError):
            return len(self._send(Command("status"), COUNT_S).nodes)
        return len(list(self.folder.glob("nodes/*/stderr.log")))


def in_containers(host: Engine, name: str) -> Supervised | None:
    """Find the reference cluster of this name by its containers, whatever its store. Raises UsageError."""
    with engine.reported():
        containers = host.client.api.containers(all=True, filters={"label": engine.RUN})
    folders = {Path(container["Labels"][engine.RUN]) for container in containers}
    named = [Supervised(folder) for folder in sorted(folders) if folder.parts[-2:] == ("clusters", name)]
    found = [cluster for cluster in named if cluster.is_reference()]
    if len(found) > 1:
        stores = ", ".join(str(cluster.folder.parents[1]) for cluster in found)
        raise UsageError(f"cluster: several clusters are named {name!r}; choose one with --store: {stores}")
    return found[0] if found else None


def refreshed[T](look: Callable[[], T], seconds: float | None) -> Iterator[T]:
    """Yield a cluster's status again and again, until it is removed or ``seconds`` have passed."""
    deadline = None if seconds is None else time.monotonic() + seconds
    with suppress(UsageError):  # the cluster was removed
        while deadline is None or time.monotonic() < deadline:
            time.sleep(REFRESH_S)
            yield look()


def _recipient(nodes: Sequence[Node], wanted: str | None) -> Node:
    """Return the node with the name ``wanted``, or by default the leader or a running node."""
    if wanted is None:
        return min(nodes, key=lambda node: (node.state != "running", not node.is_leader))
    named = {node.name: node for node in nodes}
    if wanted not in named:
        raise UsageError(f"cluster request: --node: {wanted!r} serves no requests{nearest(wanted, named)}")
    return named[wanted]


async def _call(adapter: Adapter, place: Place, body: dict[str, Any]) -> dict[str, Any]:
    client = adapter.client(place)
    try:
        return await reply_to(client, body)
    finally:
        with suppress(TimeoutError):
            await asyncio.wait_for(client.close(), CLOSE_S)
