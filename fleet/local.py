"""Starts and stops a fleet's members on this machine, and manages their data directory ``.fleet``.

| file | what |
|---|---|
| `fleet.json` | the nodes that clients use: all members, or in a hybrid fleet only the local one |
| `home.json` | which directory this is, to tell it from a copy (fleet/home.py) |
| `stamp` | an empty file whose change time tells a backup that was restored in place |
| `key` | the shared secret with which members and clients authenticate |
| `n1/` | one local member's write-ahead log, console output, `process.json` and `roster.json` |
| `observer.json`, `genesis.json`, `validator.json`, `cards` | the setup of a `bft` fleet (fleet/cli/bft.py) |
| `earlier/` | the files of boards that a new one has replaced |
| `workers/` | one file for each running `fleet work`, so that `fleet down --all` can stop it |
"""

from __future__ import annotations

import os
import re
import secrets
import shutil
import sys
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from glob import glob
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec
from msgspec.structs import replace

from fleet import home
from fleet.client import Fleet
from fleet.errors import MALFORMED, UNREACHABLE, Refused, Unknown, is_disk_failure
from fleet.folder import FOLDER, FORMAT, OBSERVER
from fleet.ports import LOOPBACK, Addresses, free_port, host_port, listens
from fleet.process import BFT, HYBRID, STRATEGIES, SYSTEMS, Process
from nodes.daemon import POLL_S, Daemon, end, start, start_time
from nodes.files import make_private, write_atomically
from nodes.tcp.roster import Roster
from nodes.tcp.settings import address
from nodes.wal_files import SECTOR

if TYPE_CHECKING:
    from fleet.backup import Backup
    from fleet.offline import Stored

PROCESS = "process.json"
PENDING = "validator.json"
STAMP = "stamp"
EARLIER = "earlier"
SUCCESSOR_KEY = re.compile(r"([0-9a-f]{6})-[0-9a-f]{64}")
READY_TIMEOUT_S = 30.0
PROBE_TIMEOUT_S = 1.0
LEADER_S = 3.0


S = TypeVar("S", bound=msgspec.Struct)


class Description(msgspec.Struct):
    """The content of ``fleet.json``."""

    format: int
    members: dict[str, Addresses]
    system: str = "fleet"
    first: dict[str, str] = {}
    config: dict[str, Any] = {}
    """in a hybrid fleet, these two repeat the fields of ``Process``, which ``members`` does not imply"""


class _Chain(msgspec.Struct):
    chain: str


class Local:
    """A manager for the member processes that run on this machine and keep their data in ``folder/.fleet``."""

    def __init__(self, folder: Path) -> None:
        self.root = folder.absolute() / FOLDER

    @property
    def exists(self) -> bool:
        return (self.root / "fleet.json").exists() or any(self.root.glob("*/wal"))

    @property
    def strategy(self) -> str:
        """The strategy of the nodes here, as ``fleet up --strategy`` names it."""
        if any((self.root / name).exists() for name in (OBSERVER, PENDING)):
            return "bft"
        return next((STRATEGIES.get(each.system, each.system) for each in self.processes.values()), "raft")

    @property
    def original(self) -> str:
        """The directory of which this one is a copy; "" if it is no copy."""
        return home.original_of(str(self.root))

    @property
    def restored(self) -> str:
        """A description of this directory if a backup was restored into it; else "".

        A restored directory can get the inode of the deleted one, but no program can set a file's change time.
        One that skips unchanged files, such as the stamp, still sets the logs' modification times back.
        """
        with suppress(OSError, KeyError, msgspec.MsgspecError):
            recorded = msgspec.json.decode((self.root / home.HOME).read_bytes(), type=dict[str, Any])
            is_running = any(process.up for process in self.processes.values())
            is_set_back = not self._backdated().issubset(recorded.get("backdated", ()))
            if (recorded[STAMP] != (self.root / STAMP).stat().st_ctime_ns or is_set_back) and not is_running:
                return "an earlier state of itself"
        return ""

    def _backdated(self) -> set[int]:
        """Return the change times of the logs whose modification times were set back."""
        # A log without records may have been renamed, which also sets only the change time.
        times = set()
        for path in glob("*/wal*", root_dir=self.root):  # noqa: PTH207  Path.glob raises I/O errors
            with suppress(OSError):  # a running node has just deleted it, or its disk fails
                log = (self.root / path).stat()
                if log.st_size > SECTOR and log.st_ctime_ns > log.st_mtime_ns + 10**9:
                    times.add(log.st_ctime_ns)
        return times

    @property
    def generation(self) -> str:
        """The suffix of the nodes' names on a board that replaced another; else "". It travels with the key.

        A handshake names the node that it is for, so an old node cannot connect even if it is given the new key.
        """
        return generation_of((self.root / "key").read_text())

    def roster(self, name: str) -> Roster:
        try:
            return Roster.read(self.root / name)
        except ValueError as e:
            raise Refused(MALFORMED, str(e)) from e

    def rejection(self, why: str) -> str:
        """Return the message for a directory that must not run, with the way forward."""
        how = "`fleet up --strategy gossip --hosts`" if self.strategy == "gossip" else "`fleet up --join`"
        return f"{self.root} {why}. Rename it, and add this machine as a new node with {how}."

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Create the directory if need be, and keep other commands from starting or stopping its members."""
        import fcntl  # noqa: PLC0415 (Windows lacks it)

        while True:
            self.root.mkdir(mode=0o700, exist_ok=True)
            directory = os.open(self.root, os.O_RDONLY | os.O_DIRECTORY)
            try:
                fcntl.flock(directory, fcntl.LOCK_EX)
                # The command before this one may have failed to create a fleet, and removed the directory.
                if self.root.exists() and os.path.samestat(os.fstat(directory), self.root.stat()):
                    make_private(self.root)  # the user may have created it
                    yield
                    return
            finally:
                os.close(directory)

    @property
    def processes(self) -> dict[str, Process]:
        """The member processes started on this machine, by name, including those that have exited."""
        found = {}
        for folder in sorted(filter(self._holds_node, self.root.glob("*"))):
            found[folder.name] = _recorded_process(folder / PROCESS) or self._reconstruct(folder)
        return found

    def _holds_node(self, folder: Path) -> bool:
        """Return whether a directory is a node's. If it cannot be examined, ``fleet.json`` decides."""
        try:
            return any(_size(folder / name) is not None for name in (PROCESS, "wal"))
        except OSError:
            return folder.name in _read(self.root / "fleet.json", Description).members

    def _reconstruct(self, folder: Path) -> Process:
        """Describe a member that has lost its ``process.json``, from ``fleet.json`` and the running processes."""
        description = _read(self.root / "fleet.json", Description)
        first = {name: member.peer for name, member in description.members.items()}
        if folder.name not in first:
            raise Refused(
                MALFORMED, f"{folder} contains a log, but has no {PROCESS} and is not listed in fleet.json"
            )
        process = Process(0, "", address=first[folder.name], first=first, system=description.system)
        if description.system == HYBRID and description.first:
            process = replace(process, first=description.first, config=description.config)
        for pid in (int(path.name) for path in Path("/proc").glob("[0-9]*")):
            with suppress(OSError, ValueError):
                if home.data_directory(pid) and home.uses(pid, str(folder)):
                    return replace(process, pid=pid, started=start_time(pid))
        return process

    @property
    def workers(self) -> list[Daemon]:
        """The registered worker processes that are still running."""
        names = (path.name.partition("-") for path in self.root.glob("workers/*"))
        registered = (Daemon(int(pid), started) for pid, _, started in names if pid.isdecimal())
        return [worker for worker in registered if worker.up and not self.original]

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
        """The peer address of each member in ``fleet.json`` by name, or its new address if it has moved."""
        description = _read(self.root / "fleet.json", Description)
        here = self.processes
        roster = self.roster(next(iter(here))) if here else Roster()
        return {
            name: here[name].address if name in here else roster.moved_to(name) or member.peer
            for name, member in description.members.items()
        }

    def create(self, secret: str = "", *, successor: bool = False) -> None:
        """Create the ``.fleet`` directory, with a ``.gitignore`` that keeps the secret key out of version control."""
        self.root.mkdir(mode=0o700, exist_ok=True)
        (self.root / ".gitignore").write_text("*\n")
        secret = secret or f"{secrets.token_hex(3)}-" * successor + secrets.token_hex(32)
        write_atomically(self.root / "key", f"{secret}\n".encode(), 0o600)
        self.settle_here()

    def settle_here(self) -> None:
        """Record that the fleet belongs to this directory."""
        described, path = home.describe(str(self.root)), self.root / home.HOME
        # A crash between the writes must not look like a restore.
        write_atomically(path, msgspec.json.encode(described) + b"\n")
        write_atomically(self.root / STAMP, b"")
        described[STAMP] = (self.root / STAMP).stat().st_ctime_ns
        described["backdated"] = sorted(self._backdated())
        write_atomically(path, msgspec.json.encode(described) + b"\n")

    @property
    def is_separable(self) -> bool:
        """Whether all members listen on loopback here, and have one another's addresses from their settings."""
        names, processes = self.saved_members.keys(), self.processes
        return names == processes.keys() and all(
            process.system != HYBRID
            and address(process.address)[0] == LOOPBACK
            and names <= {name, *process.first}
            for name, process in processes.items()
        )

    def separate(self) -> None:
        """Turn a stopped copy into a fleet of its own, with the same data but a new key and new ports."""
        addresses = [host_port(LOOPBACK, free_port(LOOPBACK)) for _ in self.processes]
        self.renew(addresses)

    def renew(self, addresses: list[str], *, moved: bool = False) -> None:
        """Replace a stopped copy by a new board with the same content, whose nodes have these addresses."""
        from fleet import offline  # noqa: PLC0415  most commands do not need the protocols

        stored = self.latest()
        if stored.damaged and stored.backup.strategy == "gossip":
            why = "use `fleet export --local`, and import the file into a new fleet"
            raise Refused(MALFORMED, f"{why}: {stored.damage}")
        intact = [name for name in stored.voters if name not in stored.damaged]
        if stored.damaged and 2 * len(intact) <= len(stored.voters):
            why = (
                f"`fleet recover --force` continues without {', '.join(stored.damaged)}, but may lose changes"
            )
            raise Refused(MALFORMED, f"{why}: {stored.damage}")
        backup = stored.backup
        config = next(iter(self.processes.values())).config
        revision = offline.first_revision(backup, None)
        with self.replacement() as new:
            new.create(successor=moved)  # new names keep the original's peers out, even if they get the key
            nodes = {node_name(number, new.generation): where for number, where in enumerate(addresses, 1)}
            new.create_board(backup, revision, nodes, config)

    def latest(self) -> Stored:
        """Read the most up-to-date node of this machine that can be read. Raises Refused if there is none."""
        from fleet import offline  # noqa: PLC0415

        found: list[Stored] = []
        damaged: dict[str, str] = {}
        for name, process in self.processes.items():
            try:
                found.append(offline.read(self.root / name, process))
            except Refused as e:
                damaged[name] = e.text
            else:
                damaged |= found[-1].damaged
        if damaged and not found:
            raise Refused(MALFORMED, "; ".join(damaged.values()))
        if not found:
            kind = "bft validator" if self.strategy == "bft" else "node"
            raise Refused(UNREACHABLE, f"{self.root} has no {kind}")
        # All gossip nodes have the same position, also one without a log.
        best = max(found, key=lambda stored: (stored.position, not stored.damaged))
        return best._replace(damaged=damaged)

    def create_board(
        self,
        backup: Backup,
        revision: int,
        nodes: dict[str, str],
        config: Mapping[str, Any],
        first: dict[str, str] | None = None,
    ) -> None:
        """Create the stopped ``nodes`` of a new board. ``first`` has all its founders, if some are elsewhere."""
        from fleet import issuing, offline  # noqa: PLC0415

        system = SYSTEMS[backup.strategy]
        first = first or nodes
        if backup.keys:
            backup = issuing.with_new_operator(backup, (self.root / "key").read_bytes(), first.values())
        for name, where in nodes.items():
            offline.write(self.root / name, backup, revision, first)
            process = Process(0, "", address=where, first=first, system=system, config=dict(config))
            self.save_process(name, process)
        self.save_members(first, system)

    @contextmanager
    def replacement(self) -> Iterator[Local]:
        """Yield a place for a new board. Only once that is complete does the stopped one move to ``EARLIER``."""
        earlier = self.root / EARLIER
        earlier.mkdir(exist_ok=True)
        with TemporaryDirectory(dir=earlier) as scratch:
            new = Local(Path(scratch))
            yield new
            kept = Path(mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=earlier))
            for path in list(self.root.iterdir()):
                if path.name not in (EARLIER, ".gitignore"):
                    path.rename(kept / path.name)
            for path in list(new.root.iterdir()):
                if path.name != home.HOME:
                    path.rename(self.root / path.name)
        self.settle_here()

    def save_process(self, name: str, process: Process) -> None:
        write_atomically(self.root / name / PROCESS, msgspec.json.encode(process))

    def current_members(self, fleet: Fleet) -> dict[str, str]:
        """Query the members' addresses. For local members the settings count: the log may be that of a copy."""
        here = self.processes
        return {name: here[name].address if name in here else peer for name, peer in members(fleet).items()}

    def save_members(self, members: Mapping[str, str], system: str = "fleet") -> None:
        """Write ``fleet.json`` from a mapping of member names to peer addresses."""
        # Clients try the nodes in this order, and only the local ones are sure to be where the file says.
        order = sorted(members, key=lambda name: not (self.root / name).is_dir())
        known = {name: Addresses.of(members[name]) for name in order}
        self._describe(Description(FORMAT, known, system))

    def _describe(self, description: Description) -> None:
        described = msgspec.json.format(msgspec.json.encode(description))
        write_atomically(self.root / "fleet.json", described + b"\n")

    def start(
        self,
        name: str,
        where: str,
        first: Mapping[str, str],
        system: str = "fleet",
        config: Mapping[str, Any] | None = None,
        *,
        new_writer: bool = False,
    ) -> None:
        """Start a member whose peer address is ``where``. ``first`` maps the initial members to their addresses.

        If ``name`` is not among them, the new member waits to be added to the cluster; a hybrid node joins through
        them by itself. ``new_writer`` is gossip's setting, for this start only.
        """
        host, port = address(where)
        config = dict(config or {})
        peers = ["--peers", _book({**first, name: where}), "--members", ",".join(first)]
        if system == HYBRID:
            # Clients use only the local node, so that they read their own notes and count as agents of this machine.
            self._describe(Description(FORMAT, {name: Addresses.of(where)}, system, dict(first), config))
            if name not in first:
                peers = ["--peers", _book({name: where}), "--join", _book(first)]
        folder = self.root / name
        folder.mkdir(exist_ok=True)
        parameters = config | ({"new_writer": True} if new_writer and system != "fleet" else {})
        if system == BFT:
            parameters = {"chain": _read(folder / "public.json", _Chain).chain}
            peers += ["--signing-keys", "."]
        command = [
            *(sys.executable, "-P", "-m", "nodes", system, "--tcp", "--roster", "--node", name),
            *(*peers, "--bind", host, "--config", msgspec.json.encode(parameters).decode()),
            *("--client-port", str(port + 1), "--metrics-port", str(port + 2)),
            *("--key-file", str(self.root / "key"), "--data", "."),
        ]
        # Drop SPLITBRAIN_* variables, which the child process would interpret as its own options.
        environment = {k: value for k, value in os.environ.items() if not k.startswith("SPLITBRAIN_")}
        environment["PYTHONPATH"] = str(Path(__file__).parents[1])
        # The member works in its directory, and so follows it if the project is moved.
        daemon = start(command, folder / "stderr.log", environment, folder)
        process = Process(
            daemon.pid, daemon.started, address=where, first=dict(first), system=system, config=config
        )
        self.save_process(name, process)

    def restart(self, *, confirmed: bool = False) -> list[str]:
        """Start this machine's members that are down, with the same settings as before. Returns their names.

        ``confirmed``: whether another machine knows of no later start. Even then, a disk that was rolled back to
        the middle of the last run looks like a crash, and gossip must not reuse the update numbers that it lost.
        """
        processes = self.processes
        if processes and not (self.root / "fleet.json").exists():
            first = next(iter(processes.values()))
            others = {} if first.system == HYBRID else first.first
            here = {name: each.address for name, each in processes.items()}
            self.save_members(others | here, first.system)
        down = {name: process for name, process in processes.items() if not process.up}
        for name, process in down.items():
            unsure = (roster := self.roster(name)).unconfirmed or not (confirmed and roster.stopped)
            self.start(
                name, process.address, process.first, process.system, process.config, new_writer=unsure
            )
        return list(down)

    def relocate(self, name: str, where: str) -> None:
        """Stop a member, and give it another address for its next start."""
        process = self.processes[name]
        end([process])
        roster = self.roster(name)
        roster.moved = True
        roster.save(self.root / name)
        first = {other: where if other == name else peer for other, peer in process.first.items()}
        self.save_process(name, replace(process, address=where, first=first))

    def join(self, name: str, host: str, *, port: int = 0, instead_of: str = "") -> None:
        """Start a new member and add it to the cluster. ``instead_of`` optionally names a member to replace."""
        with self.client() as fleet:
            present = self.current_members(fleet)
            where = host_port(host, port or free_port(host))
            self.start(name, where, present)
            # The leader gives a new member only a few election timeouts to catch up, so let it start first.
            self.await_listening(name)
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
            with suppress(Refused, Unknown, OSError):  # the node is a voter now, so the join must stand
                self.save_members(self.current_members(fleet))

    def remove(self, name: str) -> None:
        """Stop the member ``name`` and delete its data. Do nothing if it is not on this machine."""
        process = self.processes.get(name)
        if process is not None:
            end([process])
            shutil.rmtree(self.root / name)

    def stop(self) -> list[str]:
        """Stop all local members, keeping their data, and return the names of those that were running."""
        up = {name: process for name, process in self.processes.items() if process.up and not self.original}
        end(up.values())
        return list(up)

    def await_listening(self, *names: str) -> None:
        """Wait until each of these local members has opened its ports or has exited."""
        deadline = time.monotonic() + READY_TIMEOUT_S
        for name in names:
            process = self.processes[name]
            while process.up and not listens(process.address) and time.monotonic() < deadline:
                time.sleep(POLL_S)

    def check_running(self) -> None:
        """Raise Refused if a local member has exited."""
        for name, process in self.processes.items():
            if not process.up and (evidence := self.roster(name).outdated):
                raise Refused(MALFORMED, self.rejection(f"is an outdated copy: {evidence}"))
            if not process.up:
                raise Refused(UNREACHABLE, f"{name} exited at startup: {self._exit_reason(name)}")

    def await_ready(self, patience_s: float = READY_TIMEOUT_S) -> None:
        """Wait until the local members listen and the fleet serves. Raises Refused on a timeout or an exit."""
        self.await_listening(*self.processes)
        deadline = time.monotonic() + patience_s
        while True:
            self.check_running()
            try:
                with self.client(PROBE_TIMEOUT_S) as fleet:
                    members(fleet)
            except (Refused, Unknown) as e:
                if time.monotonic() > deadline or (isinstance(e, Refused) and e.code != UNREACHABLE):
                    raise
            else:
                self.check_running()
                return

    def await_leader(self) -> None:
        """Wait briefly until a hybrid node knows a leader. One that is cut off is useful too, so this never fails."""
        deadline = time.monotonic() + LEADER_S
        with suppress(Refused, Unknown), self.client(PROBE_TIMEOUT_S) as fleet:
            while (topology := fleet.topology()) and not topology["leader"] and time.monotonic() < deadline:
                time.sleep(POLL_S)

    def _exit_reason(self, name: str) -> str:
        """Return why a member exited, according to the last line of its log."""
        lines = (self.root / name / "stderr.log").read_text().splitlines() or ["its log is empty"]
        with suppress(msgspec.MsgspecError):
            return str(msgspec.json.decode(lines[-1], type=dict[str, object]).get("reason", lines[-1]))
        return lines[-1]


def _book(addresses: Mapping[str, str]) -> str:
    return ",".join(f"{name}={where}" for name, where in addresses.items())


def _size(path: Path) -> int | None:
    """Return the size of a file, or None if there is none. Unlike ``Path.exists``, this hides no other error."""
    try:
        return path.stat().st_size
    except (FileNotFoundError, NotADirectoryError):
        return None


def _recorded_process(record: Path) -> Process | None:
    """Read a node's ``process.json``. Return None if it is missing or empty, or the disk fails to read it."""
    try:
        return _read(record, Process) if _size(record) else None
    except OSError as e:
        if not is_disk_failure(e):
            raise
        return None


def _read(path: Path, kind: type[S]) -> S:
    """Decode a JSON file as ``kind``. Raises Refused if it is malformed or its format version is unsupported."""
    try:
        found = msgspec.json.decode(path.read_bytes(), type=kind)
    except msgspec.MsgspecError as e:
        raise Refused(MALFORMED, f"{path}: {e}") from e
    if isinstance(found, Description) and found.format != FORMAT:
        raise Refused(
            MALFORMED, f"{path}: the file is in format {found.format}; this version reads format {FORMAT}"
        )
    return found


def members(fleet: Fleet) -> dict[str, str]:
    """Ask for each member's peer address, by name. Empty for a gossip fleet, whose members do not report them."""
    reply = fleet.request("members")["members"]
    return {name: member["address"] for name, member in reply.items() if "address" in member}


def generation_of(secret: str) -> str:
    """Return the ``Local.generation`` of the fleet with this key."""
    match = SUCCESSOR_KEY.fullmatch(secret.strip())
    return match[1] if match else ""


def node_name(number: int, generation: str = "") -> str:
    return f"n{number}-{generation}" if generation else f"n{number}"


def free_name(taken: Iterable[str], generation: str = "") -> str:
    """Return a member name like ``n4`` whose number is higher than any in ``taken``."""
    numbers = [int(match[1]) for name in taken if (match := re.fullmatch(r"n([0-9]+)(-.*)?", name))]
    return node_name(max(numbers, default=0) + 1, generation)
