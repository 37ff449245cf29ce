"""How a node is spoken to: the interface, and the channels over stdio and TCP.

The third channel goes through an adapter's client (harness/live/third_party/conversation.py).
"""

from __future__ import annotations

import asyncio
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from harness.live.members.connection import Connection
from harness.live.members.last_words import last_error, last_line, last_reason, recent_from
from harness.live.members.listener import Listener
from harness.live.members.runner import Runner
from nodes.channel import Channel as Lines

CLIENT = 7200
METRICS = 7300
"""the usual numbers of a node's ports, which stand for them wherever they really are"""
PORT_NAMES = {CLIENT: "client", METRICS: "metrics"}
LISTEN_S = 30.0
"""how long a node may take until it listens for clients"""
POLL_S = 0.005

Dial = Callable[[], socket.socket]
"""connects to a port of a node; raises OSError"""


class Channel(ABC):
    """Carries lines in Maelstrom's format to one node, and passes its lines to the listener.

    For each start of the node, the ``Member`` calls ``prepare`` and then ``open``, and ``exited`` when the process
    ends. That may happen before ``open`` has returned, or instead of it.
    """

    runner: Runner
    listener: Listener
    """both are set by the ``Member``"""

    async def prepare(self, incarnation: int) -> None:  # noqa: B027  optional
        """Get ready for a start that is about to happen."""

    @abstractmethod
    async def open(self) -> None:
        """Connect to the process that has just started. If it cannot be reached, ``init`` will go unanswered."""

    @abstractmethod
    def write(self, line: bytes) -> None:
        """Send a line to the node without blocking. Lines are dropped if the node falls too far behind in reading."""

    @abstractmethod
    def exited(self) -> None:
        """Pass on what the process sent before it ended, and disconnect."""

    async def close(self) -> None:  # noqa: B027  optional
        """Release the resources of a node that is dead and will not start again."""

    @abstractmethod
    def last_words(self) -> str:
        """Return the line of the node's log that best tells why it ended."""

    def logged(self) -> None:  # noqa: B027  optional
        """Note that the node's log has grown."""

    def in_progress(self, client: str, msg_id: int) -> bool:
        """Return whether a request can still get a reply although the node has exited."""
        del client, msg_id
        return False

    async def serve(self, workload: str) -> None:  # noqa: B027  optional
        """Get ready for the requests of another workload."""

    def endpoint(self, port: int | None = None) -> tuple[str, int] | None:
        """Return where a user's code reaches a port of the node, by default its first; None if it cannot."""
        del port
        return None

    def describe_silence(self, waited: str) -> str:
        """Say what is known of a node that has not answered ``init`` after ``waited``; "" if there is nothing."""
        del waited
        return ""

    @property
    def has_recovered(self) -> bool:
        """Whether a node that has answered ``init`` has also finished reading its data."""
        return True

    def _received(self, line: bytes) -> None:
        self.listener.line(self.runner.name, line)


class StdioChannel(Channel):
    """Standard input and output. ``pipes`` returns the running process's: first the one to read, then to write."""

    def __init__(self, pipes: Callable[[], tuple[int, int]]) -> None:
        self._pipes = pipes
        self._lines: Lines | None = None
        self._log_from = 0
        """the offset in the log file at which the output of the latest start begins"""

    @property
    def _log(self) -> Path:
        return self.runner.folder / "stderr.log"

    async def prepare(self, incarnation: int) -> None:
        del incarnation
        self._log_from = self._log.stat().st_size if self._log.exists() else 0

    async def open(self) -> None:
        self._lines = Lines(*self._pipes(), self._received, lambda: None, lambda: None)

    def write(self, line: bytes) -> None:
        if self._lines is not None:
            self._lines.write(line)

    def exited(self) -> None:
        if self._lines is not None:
            self._lines.drain()
            self._lines.close()
            self._lines = None

    def last_words(self) -> str:
        if self.runner.program.is_ours:
            return last_line(self._log)
        return last_error(self._log, max(self._log_from, recent_from(self._log, self.runner.log_sizes)))


class ClientPort(Protocol):
    """The way to a node's client port, which depends on where the node runs."""

    async def find(self) -> Dial | None:
        """Return how to connect to the running node; None if it does not listen yet. Raises StartError."""
        ...

    def dialer(self, port: int) -> Dial | None:
        """Return how to connect to the port ``CLIENT`` or ``METRICS``; None if the node does not listen."""
        ...

    def forget(self) -> None:
        """Forget the ports of a process that has ended."""
        ...


class TcpChannel(Channel):
    """A connection to the client port of a protocol's node. The node has its own links to its peers."""

    def __init__(self, port: ClientPort, secret: str) -> None:
        self.port = port
        self._connection = Connection(self._received, lambda: self.runner.up, secret)

    async def open(self) -> None:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + LISTEN_S
        while self.runner.up and loop.time() < deadline:
            dial = await self.port.find()
            if dial is not None and self.runner.up:
                self._connection.open_by(dial)
                return
            await asyncio.sleep(POLL_S)

    def write(self, line: bytes) -> None:
        self._connection.write(line)

    def exited(self) -> None:
        self._connection.drain()
        self._connection.close()
        self.port.forget()

    async def close(self) -> None:
        self._connection.close()

    def last_words(self) -> str:
        return last_reason(self.runner.folder / "stderr.log")
