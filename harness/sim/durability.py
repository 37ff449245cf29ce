"""Checks a ``durable`` declaration by trial restarts.

When a step tells of the value, a new core starts from the records that are certain to be on disk as that message
leaves. It must have the value. A restart costs as much as its log is long, so trials have a budget. Those that are
most likely to fail may exceed it: if the message does not wait for a write of the value, or after a rare write.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from itertools import zip_longest
from typing import Any, NamedTuple

from harness.sim.host_view import HostView
from nodes.declarations import Declaration
from nodes.invariants.declared import Step, copied, shown
from nodes.kernel import Persist, Reply, Send

FIRST_RECORDS, RECORDS_PER_STEP = 30, 0.05
"""the budget: how many records the trials of a run may replay at first, and for each step"""
OVERDRAFT_RECORDS = 2_000
"""how far it may be exceeded"""
RARE_MAX = 3
"""how many of a run's writes are rare, for each class of record and of the message that caused it"""


class _Write(NamedTuple):
    token: int
    sync: bool
    records: Sequence[Any]
    step: Step


class _Process:
    """What is known of one node since its start."""

    def __init__(self, core: Any, step: Step) -> None:
        self.core = core
        self.count = 0
        self.unsynced: list[_Write] = []
        """how many writes it has made, and the last of them, which a power loss could undo"""
        self.last_write = step
        self.has_rare_write = False
        """since the latest trial"""
        self.tried = -1
        self.recovered: Any = None
        """after how many writes the latest trial started, and the value that it had"""

    def surviving(self, after: int | None) -> int:
        """Return how many of the unsynced writes are durable when a message leaves that waits for ``after``."""
        awaited = (
            n for n, write in enumerate(self.unsynced, 1) if write.sync and write.token <= (after or 0)
        )
        return max(awaited, default=0)


class Durable:
    """Compares a value with that after a restart. A new value that is not yet synced is a near miss."""

    def __init__(self, declaration: Declaration, hosts: Mapping[str, HostView]) -> None:
        self.declaration = declaration
        self._hosts = hosts
        self._processes: dict[str, _Process] = {}
        self._kinds: Counter[tuple[type, type]] = Counter()
        self._budget: float = FIRST_RECORDS

    def follow(self, core: Any, step: Step) -> bool:
        """Check a step, and return whether it is a near miss. The value is read only where it matters."""
        self._budget += RECORDS_PER_STEP
        process = self._processes.get(step.node)
        if process is None or process.core is not core:
            process = self._processes[step.node] = _Process(core, step)
        writes, telling = self._effects(step)
        if not writes and telling is None:
            return False
        del process.unsynced[: len(process.unsynced) - len(self._hosts[step.node].log.unsynced)]
        if writes:
            process.unsynced += writes
            process.count += len(writes)
            process.last_write = step
            process.has_rare_write |= self._count_kinds(writes)
        value = self.declaration.read(core) if self._budget > -OVERDRAFT_RECORDS else None
        if value is None:
            return False
        is_new = value != process.recovered
        if telling is not None:
            self._check_told(process, value, telling, step)
        return bool(writes and is_new)

    def _count_kinds(self, writes: list[_Write]) -> bool:
        """Count the writes of a step, and return whether one is rare."""
        event = writes[0].step.event
        cause = type(getattr(event, "message", event))
        is_rare = False
        for kind in {(cause, type(record)) for write in writes for record in write.records}:
            self._kinds[kind] += 1
            is_rare |= self._kinds[kind] <= RARE_MAX
        return is_rare

    def _effects(self, step: Step) -> tuple[list[_Write], Send | Reply | None]:
        """Return a step's writes, and the first message to leave among those that tell of its final value."""
        told_by = self.declaration.told_by
        writes = []
        telling = None
        for effect in self._hosts[step.node].effects:
            kind = type(effect)
            if kind is Persist:
                writes.append(_Write(effect.token, effect.sync, effect.records, step))
                if type(step.event) is list:  # an earlier event of a batch may have told of an earlier value
                    telling = None
            elif (kind is Send or kind is Reply) and (not told_by or _name(effect) in told_by):
                is_sooner = telling is None or (effect.after or 0) < (telling.after or 0)
                if is_sooner and not _is_error(effect):
                    telling = effect
        return writes, telling

    def _check_told(self, process: _Process, value: Any, telling: Send | Reply, step: Step) -> None:
        surviving = process.surviving(telling.after) if process.unsynced else 0
        lost = process.unsynced[surviving:]
        count = process.count - len(lost)
        is_known = value == process.recovered
        if is_known and count == process.tried:
            return
        is_suspect = bool(lost) and not is_known
        if self._budget <= 0 and not (is_suspect or process.has_rare_write):
            return
        process.has_rare_write &= bool(lost)
        process.tried = count
        process.recovered = self._after_restart(step, surviving)
        if value == process.recovered or (loss := _loss(value, process.recovered)) is None:
            return
        copied(value)  # raises if such values cannot be compared
        if lost:
            cause = f"it did not wait for a sync of what it wrote when {lost[0].step}"
        else:
            cause = f"its log was synced, and unchanged since {process.last_write}"
        raise AssertionError(
            f"{self.declaration.name}{loss} after a power loss, although the node sent {_name(telling)} "
            f"when {step}; {cause}"
        )

    def _after_restart(self, step: Step, surviving: int) -> Any:
        host = self._hosts[step.node]
        records = host.records(surviving)
        self._budget -= 1 + len(records)
        try:
            core = host.restarted(records)
        except Exception as e:  # noqa: BLE001  a host would crash on any
            raise AssertionError(f"a restart after {step} would raise {type(e).__name__}: {e}") from None
        return self.declaration.read(core)


def _name(effect: Send | Reply) -> str:
    return type(effect.message if isinstance(effect, Send) else effect).__name__


def _is_error(effect: Send | Reply) -> bool:
    return isinstance(effect, Reply) and effect.body.get("type") == "error"


def _loss(told: Any, recovered: Any) -> str | None:
    """Say which part of a value is not recovered, as the words that follow its name; None if all of it is."""
    if type(told) is type(recovered) is int and recovered >= told:
        return None
    if isinstance(told, AbstractSet) and isinstance(recovered, AbstractSet):
        return None if told <= recovered else f" would lose {shown(told - recovered)}"
    pairs: Any
    if isinstance(told, Mapping) and isinstance(recovered, Mapping):
        pairs = ((key, (item, recovered.get(key))) for key, item in told.items())
    elif isinstance(told, list | tuple) and isinstance(recovered, list | tuple):
        pairs = enumerate(zip_longest(told, recovered))
    else:
        return f" would go from {shown(told)} to {shown(recovered)}"
    for key, (old, new) in pairs:
        if old != new:
            return f"[{shown(key)}] would go from {shown(old)} to {shown(new)}"
    return None
