"""Names faults by what they do to a system, which is how the record of a failure says what it needs.

A kill is a ``kill`` whether a schedule, a step of the simulator or a message has set it off. A listed setting
that differs from its first value counts as a fault too, which has the name ``mode=mvcc`` and begins with the run.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import checkers.faults
from checkers.history import Op
from nemeses.crash_points import CRASH_AT, HOLD_AT, KILL, POWER_LOSS, SWEEP, SWEEP_HOLDS, SWEEP_POWER
from nemeses.fault import Fault
from nemeses.steps import recorded_steps
from splitbrain_io.english import listing

CRASH_POINT = "crash-point"
BY_VARIANT = ("disk", "resource")
"""The variants of these families have too little in common to be one type."""
OF_STEP_FAULTS = {
    **dict.fromkeys(("drop", "delay", "duplicate"), "link"),
    **dict.fromkeys(("crash-on-send", "crash-on-write"), KILL),
    **dict.fromkeys((CRASH_AT, SWEEP), CRASH_POINT),
    **dict.fromkeys((HOLD_AT, SWEEP_HOLDS), "hold"),
    SWEEP_POWER: POWER_LOSS,
    "isolate": "partition",
    "pause": "pause",
    "stall": "disk:slow",
    "shutdown": "restart",
}
OF_STEPS: dict[str, str] = {
    **dict.fromkeys(("cut", "cut-one-way"), "partition"),
    **dict.fromkeys(("hold", "repeat"), "link"),
    "run-without": "pause",
    "stall": "disk:slow",
    "kill": KILL,
    "power-loss": POWER_LOSS,
}
"""The other steps of ``step:rounds`` are no faults."""
NOUNS = {
    **{name: f"a {name.replace('-', ' ')}" for name in (KILL, POWER_LOSS, "partition", "pause", "restart")},
    CRASH_POINT: "a kill at a crash point",
    "second-failure": "a second failure",
    "hold": "a held thread",
    "recreate": "a recreated container",
    "lose-reply": "a lost response",
    "vanish": "a vanished node",
    "maintenance": "maintenance",
    "resource:slow-cpu": "a slow CPU",
    "resource:memory": "a memory limit",
    "upgrade": "an upgrade",
    "byzantine": "a Byzantine node",
    "disk:slow": "a slow disk",
    "disk:full": "a full disk",
    "membership": "a membership change",
}
"""Any other type is called a fault, as in ``a clock fault``."""


def types_in_words(types: Sequence[str]) -> str:
    """Name faults that occur together, as in ``a kill and a partition``."""
    return listing([NOUNS.get(name) or _plain_noun(name) for name in types]) or "no fault"


def alternatives_in_words(alternatives: Sequence[Sequence[str]]) -> str:
    """Name sets of faults of which any suffices, as in ``a kill, a power loss or a restart``."""
    words = [types_in_words(types) for types in alternatives]
    if any(len(types) > 1 for types in alternatives):
        return ", or ".join(words)
    return listing(words, len(words), last=" or ")


def _plain_noun(name: str) -> str:
    if is_setting(name):
        return f"the setting {name}"
    family, _, variant = name.partition(":")
    words = f"{variant} {family}".strip()
    return f"{'an' if words.startswith(tuple('aeio')) else 'a'} {words} fault"


def setting_in_words(name: str, value: Any) -> str:
    """Name a setting with its value, as in ``mode=wal`` or ``sync=false``."""
    return f"{name}={value if isinstance(value, str) else json.dumps(value, default=repr)}"


def is_setting(name: str) -> bool:
    return "=" in name


def changed_settings(listed: Mapping[str, Sequence[Any]], config: Mapping[str, Any]) -> list[str]:
    """Name those of a run's settings that differ from the first of their ``listed`` values."""
    first = {setting_in_words(name, values[0]) for name, values in listed.items()}
    stated = (setting_in_words(name, value) for name, value in config.items() if name in listed)
    return [setting for setting in stated if setting not in first]


def type_of(family: str, shape: str, parameters: Mapping[str, Any]) -> str:
    """Return the type of a fault; "" if it only sends requests, or consists of steps that have their own types."""
    if family == "request":
        return ""
    if family == "step":
        return POWER_LOSS if parameters.get("how") == POWER_LOSS else OF_STEP_FAULTS.get(shape, "")
    return f"{family}:{shape}" if family in BY_VARIANT else family


def types_in(schedule: Iterable[Fault]) -> list[str]:
    """Return the types of the faults that a schedule has."""
    names: set[str] = set()
    for fault in schedule:
        names.add(type_of(fault.family, fault.shape, fault.parameters))
        names.update(OF_STEPS.get(step.do, "") for step in fault.steps or ())
    return sorted(names - {""})


def beginnings(history: Iterable[Op]) -> Iterator[tuple[int, str]]:
    """Yield the time at which each fault of a run began, and its type."""
    for fault in checkers.faults.faults(history):
        is_unsprung_trap = fault.family == "step" and fault.evidence and not fault.acted
        if fault.start is None:
            continue
        name = type_of(fault.family, str(fault.detail.get("shape")), fault.detail)
        if name and not is_unsprung_trap:
            yield fault.since, name
        with suppress(ValueError):
            steps = [step for step in recorded_steps(fault.evidence) if step.do in OF_STEPS]
            yield from ((fault.since + 1_000 * step.at_us, OF_STEPS[step.do]) for step in steps)
