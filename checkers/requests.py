"""Finding the client operation behind an entry of a replicated log.

A trace names an entry by its identity, ``client:msg_id`` (nodes/README.md). The client of process 4 is ``c4``, and
its ``msg_id`` counts that process's operations from 1. So ``c4:12`` is process 4's 12th operation, and the history
has its key, its value and its outcome. A name may also have a label, and an offset of the numbers (``ClientName``).
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import msgspec

from checkers.formatting import seconds
from checkers.history import Op
from checkers.operations import Operation, operations
from checkers.result import Anomaly, Result

ENTRIES = "entries"
"""the field of an anomaly's ``data`` that lists the identities of the entries that it is about"""

SETUP_CLIENT = "c1000000000"
"""the client that sends the requests before the first operation; they are not in the history"""
OWN_CLIENTS = re.compile(r"c1\d{9}")
"""Splitbrain's own clients, whose requests are no operations of the history: those of the setup and the probe"""

_SUFFIX = {1: "st", 2: "nd", 3: "rd"}
_CLIENT = re.compile(r"c(\d+)|c(.*)~(\d+)([+-]\d+)")


class ClientName(NamedTuple):
    """The client of a process: ``c4``, or ``cLABEL~4+98`` if it has a label or its first ``msg_id`` is 99."""

    process: int
    label: str = ""
    offset: int = 0

    def __str__(self) -> str:
        is_plain = not self.label and not self.offset
        return f"c{self.process}" if is_plain else f"c{self.label}~{self.process}{self.offset:+}"

    @staticmethod
    def parse(client: str) -> ClientName | None:
        match = _CLIENT.fullmatch(client)
        return ClientName(int(match[1] or match[3]), match[2] or "", int(match[4] or 0)) if match else None


def plain_name(client: str) -> str:
    """Return a client's name without a label and an offset."""
    name = ClientName.parse(client) if "~" in client else None
    return client if name is None else f"c{name.process}"


def ordinal(n: int) -> str:
    """Format a number as an English ordinal: ``1st``, ``12th``, ``23rd``."""
    return f"{n}{'th' if n % 100 in (11, 12, 13) else _SUFFIX.get(n % 10, 'th')}"


def parse(identity: str) -> tuple[int, int] | None:
    """Parse an entry id such as ``c4:12`` into (process, 1-based operation number); None if it is no client's."""
    client, _, number = identity.rpartition(":")
    name = ClientName.parse(client)
    if name is None or OWN_CLIENTS.fullmatch(client) or not number.removeprefix("-").isdecimal():
        return None
    return name.process, int(number) - name.offset


def named(identity: str) -> str:
    """Describe a log entry id for a message, such as ``request c4:12``."""
    if not identity:
        return "no client request"
    return f"request {identity}" if parse(identity) else identity


def resolve(anomalies: Sequence[Anomaly], history: Sequence[Op]) -> list[Anomaly]:
    """Link anomalies about log entries to the client operations that created those entries.

    The operations are added to each anomaly's ``op_indexes`` and explanation. Entries without a matching operation
    are skipped. Raises MalformedHistoryError.
    """
    wanted = {i for anomaly in anomalies for i in anomaly.data.get(ENTRIES, ())}
    if not wanted or not history:
        return list(anomalies)
    known = _by_identity(operations(history), wanted)
    return [_with_operations(anomaly, known) for anomaly in anomalies]


def resolved(result: Result, history: Sequence[Op]) -> Result:
    """Return ``result`` with each anomaly linked to the client operations that created the log entries it names."""
    if not result.anomalies:
        return result
    return msgspec.structs.replace(result, anomalies=resolve(result.anomalies, history))


def _by_identity(found: Sequence[Operation], wanted: set[str]) -> dict[str, Operation]:
    counts: dict[int | str, int] = {}
    known: dict[str, Operation] = {}
    identities: dict[object, str] = {parse(str(identity)): identity for identity in sorted(wanted, key=str)}
    for operation in found:
        process = operation.invoke.process
        counts[process] = number = counts.get(process, 0) + 1
        if identity := identities.get((process, number)):
            known[identity] = operation
    return known


def _with_operations(anomaly: Anomaly, known: dict[str, Operation]) -> Anomaly:
    found = [(i, known[i]) for i in anomaly.data.get(ENTRIES, ()) if i in known]
    if not found:
        return anomaly
    text = ". ".join(_sentence(identity, operation) for identity, operation in found)
    indexes = sorted({*anomaly.op_indexes, *(index for _, o in found for index in o.indexes())})
    key = next((o.invoke.key for _, o in found if o.invoke.key is not None), None)
    return anomaly.continued(
        text,
        op_indexes=indexes,
        data=anomaly.data if key is None else {**anomaly.data, "key": key},
    )


_ENDS = {
    "ok": "and was told{by} at {end} that it succeeded",
    "fail": "and was told{by} at {end} that it failed",
    "info": "and never learned the outcome",
}


def _sentence(identity: str, operation: Operation) -> str:
    """Describe in one sentence which client operation created a log entry, when, and with what outcome."""
    invoke, done = operation.invoke, operation.completion
    other = done.node if done is not None and invoke.node and done.node != invoke.node else None
    end = _ENDS[operation.type].format(
        by=f" by {other}" if other else "", end=seconds(done.time) if done is not None else ""
    )
    sent = f"{'first ' if other else ''}sent it to {invoke.node}" if invoke.node else "invoked it"
    return f"Request {identity} is {deed(invoke)}: client {invoke.process} {sent} at {seconds(invoke.time)} {end}"


def _text(value: Any) -> str:
    if isinstance(value, msgspec.Raw):
        return bytes(value).decode()
    return json.dumps(value, ensure_ascii=False, sort_keys=True)


_DEEDS: dict[str, Callable[[Op], str]] = {
    "write": lambda op: f"the write of {_text(op.value)}{_key('to', op)}",
    "cas": lambda op: (
        f"the compare-and-set{_key('of', op)} from {_text(op.value[0])} to {_text(op.value[1])}"
    ),
    "txn": lambda op: f"the transaction {_text(op.value)}",
}


def deed(op: Op) -> str:
    """Describe an invocation as a noun phrase, with its key and value."""
    say = _DEEDS.get(op.f)
    if say is not None:
        return say(op)
    if op.value is None:
        return f"the {op.f}{_key('of', op)}"
    return f"the {op.f} of {_text(op.value)}{_key('at', op)}"


def _key(preposition: str, op: Op) -> str:
    return "" if op.key is None else f" {preposition} key {_text(op.key)}"
