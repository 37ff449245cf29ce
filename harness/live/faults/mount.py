"""The process that serves one member's folder over FUSE.

Its arguments are FOLDER, LIMBO, SOURCE, WRITE_BACK_S and the pid of the harness. lazyfs.py forks it.

The mount covers FOLDER itself; this process accesses the underlying files through a descriptor opened before
mounting. LIMBO is a directory that holds deleted files until their deletion is durable (journal.py). The process
reads commands from stdin and replies on stdout:

| in | out |
|---|---|
| | `mounted`, whenever the folder has been mounted |
| `lose SEED MAY_TEAR` | `lost` and the losses as JSON; then the folder is mounted again |
| `drop` | the same, but only the pages of failed syncs are lost |
| `trouble JSON` | sets a `DiskTrouble`; then as `count` |
| `restart` | resets the count of syncs; then as `count` |
| `serving 1`, `serving 0` | says whether writes and syncs now count for `has_written`; then as `count` |
| `settled` | resets `has_written`; then as `count` |
| `count` | `counts` and `DiskCounts` as JSON |
| end of input | unmounts the folder and ends |

A single thread serves all FUSE requests, so this process would deadlock if it opened a file through the mount.
"""

from __future__ import annotations

import errno
import os
import resource
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from harness.live.faults.disk_errors import FaultyDisk
from harness.live.faults.disk_events import DiskEventWriter
from harness.live.faults.fuse import Session
from harness.live.faults.operations import Operations
from harness.live.faults.unsynced import Disk, Lost
from harness.planning.random_streams import Streams
from nemeses.fault import DISK_ERROR, RENAME
from nemeses.port import DiskTrouble

BUSY_S = 20.0
PINNED_S = 2.0
"""how long after an unmount the server waits for the kernel to end its session"""


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


class Mount:
    """The FUSE server of one folder. It remounts after each simulated power loss and exits when stdin closes."""

    def __init__(self, folder: Path, limbo: Path, source: str, write_back_s: float, harness: int) -> None:
        self._harness = harness
        self._folder = folder
        self._limbo = limbo
        self._source = source
        self._below = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._disk = Disk(f"/proc/self/fd/{self._below}", limbo, write_back_s)
        self._events = DiskEventWriter(folder.parent)
        self._faulty = FaultyDisk(self._disk, partial(self._events.write, DISK_ERROR))
        self._loss: Callable[[], Lost] | None = None
        """what happens between the present session and the next one; None: there is no next one"""
        self._ended = threading.Event()

    def serve(self) -> None:
        threading.Thread(target=self._listen, daemon=True).start()
        while True:
            self._loss = None
            self._serve_session()
            if self._loss is None:
                break
            lost = self._loss()
            say(f"lost {msgspec.json.encode(lost).decode()}")
        shutil.rmtree(self._limbo, ignore_errors=True)

    def _serve_session(self) -> None:
        """Mount the directory, and serve it until it is unmounted."""
        self._ended = threading.Event()
        try:
            session = Session(self._folder, self._source)
        except OSError as e:
            sys.stderr.write(f"{e}\n")
            os._exit(1)
        signal.signal(signal.SIGTERM, lambda *_: session.abort())
        say("mounted")
        on_rename = partial(self._events.write, RENAME)
        Operations(session, self._disk, self._faulty, self._harness, on_rename).serve()
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        session.close()
        self._ended.set()
        if self._loss is None:  # a SIGTERM from outside leaves the mount behind
            subprocess.run(["fusermount3", "-u", "-z", self._folder], capture_output=True, check=False)

    def _listen(self) -> None:
        for line in sys.stdin:
            self._obey(*line.split(maxsplit=1))
        self._loss = None
        self._unmount("-z")

    def _obey(self, command: str, argument: str = "") -> None:
        if command == "lose":
            seed, may_tear = map(int, argument.split())
            self._loss = partial(self._disk.lose, Streams(seed).stream("unsynced"), may_tear=bool(may_tear))
            self._unmount()
            return
        if command == "drop":
            self._loss = self._disk.drop_cache
            self._unmount()
            return
        if command == "trouble":
            self._faulty.set(msgspec.json.decode(argument, type=DiskTrouble))
        elif command == "restart":
            self._faulty.reset_syncs()
        elif command == "serving":
            self._faulty.is_serving = bool(int(argument))
        elif command == "settled":
            self._faulty.forget_writes()
        say(f"counts {msgspec.json.encode(self._faulty.counts()).decode()}")

    def _unmount(self, *how: str) -> None:
        """Unmount the folder, retrying for up to ``BUSY_S`` while it is busy."""
        deadline, ended = time.monotonic() + BUSY_S, self._ended
        while True:
            done = subprocess.run(
                ["fusermount3", "-u", *how, str(self._folder)], capture_output=True, text=True, check=False
            )
            if done.returncode == 0:
                break
            if time.monotonic() > deadline:
                sys.stderr.write(f"{self._folder}: {done.stderr.strip()}\n")
                os._exit(errno.EBUSY)
            time.sleep(0.01)
        # A mount namespace that was created meanwhile, as for a container, has a copy that keeps the session alive.
        if not ended.wait(PINNED_S):
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)


def main(arguments: list[str]) -> None:
    folder, limbo, source, write_back_s, harness = arguments
    os.setsid()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(
        resource.RLIMIT_NOFILE, (most, most)
    )  # each file that the kernel knows takes a descriptor
    Mount(Path(folder), Path(limbo), source, float(write_back_s), int(harness)).serve()
    os._exit(0)  # freeing the objects of the process that it was forked from would only copy their pages
