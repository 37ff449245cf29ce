"""Takes root's Linux capabilities away from the calling thread and all that it starts, and gives them back.

The user stays root and keeps its access to files, because the interpreter and the checkout may be readable to nobody
else. Namespaces, mounts, packet filters, changes of owner and low ports fail as they do for an ordinary user.
"""

from __future__ import annotations

import ctypes
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager

DAC_OVERRIDE, SETPCAP, NET_ADMIN, SYS_ADMIN = 1, 8, 12, 21
VERSION_3 = 0x20080522
PR_SET_SECUREBITS, SECBIT_NOROOT = 28, 1
PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE = 47, 2

_libc = ctypes.CDLL(None, use_errno=True)


class _Sets(ctypes.Structure):
    _fields_ = [(name, ctypes.c_uint32) for name in ("effective", "permitted", "inheritable")]


def _call(function, *arguments) -> None:
    if function(*arguments):
        raise OSError(ctypes.get_errno(), f"{function.__name__}: {os.strerror(ctypes.get_errno())}")


def _prctl(*arguments: int) -> None:
    _call(_libc.prctl, *map(ctypes.c_ulong, (*arguments, 0, 0, 0)[:5]))


def _header():
    return (ctypes.c_uint32 * 2)(VERSION_3, 0)


def _sets():
    """Return the thread's capabilities: the low 32, and the high ones."""
    sets = (_Sets * 2)()
    _call(_libc.capget, _header(), sets)
    return sets


def _permitted(*capabilities: int) -> bool:
    if sys.platform != "linux" or os.geteuid() != 0:
        return False
    return all(_sets()[0].permitted >> capability & 1 for capability in capabilities)


def missing() -> str:
    """Return why a test cannot act as root here, or ""."""
    if os.geteuid() != 0:
        return "this user is not root"
    return "" if _permitted(NET_ADMIN, SYS_ADMIN) else "root lacks CAP_NET_ADMIN or CAP_SYS_ADMIN here"


def switch(*, privileged: bool) -> None:
    if not _permitted(DAC_OVERRIDE, SETPCAP):
        return
    low, high = sets = _sets()
    low.effective, high.effective = low.permitted, high.permitted
    low.inheritable = 0 if privileged else 1 << DAC_OVERRIDE
    _call(_libc.capset, _header(), sets)
    # Without this bit, every program that root starts would regain all capabilities.
    _prctl(PR_SET_SECUREBITS, 0 if privileged else SECBIT_NOROOT)
    if not privileged:
        _prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, DAC_OVERRIDE)
        low.effective, high.effective = 1 << DAC_OVERRIDE, 0
        _call(_libc.capset, _header(), sets)


@contextmanager
def accessing_files_as(user: int) -> Iterator[None]:
    """Give the calling thread a user's access to files.

    ``os.seteuid`` changes all threads, and glibc aborts if one cannot follow, such as one that a test without
    privileges has left.
    """
    before = _libc.setfsuid(user)
    try:
        yield
    finally:
        _libc.setfsuid(before)
