"""The guest's process 1: starts the runner and the inspector, reaps orphans, and ends the copy with the runner."""

from __future__ import annotations

import fcntl
import os
import resource
import socket
import struct
import sys
import traceback
from importlib import import_module

from harness.live import guest_kernel
from harness.vm.guest import host
from harness.vm.messages import Kind

SIOCSIFFLAGS, IFF_UP = 0x8914, 1
OPEN_FILES = 65536


def main() -> None:
    socket.sethostname("localhost")
    resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES, OPEN_FILES))
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    _start("inspector")
    runner = _start("runner")
    pid, status = os.wait()
    while pid != runner:
        pid, status = os.wait()
    host.send(Kind.ENDED, str(os.waitstatus_to_exitcode(status)).encode())
    guest_kernel.tell("exit")


def _start(module: str) -> int:
    if pid := os.fork():
        return pid
    status = 1
    try:
        import_module(f"{__package__}.{module}").main()
        status = 0
    except BaseException:  # noqa: BLE001 (the console shows it)
        traceback.print_exc()
        sys.stderr.flush()
    os._exit(status)
