"""The typed form of an anomaly's evidence, through which the harness reads ``Anomaly.data``."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import msgspec


class Part(msgspec.Struct):
    """A transaction of a cycle, as checkers/txn/descriptions.py stores it.

    ``edge`` is the kind of its dependency with the next one: ww, wr, rw, process or realtime.
    """

    txn: str = ""
    edge: str = ""
    who: str = ""
    when: str = ""
    micro: str = ""
    key: Any = None
    why: str = ""
    ops: list[int] = []
    reader: int | None = None  # an operation outside the cycle whose read reveals the dependency


class Facts(msgspec.Struct, frozen=True):
    """What any checker may say about an anomaly. Operations are given by their history indexes."""

    kind: str = ""  # a subtype
    key: Any = None
    node: str = ""  # the suspect
    nodes: list[str] = []
    assumption: str = ""  # the declaration under which it would be no anomaly
    since_ns: int | None = None
    until_ns: int | None = None

    # Wrong responses
    op: int | None = None  # the wrong one
    model: str = ""
    impossible: list[int] = []  # the operations that cannot be ordered
    first_impossible: int | None = None
    element: Any = None
    had: list[str] = []  # the nodes that still have a lost element
    txns: list[list[int]] = []
    cycle: list[Part] = []
    leaders: list[str] = []  # if given, the cited events are only context

    # Violations in the trace
    invariant: str = ""
    term: int | None = None
    member: Any = None
    entries: list[Any] | None = None  # ids of log entries
    traceback: list[str] = []
    what: str = ""  # what another version cannot decode; with its tag and field
    tag: str = ""
    field: str = ""

    # Failed assertions
    assertion: str | None = None  # its source
    undated: bool | None = None  # whether the damage may be much older than the failure
    seen_ns: int | None = None

    # Outages (checkers/liveness/outages.py)
    requests: str = "requests"
    groups: list[str] = []
    quorum: list[str] = []
    down: list[str] = []
    absent: list[str] = []
    healthy_since_ns: int | None = None
    allowance_ns: int = 0
    successor: str = ""
    error: str = ""  # the last one

    # Crashes
    cause: str = ""  # the same for one bug in every run (checkers/runs/crash_causes.py)
    exception: str = ""
    exit: str = ""  # why a process ended
    signal: str = ""  # the fatal one, such as SIGSEGV
    line: str = ""  # the panic, failed assertion or exception in the node's log

    # Rules that apply during a fault
    fault: int | None = None  # its number

    # Operations that are no part of the proof, but may explain it; the most telling first
    earlier: list[int] = []

    wrong_keys: list[str] = []  # the wrong entries of a response that is a map


def facts_in(data: Mapping[str, Any]) -> Facts:
    """Convert an anomaly's ``data``. A field of another name or type is the checker's own, and is left out."""
    known = {}
    for name in data.keys() & Facts.__struct_fields__:
        with suppress(msgspec.ValidationError):
            known[name] = getattr(msgspec.convert({name: data[name]}, Facts), name)
    return Facts(**known)
