"""Collects the streaks of failed requests in a history, which outages.py then checks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping
from typing import Any

import msgspec

from checkers.formatting import identity
from checkers.history import Op
from checkers.liveness.excuses import Context, excuse_for
from checkers.liveness.service import (
    RESPONSES,
    TIMEOUTS,
    Failure,
    Gaps,
    Scope,
    Streak,
    ending_of,
    is_served,
)
from checkers.liveness.sporadic import SporadicErrors
from checkers.micro_ops import KINDS, R, is_transaction
from checkers.runs.stats import error_code
from checkers.stepwise import names

BAD_REQUESTS = frozenset({10, 12})
"""error codes of requests that a node need not serve, unless it has served that operation before"""
SILENT_NS = 500_000_000
"""a timeout is evidence of an outage only if its client waited this long; in simulation, 1 / 8 allowance will do"""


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
        self.gaps = Gaps(lambda streak: streak.failures[-1].ended > streak.failures[0].sent + allowance)
        self._worked: dict[Scope, int] = {}
        """when a request was last served, without the rejections that only may have been conflicts"""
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
        return sorted(self.gaps.all(), key=lambda s: (s.failures[0].sent, s.kind))

    def interrupt(self) -> None:
        """Note a change of faults or phases."""
        for errors in self._sporadic.values():
            errors.interrupt()

    def excuse_chance(self, streak: Streak) -> Streak:
        """Return the streak, with its failures excused if errors that hit all keys at random explain them."""
        if streak.key is None:
            return streak
        count = sum(failure.is_isolated(self._allowance) for failure in streak.failures)
        chance = self._sporadic[streak.kind].chance(count, streak.tallies[0], streak.tallies[-1])
        excuse = excuse_for(Context(chance=chance))
        failures = [f._replace(excuse=f.excuse or excuse) for f in streak.failures]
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
        self.gaps.serve(scopes, op.time)
        self.gaps.close(narrow)
        if is_served(op):
            for scope in scopes:
                self._worked[scope] = op.time

    def failed(self, invoke: Op, op: Op, *, is_contended: bool = False) -> None:
        """Add a request that was not served."""
        if error_code(op.error) in BAD_REQUESTS and (invoke.f, invoke.node) not in self._supported:
            return
        ending = ending_of(op)
        if is_overload := self._overload is not None and self._overload in error_text(op.error):
            self._overloaded_until = op.time + SILENT_NS
        waited = op.time - invoke.time
        context = Context(None if is_overload else ending, waited, self._patience, is_contended=is_contended)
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
            excuse_for(context),
        )
        for scope in (*scopes, *narrow):
            if scope[2] is not None and self._led and responded:
                self.gaps.close([scope])  # a backup may reject requests, and only has to respond
                if scope not in narrow:
                    self.gaps.served[(*scope[:3], False)] = op.time
                continue
            streak = self.gaps.current(scope)
            if not streak.failures:
                streak.since = max(streak.since, self.gaps.served.get((*scope[:3], False), -1))
                streak.served_before, streak.is_narrow = self._count, scope in narrow
            own = failure._replace(key=narrow[scope]) if scope in narrow else failure
            if shed and streak.node in self._busy and op.time - self._busy[streak.node] <= self._allowance:
                in_a_row = min(len(streak.failures), self._count - streak.served_before)
                own = own._replace(excuse=excuse_for(context._replace(shed_in_a_row=in_a_row)))
            streak.failures.append(own)
            if streak.key is not None:
                streak.tallies.append(self._sporadic[streak.kind].tally)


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
