"""Formatting of transactional anomalies, as text and as data for the diagrams in the HTML report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

from checkers.formatting import moment, seconds, who
from checkers.micro_ops import micro_ops as micro_ops_of
from checkers.micro_ops import outcome
from checkers.operations import Operation
from checkers.result import Anomaly
from checkers.txn.cycles import Cycle
from checkers.txn.graph import CLASS_NAMES, PROCESS, RT
from checkers.txn.isolation import NO_SKEW, NON_REPEATABLE
from checkers.txn.kinds import Edge
from checkers.txn.micro import Micro, indexes

SHOWN_MAX = 6
"""how many elements of a list are shown, from its end"""
PLACES_MAX = 3
"""how many of the list's earlier elements are shown, if an explanation is about them"""
MICRO_MAX = 8
"""how many micro-operations of a transaction are shown"""


def shown(elements: Sequence[Any], *about: Any) -> str:
    """Format a list's last few elements, and those in ``about`` with their neighbours: ``[7 1 8 … 4 5]``."""
    first = max(0, len(elements) - SHOWN_MAX)
    places = [at for at, e in enumerate(elements[:first]) if e in about][:PLACES_MAX]
    kept = sorted({i for at in places for i in (at - 1, at, at + 1) if 0 <= i < first})
    words, last = [], -1
    for at in (*kept, *range(first, len(elements))):
        words += ["…"] * (at > last + 1) + [text(elements[at])]
        last = at
    return f"[{' '.join(words)}]"


def text(value: Any) -> str:
    """Format a key, an element or a register's value."""
    if value is None:
        return "null"
    return shown(value) if isinstance(value, list) else str(value)


def named(key: Any) -> str:
    """Return ``key x``, or "the object" in a history without keys."""
    return "the object" if key is None else f"key {text(key)}"


def micro_ops(operation: Operation) -> str:
    """Format a transaction's steps, such as ``append x 1, r y [2]``. Reads show their results if it succeeded."""
    done, invoke = operation.completion, operation.invoke
    did = outcome(invoke, done) if done is not None and done.type == "ok" else micro_ops_of(invoke)
    parts = [" ".join([f, *([] if k is None else [text(k)]), text(v)]) for f, k, v in did[:MICRO_MAX]]
    return ", ".join(parts) + (", ..." if len(did) > MICRO_MAX else "")


def span(operation: Operation) -> str:
    """Return a span of time, as in ``1.000000 s to 1.100000 s``, or ``ops 4, 9`` in a history without times."""
    done = operation.completion
    ended = "info" if done is None else done.type
    if not _is_timed(operation):
        return _ops(operation) + {"ok": "", "fail": ", failed"}.get(ended, ", outcome unknown")
    began = seconds(operation.invoke.time)
    if done is None or ended not in ("ok", "fail"):
        return f"{began}, outcome unknown"
    return f"{began}{' to' if ended == 'ok' else ', failed at'} {seconds(done.time)}"


def _is_timed(operation: Operation) -> bool:
    return bool((operation.completion or operation.invoke).time)


def _ops(operation: Operation) -> str:
    return f"ops {', '.join(str(index) for index in operation.indexes())}"


def describe(operation: Operation) -> str:
    """Describe a transaction: ``client 3 at n1, 1.000000 s to 1.100000 s (ops 4, 9): append x 1, r y [2]``."""
    done = operation.completion
    ops = f" ({_ops(operation)})" if _is_timed(operation) else ""
    where = who(done if done is not None and done.node is not None else operation.invoke)
    return f"{where}, {span(operation)}{ops}: {micro_ops(operation)}"


class Reason(NamedTuple):
    """A ``clause`` that explains an edge, and its key. ``reader`` is a transaction whose read reveals the edge."""

    clause: str
    key: Any
    reader: int | None = None


class Reasons(Protocol):
    """The interface for explaining, in a report, why a dependency edge exists."""

    def because(self, edge: Edge, first: str, second: str) -> Reason:
        """Explain ``edge``. ``first`` and ``second`` are names such as T1 and T2."""
        ...


class AnomalyBuilder:
    """A builder of ``Anomaly`` objects, with explanations, from dependency cycles and other violations."""

    def __init__(self, micro: Micro, reasons: Reasons) -> None:
        self._micro = micro
        self._reasons = reasons

    def cycle(self, cycle: Cycle) -> Anomaly:
        """Explain a cycle edge by edge. ``data`` gets ``txns`` (op indexes), ``edges`` (types) and a ``cycle``."""
        numbers = [edge[0] for edge in cycle.edges]
        names = {number: f"T{i + 1}" for i, number in enumerate(numbers)}
        operations = [self._micro.operation(n) for n in numbers]
        lines = [f"{names[n]}: {describe(o)}" for n, o in zip(numbers, operations, strict=True)]
        parts: list[str] = []
        drawn: list[dict[str, Any]] = []
        keys: list[Any] = []
        for edge, operation in zip(cycle.edges, operations, strict=True):
            first, second, name = names[edge[0]], names[edge[1]], CLASS_NAMES[edge[2]]
            why, key, reader = self._because(edge, first, second)
            parts.append(f"{why}, so {first} < {second} ({name}).")
            keys += [] if key is None else [key]
            drawn.append(
                {
                    "txn": first,
                    "who": who(operation.invoke),
                    "when": span(operation),
                    "ops": operation.indexes(),
                    "micro": micro_ops(operation),
                    "edge": name,
                    "key": "" if key is None else text(key),
                    "why": why,
                }
            )
            if reader is not None and reader not in numbers:
                drawn[-1]["reader"] = self._micro.operation(reader).invoke.index
        circle = " < ".join(names[n] for n in [*numbers, numbers[0]])
        data: dict[str, Any] = {
            "txns": [o.indexes() for o in operations],
            "edges": [CLASS_NAMES[c] for _, _, c in cycle.edges],
            "cycle": drawn,
        }
        if keys and all(key == keys[0] for key in keys):
            data["key"] = keys[0]
        if kind := self._kind(cycle, data["edges"], is_one_key="key" in data):
            data["kind"] = kind
        words = "\n".join(
            [*lines, *parts, f"So {circle}, which is a cycle: these transactions cannot be ordered."]
        )
        return Anomaly(cycle.name, indexes(self._micro, numbers), explanation=words, data=data)

    @staticmethod
    def _kind(cycle: Cycle, edges: list[str], *, is_one_key: bool) -> str:
        """Return the kind of a cycle that its type's usual meaning would not describe, or else ""."""
        if cycle.name == "G-single" and is_one_key and sorted(edges) == ["rw", "wr"]:
            return NON_REPEATABLE
        return NO_SKEW if cycle.name == "G2-item" and set(edges) != {"rw"} else ""

    def other(self, kind: str, txns: Sequence[int], sentence: str, key: Any) -> Anomaly:
        """Build an anomaly that is not a cycle. ``sentence`` explains it, calling ``txns`` T1, T2 and so on."""
        lines = [f"T{i + 1}: {describe(self._micro.operation(n))}" for i, n in enumerate(txns)]
        words = "\n".join([*lines, sentence])
        named = [indexes(self._micro, [n]) for n in txns]
        return Anomaly(kind, indexes(self._micro, txns), explanation=words, data={"key": key, "txns": named})

    def _because(self, edge: Edge, first: str, second: str) -> Reason:
        a, b, cls = edge
        if cls == PROCESS:
            process = self._micro.operation(a).invoke.process
            return Reason(f"client {process} executed {first} before {second}", None)
        if cls == RT:
            done = self._micro.operation(a).completion
            assert done is not None
            began = self._micro.operation(b).invoke
            return Reason(
                f"{first} completed at {moment(done)}, before {second} was invoked at {moment(began)}", None
            )
        return self._reasons.because(edge, first, second)
