"""Operations on one remote host: probe it, reserve it, install the node software, start nodes and clean up.

A host is an SSH machine or a container on a remote engine. Its work folder contains ``nodes-DIGEST/`` (cached
packages) and ``run/`` (the current run). The lock file ``run/lease`` names the owning harness process, so a host
serves one run at a time. If that process dies, the next run from the same machine cleans up.

All methods block, so coroutines call them in threads. The remote scripts are idempotent.
"""

from __future__ import annotations

import base64
import os
import posixpath
import socket
import tarfile
import tempfile
import time
import zlib
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from shlex import join, quote
from typing import NamedTuple

import msgspec

from harness.live.faults.firewall import CHAIN, clear
from harness.live.hosts.feed import BOOT, LOST_S
from harness.live.leftovers import gone, namespace
from harness.live.reaper import start_time
from harness.live.remote.hosts_file import Host
from harness.live.remote.packages import PROBE
from harness.live.remote.port import (
    SECONDS,
    Channel,
    Done,
    Remote,
    RemoteError,
    Station,
    UnknownOutcomeError,
    checked,
)
from harness.live.remote.ssh import SshRemote
from harness.live.signing_keys import SIGNING_KEYS
from harness.storage import logs

FREE_KB_MIN = 50_000
PYTHON_MIN = (3, 11)
PAUSE_S = 0.2
PATH = 'export PATH="$PATH:/usr/sbin:/sbin"'
INSTALL_S = 120.0
NO_LEASE = 3
"""the exit status of a script that finds something else in place of the run's folder"""
SUPERVISOR = "harness/live/hosts/supervisor.py"
IS_NOEXEC = "import os, sys; print(bool(os.statvfs(sys.argv[1]).f_flag & os.ST_NOEXEC))"
SOURCES = """import socket, sys
for peer in sys.argv[1:]:
    with socket.socket(type=socket.SOCK_DGRAM) as route:
        route.connect_ex((peer, 1))
        print(route.getsockname()[0], end=" ")"""
"""a program that prints the source address of the route to each of its arguments, and sends nothing"""

LIVING = """living() {
  read -r s 2>/dev/null < /proc/$1/stat || return 1
  s=${s##*) }; want=$2; set -- $s; state=$1
  [ "$state" != Z ] && [ "${20}" = "$want" ]
}
end() {
  living $1 $2 || return 0
  kill -9 -$1 2>/dev/null || ! living $1 $2 || { echo "cannot kill process $1"; return 1; }
  while living $1 $2; do sleep 0.01; done
}"""
"""Shell functions. ``living`` tells whether process $1 still runs and has the start time $2 (a later process may have
the same pid), and sets ``state`` to the letter of its state in /proc (proc(5)). ``end`` kills that process; if the
process ends by itself meanwhile, that is no error.
"""

CLEAN = """[ -d "$run" ] || exit 0
for f in "$run"/*/pid-*; do
  [ -f "$f" ] || continue
  read -r pid start < "$f"
  end "$pid" "$start" || exit 1
done
for again in 1 2 3 4 5; do
  find "$run" -mindepth 1 -maxdepth 1 ! -name lease -exec rm -rf {} + 2>/dev/null && rm -rf "$run" 2>/dev/null
  [ -e "$run" ] || exit 0
  sleep 0.1
done
echo "cannot remove $run"; exit 1"""
"""a script that ends the nodes of the run in folder ``$run``, and removes the folder. The lease goes last, because
without it no sweep would finish the work"""


class Lease(msgspec.Struct, frozen=True):
    """A host's lock file: the owning harness process (machine, pid, start time) and its run folder."""

    machine: str
    pid: int
    start: str
    run: str
    namespace: str | None = None
    """the process's PID namespace; None before release 0.10.0, when all runs on a machine shared one chain"""

    @classmethod
    def own(cls, run: Path) -> Lease:
        pid = os.getpid()
        return cls(socket.gethostname(), pid, start_time(pid), str(run.absolute()), namespace())

    @property
    def draft(self) -> str:
        """The name of the run's folder until it has become ``run``."""
        return f"run-{self.pid}-{self.start}"

    @property
    def dead(self) -> bool:
        """Whether the harness process that holds this lease has exited. Always False on another machine."""
        return gone(f"{self.pid}:{self.start}", self.machine, self.namespace or "")


class Facts(NamedTuple):
    """A host's probed platform and capabilities. ``no_filters`` is why packet filters are unavailable, or empty."""

    python: str
    suffix: str
    machine: str
    boot: str
    """the id that the kernel of the machine got when it booted"""
    no_filters: str


class Process(NamedTuple):
    """A process by pid and start time, so that a reused pid is not mistaken for it."""

    pid: int
    start: str


class RetryingRemote:
    """A ``Remote`` wrapper that retries commands after connection errors for up to ``LOST_S`` seconds."""

    def __init__(self, remote: Remote) -> None:
        self.name = remote.name
        self._remote = remote

    def run(self, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
        deadline = time.monotonic() + LOST_S
        while True:
            try:
                return self._remote.run(script, timeout_s=timeout_s, repeatable=repeatable)
            except RemoteError as e:
                unknown = isinstance(e, UnknownOutcomeError) and not repeatable
                if unknown or time.monotonic() > deadline:
                    raise
            time.sleep(PAUSE_S)


class Machine:
    """A remote host. Its methods raise RemoteError.

    ``station`` is the connection as the ordinary user, ``remote`` wraps it with retries, and ``root`` is
    privileged enough to change packet filters. ``packages`` is the remote directory of the node software; it is
    empty until that is installed.
    """

    def __init__(
        self,
        host: Host,
        station: Station,
        as_root: Station | None = None,
        packages: str = "",
    ) -> None:
        self.host = host
        self.name = host.name
        self.station = station
        self._as_root = as_root or station
        self.remote = RetryingRemote(station)
        self.root = RetryingRemote(self._as_root)
        self.packages = packages
        self.ahead_ns: int | None = None
        """the monotonic clock of this machine minus the host's, if it was measured for the whole run"""

    @cached_property
    def folder(self) -> str:
        """The absolute path of the work directory. The first use asks the host, unless the hosts file gives one."""
        given = self.host.folder
        if posixpath.isabs(given):
            return given
        home = checked(self.station, "cd && pwd", repeatable=True).last_line
        return posixpath.normpath(f"{home}/{given.removeprefix('~')}")

    @property
    def run(self) -> str:
        return f"{self.folder}/run"

    @property
    def chain(self) -> str:
        """The chain of packet filters, which belongs to the run that has locked the folder."""
        return f"{CHAIN}-{zlib.crc32(posixpath.normpath(self.folder).encode()):08X}"

    def is_reachable(self) -> bool:
        try:
            self.station.run("true", repeatable=True)
        except RemoteError:
            return False
        return True

    def close(self) -> None:
        self.station.close()
        self._as_root.close()

    # --- before the run -------------------------------------------------------------------------------------

    def probe(self, peers: Sequence[str] = ()) -> Facts:
        """Query the host's platform and capabilities. Fails without retrying if the host is unreachable.

        Packet filters need the host to reach the IPv4 addresses ``peers`` from its own ``address``.
        """
        folder = self.folder
        output = checked(
            self.station,
            f"mkdir -p {quote(folder)} && cd {quote(folder)} || exit 1\n"
            f'[ -O . ] || {{ echo "{folder} belongs to another user"; exit 1; }}\n'
            f"cat {BOOT}; id -u; uname -m; df -Pk . | tail -n 1\n"
            "command -v python3 >/dev/null || { echo no python3; exit 1; }\n"
            f"python3 -c {quote(PROBE)}",
            repeatable=True,
        ).text.splitlines()
        boot, uid, machine, disk, python = *output[:3], *output[-2:]
        free_kb = int(disk.split()[3])
        if free_kb < FREE_KB_MIN:
            raise RemoteError(
                f"{self.name}: {folder} has {free_kb / 1000:.0f} MB free, but at least {FREE_KB_MIN // 1000} "
                "MB is needed"
            )
        major, minor, suffix = python.split()
        if (int(major), int(minor)) < PYTHON_MIN:
            raise RemoteError(f"{self.name}: python3 is version {major}.{minor}; expected 3.11 or newer")
        if self._python(IS_NOEXEC, folder) == "True":
            raise RemoteError(
                f"{self.name}: {folder} is on a file system that is mounted noexec, so nodes cannot load their "
                "libraries; set another `folder` in the hosts file, such as ~/splitbrain"
            )
        no_filters = self._no_filters(uid == "0") or self._other_sources(peers)
        return Facts(f"{major}.{minor}", suffix, machine, boot, no_filters)

    def _python(self, program: str, *arguments: str) -> str:
        return checked(self.station, join(["python3", "-c", program, *arguments]), repeatable=True).last_line

    def _other_sources(self, peers: Sequence[str]) -> str:
        """Say from which other addresses than its own the host connects to its peers, if it does."""
        others = set(self._python(SOURCES, *peers).split()) - {self.host.at} if peers else ()
        if not others:
            return ""
        return (
            f"{self.name} connects from {', '.join(sorted(others))}, and not from its address {self.host.at}"
        )

    def _no_filters(self, root: bool) -> str:
        if self.host.sudo:
            done = self.station.run("sudo -n true", repeatable=True)
            if done.status:
                raise RemoteError(
                    f"{self.name}: the hosts file sets `sudo: true`, but `sudo -n` failed: {done.last_line}"
                )
        elif not root and self._as_root is self.station:
            return f"{self.name}: user {self.host.user} is not root, and the hosts file does not set `sudo: true`"
        done = self._as_root.run(
            f"{PATH}; iptables -w 5 -S INPUT && iptables-restore --version", repeatable=True
        )
        return f"{self.name}: iptables does not work on this host: {done.last_line}" if done.status else ""

    def sweep(self, *, force: bool = False) -> int:
        """Remove the runs whose harness process has died (all runs, with ``force``), and return how many.

        Only a lease shows that a directory is a run's. All others may be the user's.
        """
        folder = quote(self.folder)
        listing = self.station.run(
            f"cd {folder} 2>/dev/null || exit 0\n"
            'for r in run run-*; do [ -d "$r" ] && echo "$r $(cat "$r/lease" 2>/dev/null)"; done; true',
            repeatable=True,
        )
        swept = 0
        for line in listing.text.splitlines():
            name, _, text = line.partition(" ")
            try:
                lease = msgspec.json.decode(text, type=Lease)
            except msgspec.MsgspecError:
                continue
            if name in ("run", lease.draft) and (lease.dead or force):
                if name == "run":  # first, because the next run may take the chain once the lock is gone
                    self.clear_filters(CHAIN if lease.namespace is None else self.chain)
                self._clean(f"{self.folder}/{name}")
                swept += 1
        return swept

    def hold(self, lease: Lease) -> None:
        """Lock the host for a run. Raises RemoteError, naming the current owner, if it is in use."""
        text = msgspec.json.encode(lease).decode()
        new = lease.draft
        done = self.remote.run(
            f"cd {quote(self.folder)} && umask 077 && "
            f'if [ "$(cat run/lease 2>/dev/null)" = {quote(text)} ]; then exit 0; fi\n'
            f"rm -rf {new} && mkdir {new} && printf %s {quote(text)} > {new}/lease\n"
            f"[ -s {new}/lease ] && mv -T {new} run 2>/dev/null && exit 0\n"
            f"rm -rf {new}; [ -e run ] && [ ! -e run/lease ] && exit {NO_LEASE}; cat run/lease; exit 1",
            repeatable=True,
        )
        if done.status == NO_LEASE:
            raise RemoteError(
                f"{self.name}: {self.run} exists, and is no run of Splitbrain; move it, or set another `folder`"
            )
        if done.status:
            try:
                other = msgspec.json.decode(done.text.strip(), type=Lease)
            except msgspec.MsgspecError:
                raise RemoteError(f"{self.name}: cannot write to {self.folder}: {done.last_line}") from None
            raise RemoteError(
                f"{self.name} is in use by run {other.run} (process {other.pid} on {other.machine}). If that "
                "run has ended, release the host with: splitbrain cluster sweep --hosts FILE --force"
            )

    def share(self, key: str, signing_keys: Path | None = None) -> None:
        """Write the cluster's secret key to a file on the host, and copy its own node's signing keys there."""
        files = {"key": key}
        for path in sorted(signing_keys.iterdir()) if signing_keys is not None else ():
            files[f"{SIGNING_KEYS}/{path.name}"] = path.read_text()
        writes = " && ".join(f"printf %s {quote(text)} > {quote(name)}" for name, text in files.items())
        checked(
            self.remote,
            f"umask 077; cd {quote(self.run)} && mkdir -p {SIGNING_KEYS} && {writes}",
            repeatable=True,
        )

    def unpack(self, archive: bytes) -> None:
        """Unpack a compressed tar archive in the run's directory."""
        text = base64.encodebytes(archive).decode()
        checked(
            self.remote,
            f"cd {quote(self.run)} && base64 -d <<_END_ | tar xzmf -\n{text}_END_",
            repeatable=True,
        )

    def install(self, archive: Path, digest: str) -> None:
        """Install the packages that nodes need, unless the host has them already."""
        self.packages = f"{self.folder}/nodes-{digest}"
        target, run = quote(self.packages), quote(self.run)
        if not self.remote.run(f"test -e {target}/{SUPERVISOR}", repeatable=True).status:
            return
        assert isinstance(self.station, SshRemote)  # a container has the packages in its image
        self.station.put(archive, f"{self.run}/nodes.tar.gz")
        checked(
            self.remote,
            f"cd {run} && rm -rf new && mkdir new && tar xzf nodes.tar.gz -C new && python3 -m compileall -q new\n"
            f"test -e {target}/{SUPERVISOR} || mv -T new {target} || exit 1\nrm -rf new nodes.tar.gz",
            timeout_s=INSTALL_S,
            repeatable=True,
        )

    # --- in the run -----------------------------------------------------------------------------------------

    def start(self, node: str, incarnation: int, arguments: list[str], before: Process | None) -> Process:
        """Start the node's process. Idempotent for a given ``incarnation`` (start count).

        First kills ``before``, the previous process, which may have survived while the host was unreachable.
        """
        place = f"{self.run}/{node}"
        end = "" if before is None else f"end {before.pid} {before.start} || exit 1\n"
        supervisor = self.supervisor("start", place, incarnation, logs.limit_bytes(), *arguments)
        done = self.remote.run(
            f"{LIVING}\n{end}test -d {quote(self.run)} && mkdir -p {quote(place)}/data || exit 1\n"
            f"PYTHONPATH={quote(self.packages)} PYTHONDONTWRITEBYTECODE=1 exec {supervisor}",
            repeatable=True,
        )
        words = done.last_line.split()
        if done.status or len(words) != 2 or not words[0].isdecimal():
            raise RemoteError(f"{self.name}: {done.last_line}")
        return Process(int(words[0]), words[1])

    def supervisor(self, *words: object) -> str:
        """Make a command that runs harness/live/hosts/supervisor.py on the host."""
        return join(["python3", "-P", f"{self.packages}/{SUPERVISOR}", *map(str, words)])

    def feed(self, node: str, incarnation: int, offset: int) -> Channel:
        """Open the stream of a node's ports, trace and exit status, starting at byte ``offset`` of the trace."""
        command = self.supervisor("follow", f"{self.run}/{node}", incarnation, offset)
        return self.station.session(f"exec {command}")

    def signal(self, process: Process, name: str, until: str = "true") -> None:
        """Signal a node's process group, if it still runs. Returns when the condition ``until`` is true, or when the
        node has ended.

        ``until`` is a shell command that may use ``$state``, the letter for the state of the process (``T``:
        stopped).
        """
        pid, start = process
        checked(
            self.remote,
            f"{LIVING}\nliving {pid} {start} || exit 0\n"
            f"kill -{name} -{pid} || {{ living {pid} {start} && exit 1; exit 0; }}\n"
            f"while living {pid} {start}; do {until} && exit 0; sleep 0.005; done; exit 0",
            repeatable=True,
        )

    def stopped(self, process: Process) -> bool:
        done = self.remote.run(
            f'{LIVING}\nliving {process.pid} {process.start} && [ "$state" = T ]', repeatable=True
        )
        return not done.status

    def relay(self, node: str) -> Channel:
        """Start the proxy process for the node's outgoing connections (harness/live/hosts/relay.py)."""
        place, packages = quote(f"{self.run}/{node}"), quote(self.packages)
        return self.station.session(
            f"test -d {quote(self.run)} && mkdir -p {place} && PYTHONPATH={packages} PYTHONDONTWRITEBYTECODE=1 "
            f"exec python3 -P -m harness.live.hosts.relay {place} 2>>{place}/relay.log"
        )

    # --- after the run --------------------------------------------------------------------------------------

    def collect(self, node: str, folder: Path) -> None:
        """Fetch a dead node's data and log, if it was ever started."""
        place = quote(f"{self.run}/{node}")
        packed = f"{self.run}/{node}.tar.gz"
        if self.station.run(f"test -d {place}/data", repeatable=True).status:
            return
        checked(
            self.station,
            f"cd {place} || exit 1\ntouch stderr.log; tar czf {quote(packed)} data stderr.log",
            timeout_s=INSTALL_S,
            repeatable=True,
        )
        with tempfile.NamedTemporaryFile(dir=folder, suffix=".tar.gz") as file:
            self.station.get(packed, Path(file.name))
            try:
                with tarfile.open(file.name) as tar:
                    tar.extractall(folder, filter="data")
            except (OSError, tarfile.TarError) as e:
                raise RemoteError(
                    f"{self.name}: cannot unpack the files downloaded from this host: {e}"
                ) from e

    def leave(self) -> None:
        """End the run's processes on the host, and remove its folder."""
        self._clean(self.run)

    def _clean(self, run: str) -> None:
        checked(self.station, f"{LIVING}\nrun={quote(run)}\n{CLEAN}", repeatable=True)

    def clear_filters(self, chain: str) -> None:
        """Remove the harness's packet filters, ignoring errors: a user who cannot remove rules cannot have added
        any.
        """
        self._as_root.run(f"{PATH}; {clear(chain)}", repeatable=True)
