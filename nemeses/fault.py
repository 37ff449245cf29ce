"""Faults as values: pure data, written to ``schedule.yaml`` and read back."""

from __future__ import annotations

from typing import Annotated, Any, TypeAlias

import msgspec

from nemeses.steps import CUE, Branch, Step

Milliseconds: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=86_400_000)]
Target: TypeAlias = str | tuple[str, ...]
"""a way to choose nodes (nemeses/targets.py), or their names"""
DISK_EVENT = "splitbrain_disk"
"""The kind of a trigger that waits for a third-party node's data directory, which the harness sees through FUSE."""
DISK_ERROR, RENAME = {"event": "error"}, {"event": "rename"}
"""its data if a write or a sync has failed, and if a file was renamed"""


class Trigger(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A condition that starts a fault: a trace event of type ``kind`` whose data matches ``where`` (docs/formats.md).

    The fault is injected ``delay_ms`` after the ``nth`` match, counting from the fault's ``start_ms``. It then lasts
    at least ``hold_ms``, even past its ``stop_ms``.
    """

    kind: str
    where: dict[str, Any] = {}
    nth: Annotated[int, msgspec.Meta(ge=1, le=1000)] = 1
    delay_ms: Milliseconds = 0
    hold_ms: Milliseconds = 0

    def matches(self, kind: str, data: dict[str, Any]) -> bool:
        """Return whether a trace event of this kind, with this data, is one that the trigger waits for."""
        return kind == self.kind and all(data.get(name) == value for name, value in self.where.items())


class Fault(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, kw_only=True):
    """One scheduled fault. Times are in milliseconds since the start of the run.

    Without a trigger, the fault is active from ``start_ms`` to ``stop_ms``; if injection is slow, healing is delayed
    to match.

    With a trigger, the fault is injected when the triggering event occurs within that window, and is recorded as
    "unfired" if no event occurs. It is healed at ``stop_ms`` or ``hold_ms`` after injection, whichever is later.

    If the event is the cue of a step (nemeses/steps.py), it is healed at the earlier of these times, and the target
    ``one`` is the step's node. After a ``DISK_EVENT``, that target is the node whose disk it was.

    A ``permanent`` fault is never healed. Its effect is verified at the time at which it would have been.

    A ``when_ready`` fault waits until the faults before it have healed, no node is still starting, and each driver
    of an application has succeeded again; on another real cluster, a write. The rest of the schedule moves
    with it.

    An ``after_write`` fault waits until a real cluster acknowledges a write despite the faults that are still active.
    Those last longer by that time, and the rest of the schedule moves with it.

    An ``until_write`` fault is healed only once a real cluster has acknowledged a write since a fault last began or
    ended. Later faults move with it only if they are ``when_ready``.
    """

    start_ms: Milliseconds
    stop_ms: Milliseconds
    family: str
    """the fault type, such as ``kill``"""
    shape: str
    """its variant, such as ``leader``"""
    target: Target
    """a list of nodes, or a way to choose them, such as ``one``"""
    parameters: dict[str, int | str] = {}
    """the variant's settings"""
    trigger: Trigger | None = None
    permanent: bool = False
    when_ready: bool = False
    after_write: bool = False
    until_write: bool = False
    steps: tuple[Step, ...] | None = None
    """for ``step:rounds``: the steps to take; None: the seed chooses them"""
    branches: tuple[Branch, ...] = ()
    """for ``step:rounds`` without steps: where other seeds take over"""

    @property
    def end_ms(self) -> int:
        """The latest time at which the fault is healed or, if it is permanent, its effect is verified."""
        if self.trigger is None:
            return self.stop_ms
        return self.stop_ms + self.trigger.delay_ms + (0 if self.cue else self.trigger.hold_ms)

    @property
    def waits_for_service(self) -> bool:
        """Whether the fault may delay the schedule until the system serves."""
        return self.when_ready or self.after_write or self.until_write

    @property
    def cue(self) -> str:
        """The name of the cue that the fault waits for, if any."""
        return str(self.trigger.where.get("name", "")) if self.trigger and self.trigger.kind == CUE else ""

    def __str__(self) -> str:
        where = self.target if isinstance(self.target, str) else ",".join(self.target)
        when = f" on {self.trigger.kind}" if self.trigger else ""
        when += (
            f" at {self.parameters['point']!r}"
            if self.shape in ("crash-at", "hold-at") and "point" in self.parameters
            else ""
        )
        span = f"from {self.start_ms}" if self.permanent else f"{self.start_ms}-{self.stop_ms}"
        return f"{span} ms {self.family}:{self.shape} {where}{when}"
