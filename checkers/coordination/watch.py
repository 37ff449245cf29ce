"""Does a watch deliver every change of its keys once and in order, even after it is resumed? ("watch")

Client operations; a revision is an integer that grows with every write of the store:

| f | invocation | ok |
|---|---|---|
| put, write | key, value | ``{revision}`` |
| cas | key, ``[from, to]``; if ``to`` is null, it deletes the key | ``{revision}`` |
| delete | key | ``{revision}`` |
| txn | ``[["put", key, value], ["delete", key], ...]``, at one revision | ``{revision}`` |
| watch | key (null: all), ``{watch, from, prefix}`` | ``{events, bookmark}`` |

A watch is a series of ``watch`` operations with one id, each of which returns the next batch of events. With
``from`` the watch starts anew at that revision. An event is ``{revision, key, value}``, with ``type: delete`` if the
key was deleted, and perhaps ``previous``, the value before. A ``bookmark`` says that all events up to that revision
were delivered.

The guarantees are etcd's (its documentation, "API guarantees"; its robustness tests check them):

Every acknowledged write and every delivered event is kept in memory.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Hashable, Iterator, Mapping
from typing import Any

import msgspec

from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.result import Result
from checkers.running import Running, conclude

WRITES = frozenset({"put", "write", "cas", "delete", "txn"})

DELETED: Hashable = ("deleted",)
"""the content of a deleted key"""


class _Change(msgspec.Struct, frozen=True):
    """The effect of a write on a key. ``content`` is the new value in hashable form, or DELETED."""

    key: Hashable
    content: Hashable


class _Written(msgspec.Struct, gc=False):
    change: _Change
    name: Any
    op: Op


class _Stream(msgspec.Struct):
    """The state of a watch since its client last started it.

    - ``low``: its first revision, or None while that is unknown.
    - ``upto``: the revision up to which all events should have come.
    - ``delivered``: the (revision, key) of each event.
    """

    name: Any
    key: Any
    prefix: str | None
    low: int | None
    resumed: bool
    last: int = -1
    last_op: int = -1
    upto: int = -1
    bookmark: int = -1
    bookmark_op: int = -1
    first: int | None = None
    delivered: dict[tuple[int, Hashable], int] = {}
    values: dict[Hashable, Hashable] = {}

    def wants(self, name: Any) -> bool:
        if self.prefix is not None:
            return isinstance(name, str) and name.startswith(self.prefix)
        return self.key is None or identity(self.key) == identity(name)


class Watch(Running):
    """In a history without writes, events are not compared with writes."""

    name = "watch"
    functions = WRITES | {"watch", "read", "get"}
    summary = "Does a watch deliver every change of its keys once and in order, even after it is resumed?"
    guarantee = "A watch delivers every change once, in order, and resumes where it left off."
    checked_results = True
    accepts = ()
    anomalies = Anomalies(
        AnomalyType("unordered", "an event was delivered after one of a later revision"),
        AnomalyType("duplicate-event", "an event was delivered twice"),
        AnomalyType(
            "missed-event", "an acknowledged write had no event, although later events were delivered"
        ),
        AnomalyType("resume-gap", "an event was missed right after a watch was resumed"),
        AnomalyType("before-start", "an event from before the requested revision was delivered"),
        AnomalyType("split-revision", "the events of one revision were split between two responses"),
        AnomalyType("broken-bookmark", "an event was delivered that an earlier bookmark had covered"),
        AnomalyType("wrong-previous", "an event's previous value is not the one delivered before"),
        AnomalyType("wrong-event", "an event is not the write that was acknowledged at its revision"),
        AnomalyType("phantom-event", "an event reported a write that failed or that no client requested"),
        AnomalyType(
            "conflicting-event", "two watches delivered different changes of one key at one revision"
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._streams: list[_Stream] = []
        self._current: dict[Hashable, _Stream] = {}
        self._revisions: list[int] = []
        self._written: dict[
            int, dict[Hashable, _Written]
        ] = {}  # acknowledged writes: revision -> key -> write
        self._possible: dict[_Change, int] = {}  # number of unacknowledged writes per change
        self._seen: dict[tuple[int, Hashable], tuple[_Change, int]] = {}
        """(revision, key) of an event -> its change, and the index of the op that delivered it first"""
        self._unexplained: dict[_Change, list[tuple[int, int, Any]]] = {}
        """change -> events that no acknowledged write explains yet: revision, index of the op, name of the key"""
        self._begun: dict[int | str, _Stream] = {}
        self._answers = self._events = self._compared = 0

    # --- observing ----------------------------------------------------------------------------------------

    def began(self, op: Op, position: int) -> None:
        del position
        if op.f in WRITES:
            is_first = not self._possible
            for change, _ in _changes(op):
                self._possible[change] = self._possible.get(change, 0) + 1
            if is_first:
                for change in list(self._unexplained):
                    self._report_unexplained_events(change)
        elif op.f == "watch":
            self._begun[op.process] = self._stream(op)

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        del begin, end
        if invoke.f in WRITES:
            if op.type == "ok":
                self._acknowledge(invoke, op)
            elif op.type == "fail":
                for change, name in _changes(invoke):
                    self._failed(change, name, op)
        elif invoke.f == "watch":
            stream = self._begun.pop(invoke.process)
            if op.type == "ok":
                self._on_watch_response(stream, op)

    def _stream(self, op: Op) -> _Stream:
        asked = op.value
        if not isinstance(asked, dict) or "watch" not in asked:
            raise MalformedHistoryError(
                f"op {op.index}: the value of a watch must be a map with the field `watch`, got {asked!r}"
            )
        name, start, prefix = identity(asked["watch"]), asked.get("from"), asked.get("prefix")
        if not (start is None or type(start) is int) or not (prefix is None or isinstance(prefix, str)):
            raise MalformedHistoryError(
                f"op {op.index}: in a watch, the field 'from' must be an integer and the field 'prefix' must "
                "be a string"
            )
        known = self._current.get(name)
        if known is not None and start is None:
            return known
        stream = _Stream(asked["watch"], op.key, prefix, start, known is not None, delivered={}, values={})
        if start is not None:
            stream.upto = start - 1
        self._streams.append(stream)
        self._current[name] = stream
        return stream

    # --- writes -------------------------------------------------------------------------------------------

    def _acknowledge(self, invoke: Op, op: Op) -> None:
        revision = op.value.get("revision") if isinstance(op.value, dict) else None
        if type(revision) is not int:
            raise MalformedHistoryError(
                f"op {op.index}: a {op.f} must return a map with an integer revision, got {op.value!r}"
            )
        at = self._written.get(revision)
        if at is None:
            at = self._written[revision] = {}
            insort(self._revisions, revision)
        for change, name in _changes(invoke):
            self._possible[change] -= 1
            at[change.key] = written = _Written(change, name, op)
            waiting = self._unexplained.get(change)
            if waiting:
                self._unexplained[change] = [w for w in waiting if w[0] != revision]
            seen = self._seen.get((revision, change.key))
            if seen is not None and seen[0] != change:
                self._report_wrong_event(revision, written, seen[0], seen[1])
            for stream in self._streams:
                if stream.low is not None and stream.low <= revision <= stream.upto:
                    self._check_delivered(stream, revision, written, stream.last_op)
            self._report_unexplained_events(change)

    def _failed(self, change: _Change, name: Any, op: Op) -> None:
        del name, op
        self._possible[change] -= 1
        self._report_unexplained_events(change)

    def _report_unexplained_events(self, change: _Change) -> None:
        """Report ``phantom-event`` for events of ``change`` that no acknowledged or undecided write explains."""
        if self._possible.get(change):
            return
        for revision, index, name in self._unexplained.pop(change, ()):
            self._report_phantom(revision, change, name, index)

    def _report_phantom(self, revision: int, change: _Change, name: Any, index: int) -> None:
        if self.found.room("phantom-event"):
            self.found.keep(
                "phantom-event",
                [index],
                f"an event at revision {revision} reported {_describe_change(change, name)}, but no such "
                "write was in flight, and none had been acknowledged at that revision",
                revision=revision,
                key=name,
            )

    def _report_wrong_event(self, revision: int, written: _Written, change: _Change, index: int) -> None:
        if self.found.room("wrong-event"):
            self.found.keep(
                "wrong-event",
                [written.op.index, index],
                f"an event at revision {revision} reported {_describe_change(change, written.name)}, but "
                f"the operation acknowledged at that revision (op {written.op.index}) was "
                f"{_describe_change(written.change, written.name)}",
                revision=revision,
                key=written.name,
            )

    # --- watches ------------------------------------------------------------------------------------------

    def _on_watch_response(self, stream: _Stream, op: Op) -> None:
        value = op.value if isinstance(op.value, dict) else {}
        events, bookmark = value.get("events", ()), value.get("bookmark")
        if not isinstance(events, list | tuple) or not (bookmark is None or type(bookmark) is int):
            raise MalformedHistoryError(
                f"op {op.index}: a watch must return a map with a list of events and, optionally, an integer "
                "bookmark"
            )
        self._answers += 1
        before = stream.last
        for event in events:
            self._event(stream, event, op, before)
        high = max(stream.last, stream.upto)
        if bookmark is not None:
            if stream.low is None:
                stream.low = bookmark + 1
            high = max(high, bookmark)
            if bookmark > stream.bookmark:
                stream.bookmark, stream.bookmark_op = bookmark, op.index
        stream.last_op = op.index
        if stream.low is not None and high > stream.upto:
            low, stream.upto = max(stream.low - 1, stream.upto), high
            for at in range(bisect_right(self._revisions, low), bisect_right(self._revisions, high)):
                revision = self._revisions[at]
                for written in self._written[revision].values():
                    self._check_delivered(stream, revision, written, op.index)

    def _event(self, stream: _Stream, event: Any, op: Op, before: int) -> None:
        revision, name, change = _event_of(event, op)
        self._events += 1
        at = (revision, change.key)
        if at in stream.delivered:
            self._report(
                "duplicate-event",
                stream,
                op,
                f"revision {revision} of {_key(name)} was delivered twice",
                stream.delivered[at],
            )
            return
        if stream.low is None:
            stream.low = revision
        if stream.first is None:
            stream.first = revision
        stream.delivered[at] = op.index
        if revision < stream.low:
            self._report(
                "before-start",
                stream,
                op,
                f"revision {revision} was delivered, although the watch started at revision {stream.low}",
            )
        elif revision <= stream.bookmark:
            text = (
                f"revision {revision} of {_key(name)} was delivered after a bookmark at revision "
                f"{stream.bookmark}"
            )
            self._report("broken-bookmark", stream, op, text, stream.bookmark_op)
        elif revision < stream.last:
            self._report(
                "unordered",
                stream,
                op,
                f"revision {revision} was delivered after revision {stream.last}",
                stream.last_op,
            )
        elif revision == before and stream.last_op != op.index and stream.last_op >= 0:
            self._report(
                "split-revision",
                stream,
                op,
                f"revision {revision} was split across two responses",
                stream.last_op,
            )
        stream.last = max(stream.last, revision)
        self._check_previous_value(stream, event, change, name, op)
        self._check_against_writes(revision, change, name, op)

    def _check_previous_value(
        self, stream: _Stream, event: dict[str, Any], change: _Change, name: Any, op: Op
    ) -> None:
        known = stream.values.get(change.key)
        if "previous" in event and known is not None:
            previous = DELETED if event["previous"] is None else identity(event["previous"])
            if previous != known:
                text = (
                    f"revision {event['revision']} of {_key(name)} reported the previous value "
                    f"{canonical(event['previous']).decode()}, but the preceding event reported "
                    f"{_content(known)}"
                )
                self._report("wrong-previous", stream, op, text)
        stream.values[change.key] = change.content

    def _check_against_writes(self, revision: int, change: _Change, name: Any, op: Op) -> None:
        """Check that a write explains an event, and that other watches got the same event at its revision."""
        written = self._written.get(revision, {}).get(change.key)
        seen = self._seen.setdefault((revision, change.key), (change, op.index))
        if written is not None:
            if written.change != change:
                self._report_wrong_event(revision, written, change, op.index)
        elif seen[0] != change:
            if self.found.room("conflicting-event"):
                self.found.keep(
                    "conflicting-event",
                    [seen[1], op.index],
                    f"for revision {revision}, one response reported {_describe_change(seen[0], name)} (op "
                    f"{seen[1]}) and another reported {_describe_change(change, name)} (op {op.index})",
                    revision=revision,
                    key=name,
                )
        elif seen[1] == op.index:
            if self._possible.get(change) or not self._possible:  # empty if the history has no writes
                self._unexplained.setdefault(change, []).append((revision, op.index, name))
            else:
                self._report_phantom(revision, change, name, op.index)

    def _check_delivered(self, stream: _Stream, revision: int, written: _Written, index: int) -> None:
        if not stream.wants(written.name):
            return
        self._compared += 1
        if (revision, written.change.key) in stream.delivered:
            return
        gap = stream.resumed and (stream.first is None or revision < stream.first)
        text = (
            f"{_describe_change(written.change, written.name)} was acknowledged at revision {revision} "
            f"({moment(written.op)}), but its event was never delivered. The watch should have "
            f"delivered all events up to revision {stream.upto}"
        )
        if gap:
            text += f"; the watch was resumed from revision {stream.low}"
        self._report("resume-gap" if gap else "missed-event", stream, written.op, text, index)

    def _report(self, kind: str, stream: _Stream, op: Op, text: str, *others: int) -> None:
        if self.found.room(kind):
            asked = f"watch {canonical(stream.name).decode()}"
            by = f" ({who(op)} at {moment(op)})" if op.f == "watch" else ""
            self.found.keep(
                kind, [op.index, *(i for i in others if i >= 0)], f"{asked}{by}: {text}", watch=stream.name
            )

    def result(self) -> Result:
        coverage: dict[str, Any] = {
            "watches": len(self._current),
            "answers": self._answers,
            "events": self._events,
            "writes": len(self._written),
            "compared": self._compared,
        }
        why = ""
        if not self._answers:
            why = "no watch received a response"
        elif not self._events and not self._compared:
            why = "no watch delivered an event, and no acknowledged write fell within a watched range"
        return conclude(self.name, self.anomalies, self.found, coverage, why)


def _changes(op: Op) -> Iterator[tuple[_Change, Any]]:
    """Yield (change, key) for each key that ``op`` writes or deletes."""
    if op.f != "txn":
        is_cas = op.f == "cas" and isinstance(op.value, list | tuple) and len(op.value) == 2
        value = op.value[1] if is_cas else op.value
        yield _change(op.key, value, deleted=op.f == "delete" or (is_cas and value is None)), op.key
        return
    for part in op.value if isinstance(op.value, list | tuple) else ():
        if not isinstance(part, list | tuple) or len(part) < 2 or part[0] not in ("put", "delete"):
            raise MalformedHistoryError(
                f'op {op.index}: expected ["put", key, value] or ["delete", key] in a txn, got {part!r}'
            )
        yield _change(part[1], part[2] if len(part) > 2 else None, deleted=part[0] == "delete"), part[1]


def _change(key: Any, value: Any, *, deleted: bool) -> _Change:
    return _Change(identity(key), DELETED if deleted else identity(value))


def _event_of(event: Any, op: Op) -> tuple[int, Any, _Change]:
    revision = event.get("revision") if isinstance(event, dict) else None
    if not isinstance(event, dict) or type(revision) is not int or "key" not in event:
        raise MalformedHistoryError(
            f"op {op.index}: expected events to be maps with an integer revision and a key, got {event!r}"
        )
    return (
        revision,
        event["key"],
        _change(event["key"], event.get("value"), deleted=event.get("type") == "delete"),
    )


def _content(content: Hashable) -> str:
    if content == DELETED:
        return "a deletion"
    return content.decode() if isinstance(content, bytes) else canonical(content).decode()


def _key(name: Any) -> str:
    return f"key {canonical(name).decode()}"


def _describe_change(change: _Change, name: Any) -> str:
    if change.content == DELETED:
        return f"the deletion of {_key(name)}"
    return f"the write of {_content(change.content)} to {_key(name)}"
