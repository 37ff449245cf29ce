"""Is each lock held by one client at a time, and do its fencing tokens increase? ("lock")

On each key, ``acquire`` is ok if the client obtained the lock, and may return a fencing token; ``release`` gives it
back. A process holds a lock for certain from the completion of its ``acquire`` until it invokes a ``release`` that
succeeds or has an unknown outcome. If two such spans overlap, two processes held the lock at once, and mutual
exclusion is broken. Otherwise the lock can have changed hands between the spans. Any other operation whose value has
a ``token`` field is *protected* by that token (Kleppmann, How to do distributed locking, 2016: storage must refuse a
token older than one it has seen).

A request whose value has ``stale: true`` carries an old token on purpose. Such a release may be acknowledged, but
must have no effect.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import msgspec

from checkers.coordination.stale_releases import StaleReleases, is_stale
from checkers.declarations import BOOLEAN, Anomalies, AnomalyType, Option
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.models.locks import token_in
from checkers.result import Result, Tolerated
from checkers.running import Findings, Running, conclude
from checkers.scope import tolerating

TWO_HOLDERS = AnomalyType(
    "two-holders",
    "the responses gave two clients the same lock or task at the same time",
    title="mutual exclusion violation",
)


class Hold(msgspec.Struct):
    invoke: Op
    done: Op
    token: int | None


class _Lock(msgspec.Struct):
    """The state of one lock.

    - ``holders``: the processes that definitely hold it.
    - ``releasing``: process with a release in progress -> (its acquire, the acquires that succeeded since the release
      began). If the release fails, the process held the lock throughout, so those acquires violate mutual exclusion.
    - ``greatest``: the completed acquire with the highest fencing token.
    - ``accepted``: the successful operation, other than an acquire or release, that presented the highest token.
    - ``stale_release``: the last acknowledgement of a release with an old token.
    """

    holders: dict[int | str, Hold] = {}
    releasing: dict[int | str, tuple[Hold, list[Hold]]] = {}
    given: dict[int, Hold] = {}
    greatest: Hold | None = None
    accepted: Hold | None = None
    stale_release: Op | None = None


class Lock(Running):
    """Every token is kept in order to detect duplicates, so memory use grows with the number of tokens issued."""

    name = "lock"
    functions = frozenset({"acquire", "release"})
    bearing = "token"
    summary = "Is each lock held by one client at a time, and do its fencing tokens increase?"
    guarantee = "A lock is held by one client at a time, and each new holder gets a higher fencing token."
    checked_results = ("acquire",)
    initial_state = "free"
    accepts = (
        Option(
            "leases",
            BOOLEAN,
            "whether a lock can expire without a release, so that holders may overlap",
            False,
        ),
    )
    anomalies = Anomalies(
        TWO_HOLDERS,
        AnomalyType("release-without-acquire", "a lock was released by a client that did not hold it"),
        AnomalyType("duplicate-token", "the same fencing token was issued twice"),
        AnomalyType("token-not-monotonic", "fencing tokens did not increase from one holder to the next"),
        AnomalyType(
            "stale-token-accepted",
            "a request was accepted from a client that no longer held the lock or task",
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._leases = self.option("leases")
        self._locks: dict[Hashable, _Lock] = {}
        self._started: dict[int | str, Hold | None] = {}
        self._acquired = 0
        self._released = 0
        self._protected = 0
        self._overlaps = 0
        self._stale_sent = 0
        self._stale_acknowledged = 0
        self._stale_releases = StaleReleases()

    def _lock(self, op: Op) -> _Lock:
        key = identity(op.key)
        if key not in self._locks:
            self._locks[key] = _Lock()
        return self._locks[key]

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        lock = self._lock(op)
        self._stale_sent += is_stale(op)
        if self._leases and self._stale_sent:
            self._stale_releases.began(op)
        if op.f == "acquire":
            self._started[op.process] = lock.greatest
        elif op.f == "release":
            held = lock.holders.pop(op.process, None)
            if held is not None:
                lock.releasing[op.process] = held, []
        else:
            self._started[op.process] = lock.accepted

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        lock, process = self._lock(invoke), op.process
        before = self._started.pop(process, None)
        if self._leases and self._stale_sent:
            self._stale_releases.ended(invoke, op)
        if invoke.f == "release":
            held = lock.releasing.pop(process, None)
            if op.type == "fail" and held is not None:
                lock.holders[process] = held[0]
                for other in held[1]:
                    self._report_overlap(other, held[0])
            elif op.type == "ok" and held is None and is_stale(invoke):
                self._stale_acknowledged += 1
                lock.stale_release = op
            elif op.type == "ok":
                self._released += 1
                if held is None:
                    self._report(
                        "release-without-acquire", invoke, op, None, "released a lock that it did not hold"
                    )
        elif op.type == "ok" and invoke.f == "acquire":
            self._acquired += 1
            self._acquire(lock, Hold(invoke, op, _token(op)), before)
        elif op.type == "ok" and isinstance(invoke.value, dict) and "token" in invoke.value:
            self._protected += 1
            self._check_fenced_operation(lock, Hold(invoke, op, _token(invoke)), before)

    def _report_overlap(self, hold: Hold, other: Hold) -> None:
        if self._leases:
            self._overlaps += 1
        else:
            text = f"acquired the lock while {who(other.done)} still held it (since {moment(other.done)})"
            stale = self._lock(hold.invoke).stale_release
            if stale is not None and other.done.index < stale.index < hold.done.index:
                text += f". In between, at {moment(stale)}, {who(stale)} had released it with an old token"
            self._report("two-holders", hold.invoke, hold.done, other, text)

    def _add_holder(self, lock: _Lock, hold: Hold, process: int | str) -> None:
        for holder, other in lock.holders.items():
            if holder != process:
                self._report_overlap(hold, other)
        for _, meanwhile in lock.releasing.values():
            meanwhile.append(hold)
        lock.holders[process] = hold

    def _acquire(self, lock: _Lock, hold: Hold, before: Hold | None) -> None:
        token = hold.token
        self._add_holder(lock, hold, hold.done.process)
        if token is None:
            return
        earlier = lock.given.setdefault(token, hold)
        if earlier is not hold:
            text = (
                f"obtained token {token}, which had already been issued to {who(earlier.done)} at "
                f"{moment(earlier.done)}"
            )
            self._report("duplicate-token", hold.invoke, hold.done, earlier, text)
        elif before is not None and before.token is not None and token < before.token:
            text = (
                f"obtained token {token} from an acquire invoked at {moment(hold.invoke)}, after "
                f"{who(before.done)} had been given token {before.token} at {moment(before.done)}"
            )
            self._report("token-not-monotonic", hold.invoke, hold.done, before, text)
        if lock.greatest is None or lock.greatest.token is None or token > lock.greatest.token:
            lock.greatest = hold

    def _check_fenced_operation(self, lock: _Lock, hold: Hold, before: Hold | None) -> None:
        token = hold.token
        if token is None:
            return
        if before is not None and before.token is not None and token < before.token:
            text = (
                f"used token {token} in a successful {hold.invoke.f} operation (invoked at {moment(hold.invoke)}), "
                f"although {who(before.done)} had successfully used the newer token {before.token} at "
                f"{moment(before.done)}"
            )
            self._report("stale-token-accepted", hold.invoke, hold.done, before, text)
        if lock.accepted is None or lock.accepted.token is None or token > lock.accepted.token:
            lock.accepted = hold

    def _report(self, kind: str, invoke: Op, done: Op, other: Hold | None, what: str) -> None:
        if self.found.room(kind):
            lock = "" if invoke.key is None else f"lock {canonical(invoke.key).decode()}: "
            ops = [invoke.index, done.index]
            if other is not None:
                ops += [other.invoke.index, other.done.index]
            self.found.keep(kind, ops, f"{lock}{who(done)} at {moment(done)} {what}")

    def _findings(self) -> Findings:
        """Return the anomalies, with the one that only the whole history shows."""
        found = self.found.copy()
        if (ops := self._stale_releases.evidence()) and found.room("stale-token-accepted"):
            held, invoke, released, taken = ops
            found.keep(
                "stale-token-accepted",
                [op.index for op in ops],
                f"lock {canonical(invoke.key).decode()}: {who(released)} at {moment(released)} released it with an "
                f"old token while {who(held)} held it, and {who(taken)} acquired it at {moment(taken)}. A held lock "
                f"changed hands after {self._stale_releases.freed} such releases, which expiry does not explain",
            )
        return found

    def result(self) -> Result:
        coverage = {
            "locks": len(self._locks),
            "acquired": self._acquired,
            "released": self._released,
            "tokens": sum(len(lock.given) for lock in self._locks.values()),
            "protected": self._protected,
            **({"stale_requests": self._stale_sent} if self._stale_sent else {}),
        }
        unknown = "" if self._acquired or self._protected else "no acquire succeeded"
        result = conclude(self.name, self.anomalies, self._findings(), coverage, unknown)
        result.guarantee = self._guarantee(has_tokens=bool(coverage["tokens"] or self._protected))
        what = "a client acquired a lock that another had not released"
        ignored = 0 if result.anomalies else self._stale_acknowledged
        return tolerating(
            result,
            Tolerated("two-holders", self._overlaps, what, {"leases": False}),
            Tolerated("stale-release", ignored, "a release with an old token was acknowledged"),
        )

    def _guarantee(self, *, has_tokens: bool) -> str:
        """Return what was checked, which depends on ``leases`` and on whether the history has fencing tokens."""
        if self._leases and has_tokens:
            return "Each new holder of a lock gets a higher fencing token. Holders may overlap."
        if self._leases:
            return "Only a client that acquired a lock releases it. Holders may overlap."
        return self.guarantee if has_tokens else "A lock is held by one client at a time."


def _token(op: Op) -> int | None:
    value = token_in(op.value) if isinstance(op.value, dict) else op.value
    if value is None or type(value) is int:
        return value
    raise MalformedHistoryError(f"op {op.index}: a fencing token must be an integer, got {value!r}")
