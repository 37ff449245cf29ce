"""Forwards the socket of a remote Docker engine (an ``ssh://`` URL) to a local socket by running ssh(1).

The user's ssh configuration applies, except that ssh never prompts and always rejects unknown host keys. All traffic
shares one connection, which is re-established if it drops. The ssh session ends when its stdin closes, so it cannot
outlive the harness.
"""

from __future__ import annotations

import subprocess
import threading
import time
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from harness.errors import UsageError, as_usage_error
from harness.live.members.last_words import last_line

SOCKET = "/var/run/docker.sock"
"""the engine's socket on the other machine, if the address names no path"""
OPTIONS = {
    "BatchMode": "yes",
    "StrictHostKeyChecking": "yes",
    "ExitOnForwardFailure": "yes",
    "ControlPath": "none",
    "StreamLocalBindUnlink": "yes",
    "ConnectTimeout": "10",
    "ServerAliveInterval": "2",
    "ServerAliveCountMax": "3",
}
LOGIN_S = 30.0
POLL_S = 0.01
PAUSE_S = 0.5
END_S = 5.0


def _host(there: SplitResult) -> str:
    """Return the URL's host in its own case: ssh_config(5) is case-sensitive, but ``.hostname`` lowercases."""
    return there.netloc.rpartition("@")[2].removesuffix(f":{there.port}").strip("[]")


class Forward:
    """An SSH tunnel from the Unix socket ``path`` in ``folder`` to a remote Docker socket. Raises UsageError."""

    def __init__(self, url: str, folder: Path) -> None:
        self.path = folder / "engine"
        self._log = folder / "ssh.log"
        there = urlsplit(url)
        self._socket = there.path.rstrip("/") or SOCKET
        with as_usage_error(ValueError, f"docker: {url}: "):
            port = there.port
        self._command = [
            *("ssh", "-T", *(f"-o{name}={value}" for name, value in OPTIONS.items())),
            *("-L", f"{self.path}:{self._socket}"),
            *(["-l", there.username] if there.username else []),
            *(["-p", str(port)] if port else []),
            *("--", _host(there), "cat"),
        ]
        self._closed = threading.Event()
        self._process = self._begun()
        deadline = time.monotonic() + LOGIN_S
        while not self.path.exists():
            if self._process.poll() is not None or time.monotonic() > deadline:
                self._end()
                raise UsageError(
                    f"docker: cannot reach the engine at {url}: {last_line(self._log) or 'no response'}"
                )
            time.sleep(POLL_S)
        self._thread = threading.Thread(target=self._keep, daemon=True, name="splitbrain-forward")
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._end()
        self._thread.join(END_S)

    def trouble(self) -> str:
        """Return an error message based on ssh's last log line, or "" if it logged nothing."""
        said = last_line(self._log)
        return f"cannot open {self._socket} on the remote host: {said}" if said else ""

    def _begun(self) -> subprocess.Popen[bytes]:
        with self._log.open("ab") as log:
            try:
                return subprocess.Popen(
                    self._command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=log
                )
            except OSError as e:
                raise UsageError(f"docker: cannot run ssh to reach the ssh:// engine: {e.strerror}") from e

    def _keep(self) -> None:
        while True:
            self._process.wait()
            if self._closed.wait(PAUSE_S):
                return
            self._process = self._begun()
            if self._closed.is_set():
                self._end()

    def _end(self) -> None:
        process = self._process
        process.terminate()
        process.wait()
        if process.stdin is not None:
            process.stdin.close()
