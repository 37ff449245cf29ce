"""Tests a library that runs inside its user's process, such as SQLite or LMDB, without a hand-written server.

The node is this module, run as a program. It loads the client file, and gives each connection from the harness a
thread with a ``Client`` of its own. Faults therefore hit the library, and not the harness. Requests and replies
are JSON lines. The node may run on an older Python (other_python.py).
"""

from __future__ import annotations

import faulthandler
import os
import select
import signal
import socket
import socketserver
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar, NamedTuple

import msgspec

from harness.systems import maintenance, other_python
from harness.systems.optional_names import keywords_of
from harness.systems.port import (
    CRASH,
    FAILURES,
    UNSERVED,
    ClientBugError,
    Place,
    RefusedError,
    UnknownError,
    UnusableClientError,
    blame,
    sent_before,
)
from harness.systems.sql.client import MISTAKES
from harness.systems.user_client import reply
from splitbrain_io.client_errors import CANNOT_OPEN
from splitbrain_loader import UserFileError, load

PORT = 9000
CONNECT_S = 2.0
BACKLOG = 128
ROOT = Path(__file__).parents[2]
"""the directory from which the node imports Splitbrain"""
STACKS_FILE = "stacks.txt"
STACKS_SIGNAL = "SIGWINCH"
"""Makes the node write its threads' stacks to ``STACKS_FILE``, beside its log. Other programs ignore this signal."""
REOPEN_PAUSE_FACTOR = 4
"""After ``open_once`` fails, it is not called for this many times the CPU time that it used."""
REOPEN_PAUSE_MAX_S = 0.5
"""That pause lasts at most this long, because it adds to the library's recovery time."""
SIGNAL_POLL_S = 0.5
"""A signal that another thread receives does not wake the main thread, which therefore wakes this often."""


class Embedded:
    """The base class of a ``Client`` that runs inside the node.

    Its ``open`` receives the node's data directory instead of a host and port, or else the result of the file's
    ``open_once``. Several clients run at once, each in a thread of its own.
    """


class Remote:
    """The client in the harness: it forwards requests to an embedded ``Client``."""

    workload = ""
    config: ClassVar[Mapping[str, Any]] = {}

    def open(self, host: str, port: int) -> None:
        self._connection = socket.create_connection((host, port), timeout=CONNECT_S)
        self._connection.settimeout(None)
        self._connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._lines = self._connection.makefile("rb")
        try:
            self.invoke({"workload": self.workload, "config": dict(self.config)})
        except BaseException:
            self.close()
            raise

    def invoke(self, op: dict[str, Any]) -> dict[str, Any]:
        self._connection.sendall(msgspec.json.encode(op) + b"\n")
        line = self._lines.readline()
        if not line.endswith(b"\n"):
            raise EOFError("the node closed the connection")
        answer = msgspec.json.decode(line)
        match answer:
            case {"ok": dict(fields)}:
                return fields
            case {"code": code, "text": text} if code == CRASH:
                raise UnknownError(text).after(answer.get("statements", ()))
            case {"code": code, "text": text}:
                raise RefusedError(code, text).after(answer.get("statements", ()))
            case {"unusable": text}:
                raise UnusableClientError(text)
            case _:
                raise ClientBugError(answer["bug"])

    def close(self) -> None:
        self._lines.close()
        self._connection.close()


def client_file(path: Path, namespace: Mapping[str, Any]) -> dict[str, Any]:
    """Add the ``port``, ``command`` and ``Client`` that run an embedded client. Raises ValueError."""
    for name in ("port", "command"):
        if name in namespace:
            raise ValueError(
                f"{name}: an Embedded client runs in a node that Splitbrain starts; remove `{name}`"
            )

    def command(place: Place) -> list[str]:
        old = [place.old_version] if place.old_version else []
        python = other_python.named_in(place.config, namespace.get("settings", {}))
        prelude = other_python.PRELUDE if python else f"import sys; sys.path[:0] = {[str(ROOT), *old]!r}"
        start = f"{prelude}; from {__name__} import main; main({old!r})"
        return [python or sys.executable, "-c", start, str(path), place.address, str(place.folder)]

    return {**namespace, "port": PORT, "command": command, "Client": Remote}


class _FailedOpen(NamedTuple):
    """A call of ``open_once`` that failed with ``error`` at the time ``ended``, after using ``cpu_s``."""

    error: str
    ended: float
    cpu_s: float

    def is_recent(self) -> bool:
        """Return whether the pause after the call still lasts. A fault that sets the clock back ends it."""
        pause_s = min(REOPEN_PAUSE_FACTOR * self.cpu_s, REOPEN_PAUSE_MAX_S)
        return 0 <= time.monotonic() - self.ended < pause_s


class Library:
    """What a node's clients open: its directory, or the handle that they share if the file has ``open_once``."""

    def __init__(self, open_once: Callable[..., Any] | None, directory: Path) -> None:
        self._open_once = open_once
        self._handle: Any = directory
        self._lock = threading.Lock()
        self._failure: _FailedOpen | None = None

    def handle(self, **offered: Any) -> Any:
        """Return the argument of a client's ``open``. Like a hook, ``open_once`` may ask for what is ``offered``.

        If ``open_once`` fails, the clients that waited for it get its error, as do those that come soon after.
        If each called it again, a broken library would take a whole CPU, and they would time out in the queue.
        """
        failure_before_waiting = self._failure
        with self._lock:
            if self._open_once is None:
                return self._handle
            failure = self._failure
            if failure is not None and (failure is not failure_before_waiting or failure.is_recent()):
                raise RefusedError(UNSERVED, failure.error)
            asked = keywords_of(self._open_once, 1)
            keywords = {name: offered[name] for name in asked if name in offered}
            cpu_before_s = time.process_time()
            try:
                self._handle = self._open_once(self._handle, **keywords)
            except MISTAKES as e:
                traceback.print_exc()
                raise UnusableClientError(blame("open_once", e)) from e
            except Exception as e:
                error = f"{CANNOT_OPEN}{type(e).__name__}: {e}"
                self._failure = _FailedOpen(error, time.monotonic(), time.process_time() - cpu_before_s)
                raise RefusedError(UNSERVED, error) from e
            self._open_once = None
            return self._handle

    def close(self) -> None:
        if hasattr(self._handle, "close"):
            self._handle.close()


class Session:
    """One embedded ``Client`` and the outcomes of its requests."""

    def __init__(self, settings: Mapping[str, Any], library: Library) -> None:
        self._make = settings["Client"]
        self._library = library
        listed = settings.get("unknown_errors", ())
        listed = listed if isinstance(listed, list | tuple) else (listed,)
        self._unknown_errors: tuple[type[Exception], ...] = (UnknownError, *FAILURES, *listed)
        self._client: Any = None

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        """Open the client on the first request, which has its attributes, and pass on the later ones."""
        is_open = self._client is not None
        try:
            return {
                "ok": reply(request["type"], self._client.invoke(request)) if is_open else self._open(request)
            }
        except RefusedError as e:
            return {"code": e.code, "text": str(e), **sent_before(e)}
        except UnusableClientError as e:
            return {"unusable": str(e)}
        except self._unknown_errors as e:
            text = f"{type(e).__name__}: {e}"
            if not is_open:
                return {"code": UNSERVED, "text": CANNOT_OPEN + text}
            return {"code": CRASH, "text": text, **sent_before(e)}
        except Exception as e:  # noqa: BLE001  the harness ends the run with this message
            traceback.print_exc()
            return {"bug": blame(f"client on {request['type']}" if is_open else "open", e)}

    def _open(self, attributes: Mapping[str, Any]) -> dict[str, Any]:
        client = self._make()
        client.workload = attributes["workload"]
        client.config = attributes["config"]
        client.open(self._library.handle(**attributes))
        self._client = client
        return {}

    def close(self) -> None:
        if self._client is not None:
            with suppress(*self._unknown_errors):
                self._client.close()


def main(versions: Sequence[str] = ()) -> None:
    """Run a node. The arguments are the client file, the address to listen on and the data directory.

    After SIGTERM, each client finishes its request and is closed, and then the library is.

    The directories ``versions`` and PYTHONPATH precede ``ROOT``, where a copy of the library may be installed.
    """
    sys.path[:0] = [*versions, *filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))]
    file, address, directory = sys.argv[1:]
    try:
        # The library may store the names of the file's functions and classes, which another version must find.
        declared = load(file, is_only_file=True).settings
    except UserFileError as e:
        sys.exit(f"error: {e}")
    settings = {**declared, "Client": maintenance.client_of(declared)}
    library = Library(declared.get("open_once"), Path(directory))
    stacks = Path(directory).with_name(STACKS_FILE).open("w")
    faulthandler.register(
        signal.Signals[STACKS_SIGNAL], stacks
    )  # this works even if a hung call holds the GIL

    connections: set[socket.socket] = set()

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            session = Session(settings, library)
            try:
                with suppress(ConnectionError):
                    for line in self.rfile:
                        self.wfile.write(_encoded(session.answer(msgspec.json.decode(line))))
            finally:
                connections.discard(self.connection)
                session.close()

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        request_queue_size = BACKLOG
        timeout = 0

        def process_request(self, request: Any, client_address: Any) -> None:
            connections.add(request)  # before its thread starts, so that a stop cannot miss it
            super().process_request(request, client_address)

    with Server((address, PORT), Handler) as server:  # on leaving, it waits for its threads
        _serve_until_stopped(server)
        for connection in list(connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RD)
    library.close()


def _serve_until_stopped(server: socketserver.TCPServer) -> None:
    """Accept connections until SIGTERM or SIGINT.

    The handler raises nothing, because the server would then close a connection that it has just given to a thread.
    """
    stopped, stop = os.pipe()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: os.write(stop, b"."))
    while stopped not in select.select([server.fileno(), stopped], [], [], SIGNAL_POLL_S)[0]:
        server.handle_request()


def _encoded(answer: Mapping[str, Any]) -> bytes:
    try:
        return msgspec.json.encode(answer) + b"\n"
    except (TypeError, ValueError, OverflowError) as e:
        return _encoded({"bug": f"its result cannot be stored: {e}; expected JSON values"})
