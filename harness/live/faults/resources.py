"""Limits the memory of processes. CPU time is limited by harness/live/members/throttle.py."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
lazy import resource

import psutil

from harness.live.remote.port import Remote, checked


def limit_memory(remote: Remote, pid: int, headroom_kb: int | None) -> None:
    """Limit the address space to its current size plus ``headroom_kb``; None lifts the limit. Raises RemoteError."""
    if headroom_kb is None:
        script = f"prlimit --pid {pid} --as=unlimited:"
    else:
        script = (
            f"size=$(awk '$1 == \"VmSize:\" {{print $2}}' /proc/{pid}/status) && "
            f"prlimit --pid {pid} --as=$(( (size + {headroom_kb}) * 1024 )):"
        )
    checked(remote, script, repeatable=True)


def with_descendants(pid: int) -> list[int]:
    """Return a local process and its descendants; nothing if it has exited."""
    try:
        return [pid, *(child.pid for child in psutil.Process(pid).children(recursive=True))]
    except psutil.NoSuchProcess:
        return []


def limit_own_memory(pids: Iterable[int], headroom_kb: int | None, *, only_data: bool = False) -> None:
    """Limit local processes, each to its size plus ``headroom_kb``; None lifts the limit.

    ``only_data`` limits writable memory instead of the address space, which threads and many runtimes reserve long
    before they use it.
    """
    kind = resource.RLIMIT_DATA if only_data else resource.RLIMIT_AS
    for pid in pids:
        # It may have exited, or belong to another user.
        with suppress(ProcessLookupError, PermissionError, psutil.Error):
            hard = resource.prlimit(pid, kind)[1]
            soft = hard
            if headroom_kb is not None:
                size = psutil.Process(pid).memory_info()
                wanted = (size.data if only_data else size.vms) + (headroom_kb << 10)
                soft = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
            resource.prlimit(pid, kind, (soft, hard))
