"""Copies of a running node, which a trial may give any event."""

from __future__ import annotations

import gc
from copy import deepcopy
from types import FunctionType

from nodes.raft.core import Raft

ENTRIES_MAX = 200
"""a node with a longer history costs too much to copy"""


def may_copy(core: Raft) -> bool:
    """A subclass is never copied, because it may share state with other objects."""
    return type(core) is Raft and core.log.last_index <= ENTRIES_MAX


def copy_of(core: Raft) -> Raft | None:
    """Return a copy that shares only what never changes; None if the core holds something that cannot be copied."""
    transfers = [progress.transfer for progress in core.followers.values() if progress.transfer]
    parts = gc.get_referents(core.snapshots.saving, *gc.get_referents(*transfers))
    views = [part for part in parts if type(part) is memoryview]
    shared = core.config, core.members, *core.log.slice(core.log.start), *views
    copies = {id(one): one for one in shared}
    try:
        trial = deepcopy(core, copies)
    except TypeError:
        return None
    # Functions are not copied, so a closure would act on the real node.
    functions = [part for part in gc.get_referents(*copies.values()) if type(part) is FunctionType]
    captured = gc.get_referents(*(cell for function in functions for cell in function.__closure__ or ()))
    return None if any(one is core for one in captured) else trial
