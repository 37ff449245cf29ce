"""Non-blocking line I/O over pipes, terminals, files or sockets. If the reader stalls, excess lines are dropped."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Sequence

from nodes.lines import LineParser

OUTPUT_MAX = 64 << 20
"""while this many bytes of output wait until the other end reads them, further lines are lost, as on a network.
All peers and clients of a node share them, so several copies of the largest request must fit
"""
LINE_MAX = 32 << 20
"""longer lines of input are ignored"""
CHUNK = 1 << 18


class Channel:
    """Reads and writes lines on two file descriptors, without blocking.

    ``on_line`` gets each line that was read, without its newline. ``on_end`` is called once, at the end of input.
    ``before_flush`` is called before output is written. ``parse`` turns what was read into lines, if it is encoded.
    """

    def __init__(
        self,
        read_fd: int,
        write_fd: int,
        on_line: Callable[[bytes], None],
        on_end: Callable[[], None],
        before_flush: Callable[[], None],
        parse: Callable[[bytes], Sequence[bytes | None]] | None = None,
    ) -> None:
        self.dropped = 0
        """number of output lines that were lost because the other end did not read"""
        self._loop = asyncio.get_running_loop()
        self._read_fd = read_fd
        self._write_fd = write_fd
        self._on_line = on_line
        self._on_end = on_end
        self._before_flush = before_flush
        self._parse = parse or LineParser(LINE_MAX).feed
        self._out = bytearray()
        self._scheduled = False
        self._closed = False
        self._blocking = [(fd, os.get_blocking(fd)) for fd in dict.fromkeys((read_fd, write_fd))]
        for fd, _ in self._blocking:
            os.set_blocking(fd, False)
        try:
            self._loop.add_reader(read_fd, self._readable)
        except PermissionError:  # epoll rejects regular files, which are always readable
            self._loop.call_soon(self._read_file)

    def write(self, line: bytes) -> None:
        """Queue a newline-terminated line, to be written on the next event-loop iteration."""
        if self._closed or len(self._out) >= OUTPUT_MAX:
            self.dropped += 1
            return
        self._out += line
        if not self._scheduled:
            self._scheduled = True
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        """Write as much queued output as possible without blocking, and schedule the rest for later."""
        self._scheduled = False
        if self._closed:
            return
        if not self._write_some():
            self._end()
        elif self._out:
            self._scheduled = True
            self._loop.add_writer(self._write_fd, self._writable)

    def close(self) -> None:
        """Write as much queued output as possible without blocking, then restore the descriptors' original flags."""
        if self._closed:
            return
        self._closed = True
        self._write_some()
        self._loop.remove_reader(self._read_fd)
        self._loop.remove_writer(self._write_fd)
        for fd, blocking in self._blocking:
            os.set_blocking(fd, blocking)

    def _write_some(self) -> bool:
        """Write as much queued output as possible without blocking. Return False if the other end is closed."""
        if not self._out:
            return True
        self._before_flush()
        try:
            written = os.write(self._write_fd, self._out)
        except BlockingIOError:
            written = 0
        except OSError:
            return False
        del self._out[:written]
        return True

    def drain(self) -> None:
        """Read everything that is left in the pipe after its writer has exited."""
        while not self._closed and self._readable():
            pass

    def _writable(self) -> None:
        self._loop.remove_writer(self._write_fd)
        self.flush()

    def _read_file(self) -> None:
        self._readable()
        if not self._closed:
            self._loop.call_soon(self._read_file)

    def _readable(self) -> bool:
        """Read once, and pass on the complete lines. Returns whether there may be more to read at once."""
        try:
            data = os.read(self._read_fd, CHUNK)
        except BlockingIOError:
            return False
        except OSError:
            data = b""
        if not data:
            self._end()
            return False
        for line in self._parse(data):
            if self._closed:
                return False
            if line is not None:
                self._on_line(line)
        return True

    def _end(self) -> None:
        if not self._closed:
            self.close()
            self._on_end()
