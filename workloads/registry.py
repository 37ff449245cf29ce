"""All workloads by name: this package's, and those of other packages.

Another package adds a workload with an entry point in the group ``splitbrain.workloads``. The entry point has the
workload's name and leads to a ``Workload`` (workloads/port.py). A name that ends with ``.py`` is the path of a file.
"""

from __future__ import annotations

from difflib import get_close_matches

from splitbrain_io.broken_plugins import loadable
from splitbrain_loader.plugins import entry_points
from workloads import (
    bank,
    broadcast,
    counters,
    drivers,
    echo,
    g_set,
    kafka,
    lease,
    list_append,
    locks,
    long_fork,
    lww_register,
    membership,
    mv_register,
    notes_tasks_locks,
    or_set,
    queue,
    register,
    rw_register,
    store,
    tasks,
    unique_ids,
    user_file,
)
from workloads.port import Workload

GROUP = "splitbrain.workloads"
WORKLOADS: dict[str, Workload] = {
    w.name: w
    for w in (
        register.WORKLOAD,
        store.WORKLOAD,
        list_append.WORKLOAD,
        rw_register.WORKLOAD,
        g_set.WORKLOAD,
        broadcast.WORKLOAD,
        unique_ids.WORKLOAD,
        echo.WORKLOAD,
        bank.WORKLOAD,
        counters.G_COUNTER,
        counters.PN_COUNTER,
        kafka.WORKLOAD,
        long_fork.WORKLOAD,
        or_set.WORKLOAD,
        or_set.NAMED_WORKLOAD,
        lww_register.WORKLOAD,
        mv_register.WORKLOAD,
        membership.WORKLOAD,
        queue.WORKLOAD,
        *locks.WORKLOADS,
        lease.WORKLOAD,
        tasks.WORKLOAD,
        notes_tasks_locks.WORKLOAD,
    )
}
ALIASES = {"lin-kv": "register", "list-append": "txn-list-append", "rw-register": "txn-rw-register"}
"""other name -> the workload's name here. ``lin-kv`` is Maelstrom's name, the others are Jepsen's"""


class UnknownNameError(ValueError):
    """There is no workload of that name. The message is one line, and suggests the nearest name."""


def names() -> list[str]:
    """List all workloads, this package's first, without aliases and broken plug-ins."""
    others = {e.name for e in entry_points(group=GROUP)} - WORKLOADS.keys()
    return [*WORKLOADS, *loadable(others, get)]


def get(name: str) -> Workload:
    """Return the workload of that name or alias. Raises UnknownNameError."""
    if name.endswith(".py"):
        return user_file.from_file(name)
    if name == drivers.NAME:  # it is not listed, because it needs a user's functions
        return drivers.WORKLOAD
    found = WORKLOADS.get(ALIASES.get(name, name))
    if found is not None:
        return found
    for entry in sorted(entry_points(group=GROUP, name=name), key=lambda e: e.value):
        try:
            loaded = entry.load()
        except Exception as e:
            raise ValueError(f"workload {name!r}: {entry.value} cannot be loaded: {e}") from e
        if not isinstance(loaded, Workload):
            raise ValueError(f"workload {name!r}: {entry.value} is not a Workload")  # noqa: TRY004  bad input
        return loaded
    known = [*names(), *ALIASES]
    near = get_close_matches(name, known, n=1, cutoff=0.4)
    hint = f"did you mean {near[0]!r}?" if near else f"expected one of {', '.join(known)}"
    raise UnknownNameError(f"unknown workload {name!r}: {hint}")
