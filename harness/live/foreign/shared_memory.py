"""Private System V IPC and a private /dev/shm for a member that runs as a process.

A killed database leaves its shared memory behind. In namespaces of the member's own that memory outlives kills, as on
a real machine, and the kernel frees it when the namespaces end. So the harness never has to delete anything.
"""

from __future__ import annotations

import ctypes
import os
import threading
from collections.abc import Iterable
from pathlib import Path

from harness.live.faults.lazyfs import mounts

CLONE_NEWNS, CLONE_NEWIPC = 0x20000, 0x8000000
MS_NOSUID, MS_NODEV, MS_REC, MS_SLAVE = 0x2, 0x4, 0x4000, 0x80000
MNT_DETACH = 2
SHM = Path("/dev/shm")  # noqa: S108 - a mount point

_libc = ctypes.CDLL(None, use_errno=True)


class SharedMemory:
    """The IPC and mount namespaces of the member whose data are in ``folder``. Without root there are none."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._namespaces: list[int] = []

    def open(self, command: Iterable[str]) -> None:
        """Create the namespaces unless they exist. A member with files in the machine's /dev/shm keeps that one."""
        if self._namespaces:
            return
        needed = any(str(SHM) in str(word) for word in (self._folder.resolve(), Path.cwd(), *command))
        # in a thread of its own, so that the caller stays in its namespaces
        thread = threading.Thread(target=self._create, kwargs={"shm": not needed})
        thread.start()
        thread.join()

    def enter(self) -> None:
        """Move the calling child into the namespaces, between fork and exec."""
        here = Path.cwd()
        for namespace in self._namespaces:
            _libc.setns(namespace, 0)
        os.chdir(here)

    def close(self) -> None:
        """Let the namespaces end with their last process. Until then they keep the member's folder mounted."""
        while self._namespaces:
            os.close(self._namespaces.pop())

    def _create(self, *, shm: bool) -> None:
        if _libc.unshare(CLONE_NEWIPC):
            return
        self._hold("ipc")
        # as a slave, the namespace passes none of the following changes on to the machine
        if not shm or _libc.unshare(CLONE_NEWNS) or _libc.mount(None, b"/", None, MS_REC | MS_SLAVE, None):
            return
        own = self._folder.resolve()
        for folder, _ in mounts():
            if folder != own:  # a copy of another member's mount would keep that member from losing power
                _libc.umount2(bytes(folder), MNT_DETACH)
        if not _libc.mount(b"tmpfs", bytes(SHM), b"tmpfs", MS_NOSUID | MS_NODEV, None):
            self._hold("mnt")

    def _hold(self, kind: str) -> None:
        self._namespaces.append(os.open(f"/proc/thread-self/ns/{kind}", os.O_RDONLY | os.O_CLOEXEC))
