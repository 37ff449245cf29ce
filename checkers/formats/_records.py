"""Reads histories in a layout of the recorder's own, from records that were parsed from JSON, EDN or CSV.

A record is either a whole operation with the times of its call and its return, as in Porcupine, or one of these two
events. ``_layout`` guesses what the fields are. Unlike the readers of Jepsen's layout, this one holds all records in
memory.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any, NamedTuple

from checkers.columns import TYPES, History
from checkers.formats import _layout, _times
from checkers.formats._errors import fail_at
from checkers.formats._fields import Fields, NotAnOpError
from checkers.formats._forms import op_of
from checkers.formats._layout import Record
from checkers.formats._rows import Rows
from checkers.formats._vocabulary import ABSENT, FLAGS, OUTCOMES, RETURN, UNCLEAR, time_of
from checkers.history import NEMESIS, MalformedHistoryError
from checkers.synonyms import spelled, usual
from checkers.unused import VALID, Then, Unused, flags

EXPECTED = "expected ops with a type (invoke, ok, fail or info), or operations with call and return times"
ANSWERS_FALSE = ("acquire", "add", "cas", "contains", "delete", "release")
"""functions for which a flag that is false is the result, and not an error"""
STATUS_CODES = {"404": ABSENT, "409": "fail", "412": "fail"}
_GROUPED = re.compile(r"[1-9]\d{0,2}\.\d{3}")


class Event(NamedTuple):
    """An op in the standard fields, from ``line``. ``operation`` is the same for an invocation and its completion."""

    line: int
    operation: Any
    form: Record


def read(path: Path, lines: Iterable[tuple[int, Any]], fields: Fields) -> History:
    """Build a history from a file's records, each with its line number. Raises MalformedHistoryError."""
    numbered = list(_unwrapped(lines, fields))
    for line, record in numbered:
        if not isinstance(record, dict):
            fail_at(path, line, f"expected an op (a map), got {record!r:.40}")
    records = _layout.flattened([record for _, record in numbered], fields.named)
    reader = _Reader(path, fields, _layout.guessed(records, fields.named))
    return reader.history([(line, record) for (line, _), record in zip(numbered, records, strict=True)])


def _unwrapped(lines: Iterable[tuple[int, Any]], fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield the records. Of a map such as ``{"seed": 1, "operations": [...]}``, yield those in its longest list."""
    for line, record in lines:
        name = fields.list_of_ops(record)
        if name is None:
            yield line, record
        else:
            fields.around(record, name)
            yield from ((line, inner) for inner in record[name])


class _Reader:
    def __init__(self, path: Path, fields: Fields, roles: Mapping[str, str | None]) -> None:
        self._path, self._fields, self._roles = path, fields, roles
        self._names: dict[str | None, list[str]] = {}
        for name, role in roles.items():
            self._names.setdefault(role, []).append(name)
        self._unused: dict[str, Unused] = {}
        self._idle_flags: set[str] = set()
        self._written: set[str] = set()

    def history(self, lines: Sequence[tuple[int, Record]]) -> History:
        fields = self._fields
        self._require(lines, "f", "type", "call")
        ops = [(line, record) for line, record in lines if not self._is_marker(record)]
        fields.markers += len(lines) - len(ops)
        self._survey([record for _, record in ops])
        is_whole = not any(self._is_invocation(record) for _, record in ops)
        if is_whole:
            self._require(lines, "call")
            self._require(lines, "return")
        events = self._of_operations(ops) if is_whole else self._of_events(ops)
        lanes = is_whole or "id" in self._names
        rows = Rows(fields=fields)
        fields.translated(self._roles)
        for event in self._in_lanes(events) if lanes else events:
            try:
                rows.add(op_of(event.form, len(rows), fields))
            except (NotAnOpError, MalformedHistoryError) as e:
                fail_at(self._path, event.line, str(e))
        history = rows.history()
        guesses = {
            name: role for name, role in self._roles.items() if name != role and name not in fields.named
        }
        history.notes = (f"fields (guessed): {json.dumps(guesses, ensure_ascii=False)}",) if guesses else ()
        history.unused = tuple(self._unused.values())
        history.has_processes = "process" in self._names
        if is_whole:
            history.order = (
                "real-time order is taken from the call and return times; a call and a return at the same time "
                "count as overlapping"
            )
            history.form = ", one record per operation"
        return history

    def _require(self, lines: Sequence[tuple[int, Record]], *roles: str) -> None:
        if not any(role in self._names for role in roles):
            rest = list(
                dict.fromkeys(name for _, record in lines for name in record if name not in self._roles)
            )
            option = f"; map a field with the option fields={{{json.dumps(rest[0])}: ROLE}}" if rest else ""
            unread = f"; fields not read: {', '.join(rest[:12])}" if rest else ""
            fail_at(
                self._path,
                lines[0][0] if lines else 1,
                f"no op has a {roles[0]} field: {EXPECTED}{unread}{option}",
            )

    def _get(self, record: Record, role: str) -> Any:
        """Return the value of the record's field with this role. Of several, prefer one that is not empty."""
        found = [record[name] for name in self._names.get(role, ()) if record.get(name) is not None]
        return next((value for value in found if value != ""), found[0] if found else None)

    def _has(self, record: Record, role: str) -> bool:
        return any(name in record for name in self._names.get(role, ()))

    def _f(self, record: Record) -> str:
        name = str(self._get(record, "f"))
        return usual(self._fields.functions.get(name) or name)

    def _is_marker(self, record: Record) -> bool:
        """Return whether a record says nothing that an operation would: not who did it, nor what to, nor when."""
        if any(self._get(record, role) is not None for role in ("process", "key", "return", "output", "id")):
            return False
        words = {OUTCOMES.get(spelled(record.get(name))) for name in self._names.get("type", ())}
        is_anonymous = "process" not in self._names and self._get(record, "f") is not None
        return (
            not words & {"invoke", "ok", "fail", RETURN}
            and not is_anonymous
            and self._get(record, "value") is None
        )

    def _is_invocation(self, record: Record) -> bool:
        words = (str(record.get(name)).lower() for name in self._names.get("type", ()))
        return any(self._fields.types.get(word, OUTCOMES.get(spelled(word))) == "invoke" for word in words)

    def _survey(self, records: Sequence[Record]) -> None:
        """Find what was written, and the flags that only a cas sets: other functions leave those false."""
        self._written = {
            v for r in records if self._f(r) != "read" and isinstance(v := self._get(r, "value"), str)
        }
        swaps = any(self._f(record) == "cas" for record in records)
        for name in self._names.get("type", ()) if swaps else ():
            if not any(record.get(name) for record in records if self._f(record) != "cas"):
                self._idle_flags.add(name)

    # --- outcomes

    def _words(self, record: Record, f: str) -> Iterator[str]:
        """Yield the words by which a record describes its outcome."""
        for name in self._names.get("type", ()):
            word, leaf = record.get(name), spelled(name.rpartition(".")[2])
            if word is None or word == "" or (name in self._idle_flags and f != "cas"):
                continue
            if leaf in FLAGS:
                yield "true" if word else "false"
            elif isinstance(word, bool) and leaf in OUTCOMES:  # such as "timeout": true
                yield from [leaf] if word else []
            else:
                yield str(word).lower()
        answer = self._get(record, "output" if "output" in self._names else "value")
        is_word = isinstance(answer, str) and answer not in self._written
        if is_word and OUTCOMES.get(spelled(answer)) in ("fail", "info", ABSENT, UNCLEAR):
            yield answer.lower()

    def _outcome(self, line: int, record: Record, f: str) -> str:
        """Return the type of a completion; ``ABSENT`` if it found no value, and ``false`` if it did not apply."""
        kinds = {}
        for word in self._words(record, f):
            code = (
                STATUS_CODES.get(word, "ok" if word[0] == "2" else UNCLEAR)
                if re.fullmatch(r"[2-5]\d\d", word)
                else None
            )
            kind = (
                self._fields.types.get(word)
                or code
                or {"true": RETURN, "false": word}.get(word, OUTCOMES.get(spelled(word)))
            )
            if kind is None:
                option = flags({"types": self._fields.types}, {"types": {word: "info"}})
                fail_at(
                    self._path,
                    line,
                    f"unknown outcome {word!r:.40}; use {option} if the operation may have taken effect, or "
                    "map it to `ok` or `fail`",
                )
            kinds[ABSENT if (word, kind, f) == ("false", "ok", "read") else kind] = word
        error = self._get(record, "error")
        if error and not kinds.keys() & {*TYPES}:
            word = str(error).lower()
            kind = self._fields.types.get(word) or OUTCOMES.get(spelled(word), UNCLEAR)
            if kind != "ok":
                kinds.pop("false", None)
                kinds[kind if kind in (*TYPES, ABSENT) else UNCLEAR] = word
        if self._get(record, "found") is False and f == "read":
            kinds.pop("false", None)
            kinds[ABSENT] = ""
        kind = next((kind for kind in ("info", "fail", UNCLEAR, ABSENT, "false") if kind in kinds), "ok")
        if kind == "false" and f == "read":
            what = (
                "a read is treated as failed if its success flag is false, but the flag may only mean that "
                "no value was found"
            )
            self._unused[what] = Unused(
                what, VALID, Then.ASK, [{"types": {"false": "ok"}}], {"types": {"false": "fail"}}
            )
            return "fail"
        if kind == UNCLEAR or (kind == "false" and f not in ANSWERS_FALSE):
            if f != "read" and len(self._unused) < 4:
                what = f"an update with the outcome {kinds[kind]!r:.60} is treated as indeterminate"
                self._unused[what] = Unused(what, VALID, Then.TELL, [{"types": {kinds[kind]: "fail"}}])
            return "info"
        return "fail" if (kind, f) == (ABSENT, "cas") else kind

    # --- ops

    def _form(self, record: Record, kind: str, value: Any) -> Record:
        form = {name: item for name, item in record.items() if name not in self._roles}
        for role in ("index", "process", "f", "key", "node"):
            if (item := self._get(record, role)) is not None:
                form[role] = str(item) if role == "f" else item
        if kind != "invoke" and (error := self._get(record, "error")):
            form["error"] = error
        return {**form, "type": kind, "value": value}

    def _request(self, record: Record, f: str) -> Any:
        value = self._get(record, "value")
        if (
            isinstance(value, list)
            and len(value) < 2
            and any(spelled(n).endswith(("args", "arguments", "params")) for n in self._names["value"])
        ):
            value = value[0] if value else None
        if (
            f == "cas"
            and "expected" in self._names
            and (self._has(record, "expected") or not isinstance(value, list))
        ):
            return [self._get(record, "expected"), value]
        return value

    def _completion(self, line: int, record: Record, f: str) -> Record:
        kind, answer = self._outcome(line, record, f), self._get(record, "output")
        if answer is None and f in ("contains", "delete") and (f == "contains" or self._get(record, "found")):
            answer = self._get(record, "found")
        if answer is None and not self._has(record, "output"):
            # Where updates of this kind return something, a missing result is nil. Else the value is the result.
            answer = (
                self._request(record, f)
                if f not in ("write", "append") or "output" not in self._names
                else None
            )
        if (
            kind == "ok"
            and f in ANSWERS_FALSE
            and "true" in self._words(record, f)
            and not isinstance(self._get(record, "output"), bool)
            and f in ("cas", "contains")
        ):
            answer = True
        if kind in (ABSENT, "false"):
            kind, answer = "ok", False if kind == "false" or f == "contains" else None
        return self._form(record, kind, answer if kind == "ok" else self._request(record, f))

    def _clock(self, ops: Sequence[tuple[int, Record]], *roles: str) -> list[list[int | None]]:
        """Return each record's times with these roles, in nanoseconds."""
        units = {name: (time_of(name.rpartition(".")[2]) or (0, None))[1] for name in self._roles}
        given = [
            [
                next((n for n in self._names.get(role, ()) if record.get(n) not in (None, "")), None)
                for role in roles
            ]
            for _, record in ops
        ]
        times, texts = [], []
        for (line, record), names in zip(ops, given, strict=True):
            for name in filter(None, names):
                if (time := _times.parsed(record[name], units[name])) is None:
                    fail_at(
                        self._path,
                        line,
                        f"expected `{name}` to be a number or an ISO 8601 date, got {record[name]!r:.40}",
                    )
                times.append(time)
                texts.append((line, record[name]))
        grouped = [(line, text) for line, text in texts if isinstance(text, str) and _GROUPED.fullmatch(text)]
        if (
            grouped
            and len(grouped) < len(texts)
            and all(type(t) is int or _GROUPED.fullmatch(str(t)) for _, t in texts)
        ):
            line, text = grouped[0]
            fail_at(
                self._path,
                line,
                f"the number {text} is ambiguous; write {text.replace('.', '')}, or {text}0 if the dot is a "
                "decimal point",
            )
        try:
            found = iter(_times.nanoseconds(times))
        except ValueError as e:
            fail_at(self._path, 1, str(e))
        return [[None if name is None else next(found) for name in names] for names in given]

    def _of_events(self, ops: Sequence[tuple[int, Record]]) -> list[Event]:
        """Translate records that are invocations and completions. A completion needs only its process or its id."""
        events: list[Event] = []
        opened: dict[Any, tuple[Record, Event]] = {}
        clock = self._clock(ops, "time", "call", "return")
        for (line, record), (time, call, returned) in zip(ops, clock, strict=True):
            who = repr((self._get(record, "process"), self._get(record, "id")))
            if self._is_invocation(record):
                event = Event(
                    line, len(events), self._form(record, "invoke", self._request(record, self._f(record)))
                )
                opened[who] = record, event
                opened[repr((None, self._get(record, "id")))] = record, event
                moment = call if time is None else time
            else:
                asked, begun = opened.pop(who, (record, None))
                form = self._completion(
                    line, record, self._f(asked if self._get(record, "f") is None else record)
                )
                known: Record = (
                    {} if begun is None else {n: begun.form[n] for n in ("process", "f") if n in begun.form}
                )
                event = Event(line, None if begun is None else begun.operation, {**known, **form})
                moment = returned if time is None else time
            if moment is not None:
                event.form["time"] = moment
            events.append(event)
        return events

    def _of_operations(self, ops: Sequence[tuple[int, Record]]) -> list[Event]:
        """Translate records that are whole operations, and put their invocations and completions in order."""
        events = []
        paired = (
            all(isinstance(self._get(record, "value"), list) for _, record in ops)
            and "key" not in self._names
        )
        for number, ((line, record), (call, returned)) in enumerate(
            zip(ops, self._clock(ops, "call", "return"), strict=True)
        ):
            f = self._f(record)
            request, done = self._request(record, f), self._completion(line, record, f)
            if call is None:
                fail_at(
                    self._path,
                    line,
                    f"this operation has no {self._names['call'][0]}; every operation needs a call time",
                )
            if returned is None or returned < call:
                if returned is not None and self._get(record, "return") not in (0, -1):
                    fail_at(
                        self._path,
                        line,
                        "this operation returns before it is called; all times must come from a single clock",
                    )
                done["type"] = "fail" if done["type"] == "fail" else "info"
            if f == "read" and (request in (0, "") or not self._has(record, "output")):
                request = (
                    [request[0], None]
                    if paired and len(request) == 2 and not isinstance(request[0], list)
                    else request
                    if paired
                    else None
                )
            if done.get("process") != NEMESIS:
                events.append(Event(line, number, {**self._form(record, "invoke", request), "time": call}))
            events.append(Event(line, number, {**done, "time": max(call, returned or call)}))
        for event in events:
            event.form.pop("index", None)
        events.sort(key=lambda event: event.form["time"])
        return [
            event
            for _, tied in groupby(events, lambda event: event.form["time"])
            for event in _untied([*tied])
        ]

    def _in_lanes(self, events: Sequence[Event]) -> Iterator[Event]:
        """Give another process to each operation that has none, or that overlaps one of the same process."""
        lanes: dict[Any, tuple[Any, int]] = {}
        busy: set[tuple[Any, int]] = set()
        for event in events:
            process = event.form.get("process")
            if process == NEMESIS or event.operation is None or not isinstance(process, int | str | None):
                yield event
                continue
            if event.form["type"] == "invoke":
                lane = next((process, n) for n in range(len(busy) + 1) if (process, n) not in busy)
                busy.add(lanes.setdefault(event.operation, lane))
            else:
                lane = lanes[event.operation]
                busy.discard(lane)
            owner, number = lane
            if owner is None:
                owner = f"#{event.operation}" if "process" in self._names else event.operation
            elif number:
                what = (
                    f"operations of the same process overlap (first at line {event.line}), so their order "
                    "within the process is ignored"
                )
                self._unused.setdefault("lanes", Unused(what))
                owner = f"{owner}+{number}"
            yield event._replace(form={**event.form, "process": owner})


def _untied(events: list[Event]) -> list[Event]:
    """Order events that have the same time: invocations first, so that their operations overlap, as in Porcupine.

    One process may keep its own order, with each return before its next call, without ordering any others.
    """
    if len(events) == 1:
        return events
    own: dict[str, list[Event]] = {}
    calls = {event.operation for event in events if event.form["type"] == "invoke"}
    ends = {event.operation for event in events if event.form["type"] != "invoke"}
    for event in events:
        if "process" in event.form:
            own.setdefault(repr(event.form["process"]), []).append(event)
    chain = next((some for some in own.values() if len({event.operation for event in some}) > 1), [])
    chain.sort(key=lambda event: (event.operation in calls, event.operation not in ends))
    kept = {event.operation for event in chain}
    rest = [event for event in events if event.operation not in kept]
    begun = [event for event in rest if event.form["type"] == "invoke"]
    return [*begun, *chain, *(event for event in rest if event.form["type"] != "invoke")]
