"""Copies a container's log to its node's directory while it grows, so that the engine need not keep all of it."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from io import BytesIO
from pathlib import Path
from threading import RLock, Thread
from typing import Any

import urllib3.exceptions

from harness.live.containers.engine import TROUBLE
from harness.live.node_logs import Sizes

STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z) ")
PIECE_BYTES = 16384
"""The engine puts a ``STAMP`` before each line of a log, and before each further piece of a long line."""
ROTATION = {"max-size": "100m", "max-file": "3"}
"""the options of the engine's own log. The copy must not fall this far behind"""
LOCAL_ENGINE = "http+docker://localhost"
OVERLAP_S = 1
"""A reading begins this long before the last line that was copied, as two streams' stamps are not ordered."""
SAMPLE_NS = 1_000_000
"""Lines that are this close share an entry of the sizes."""


class LogCopy:
    """The copy of the logs of a node's containers, which span their restarts. All methods block.

    ``sizes`` gets the size that the copy has reached at each time.
    """

    def __init__(self, path: Path, sizes: Sizes) -> None:
        self._path = path
        self._sizes = sizes
        self._container = ""
        self._last_line = b""
        """the last line that was copied from that container, with its stamp"""
        self._lock = RLock()
        self._following: tuple[Any, Thread] | None = None

    def follow(self, container: Any) -> None:
        """Copy the lines of a running container as they come, until it stops or ``stop`` is called."""
        with self._lock:
            self.stop()
            if not container.attrs["Config"].get("Tty"):  # the Docker library would read it byte by byte
                self._start_following(container)

    def _start_following(self, container: Any) -> None:
        container.client.api.auth = _unpooled_if_following  # the library's only hook on a request's headers
        stream = container.logs(timestamps=True, stream=True, follow=True, since=self._since(container))

        def copy() -> None:
            with suppress(*TROUBLE, OSError, urllib3.exceptions.HTTPError):  # ``catch_up`` gets the rest
                self._append(container, _whole_lines(stream))

        thread = Thread(target=copy, daemon=True, name="splitbrain-log")
        self._following = stream, thread
        thread.start()

    def stop(self) -> None:
        with self._lock:
            if self._following is None:
                return
            (stream, thread), self._following = self._following, None
            with suppress(*TROUBLE, OSError, AttributeError):  # the stream has ended by itself
                stream.close()
            thread.join()

    def catch_up(self, container: Any) -> None:
        """Stop following, and copy all that the container has logged by now."""
        with self._lock:
            self.stop()
            self._append(container, BytesIO(container.logs(timestamps=True, since=self._since(container))))

    def _since(self, container: Any) -> int | None:
        if container.id != self._container:
            self._container, self._last_line = container.id, b""
        last_ns = _time_ns(self._last_line)
        return None if last_ns is None else last_ns // 10**9 - OVERLAP_S

    def _append(self, container: Any, lines: Iterable[bytes]) -> None:
        # The clock of another machine cannot be related to the run's.
        is_local = container.client.api.base_url == LOCAL_ENGINE
        epoch_ns = time.time_ns() - time.monotonic_ns()
        with self._path.open("ab", buffering=0) as log:
            for line, copied in _new_lines(lines, self._last_line):
                self._last_line, rest = line, line[copied:]
                stamp = STAMP.match(rest)
                text = rest[stamp.end() :] if stamp else rest
                log.write(STAMP.sub(b"", text) if len(text) > PIECE_BYTES else text)
                if is_local and (wall_ns := _time_ns(rest)):
                    self._note(wall_ns - epoch_ns, log.tell())

    def _note(self, time_ns: int, size: int) -> None:
        if self._sizes and time_ns - self._sizes[-1][0] < SAMPLE_NS:
            self._sizes[-1] = self._sizes[-1][0], size
        else:
            self._sizes.append((time_ns, size))


def _unpooled_if_following(request: Any) -> Any:
    """Keep a stream's connection out of the pool, where ``stop`` might close it under another request."""
    if "follow=1" in request.url:
        request.headers["Connection"] = "close"
    return request


def _whole_lines(pieces: Iterable[bytes]) -> Iterator[bytes]:
    line: list[bytes] = []
    for piece in pieces:
        line.append(piece)
        if piece.endswith(b"\n"):
            yield from BytesIO(b"".join(line))
            line.clear()


def _new_lines(lines: Iterable[bytes], last_line: bytes) -> Iterator[tuple[bytes, int]]:
    """Yield the lines after ``last_line``, each with the length that has been copied. That line may have grown.

    If the engine no longer has it, a later stamp ends the search for it.
    """
    lines = iter(lines)
    last_ns = _time_ns(last_line)
    for line in lines if last_line else ():
        if line.startswith(last_line):
            yield line, len(last_line)
            break
        if last_ns is not None and (_time_ns(line) or 0) > last_ns + OVERLAP_S * 10**9:
            yield line, 0
            break
    yield from ((line, 0) for line in lines)


def _time_ns(line: bytes) -> int | None:
    stamp = STAMP.match(line)
    return None if stamp is None else int(datetime.fromisoformat(stamp[1].decode()).timestamp() * 1e9)
