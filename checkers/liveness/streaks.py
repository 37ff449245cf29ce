"""Collects the streaks of failed requests in a history, which outages.py then checks."""

from __future__ import annotations

import re
from collections.abc import Container, Hashable, Mapping
from typing import Any, NamedTuple

import msgspec

from checkers.formatting import identity
from checkers.history import Op
from checkers.lost_disks import EXCUSES
from checkers.micro_ops import KINDS, R, is_transaction
from checkers.runs.stats import ANSWERS, error_code, shows_life
from checkers.stepwise import names

CONFLICTS = ANSWERS | {30}
"""error codes that count as service: those of a missing key, a failed precondition or a transaction's conflict"""
BAD_REQUESTS = frozenset({10, 12})
"""error codes of requests that a node need not serve, unless it has served that operation before"""
SILENT_NS = 500_000_000
"""a timeout is evidence of an outage only if its client waited this long; in simulation, 1 / 8 allowance will do"""
SHED_MAX = 100
"""load shedding that hits the same kind of request this many times in a row is not chance"""
IMPATIENT, SHED = "their clients hardly waited", "the system was shedding load"
UNCODED = "a definite failure without an error code may be a conflict"
TIMEOUT = re.compile(r"timed?[ _-]?out|in time")

Scope = tuple[str, tuple[str, ...], str | None, Hashable]
"""(kind of request, the groups that it needs, node or None, key or None)"""


class Failure(NamedTuple):
    """A request that was not served. ``others``: when its node had last served that kind of request."""

    sent: int
    ended: int
    node: str
    op: int
    error: Any
    key: Any = None
    others: int = -1
    excuse: str = ""


class Streak(msgspec.Struct):
    """The failures of one ``kind`` of request after the success at ``since``: at a ``node``, on a ``key``, or all."""

    kind: str
    needs: tuple[str, ...] = ()
    node: str | None = None
    key: Hashable = None
    since: int = -1
    served_before: int = 0
    failures: list[Failure] = []
    is_open: bool = True
    """whether such requests were never served again"""
    is_narrow: bool = False
    """whether it follows one operation, a key within transactions, or one key at one node"""


class Streaks:
    """The streaks of a history. Memory grows with the number of keys, and of failures in long streaks."""

    def __init__(self, options: Mapping[str, Any], allowance: int) -> None:
        self._allowance = allowance
        self._patience = min(SILENT_NS, allowance // 8) if options.get("simulated") else SILENT_NS
        self._reads = frozenset(options.get("read_operations", ("read",)))
        self._local = frozenset(names(options, "local_operations"))
        self._overload = options.get("overload_error") or None
        self._asks_all = bool(options.get("asks_all"))
        self._led = options.get("leader") != ""
        needs: Mapping[str, list[int]] = options.get("needs") or {}
        self._needs = {op: tuple(groups.split()) for groups, ops in needs.items() for op in ops}
        self._open: dict[Scope, Streak] = {}
        self._long: list[Streak] = []
        self.served: dict[Scope, int] = {}
        """when a request was last served"""
        self._worked: dict[Scope, int] = {}
        """the same, without the rejections that only may have been conflicts"""
        self._busy: dict[str | None, int] = {}
        """node, or None for any -> when it last served a request that needs a quorum"""
        self._supported: set[tuple[str, str | None]] = set()
        """(operation, node that has served it)"""
        self._count = 0
        self._overloaded_until = -1

    def all(self) -> list[Streak]:
        """Return the streaks that are open or lasted for the allowance, in the order in which they began."""
        return sorted([*self._long, *self._open.values()], key=lambda s: (s.failures[0].sent, s.kind))

    def _scopes(self, invoke: Op) -> tuple[list[Scope], dict[Scope, Any]]:
        """Return the request's scopes, widest first, and its narrow scopes, each with its key."""
        is_read = only_reads(invoke, self._reads)
        kind = "reads" if is_read else "writes"
        if invoke.f in self._local:  # its success does not show that a quorum works
            kind = f"local {kind}"
        needs = self._needs.get(invoke.index, ())
        scopes: list[Scope] = [(kind, needs, None, None)]
        narrow: dict[Scope, Any] = {(_operation(invoke), needs, None, None): invoke.key}
        if invoke.key is not None:
            scopes.append((kind, needs, None, identity(invoke.key)))
        elif is_transaction(invoke.value):
            for f, key, _ in invoke.value:
                narrow["reads" if KINDS[f] == R else "writes", needs, None, identity(key)] = key
        elif invoke.f == "send":
            narrow |= {(kind, needs, None, identity(key)): key for key in _log_keys(invoke)}
        if invoke.node is not None and not self._asks_all:
            scopes.append((kind, needs, invoke.node, None))
            narrow[_operation(invoke), needs, invoke.node, None] = invoke.key
            if invoke.key is not None and is_read:
                narrow[kind, needs, invoke.node, scopes[1][3]] = invoke.key
        return scopes, narrow

    def succeeded(self, invoke: Op, op: Op) -> None:
        """Add a request that was served."""
        scopes, narrow = self._scopes(invoke)
        self._supported.add((invoke.f, op.node or invoke.node))
        if op.node != invoke.node and op.node is not None:
            scopes.append((*scopes[0][:2], op.node, None))
        self._count += 1
        if self._overload and invoke.f not in self._local:
            self._busy[None] = self._busy[invoke.node] = op.time
        for scope in scopes:
            self.served[scope] = op.time
        if is_served(op):
            self._worked.update(dict.fromkeys(scopes, op.time))
        for scope in (*scopes, *narrow) if self._open else ():
            if scope in self._open:
                self._close(scope)

    def _close(self, scope: Scope) -> None:
        streak = self._open.pop(scope)
        streak.is_open = False
        if streak.failures[-1].ended > streak.failures[0].sent + self._allowance:
            self._long.append(streak)

    def failed(self, invoke: Op, op: Op, excuse: str = "") -> None:
        """Add a request that was not served."""
        if error_code(op.error) in BAD_REQUESTS and (invoke.f, invoke.node) not in self._supported:
            return
        if shed := self._overload is not None and self._overload in error_text(op.error):
            self._overloaded_until = op.time + SILENT_NS
        elif timed_out(op.error):
            shed = invoke.time <= self._overloaded_until
            if op.time - invoke.time < self._patience:
                excuse = IMPATIENT
        elif op.type == "fail" and error_code(op.error) is None:
            excuse = UNCODED
        scopes, narrow = self._scopes(invoke)
        others = self._worked.get(scopes[-1] if scopes[-1][2] else scopes[0], -1)
        failure = Failure(
            invoke.time, op.time, invoke.node or "", invoke.index, op.error, invoke.key, others, excuse
        )
        for scope in (*scopes, *narrow):
            node = scope[2]
            if (
                node is not None
                and self._led
                and (shows_life(op.error) or (shed and not timed_out(op.error)))
            ):
                if scope in self._open:  # a backup may reject requests, and only has to respond
                    self._close(scope)
                if scope not in narrow:
                    self.served[(*scope[:3], False)] = op.time
                continue
            if scope not in self._open:
                since = max(self.served.get(scope, -1), self.served.get((*scope[:3], False), -1))
                self._open[scope] = Streak(*scope, since, self._count, [], is_narrow=scope in narrow)
            streak = self._open[scope]
            chance = min(len(streak.failures), self._count - streak.served_before) < SHED_MAX
            busy = shed and chance and node in self._busy and op.time - self._busy[node] <= self._allowance
            own = failure._replace(key=narrow[scope]) if scope in narrow else failure
            streak.failures.append(own._replace(excuse=SHED) if busy else own)


def _operation(invoke: Op) -> str:
    return f"`{invoke.f}` requests"


def _log_keys(send: Op) -> list[Any]:
    """Return the keys of the logs to which a send appends."""
    micros = send.value if isinstance(send.value, list | tuple) else ()
    return [micro[1] for micro in micros if isinstance(micro, list | tuple) and len(micro) == 3]


def only_reads(op: Op, reads: Container[str]) -> bool:
    """Return whether a request is one of the operations ``reads``, or a transaction without writes."""
    return op.f in reads or (is_transaction(op.value) and all(KINDS[step[0]] == R for step in op.value))


def is_served(op: Op) -> bool:
    """Return whether a request succeeded or met a conflict, even if its outcome is unknown after a retry."""
    return op.type == "ok" or error_code(op.error) in CONFLICTS or op.error in EXCUSES


def timed_out(error: object) -> bool:
    """Return whether an error is a client-side timeout, such as ``timeout`` or ``no response in time``."""
    return isinstance(error, str) and TIMEOUT.search(error) is not None


def error_text(error: Any) -> str:
    return ": ".join(map(str, error)) if isinstance(error, list | tuple) else str(error or "")
