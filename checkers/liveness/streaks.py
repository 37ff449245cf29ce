"""Collects the streaks of failed requests in a history, which outages.py then checks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Hashable, Iterable, Mapping
from typing import Any, NamedTuple

import msgspec

from checkers.formatting import identity
from checkers.history import Op
from checkers.liveness.excuses import Excuse
from checkers.liveness.service import RESPONSES, TIMEOUTS, Ending, ending_of, is_served
from checkers.liveness.sporadic import SporadicErrors, Tally
from checkers.micro_ops import KINDS, R, is_transaction
from checkers.runs.stats import error_code
from checkers.stepwise import names

BAD_REQUESTS = frozenset({10, 12})
"""error codes of requests that a node need not serve, unless it has served that operation before"""
SILENT_NS = 500_000_000
"""a timeout is evidence of an outage only if its client waited this long; in simulation, 1 / 8 allowance will do"""
SHED_MAX = 100
"""load shedding that hits the same kind of request this many times in a row is not chance"""

Scope = tuple[str, tuple[str, ...], str | None, Hashable]
"""(kind of request, the groups that it needs, node or None, key or None)"""


class Failure(NamedTuple):
    """A request that was not served. ``others``: when its node had last served that kind of request."""

    sent: int
    ended: int
    node: str
    op: int
    error: Any
    ending: Ending
    key: Any = None
    others: int = -1
    excuse: Excuse | None = None

    def is_isolated(self, allowance: int) -> bool:
        """Return whether its node had served other keys or operations within the allowance."""
        return self.others >= max(0, self.sent - allowance)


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
    tallies: list[Tally] = []
    """for a key: the sporadic errors up to each failure"""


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
        self._sporadic = defaultdict[str, SporadicErrors](SporadicErrors)
        """by the kind of request"""
        self._count = 0
        self._overloaded_until = -1

    def all(self) -> list[Streak]:
        """Return the streaks that are open or lasted for the allowance, in the order in which they began."""
        return sorted([*self._long, *self._open.values()], key=lambda s: (s.failures[0].sent, s.kind))

    def interrupt(self) -> None:
        """Note a change of faults or phases."""
        for errors in self._sporadic.values():
            errors.interrupt()

    def excuse_chance(self, streak: Streak) -> Streak:
        """Return the streak, with its failures excused if errors that hit all keys at random explain them."""
        if streak.key is None:
            return streak
        count = sum(failure.is_isolated(self._allowance) for failure in streak.failures)
        if not self._sporadic[streak.kind].explain(count, streak.tallies[0], streak.tallies[-1]):
            return streak
        failures = [f._replace(excuse=f.excuse or Excuse.SPORADIC) for f in streak.failures]
        return msgspec.structs.replace(streak, failures=failures)

    def _sample(self, invoke: Op, scopes: Iterable[Scope], *, failed: bool) -> None:
        for kind, _, node, key in scopes:
            if key is not None and node is None:
                self._sporadic[kind].add(invoke.node, key, failed=failed)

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
        self._sample(invoke, (*scopes, *narrow), failed=False)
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

    def failed(self, invoke: Op, op: Op, excuse: Excuse | None = None) -> None:
        """Add a request that was not served."""
        if error_code(op.error) in BAD_REQUESTS and (invoke.f, invoke.node) not in self._supported:
            return
        ending = ending_of(op)
        if is_overload := self._overload is not None and self._overload in error_text(op.error):
            self._overloaded_until = op.time + SILENT_NS
        else:
            excuse = self._excuse(ending, op.time - invoke.time) or excuse
        shed = is_overload or (ending in TIMEOUTS and invoke.time <= self._overloaded_until)
        responded = ending in RESPONSES or (is_overload and ending not in TIMEOUTS)
        scopes, narrow = self._scopes(invoke)
        self._sample(invoke, (*scopes, *narrow), failed=True)
        others = self._worked.get(scopes[-1] if scopes[-1][2] else scopes[0], -1)
        failure = Failure(
            invoke.time,
            op.time,
            invoke.node or "",
            invoke.index,
            op.error,
            ending,
            invoke.key,
            others,
            excuse,
        )
        for scope in (*scopes, *narrow):
            if scope[2] is not None and self._led and responded:
                if scope in self._open:  # a backup may reject requests, and only has to respond
                    self._close(scope)
                if scope not in narrow:
                    self.served[(*scope[:3], False)] = op.time
                continue
            if scope not in self._open:
                since = max(self.served.get(scope, -1), self.served.get((*scope[:3], False), -1))
                self._open[scope] = Streak(*scope, since, self._count, [], is_narrow=scope in narrow)
            streak = self._open[scope]
            own = failure._replace(key=narrow[scope]) if scope in narrow else failure
            if shed and self._is_shedding(streak, op.time):
                own = own._replace(excuse=Excuse.SHED)
            streak.failures.append(own)
            if streak.key is not None:
                streak.tallies.append(self._sporadic[streak.kind].tally)

    def _excuse(self, ending: Ending, waited: int) -> Excuse | None:
        if ending in TIMEOUTS and waited < self._patience:
            return Excuse.IMPATIENT
        return Excuse.UNCODED if ending is Ending.UNCODED else None

    def _is_shedding(self, streak: Streak, now: int) -> bool:
        """Return whether the streak's node or cluster is busy, and may have shed its requests by chance."""
        is_busy = streak.node in self._busy and now - self._busy[streak.node] <= self._allowance
        return is_busy and min(len(streak.failures), self._count - streak.served_before) < SHED_MAX


def _operation(invoke: Op) -> str:
    return f"`{invoke.f}` requests"


def _log_keys(send: Op) -> list[Any]:
    """Return the keys of the logs to which a send appends."""
    micros = send.value if isinstance(send.value, list | tuple) else ()
    return [micro[1] for micro in micros if isinstance(micro, list | tuple) and len(micro) == 3]


def only_reads(op: Op, reads: Container[str]) -> bool:
    """Return whether a request is one of the operations ``reads``, or a transaction without writes."""
    return op.f in reads or (is_transaction(op.value) and all(KINDS[step[0]] == R for step in op.value))


def error_text(error: Any) -> str:
    return ": ".join(map(str, error)) if isinstance(error, list | tuple) else str(error or "")
