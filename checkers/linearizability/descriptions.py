"""Formatting of operations as English sentences, for explanations of linearizability violations."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
import numpy as np

from checkers.columns import FAIL, LIST, Column
from checkers.history import Op
from checkers.linearizability.objects import CRASHED, Objects
from checkers.models import Role
from checkers.models.model import REFUSED_CAS
from checkers.operations import pair

DIGITS = (3, 4, 5, 6, 9)
BRIEF = 20
"""how many elements of a long value are shown"""
_JSON = json.JSONEncoder(ensure_ascii=False, sort_keys=True)


def value(raw: Any) -> str:
    """Format a value as JSON, with None shown as ``null``."""
    if raw is None:
        return "null"
    return str(raw) if type(raw) is int else _JSON.encode(raw)


def brief(raw: Any) -> str:
    """Format a value, eliding the middle of a long list or string."""
    if isinstance(raw, list | tuple) and len(raw) > BRIEF:
        first, last = ([value(one) for one in some] for some in (raw[: BRIEF // 2], raw[-BRIEF // 2 :]))
        return f"[{', '.join(first)}, ... {len(raw) - BRIEF} more ..., {', '.join(last)}]"
    text = value(raw)
    if len(text) > 20 * BRIEF:
        return f"{text[: 10 * BRIEF]} ... {len(text) - 20 * BRIEF} more characters ... {text[-10 * BRIEF :]}"
    return text


class Operation(msgspec.Struct):
    """An operation that appears in an explanation.

    ``completed`` is false if its outcome is unknown. Even then, ``completion`` may hold an op, which supplies the
    node, time and error to display.
    """

    invoke: Op
    completion: Op | None
    completed: bool

    @property
    def indexes(self) -> list[int]:
        """The history indexes of the invocation and, if the outcome is known, of the completion."""
        return [self.invoke.index, self.ended().index] if self.completed else [self.invoke.index]

    def ended(self) -> Op:
        """Return the completion op, which must exist."""
        assert self.completion is not None
        return self.completion


def decode_operation(objects: Objects, number: int) -> Operation:
    """Decode the operation with index ``number``."""
    return decode_operations(objects, [number])[0]


def decode_operations(
    objects: Objects, numbers: Sequence[int], *, until: int = CRASHED - 1
) -> list[Operation]:
    """Decode the operations with these indexes. Those completed after position ``until`` count as pending."""
    at = np.array(numbers, np.int64)
    done = objects.done[at]
    ops = objects.history.picked(np.concatenate((objects.begin[at], done[done >= 0])))
    completions = iter(ops[len(at) :])
    decoded = []
    for invoke, f, there, end in zip(
        ops, objects.f[at].tolist(), (done >= 0).tolist(), objects.end[at].tolist(), strict=False
    ):
        invoke.f = objects.fs[f]
        decoded.append(Operation(invoke, next(completions) if there else None, end <= until))
    return decoded


def failures(objects: Objects, reader: int) -> list[Operation]:
    """Return at most one operation: the first failed write of ``reader``'s value invoked before it ended."""
    history, roles = objects.history, objects.model.roles or {}
    begin, end, outcome = pair(history)
    role = np.array([roles.get(f, Role.OTHER) for f in history.fs] or [Role.OTHER])[history.f]
    failed = (outcome == FAIL) & np.isin(role[begin], (Role.WRITE, Role.CAS)) & (begin < objects.end[reader])
    begin, end = begin[failed], end[failed]
    same, _ = history.codes(history.key, np.concatenate((objects.begin[:1], begin)))
    begin, end = begin[same[1:] == same[0]], end[same[1:] == same[0]]
    writes, changes = begin[role[begin] == Role.WRITE], begin[role[begin] == Role.CAS]
    value, pool = history.value, history.pool
    # No model has seen the failed operations, so their arguments may have any shape.
    changes = changes[value.kind[changes] == LIST]
    changes = changes[pool.word[value.word[changes]] == 2]
    if objects.model.roles is not None and objects.role_of[objects.f[reader]] == Role.READ:
        at = objects.end[reader]
        needed = (value.kind[at], value.word[at])
    else:
        at = value.word[objects.begin[reader]] + 1
        needed = (pool.kind[at], pool.word[at])
    column = Column(
        np.concatenate(([needed[0]], value.kind[writes], pool.kind[value.word[changes] + 2])).astype(
            np.uint8
        ),
        np.concatenate(([needed[1]], value.word[writes], pool.word[value.word[changes] + 2])).astype(
            np.int64
        ),
    )
    codes, _ = history.codes(column)
    found = np.concatenate((writes, changes))[codes[1:] == codes[0]]
    return [
        Operation(history[int(at)], history[int(end[begin == at][0])], completed=True)
        for at in np.sort(found)[:1].tolist()
    ]


class Clock:
    """Formats times as seconds, with enough digits to tell the given moments apart; without times, as op numbers."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        ops = [op for o in operations for op in (o.invoke, o.completion) if op is not None]
        times = sorted({op.time for op in ops})
        self._timeless = len(times) < 2 and len(ops) > 1
        self._digits = DIGITS[-1]
        for digits in DIGITS:
            unit = 10 ** (9 - digits)
            if len({time // unit if time >= 0 else ~(-time // unit) for time in times}) == len(times):
                self._digits = digits
                break

    def at(self, op: Op) -> str:
        return f"op {op.index}" if self._timeless else f"{_seconds(op.time, self._digits)} s"


def _seconds(time_ns: int, digits: int) -> str:
    """Format nanoseconds as seconds, truncated to ``digits`` decimal places."""
    sign = "-" if time_ns < 0 else ""
    whole, rest = divmod(abs(time_ns), 1_000_000_000)
    return f"{sign}{whole}.{rest:09d}"[: len(sign) + len(str(whole)) + 1 + digits]


class Describer:
    """A formatter that describes one key's operations in English."""

    def __init__(self, key: Any, operations: Sequence[Operation]) -> None:
        self.object = "the object" if key is None else f"key {value(key)}"
        self.clock = Clock(operations)

    def sentence(self, operation: Operation) -> str:
        """Describe an operation in a full sentence."""
        op = operation.invoke
        start = self.clock.at(op)
        who = f"Client {op.process}"
        node = (operation.completion.node if operation.completion else None) or op.node
        where = f" at {node}" if node else ""
        if not operation.completed:
            done = operation.completion
            if done is not None and done.type == "ok":
                return (
                    f"{who} sent a request{where} to {self.deed(operation)} at {start} and had not received "
                    "a response yet."
                )
            return (
                f"{who} sent a request{where} to {self.deed(operation)} at {start} and never learned the "
                "outcome, so it may have taken effect at any later time, or not at all."
            )
        end = self.clock.at(operation.ended())
        span = f"from {start} to {end}"
        if op.f == "read":
            return f"{who} read {self.object}{where}, {span}, and got {brief(operation.ended().value)}."
        if op.f == "write":
            return f"{who} wrote {value(op.value)} to {self.object}{where}, {span}, and the write was acknowledged."
        if op.f == REFUSED_CAS:
            return f"{who} tried to {self.deed(operation)}{where}, {span}, and was told that the comparison failed."
        if op.f == "cas":
            old, new = op.value
            got = operation.ended().value
            if got is False or not (got is None or got is True or isinstance(got, list | tuple)):
                told = "was told that it failed" if got is False else f"got {brief(got)}"
                return f"{who} tried to {self.deed(operation)}{where}, {span}, and {told}."
            return (
                f"{who} changed {self.object}{where} from {value(old)} to {value(new)} by compare-and-set, "
                f"{span}, and was told that it succeeded."
            )
        got = "" if operation.ended().value == op.value else f", and got {brief(operation.ended().value)}"
        return f"{who} executed {self.act(op)} on {self.object}{where}, {span}{got}."

    def deed(self, operation: Operation) -> str:
        """Describe an operation as a verb phrase, such as "write 3 to key 1"."""
        op = operation.invoke
        if op.f == "read":
            return f"read {self.object}"
        if op.f == "write":
            return f"write {value(op.value)} to {self.object}"
        if op.f in ("cas", REFUSED_CAS):
            return (
                f"change {self.object} from {value(op.value[0])} to {value(op.value[1])} by compare-and-set"
            )
        return f"execute {self.act(op)} on {self.object}"

    def act(self, op: Op) -> str:
        """Format an op's function and its argument, if any, such as "enqueue 3"."""
        return op.f if op.value is None else f"{op.f} {brief(op.value)}"

    def noun(self, operation: Operation) -> str:
        """Describe an operation as a noun phrase, such as "process 2's write of 3"."""
        op = operation.invoke
        if op.f == "read":
            got = f" of {value(operation.completion.value)}" if operation.completion else ""
            return f"client {op.process}'s read{got}"
        if op.f == "write":
            return f"client {op.process}'s write of {value(op.value)}"
        if op.f == "cas":
            return f"client {op.process}'s compare-and-set from {value(op.value[0])} to {value(op.value[1])}"
        return f"client {op.process}'s {self.act(op)}"

    def began(self, operation: Operation) -> str:
        return self.clock.at(operation.invoke)

    def ended(self, operation: Operation) -> str:
        return self.clock.at(operation.ended())
