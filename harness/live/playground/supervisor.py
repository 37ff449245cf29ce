"""The background process that owns a cluster for experiments (``splitbrain cluster up``).

It runs the cluster as a test would, so its nodes, networks and mounts end with it, even if it is killed. It takes
commands on a Unix socket in the cluster's directory: one ``Command`` and one ``Answer`` for each connection.

Its standard input is a socket to the command that started it, which gets the first ``Answer`` there. If that command
ends before, the supervisor removes the cluster. It also ends on SIGTERM, and if the directory is deleted.
"""

from __future__ import annotations

import asyncio
import os
import resource
import secrets
import shutil
import signal
import socket
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import msgspec

from harness.errors import HarnessError, UsageError, as_usage_error, one_line
from harness.live.cluster import LiveCluster
from harness.live.playground.adapter_nodes import AdapterNodes
from harness.live.playground.messages import Answer, Command
from harness.live.playground.protocol_nodes import ProtocolNodes
from harness.planning.environment import Cluster
from harness.planning.named_fault import named_fault
from harness.planning.options import check_options
from harness.planning.plan import Plan, looked_up
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nemeses.aiming import aim
from nemeses.fault import Fault
from nemeses.overlap import Claims, FaultView
from nemeses.port import NetworkPort, TrafficPort
from nemeses.types.disk import DAMAGES
from nodes.files import write_atomically

SPEC = "spec.json"
SOCKET = "control"
LOG = "supervisor.log"
CLIENT_KEYS = "signing-keys/clients"
KEY = "key"
PREPARED = ("clock", "power-loss", "lose-reply", "membership")
"""fault types that change how a cluster starts, so that the user must announce them"""
PREPARED_FOR_PROTOCOLS = ("membership",)
POLL_S = 0.5


class Injected(msgspec.Struct):
    """An active fault. It heals when ``release`` is set."""

    name: str
    text: str
    release: asyncio.Event
    task: asyncio.Task[None]


def planned_cluster(spec: RunSpec) -> Plan:
    """Check what starting the nodes needs, which is less than what a test needs. Raises UsageError."""
    planned = looked_up(spec)
    with as_usage_error(ValueError):
        announced = [aim(name, planned.places).family for name in spec.nemesis]
    planned.families = {family.name: family for family in announced}
    used = [interface for family in announced for interface in family.uses]
    planned.interfaces = frozenset({NetworkPort, TrafficPort, *used})  # network faults need no announcement
    for family in filter(nemeses.built_in, planned.families):
        if family not in planned.environment.faults(planned):
            why = planned.environment.obstacle(planned, family)
            raise UsageError(f"--nemesis {family}: {why}")
    check_options(planned.spec, planned.workload)
    planned.environment.check(planned)
    return planned


@contextmanager
def socket_path(folder: Path) -> Iterator[str]:
    """Yield a path of the control socket that is short enough for any ``folder``."""
    descriptor = os.open(folder, os.O_PATH)
    try:
        yield f"/proc/self/fd/{descriptor}/{SOCKET}"
    finally:
        os.close(descriptor)


class Supervisor:
    """Runs the cluster whose specification is in ``folder``. ``starter`` hears when it is ready."""

    def __init__(self, folder: Path, starter: socket.socket) -> None:
        self._folder = folder
        self._starter = starter
        self._planned = planned_cluster(msgspec.json.decode((folder / SPEC).read_bytes(), type=RunSpec))
        self._planned.client_keys = folder / CLIENT_KEYS
        if self._planned.adapter is None:
            self._planned.secret = secrets.token_hex(32)
            write_atomically(folder / KEY, f"{self._planned.secret}\n".encode(), 0o600)
        self._stream = Streams(secrets.randbits(32)).stream("faults")
        self._faults: list[Injected] = []
        self._changing = asyncio.Lock()
        self.is_abandoned = False
        """whether the command that started the cluster ended before the cluster was ready"""

    def run(self) -> None:
        if (
            self._planned.adapter is None
        ):  # each pair of nodes has proxies, whose sockets soon pass the usual limit
            _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        with Path(os.devnull).open("wb") as trace:
            self._planned.environment.drive(
                self._planned, self._folder, trace, [], lambda *_: None, self._main
            )

    async def _main(self, cluster: Cluster) -> None:
        assert isinstance(cluster, LiveCluster)
        self._cluster = cluster
        self._claims = Claims(cluster.up)
        adapter = self._planned.adapter
        self._nodes = (
            ProtocolNodes(self._planned, cluster) if adapter is None else AdapterNodes(adapter, cluster)
        )
        loop = asyncio.get_running_loop()
        serving = asyncio.ensure_future(self._serve())

        def abandon() -> None:
            self.is_abandoned = True
            loop.remove_reader(self._starter)
            serving.cancel()

        loop.add_signal_handler(signal.SIGTERM, serving.cancel)
        loop.add_reader(self._starter, abandon)
        try:
            with suppress(asyncio.CancelledError):
                await serving
        finally:
            loop.remove_reader(self._starter)
            self._nodes.close()
            for node in cluster.nodes:  # so that the faults that end now restart nothing
                await cluster.keep_down(node)
            await asyncio.gather(*(self._end(fault) for fault in self._faults[:]), return_exceptions=True)

    async def _serve(self) -> None:
        await self._nodes.start()
        with socket.socket(socket.AF_UNIX) as listener:
            with socket_path(self._folder) as path:
                listener.bind(path)
            (self._folder / SOCKET).chmod(0o600)  # before it listens
            async with await asyncio.start_unix_server(self._answer, sock=listener):
                asyncio.get_running_loop().remove_reader(self._starter)
                self._starter.sendall(msgspec.json.encode(Answer()) + b"\n")
                while (self._folder / SPEC).exists():  # noqa: ASYNC110
                    await asyncio.sleep(POLL_S)

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            answer = await self._execute(msgspec.json.decode(await reader.readline(), type=Command))
        except Exception as e:  # noqa: BLE001  the cluster outlives a failed command
            answer = Answer(error=_in_words(e))
        writer.write(msgspec.json.encode(answer, enc_hook=str) + b"\n")
        writer.close()

    async def _execute(self, command: Command) -> Answer:
        if command.kind == "request":
            return Answer(reply=await self._protocol.request(command.names[0], command.body))
        if command.kind == "logs":
            await self._copy_logs()
        elif command.kind != "status":
            async with self._changing:
                await self._change(command)
        return Answer(await self._nodes.status(), [f"{fault.name}: {fault.text}" for fault in self._faults])

    async def _change(self, command: Command) -> None:
        match command.kind, command.names:
            case "inject", _:
                await self._inject(command)
            case "heal", _:
                await self._heal(command)
            case "add", [come]:
                await self._protocol.change(come=come)
            case "remove", [go]:
                await self._protocol.change(go=go)
            case "replace", [go, come]:
                await self._protocol.change(come=come, go=go)

    @property
    def _protocol(self) -> ProtocolNodes:
        assert isinstance(
            self._nodes, ProtocolNodes
        )  # ``Supervised`` sends these commands to no other cluster
        return self._nodes

    async def _copy_logs(self) -> None:
        """Bring the log files of containers up to date, which is otherwise done only when they exit."""
        members = map(self._cluster.member, self._cluster.nodes)
        await asyncio.gather(*(member.runner.copy_log() for member in members))

    async def _inject(self, command: Command) -> None:
        [name] = command.names
        fault = named_fault(self._planned, name, command.parameters, self._stream)
        prepared = PREPARED_FOR_PROTOCOLS if self._planned.adapter is None else PREPARED
        if fault.family in prepared and not self._planned.may_have(fault.family):
            raise UsageError(f"{name} needs a cluster that was started with --nemesis {fault.family}")
        needs_fuse = (
            self._planned.adapter is not None and fault.family == "disk" and fault.shape not in DAMAGES
        )
        if needs_fuse and not self._planned.may_have(fault.family):
            raise UsageError(f"{name} needs a cluster that was started with --nemesis disk")
        if nemeses.built_in(fault.family) and fault.family not in self._cluster.capabilities:
            raise UsageError(
                f"{name}: this cluster lacks the means; `splitbrain test --nemesis {name}` says why"
            )
        begun: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        release = asyncio.Event()
        task = asyncio.create_task(self._hold(fault, begun, release))
        await asyncio.wait((begun, task), return_when=asyncio.FIRST_COMPLETED)
        if task.done():
            task.result()
        self._faults.append(Injected(name, begun.result(), release, task))

    async def _hold(self, fault: Fault, begun: asyncio.Future[str], release: asyncio.Event) -> None:
        family = nemeses.get(fault.family)
        view = FaultView(self._planned.sut.exemptions.port_of(fault, self._cluster), self._claims)
        async with family.applied(fault, view, self._stream) as effect:
            phrase = family.words.phrase
            text = phrase(effect.targets, effect.detail).clause if phrase else ", ".join(effect.targets)
            notes = [
                *(f"{key}={value}" for key, value in fault.parameters.items()),
                effect.detail.get("fallback"),
            ]
            begun.set_result(text + (f" ({', '.join(filter(None, notes))})" if any(notes) else ""))
            await release.wait()
        await view.close()

    async def _heal(self, command: Command) -> None:
        """Heal the faults of these names or types. Without names, heal all and restart the nodes that crashed."""
        for name in command.names:
            found = [fault for fault in self._faults if f"{fault.name}:".startswith(f"{name}:")]
            if not found:
                active = ", ".join(fault.name for fault in self._faults) or "none"
                raise UsageError(f"no fault named {name!r} is active; active faults: {active}")
            await self._cluster.at_once([partial(self._end, fault) for fault in found])
        if not command.names:
            await self._cluster.at_once([partial(self._end, fault) for fault in self._faults])
            await self._cluster.at_once([partial(self._cluster.start, node) for node in self._cluster.nodes])

    async def _end(self, fault: Injected) -> None:
        self._faults.remove(fault)
        fault.release.set()
        await fault.task


def _in_words(error: Exception) -> str:
    is_ours = isinstance(error, UsageError | HarnessError)
    return one_line(str(error) if is_ours else f"{type(error).__name__}: {error}")


def main(folder: Path) -> None:
    starter = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    try:
        supervisor = Supervisor(folder, starter)
        supervisor.run()
    except Exception as e:  # noqa: BLE001  later commands show the log's last line
        if not isinstance(e, UsageError):
            traceback.print_exc()
        print(_in_words(e), flush=True)  # noqa: T201
        return
    if supervisor.is_abandoned:
        shutil.rmtree(folder, ignore_errors=True)
