"""Runs scripts on the harness's own machine, or in the namespaces of one of its processes (``nsenter``)."""

from __future__ import annotations

import os
import select
import subprocess
from collections.abc import Sequence

from harness.live.remote.port import RemoteError
from harness.live.remote.shell import Shell

CHUNK = 1 << 16
END_S = 2.0


class PipeStream:
    """The standard streams of a child process."""

    def __init__(self, command: Sequence[str]) -> None:
        self._child = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        assert self._child.stdin is not None
        assert self._child.stdout is not None
        self._in, self._out = self._child.stdin.fileno(), self._child.stdout.fileno()

    def write(self, data: bytes) -> None:
        while data:
            data = data[os.write(self._in, data) :]

    def read(self, timeout_s: float) -> bytes:
        if not select.select([self._out], [], [], timeout_s)[0]:
            raise TimeoutError
        return os.read(self._out, CHUNK)

    def close(self) -> None:
        assert self._child.stdin is not None
        assert self._child.stdout is not None
        self._child.stdin.close()
        try:
            self._child.wait(END_S)
        except subprocess.TimeoutExpired:
            self._child.kill()
            self._child.wait()
        self._child.stdout.close()


class LocalRemote(Shell):
    """The local machine. ``enter`` prefixes the shell (``nsenter -t PID -n``)."""

    def __init__(self, name: str, enter: Sequence[str] = ()) -> None:
        super().__init__(name, self._start)
        self._command = [*enter, "sh"]

    def _start(self) -> PipeStream:
        try:
            return PipeStream(self._command)
        except OSError as e:
            raise RemoteError(f"{self.name}: {' '.join(self._command)}: {e.strerror}") from e
