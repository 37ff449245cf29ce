"""A POSIX shell that stays open on another machine: it runs scripts and returns their output and exit status.

Reusing one shell avoids the tens of milliseconds needed to start a process or channel per command. Scripts share no
state: each runs in a subshell with empty standard input.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from harness.live.remote.port import SECONDS, Channel, Done, UnknownOutcomeError

CHUNK = 1 << 16
SEND_S = 10.0


class Stream(Protocol):
    """The standard streams of a running ``sh``. ``read`` returns b"" at the end; raises TimeoutError and OSError."""

    def write(self, data: bytes) -> None: ...
    def read(self, timeout_s: float) -> bytes: ...
    def close(self) -> None: ...


class ChannelStream:
    """The streams of an ``sh`` on another machine, over a channel."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    def write(self, data: bytes) -> None:
        self._channel.settimeout(SEND_S)
        self._channel.sendall(data)

    def read(self, timeout_s: float) -> bytes:
        self._channel.settimeout(max(timeout_s, 0.001))
        return self._channel.recv(CHUNK)

    def close(self) -> None:
        self._channel.close()


class Shell:
    """An open shell. ``connect`` starts it, or raises RemoteError. It runs one script at a time; callers queue."""

    def __init__(self, name: str, connect: Callable[[], Stream]) -> None:
        self.name = name
        self._connect = connect
        self._stream: Stream | None = None
        self._lock = threading.Lock()

    def run(self, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
        """Run a script as ``Remote.run`` describes."""
        with self._lock:
            fresh = self._stream is None
            try:
                return self._run(script, timeout_s)
            except UnknownOutcomeError:
                if not repeatable or fresh:
                    raise
            return self._run(script, timeout_s)

    def close(self) -> None:
        with self._lock:
            self._drop()

    def _run(self, script: str, timeout_s: float) -> Done:
        deadline = time.monotonic() + timeout_s
        if self._stream is None:
            self._stream = self._connect()
        # Delimit the output with a random marker that cannot occur in it.
        word = f"splitbrain-{secrets.token_hex(12)}"
        lines = f"echo {word}\n(\n{script}\n) </dev/null 2>&1\nprintf '\\n%s %d\\n' {word} $?\n"
        try:
            self._stream.write(lines.encode())
            return self._answer(self._stream, word.encode(), deadline)
        except TimeoutError:
            self._drop()
            raise UnknownOutcomeError(f"{self.name}: no response within {timeout_s:g} s") from None
        except OSError as e:
            self._drop()
            raise UnknownOutcomeError(f"{self.name}: the connection was lost: {e.strerror or e}") from e

    def _answer(self, stream: Stream, word: bytes, deadline: float) -> Done:
        got = bytearray()
        while True:
            at = got.find(b"\n" + word + b" ")
            if at >= 0:
                end = got.find(b"\n", at + 1)
                if end >= 0:
                    # Skip anything that the login profile printed before the opening marker.
                    start = got.index(word + b"\n") + len(word) + 1
                    return Done(int(got[at + len(word) + 2 : end]), bytes(got[start:at]))
            data = stream.read(max(deadline - time.monotonic(), 0.0))
            if not data:
                raise OSError("closed by the remote host")
            got += data

    def _drop(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            with suppress(OSError):
                stream.close()
