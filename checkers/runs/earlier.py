"""Backward compatibility for histories and traces recorded by older versions.

Their faults lack three fields: ``bit`` (the fault had an effect), ``takes`` (the capabilities that its targets lose)
and ``needs`` (the capabilities that they need for it to be observable). This module derives them for the nine fault
types that existed then, so old records keep their verdicts. Do not add new types: they record these fields themselves
(docs/formats.md).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from checkers.history import Op

State = dict[str, Any]
"""what was observed on one node, or what was requested"""


def _number(value: Any) -> int:
    return value if type(value) is int else 0


def _counted(field: str) -> Callable[[State, State], bool]:
    """Return a predicate that is true if any of the per-link message counts in ``evidence[field]`` is positive."""

    def took_effect(evidence: State, detail: State) -> bool:  # noqa: ARG001  all predicates share one signature
        counts = evidence.get(field)
        return isinstance(counts, dict) and any(_number(n) > 0 for n in counts.values())

    return took_effect


def _node(test: Callable[[State, State], bool]) -> Callable[[State, State], bool]:
    """Return a predicate that is true if ``test`` holds for at least one node in ``evidence["nodes"]``."""

    def took_effect(evidence: State, detail: State) -> bool:
        nodes = evidence.get("nodes")
        return isinstance(nodes, dict) and any(
            isinstance(s, dict) and test(s, detail) for s in nodes.values()
        )

    return took_effect


def _died(state: State, detail: State) -> bool:  # noqa: ARG001  all predicates share one signature
    down = state.get("up") is False and type(state.get("exit_status")) is int
    before, after = state.get("incarnation_before"), state.get("incarnation_after")
    return state.get("was_up") is True and (down or _number(after) > _number(before))


def _stalled(state: State, detail: State) -> bool:  # noqa: ARG001  all predicates share one signature
    return state.get("paused") is True and _number(state.get("stalled")) > 0


def _clock_moved(state: State, detail: State) -> bool:
    """Return whether the clock's offset or rate changed by at least a thousandth of the requested change.

    If no requested change is recorded, any change counts.
    """
    for reading in ("offset_ns", "rate_ppm"):
        after, before = state.get(reading), state.get(f"{reading}_before")
        if type(after) is not int or type(before) is not int or after == before:
            continue
        asked = detail.get(reading)
        if asked is None and detail.get("rate_ppm" if reading == "offset_ns" else "offset_ns"):
            continue  # the fault targeted only the other clock property (offset or rate)
        if abs(after - before) * 1000 >= abs(_number(asked)) and asked != 0:
            return True
    return False


def _disk_failed(state: State, detail: State) -> bool:
    """Return whether a disk fault had an effect: the node restarted on damaged data, a disk access was rejected, or
    syncs slowed down by at least half of the requested delay.
    """
    if "damaged" in state:
        before, after = state.get("incarnation_before"), state.get("incarnation_after")
        return (
            state.get("was_up") is True and _number(state["damaged"]) > 0 and _number(after) > _number(before)
        )
    delay_us = _number(detail.get("delay_us"))
    if not delay_us:
        return _number(state.get("refused")) > 0
    longer = _number(state.get("sync_us")) - _number(state.get("sync_us_before"))
    return _number(state.get("syncs")) > 0 and 2 * longer >= delay_us


def _starved(state: State, detail: State) -> bool:
    """Return whether the node died, or was throttled with work pending (at all, if pending work is unrecorded)."""
    if "throttled_ns" in state:
        return _number(state["throttled_ns"]) > 0 and state.get("waited") != 0
    return _died(state, detail)


EVIDENCE: dict[str, Callable[[State, State], bool]] = {
    "partition": _counted("refused"),
    "link": _counted("altered"),
    "kill": _node(_died),
    "power-loss": _node(_died),
    "pause": _node(_stalled),
    "clock": _node(_clock_moved),
    "disk": _node(_disk_failed),
    "resource": _node(_starved),
    "byzantine": _node(lambda state, _: _number(state.get("lies")) > 0),
}
"""fault type -> whether the evidence and the requested parameters show that the fault had an effect"""

IDLE = {"partition": "no messages were sent over the links that were cut"}
"""fault type -> the explanation given if such a fault had no effect"""

TAKES = {
    "partition": "messages",
    "link": "timely messages",
    "kill": "life",
    "power-loss": "life",
    "pause": "motion",
    "clock": "the clock",
    "disk": "perhaps life",
    "resource": "perhaps life",
    "byzantine": "honesty",
}
"""fault type -> what such a fault takes away from its targets while it is active (checkers/faults.py)"""

_SPOKEN_TO = ("life", "motion", "messages")
NEEDS: dict[str, tuple[str, ...]] = {
    "partition": _SPOKEN_TO,
    "link": _SPOKEN_TO,
    "kill": ("life", "perhaps life"),
    "power-loss": ("life", "perhaps life"),
    "pause": _SPOKEN_TO,
    "clock": ("life", "perhaps life", "motion", "the clock"),
    "disk": _SPOKEN_TO,
    "resource": _SPOKEN_TO,
    "byzantine": (*_SPOKEN_TO, "perhaps life", "honesty"),
}
"""fault type -> what the targets must have for the effect of such a fault to be seen"""


def took_effect(family: str, evidence: State, detail: State) -> bool:
    """Infer from its measurements whether a fault had an effect, for old records that do not state this."""
    judge = EVIDENCE.get(family)
    return judge is not None and judge(evidence, detail)


def upgrade_fault(family: str, ops: Mapping[str, Op]) -> dict[str, Op]:
    """Return a fault's ops, by phase, with the fields that old records lack."""
    upgraded = dict(ops)
    if family not in EVIDENCE:
        return upgraded
    detail = {}
    if (start := ops.get("start")) is not None:
        detail = _mapping(start.value.get("detail"))
        usual = {"takes": [TAKES[family]], "needs": list(NEEDS[family])}
        if missing := {
            name: usual[name] for name in usual if not isinstance(start.value.get(name), list | tuple)
        }:
            upgraded["start"] = replace(start, value={**start.value, **missing})
    for phase, op in ops.items():
        evidence = _mapping(op.value.get("evidence"))
        if phase != "start" and evidence and "bit" not in evidence:
            summary = {"bit": took_effect(family, evidence, detail), "idle": IDLE.get(family, "")}
            upgraded[phase] = replace(op, value={**op.value, "evidence": evidence | summary})
    return upgraded


def _mapping(value: Any) -> State:
    return value if isinstance(value, dict) else {}


READINESS = frozenset({"receiving", "snapshot"})
"""kinds of trace events, besides ``started``, from which readiness followed before nodes reported it"""


def readiness(kind: str, data: State) -> State:
    """Return the data of the ``ready`` event that such an event implies, or {}."""
    if kind == "started" and data.get("damaged"):
        return {"ready": False, "part": "state", "needs": next(iter(data.get("log_after") or ()), None)}
    if kind == "snapshot":
        return {"ready": True, "part": "state"}
    return {"progress": data.get("pieces")} if kind == "receiving" else {}


SUPERVISED = 1_000_000
"""Until exits were marked as ``supervised``, such systems had this value of the option ``panics_max``."""


def exit_status(data: State) -> int | None:
    """Return the exit status of a ``panic`` event that has it only in its text."""
    status = re.match(r"exited with status (-?\d{1,3})\b", str(data.get("why", "")))
    return int(status[1]) if status else None
