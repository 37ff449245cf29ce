"""Limits the address space of a process. CPU time is limited by harness/live/members/throttle.py."""

from __future__ import annotations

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


def limit_own_memory(pid: int, headroom_kb: int | None) -> None:
    """Limit a local process of this user, if alive, to its size plus ``headroom_kb``; None lifts the limit."""
    import resource  # noqa: PLC0415  not on every system that can read a store

    limit = resource.RLIM_INFINITY
    try:
        if headroom_kb is not None:
            limit = psutil.Process(pid).memory_info().vms + (headroom_kb << 10)
        hard = resource.prlimit(pid, resource.RLIMIT_AS)[1]
        resource.prlimit(
            pid,
            resource.RLIMIT_AS,
            (limit if hard == -1 else min(limit, hard) if limit != -1 else hard, hard),
        )
    except (ProcessLookupError, psutil.NoSuchProcess):
        return
