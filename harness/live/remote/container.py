"""Runs scripts in a container: through the engine's API, or through its namespaces if the engine is on this machine.

Entering the container's namespaces takes a few milliseconds, compared with about 50 ms for ``docker exec``. It also
lets host tools such as ``iptables`` act on the container's network, so the image need not include them.
"""

from __future__ import annotations

import io
import selectors
import socket
import ssl
import tarfile
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Any, TypeVar

import docker.errors
import requests.exceptions

from harness.live.containers.engine import TROUBLE, one_line
from harness.live.privileges import is_privileged
from harness.live.remote.local import LocalRemote
from harness.live.remote.port import RemoteError
from harness.live.remote.shell import ChannelStream, Shell

HEADER_BYTES = 8
"""the length of the engine's frame headers: stream, three zeros, length (big endian)"""
DIAL = """
import os, select, socket, sys
there = socket.create_connection((sys.argv[1], int(sys.argv[2])))
there.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
while True:
    for ready in select.select([0, there], [], [])[0]:
        data = there.recv(1 << 16) if ready is there else os.read(0, 1 << 16)
        if not data:
            sys.exit()
        if ready is there:
            while data:
                data = data[os.write(1, data):]
        else:
            there.sendall(data)
"""
"""a program that connects its standard streams to an address"""

T = TypeVar("T")


class ExecChannel:
    """A channel to the stdin and stdout of a ``docker exec`` command.

    The command waits for one line of input before starting, because output that arrives together with Docker's
    HTTP response can be lost. The socket is non-blocking and guarded by a lock, since a TLS connection is not
    thread-safe.
    """

    def __init__(self, container: Any, command: str, user: str, *, errors: bool) -> None:
        api = container.client.api
        waiting = ["sh", "-c", f"read -r begin\n{command}"]
        made = api.exec_create(container.id, waiting, stdin=True, stderr=errors, user=user)
        held = api.exec_start(made["Id"], socket=True)
        self._answer = held._response  # noqa: SLF001  it keeps the socket open, and the SDK has no other way to it
        self._socket: socket.socket = getattr(held, "_sock", held)
        self._socket.setblocking(False)
        self._is_pipe = not isinstance(self._socket, socket.socket)  # on Windows; it cannot be polled
        self._number = self._socket.fileno()
        self._lock = threading.Lock()
        self._timeout_s: float | None = None
        self._raw = bytearray()
        self.sendall(b"\n")

    def settimeout(self, timeout: float | None) -> None:
        self._timeout_s = timeout

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._when_ready(partial(self._socket.send, rest), selectors.EVENT_WRITE) :]

    def recv(self, nbytes: int) -> bytes:
        """Return the payload of the next Docker stream frame, even if longer than ``nbytes``; empty at EOF."""
        while True:
            if len(self._raw) >= HEADER_BYTES:
                size = int.from_bytes(self._raw[4:HEADER_BYTES], "big")
                if len(self._raw) >= HEADER_BYTES + size:
                    data = bytes(self._raw[HEADER_BYTES : HEADER_BYTES + size])
                    del self._raw[: HEADER_BYTES + size]
                    return data
            more = bytearray(nbytes)  # a named pipe's ``recv`` would ignore the timeout
            if not (size := self._when_ready(partial(self._socket.recv_into, more), selectors.EVENT_READ)):
                return b""
            self._raw += more[:size]

    def _when_ready(self, act: Callable[[], T], event: int) -> T:
        """Retry the socket call ``act``, polling for ``event``, until it succeeds. Raises TimeoutError or OSError."""
        timeout_s = self._timeout_s
        if self._is_pipe:
            self._socket.settimeout(timeout_s)
            return act()
        while True:
            with self._lock, suppress(BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                return act()
            ready = getattr(selectors, "PollSelector", selectors.SelectSelector)()
            ready.register(self._number, event)
            if not ready.select(timeout_s):
                raise TimeoutError

    def close(self) -> None:
        """Close the connection, and wake any thread that waits for it."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
        self._answer.close()


class ContainerRemote(Shell):
    """A ``Remote`` that runs commands as ``user`` in a running Docker container."""

    def __init__(self, name: str, container: Any, user: str = "") -> None:
        self._container = container
        self._user = user
        super().__init__(name, lambda: ChannelStream(self._exec("exec sh", errors=True)))

    def session(self, command: str) -> ExecChannel:
        return self._exec(command, errors=False)

    def dial(self, address: tuple[str, int]) -> ExecChannel:
        """Connect to an address from inside the container. The channel closes if nothing is listening there."""
        host, port = address
        return self.session(f"exec python3 -c {quote(DIAL)} {quote(host)} {port}")

    def _exec(self, command: str, *, errors: bool) -> ExecChannel:
        try:
            return ExecChannel(self._container, command, self._user, errors=errors)
        except docker.errors.DockerException as e:
            raise RemoteError(f"{self.name}: cannot run commands in the container: {one_line(e)}") from e
        except (requests.exceptions.RequestException, OSError) as e:
            raise RemoteError(f"{self.name}: the Docker engine is not responding") from e

    def get(self, source: str, target: Path) -> None:
        try:
            stream, _ = self._container.get_archive(source)
            with tarfile.open(fileobj=io.BytesIO(b"".join(stream))) as tar:
                held = tar.extractfile(tar.getmembers()[0])
                if held is None:
                    raise RemoteError(f"{self.name}: {source} is not a file")
                target.write_bytes(held.read())
        except (*TROUBLE, OSError, tarfile.TarError) as e:
            raise RemoteError(f"{self.name}: cannot read {source}: {one_line(e)}") from e


def namespaces(name: str, container: Any) -> LocalRemote | None:
    """Return a shell in the container's network namespace; None unless root and local."""
    enter = ["nsenter", f"--target={container.attrs['State']['Pid']}", "--net"]
    return LocalRemote(name, enter) if is_here(container) else None


def is_here(container: Any) -> bool:
    """Return whether the container's process runs on this machine, and this process may enter its namespaces."""
    return is_local(container) and is_privileged()


def is_local(container: Any) -> bool:
    """Return whether the container's process runs on this machine."""
    process = Path(f"/proc/{container.attrs['State']['Pid']}")
    with suppress(OSError):
        return any(container.id in (process / name).read_text() for name in ("cgroup", "mountinfo"))
    return False
