"""Built-in nodes as local processes that talk to each other over TCP, through the harness's proxies."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from harness.live.links.tcp_proxies import HOST, LinkProxies
from harness.live.members.connection import Connection
from harness.live.members.member import OnExit, OnLine, last_line
from harness.live.processes.process import Build, ProcessMember, own_command
from harness.live.reaper import Reaper
from harness.live.signing_keys import SIGNING_KEYS

POLL_S = 0.005
LISTEN_S = 20.0
"""how long to wait until a node has written the address at which it listens"""


ENDS = ("failed", "cannot_start")


class ExitLine(msgspec.Struct):
    """The fields of a JSON log line that tell why a node exited."""

    event: str
    reason: str = ""


class TcpMember(ProcessMember):
    """A node whose clients reach it over TCP. ``secret``: the secret that all members of the cluster share."""

    def __init__(
        self,
        name: str,
        folder: Path,
        build: Build,
        seed: int,
        reaper: Reaper,
        proxies: LinkProxies,
        secret: str,
        on_line: OnLine,
        on_exit: OnExit,
    ) -> None:
        super().__init__(name, folder, reaper, on_line, on_exit)
        self.build = build
        self._seed = seed
        self._proxies = proxies
        self._secret = secret
        self._connection = Connection(self._line, lambda: self.up)
        self._ports_file = folder / "ports.json"
        self.ports: dict[str, int] = {}
        """the current incarnation's ports, by use: peer, client, metrics"""

    def command(self, incarnation: int) -> list[str]:
        book = {self.name: (HOST, 0), **self._proxies.address_book(self.name)}
        keys = self.folder / SIGNING_KEYS
        return [
            *own_command(self.build.spec, self.folder, self._seed, incarnation),
            *("--tcp", "--node", self.name, "--peers", peers(book)),
            *("--client-port", "0", "--metrics-port", "0", "--ports-file", str(self._ports_file)),
            *(("--signing-keys", str(keys)) if keys.exists() else ()),
            "--replays",
        ]

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "PYTHONPATH": self.build.python_path, "SPLITBRAIN_KEY": self._secret}

    def start(
        self, command: list[str], environment: dict[str, str], stderr: BinaryIO
    ) -> subprocess.Popen[bytes]:
        self._ports_file.unlink(missing_ok=True)
        none = subprocess.DEVNULL
        return subprocess.Popen(
            command, stdin=none, stdout=none, stderr=stderr, env=environment, start_new_session=True
        )

    async def open(self, process: subprocess.Popen[bytes]) -> None:
        del process
        deadline = asyncio.get_running_loop().time() + LISTEN_S
        while self.up and not self._ports_file.exists():
            if asyncio.get_running_loop().time() > deadline:
                return  # the following ``init`` request will report the failure
            await asyncio.sleep(POLL_S)
        if self.up:
            self.ports = msgspec.json.decode(self._ports_file.read_bytes(), type=dict[str, int])
            self._proxies.listens(self.name, (HOST, self.ports["peer"]))
            self._connection.open((HOST, self.ports["client"]))

    def write(self, line: bytes) -> None:
        self._connection.write(line)

    async def discard(self) -> None:
        self._connection.close()
        await super().discard()

    def last_words(self) -> str:
        return last_reason(self.folder / "stderr.log")

    def _exited(self) -> None:
        self._connection.drain()
        self._proxies.gone(self.name)
        super()._exited()


def peers(book: Mapping[str, tuple[str, int]]) -> str:
    """Format an address book for the flag ``--peers`` of a node."""
    return ",".join(f"{name}={host}:{port}" for name, (host, port) in book.items())


def last_reason(log: Path) -> str:
    """Return the last exit reason in a node's JSON log, or else the log's last line."""
    try:
        lines = log.read_bytes()[-(1 << 16) :].splitlines()
    except OSError:
        return ""
    for line in reversed(lines):
        with suppress(msgspec.MsgspecError):
            said = msgspec.json.decode(line, type=ExitLine)
            if said.event in ENDS:
                return said.reason
    return last_line(log)
