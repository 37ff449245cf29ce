"""Starts and stops a fleet's members on this machine, and manages their data directory ``.fleet``.

| file | what |
|---|---|
| `fleet.json` | all members with their addresses; clients read it |
| `key` | the shared secret with which members and clients authenticate |
| `n1/` | one local member's write-ahead log, console output and `process.json` |
| `workers/` | one file for each running `fleet work`, so that `fleet down --all` can stop it |

A member listens on three consecutive ports: for its peers, for clients and for metrics. Its peer address therefore
determines the other two.
"""

from __future__ import annotations

import os
import secrets
import shutil
import socket
import sys
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

import msgspec

from fleet.client import Fleet
from fleet.errors import MALFORMED, UNREACHABLE, Refused, Unknown
from fleet.folder import FOLDER, FORMAT
from nodes.daemon import Daemon, end, start, start_time
from nodes.tcp.settings import address

LOOPBACK = "127.0.0.1"
PORT = 7400
"""Preferred first port of a member that other machines connect to. Each member uses three consecutive ports."""
PORTS = range(10_000, 32_768, 3)
"""Candidates for a randomly chosen first port, all below Linux's range of ephemeral ports."""
PORT_ATTEMPTS = 100
READY_TIMEOUT_S = 30.0
PROBE_TIMEOUT_S = 1.0


S = TypeVar("S", bound=msgspec.Struct)


class Addresses(msgspec.Struct, frozen=True):
    """Where a member listens."""

    client: str
    peer: str
    metrics: str

    @classmethod
    def of(cls, peer: str) -> Addresses:
        """Derive a member's client and metrics addresses from its peer-to-peer address."""
        host, port = address(peer)
        return cls(host_port(host, port + 1), peer, host_port(host, port + 2))


class Description(msgspec.Struct):
    """The content of ``fleet.json``."""

    format: int
    members: dict[str, Addresses]


class Process(Daemon, kw_only=True):
    """A member's process and the settings to restart it. ``first`` maps the initial members to their addresses."""

    address: str
    first: dict[str, str]
    system: str = "fleet"
    """which program the member runs: ``fleet``, or ``notes`` in a fleet without a leader"""


class Local:
    """A manager for the member processes that run on this machine and keep their data in ``folder/.fleet``."""

    def __init__(self, folder: Path) -> None:
        self.root = folder.absolute() / FOLDER

    @property
    def exists(self) -> bool:
        return (self.root / "fleet.json").exists()

    @property
    def processes(self) -> dict[str, Process]:
        """The member processes started on this machine, by name, including those that have exited."""
        found = sorted(self.root.glob("*/process.json"))
        return {path.parent.name: _read(path, Process) for path in found}

    @property
    def workers(self) -> list[Daemon]:
        """The registered worker processes that are still running."""
        names = (path.name.partition("-") for path in self.root.glob("workers/*"))
        registered = (Daemon(int(pid), started) for pid, _, started in names if pid.isdecimal())
        return [worker for worker in registered if worker.up]

    @contextmanager
    def register_worker(self) -> Iterator[None]:
        """List the current process in ``workers`` for the duration of the block, if ``.fleet`` is writable."""
        path = self.root / "workers" / f"{os.getpid()}-{start_time(os.getpid())}"
        with suppress(OSError):
            path.parent.mkdir(exist_ok=True)
            path.touch()
        try:
            yield
        finally:
            with suppress(OSError):
                path.unlink()

    def client(self, patience_s: float = READY_TIMEOUT_S) -> Fleet:
        return Fleet(str(self.root), patience_s=patience_s)

    @property
    def saved_members(self) -> dict[str, str]:
        """The peer address of each member by name, as stored in ``fleet.json``."""
        description = _read(self.root / "fleet.json", Description)
        return {name: member.peer for name, member in description.members.items()}

    def create(self, secret: str = "") -> None:
        """Create the ``.fleet`` directory, with a ``.gitignore`` that keeps the secret key out of version control."""
        self.root.mkdir(mode=0o700, exist_ok=True)
        (self.root / ".gitignore").write_text("*\n")
        key = self.root / "key"
        key.touch(mode=0o600)
        key.write_text((secret or secrets.token_hex(32)) + "\n")

    def save_members(self, members: Mapping[str, str]) -> None:
        """Write ``fleet.json`` from a mapping of member names to peer addresses."""
        known = {name: Addresses.of(peer) for name, peer in members.items()}
        temporary = self.root / "fleet.json.tmp"
        temporary.write_bytes(msgspec.json.format(msgspec.json.encode(Description(FORMAT, known))) + b"\n")
        temporary.replace(self.root / "fleet.json")

    def start(self, name: str, where: str, first: Mapping[str, str], system: str = "fleet") -> None:
        """Start a member whose peer address is ``where``. ``first`` maps the initial members to their addresses.

        If ``name`` is not among them, the new member waits to be added to the cluster.
        """
        host, port = address(where)
        peers = ",".join(f"{member}={peer}" for member, peer in {**first, name: where}.items())
        folder = self.root / name
        folder.mkdir(exist_ok=True)
        command = [
            *(sys.executable, "-P", "-m", "nodes", system, "--tcp", "--guarded", "--node", name),
            *("--peers", peers, "--members", ",".join(first), "--bind", host),
            *("--client-port", str(port + 1), "--metrics-port", str(port + 2)),
            *("--key-file", str(self.root / "key"), "--data", str(folder)),
        ]
        # Drop SPLITBRAIN_* variables, which the child process would interpret as its own options.
        environment = {k: value for k, value in os.environ.items() if not k.startswith("SPLITBRAIN_")}
        environment["PYTHONPATH"] = str(Path(__file__).parents[1])
        daemon = start(command, folder / "stderr.log", environment)
        process = Process(daemon.pid, daemon.started, address=where, first=dict(first), system=system)
        (folder / "process.json").write_bytes(msgspec.json.encode(process))

    def restart(self) -> list[str]:
        """Start this machine's members that are down, with the same settings as before. Returns their names."""
        down = {name: process for name, process in self.processes.items() if not process.up}
        for name, process in down.items():
            self.start(name, process.address, process.first, process.system)
        return list(down)

    def join(self, name: str, host: str, *, port: int = 0, instead_of: str = "") -> None:
        """Start a new member and add it to the cluster. ``instead_of`` optionally names a member to replace."""
        with self.client() as fleet:
            present = members(fleet)
            where = host_port(host, port or free_port(host))
            self.start(name, where, present)
            # Publish the new address before changing the membership, or clients might know only a removed member.
            self.save_members({**present, name: where})
            try:
                if instead_of:
                    fleet.request("replace_member", member=instead_of, by=name, address=where)
                else:
                    fleet.request("add_member", member=name, address=where)
            except Refused:
                self.remove(name)
                self.save_members(present)
                raise
            self.save_members(members(fleet))

    def remove(self, name: str) -> None:
        """Stop the member ``name`` and delete its data. Do nothing if it is not on this machine."""
        process = self.processes.get(name)
        if process is not None:
            end([process])
            shutil.rmtree(self.root / name)

    def stop(self) -> list[str]:
        """Stop all local members, keeping their data, and return the names of those that were running."""
        up = {name: process for name, process in self.processes.items() if process.up}
        end(up.values())
        return list(up)

    def await_ready(self) -> None:
        """Wait until the fleet answers requests. Raises Refused on timeout or if a local member exits."""
        deadline = time.monotonic() + READY_TIMEOUT_S
        while True:
            for name, process in self.processes.items():
                if not process.up:
                    raise Refused(UNREACHABLE, f"{name} ended at once: {self._exit_reason(name)}")
            try:
                with self.client(PROBE_TIMEOUT_S) as fleet:
                    members(fleet)
            except (Refused, Unknown) as e:
                if time.monotonic() > deadline or (isinstance(e, Refused) and e.code != UNREACHABLE):
                    raise
            else:
                return

    def _exit_reason(self, name: str) -> str:
        """Return why a member exited, according to the last line of its log."""
        lines = (self.root / name / "stderr.log").read_text().splitlines() or ["it said nothing"]
        with suppress(msgspec.MsgspecError):
            return str(msgspec.json.decode(lines[-1], type=dict[str, object]).get("reason", lines[-1]))
        return lines[-1]


def _read(path: Path, kind: type[S]) -> S:
    """Decode a JSON file as ``kind``. Raises Refused if it is malformed or its format version is unsupported."""
    try:
        found = msgspec.json.decode(path.read_bytes(), type=kind)
    except msgspec.MsgspecError as e:
        raise Refused(MALFORMED, f"{path}: {e}") from e
    if isinstance(found, Description) and found.format != FORMAT:
        raise Refused(MALFORMED, f"{path}: format {found.format}, this version reads {FORMAT}")
    return found


def members(fleet: Fleet) -> dict[str, str]:
    """Query the fleet for the peer address of each member, by name.

    The result is empty for a gossip fleet, whose members do not report their addresses.
    """
    reply = fleet.request("members")["members"]
    return {name: member["address"] for name, member in reply.items() if "address" in member}


def free_name(taken: Iterable[str]) -> str:
    """Return a member name like ``n4`` whose number is higher than any in ``taken``."""
    numbers = [int(name[1:]) for name in taken if name[:1] == "n" and name[1:].isdecimal()]
    return f"n{max(numbers, default=0) + 1}"


def free_port(host: str) -> int:
    """Return the first of three consecutive free ports. Raises Refused if ``host`` is not a local address."""
    usual = [] if host == LOOPBACK else [PORT]
    for port in (*usual, *secrets.SystemRandom().sample(PORTS, PORT_ATTEMPTS)):
        if is_free(host, port):
            return port
    raise Refused(MALFORMED, f"cannot listen at {host}: expected an address of this machine")


def is_free(host: str, port: int) -> bool:
    """Return whether ``port`` and the next two ports can be bound on ``host``."""
    try:
        for each in range(port, port + 3):
            socket.create_server((host, each)).close()
    except OSError:
        return False
    return True


def host_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
