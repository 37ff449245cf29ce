"""The faults and events of liveness tests."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checkers.history import NEMESIS, Op
from tests.checkers.traces import MS, Event

NODES = ("n0", "n1", "n2")
OPTIONS = {"nodes": NODES, "may_fail": 1, "allowance_s": 1, "half_connected": True, "simulated": True}
TIMEOUT, REJECTED = "no answer in time", [11, "not now"]


def nemesis(at_ms: int, f: str, **value: Any) -> Op:
    return Op(-1, at_ms * MS, NEMESIS, "info", f, value=value)


def fault(
    family: str, targets: Sequence[str], start: int = 1000, stop: int = 6000, **detail: Any
) -> list[Op]:
    takes = ["honesty"] if family == "byzantine" else []
    return [
        nemesis(start, family, fault=start, phase="start", targets=list(targets), detail=detail, takes=takes),
        nemesis(stop, family, fault=start, phase="stop", targets=list(targets)),
    ]


def leads(node: str) -> Event:
    return (node, "role", {"role": "leader", "term": 1}, 100)


def uses(voters: str, index: int, at_ms: int, nodes: str = "n0 n1 n2") -> list[Event]:
    return [(node, "members", {"index": index, "voters": voters.split()}, at_ms) for node in nodes.split()]
