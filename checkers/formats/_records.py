"""Reads histories in a layout of the recorder's own, from records that were parsed from JSON, EDN or CSV.

A record is either a whole operation with the times of its call and its return, as in Porcupine, or one of these two
events. ``_layout`` guesses what the fields are. Unlike the readers of Jepsen's layout, this one holds all records in
memory.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby, product
from pathlib import Path
from typing import Any, NamedTuple

from checkers.columns import TYPES, History
from checkers.formats import _layout, _times
from checkers.formats._errors import ambiguous, fail_at
from checkers.formats._fields import SEPARATOR, Fields, NotAnOpError
from checkers.formats._forms import op_of
from checkers.formats._layout import Record
from checkers.formats._rows import Rows
from checkers.formats._unread import proposed_types
from checkers.formats._vocabulary import ABSENT, FIELDS, FLAGS, OUTCOMES, RETURN, UNCLEAR, sense_of, time_of
from checkers.history import NEMESIS, MalformedHistoryError
from checkers.synonyms import spelled, usual
from checkers.unused import INVALID, VALID, Options, Then, Unused, flags

EXPECTED = (
    "expected a list of JSON objects, EDN maps or CSV rows, each an op with a type (invoke, ok, fail or info) or "
    "an operation with call and return times (numbers or ISO 8601 dates)"
)
ANSWERS_FALSE = ("acquire", "add", "cas", "contains", "delete", "release")
"""functions for which a flag that is false is the result, and not an error"""
NEVER = (None, "", 2**63 - 1, 2**64 - 1, float("inf"))
"""what recorders write for the time of a return that did not happen"""
_ARGUMENTS = re.compile(r"(args|arguments|params)$")
_ROUNDED = re.compile(r"[\d.]{1,16}E\+\d+")
"""a Decimal that lacks digits before the point, as ``1.7e+18`` does, although a float could hold more"""
_GROUPED = re.compile(r"[1-9]\d{0,2}[.,]\d{3}")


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
    joined = {name: "value" for name, role in fields.named.items() if role == "key=value"}
    for name, record in product(joined, records):
        if isinstance(record.get(name), str):
            record["key"], record[name], *_ = *SEPARATOR.split(record[name], 1), None
    roles = _layout.guessed(records, {**fields.named, **joined})
    _layout.normalize_ids(records, roles)
    reader = _Reader(path, fields, roles)
    return reader.history([(line, record) for (line, _), record in zip(numbered, records, strict=True)])


def _unwrapped(lines: Iterable[tuple[int, Any]], fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield the records. Of a map such as ``{"seed": 1, "operations": [...]}``, yield the operations."""
    for line, record in lines:
        if names := fields.lists_of_ops(record):
            fields.around(record, names)
            fields.is_split |= len(names) > 1
        yield from ((line, one) for name in names for one in record[name]) if names else [(line, record)]


class _Reader:
    def __init__(self, path: Path, fields: Fields, roles: Mapping[str, str | None]) -> None:
        self._path, self._fields, self._roles = path, fields, roles
        self._names: dict[str | None, list[str]] = {}
        for name, role in roles.items():
            self._names.setdefault(role, []).append(name)
        self._unused: dict[str, Unused] = {}
        self._idle_flags: set[str] = set()
        self._written: set[str] = set()
        self._confirmed: set[str] = set()
        """the updates of which some report their success"""
        self._types: dict[str, str] = {}
        self._notes: tuple[str, ...] = ()

    def history(self, lines: Sequence[tuple[int, Record]]) -> History:
        fields = self._fields
        self._require(lines, "f", "type", "call")
        is_whole = not any(self._is_invocation(r) and not self._is_marker(r, is_whole=True) for _, r in lines)
        if is_whole or (fields.is_split and "time" not in self._names):
            self._require(lines, "call")
            self._require(lines, "return")
        ops = [(line, record) for line, record in lines if not self._is_marker(record, is_whole=is_whole)]
        fields.markers += len(lines) - len(ops)
        if ops and ops[0][1] is not lines[0][1]:
            fields.around(lines[0][1])
        self._survey(ops)
        events = self._of_operations(ops) if is_whole else self._of_events(ops)
        fields.filled = {"process", "output"} - self._names.keys()
        lanes = is_whole or "id" in self._names
        rows = Rows(fields=fields)
        fields.translated(self._roles)
        for event in self._in_lanes(events) if lanes else events:
            try:
                rows.add(op_of(event.form, len(rows), fields))
            except (NotAnOpError, MalformedHistoryError) as e:
                fail_at(self._path, event.line, str(e))
        history = rows.history()
        roles = {name: role for name, role in self._roles.items() if name != role or name not in FIELDS}
        guesses = {name: role for name, role in roles.items() if name != role and name not in fields.named}
        history.notes = (f"fields (guessed): {json.dumps(guesses, ensure_ascii=False)}",) if guesses else ()
        history.notes += self._notes
        history.assumed = {"fields": roles, "types": self._types}
        history.unused = tuple(self._unused.values())
        history.has_processes = "process" in self._names
        if is_whole:
            history.order = "real-time order is taken from the call and return times; equal times overlap"
            history.form = ", one record per operation"
        return history

    def _require(self, lines: Sequence[tuple[int, Record]], *roles: str) -> None:
        """Reject a file that has none of these roles, and propose the fields for a call and a return."""
        if any(role in self._names for role in roles):
            return
        self._reject_unreadable_times(lines)
        names = {name: item for _, record in lines[::-1] for name, item in record.items() if item}
        rest = {name: item for name, item in names.items() if self._roles.get(name, "time") == "time"}
        parsed = {name: _times.parsed(item) for name, item in rest.items() if sense_of(name) != "metadata"}
        times = sorted((time.number, name) for name, time in parsed.items() if time)
        ends = [role for role in ("call", "return") if role not in self._names]
        proposed = {name: role for (_, name), role in zip(times[::-1], ends[::-1], strict=False)}
        more: Options = {"fields": dict(reversed(proposed.items()))} if len(times) >= len(ends) else {}
        if "id" in self._names and False in map(lines[0][1].get, self._names.get("type", ())):
            more = {"types": {"false": "invoke", "true": "ok"}}  # Porcupine's events
        option = flags({"fields": self._fields.named}, more)
        found = ", ".join(f"{name} ({item!r:.24})" for name, item in [*rest.items()][:12])
        advice = f"fields not read: {found}" if rest else f"the ops have the fields {', '.join(self._roles)}"
        advice += f"; to map them, pass {option}" if more else ""
        what = f"no op has a {roles[0]} field: {EXPECTED}; {advice}"
        fail_at(self._path, lines[0][0] if lines else 1, what)

    def _reject_unreadable_times(self, lines: Sequence[tuple[int, Record]]) -> None:
        """Reject a field that has the name of a call or return time, and digits in an unknown notation."""
        for line, record in lines:
            for name, item in record.items():
                role, _ = time_of(name.rpartition(".")[2]) or (None, None)
                is_numeric = isinstance(item, str) and item.strip()[:1].isdigit()
                if (
                    role in ("call", "return")
                    and name not in self._roles
                    and is_numeric
                    and _times.parsed(item) is None
                ):
                    fail_at(self._path, line, _times.unreadable(name, item))

    def _get(self, record: Record, role: str) -> Any:
        """Return the value of the record's field with this role. Of several, prefer one that is not empty."""
        found = None
        for name in self._names.get(role, ()):
            if (value := record.get(name)) is not None:
                if value != "":
                    return value
                found = value
        return found

    def _has(self, record: Record, role: str) -> bool:
        return not record.keys().isdisjoint(self._names.get(role, ()))

    def _f(self, record: Record) -> str:
        name = str(self._get(record, "f"))
        return usual(self._fields.functions.get(name) or name)

    def _is_marker(self, record: Record, *, is_whole: bool) -> bool:
        """Return whether a record, such as a header, says at most one of who, what, to which key, and when."""
        said = {role for role in ("process", "f", "key", "call", "id") if self._get(record, role) is not None}
        least = min(2, len(self._names.keys() & {"process", "f", "key", "call"}))
        if is_whole:
            return len(said - {"id"}) < least
        words = {OUTCOMES.get(spelled(record.get(name))) for name in self._names.get("type", ())}
        is_anonymous = not self._names.keys() & {"process", "id"}
        is_event = words & {"invoke", "ok", "fail", RETURN} and (is_anonymous or said & {"f", "key"})
        return not (is_event or said & {"process", "id"} or (is_anonymous and "f" in said))

    def _is_invocation(self, record: Record) -> bool:
        words = (str(record.get(name)).lower() for name in self._names.get("type", ()))
        return any(self._fields.types.get(word, OUTCOMES.get(spelled(word))) == "invoke" for word in words)

    def _survey(self, lines: Sequence[tuple[int, Record]]) -> None:
        """Find what was written and the flags that only a cas sets, and reject unknown words for outcomes."""
        records = [record for _, record in lines]
        self._written = {
            v for r in records if self._f(r) != "read" and isinstance(v := self._get(r, "value"), str)
        }
        swaps = any(self._f(record) == "cas" for record in records)
        for name in self._names.get("type", ()) if swaps else ():
            if not any(record.get(name) for record in records if self._f(record) != "cas"):
                self._idle_flags.add(name)
        words = [(self._f(r), word) for r in records for word in self._words(r, self._f(r))]
        self._confirmed = {f for f, word in words if word == "true" or OUTCOMES.get(word) == "ok"} - {"read"}
        if unknown := proposed_types((word for _, word in words), self._fields.types):
            option = flags({"types": self._fields.types}, {"types": unknown})
            what = "`ok` if an operation took effect, `fail` if it did not, and `info` if it may have"
            fail_at(self._path, lines[0][0], f"unknown outcomes; use {option}, with {what}")

    # --- outcomes

    def _words(self, record: Record, f: str) -> Iterator[str]:
        """Yield the words by which a record describes its outcome."""
        for name in self._names.get("type", ()):
            word, leaf = record.get(name), spelled(name.rpartition(".")[2])
            if word is None or word == "" or (name in self._idle_flags and f != "cas"):
                continue
            if leaf in FLAGS and not isinstance(word, str):
                yield "true" if word else "false"
            elif isinstance(word, bool) and leaf in OUTCOMES:  # such as "timeout": true
                yield from [leaf] if word else []
            else:
                yield str(word).lower()
        answer = self._get(record, "output" if "output" in self._names else "value")
        is_word = isinstance(answer, str) and answer not in self._written
        is_mapped = is_word and f != "read" and answer and answer.lower() in self._fields.types
        if is_mapped or (is_word and OUTCOMES.get(spelled(answer)) in ("fail", "info", ABSENT, UNCLEAR)):
            yield answer.lower()
        elif is_word and re.match(r"(?i:err(or)?)(\b|[A-Z_])", answer):
            yield answer.lower() if answer.lower() in self._fields.types else "error"

    def _outcome(self, record: Record, f: str) -> str:
        """Return the type of a completion; ``ABSENT`` if it found no value, and ``false`` if it did not apply."""
        kinds = {}
        for word in self._words(record, f):
            kind = self._fields.types.get(word) or {"true": RETURN, "false": word}.get(word)
            if kind is None and (kind := OUTCOMES[spelled(word)]) in TYPES and kind != word:
                self._types[word] = kind
            kinds[ABSENT if (word, kind, f) == ("false", "ok", "read") else kind] = word
        error = self._get(record, "error")
        word = str(error).lower()
        if error and not kinds.keys() & ({"fail", "info"} if word in self._fields.types else {*TYPES}):
            kind = self._fields.types.get(word) or OUTCOMES.get(spelled(word), UNCLEAR)
            if kind != "ok":
                kinds.pop("false", None)
                kinds[kind if kind in (*TYPES, ABSENT) else UNCLEAR] = word
        if self._get(record, "found") is False and f == "read":
            kinds.pop("false", None)
            kinds[ABSENT] = ""
        if not kinds and f in self._confirmed:
            what = f"some {f} operations have no outcome, although others report their success"
            readings, ignore = [{"types": {"": "info"}}], {"types": {"": "ok"}}
            if "" in self._fields.types:
                return self._fields.types[""]
            self._unused[what] = Unused(what, INVALID, Then.ASK, readings, ignore, quiet=True)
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
        if self._f(record) != "cas":  # a condition of another function is an unread field
            form |= {name: record[name] for name in self._names.get("expected", ()) if record.get(name)}
        for role in ("index", "process", "f", "key", "node"):
            if (item := self._get(record, role)) is not None:
                form[role] = str(item) if role == "f" else item
        if "key" in form and "key-part" in self._names:
            form["key"] = json.dumps([*map(record.get, self._names["key-part"]), form["key"]])
            if kind != "invoke" and not self._has(record, "key-part"):
                del form["key"]  # the invocation has the whole key
        if kind != "invoke" and (error := self._get(record, "error")):
            form["error"] = error
        return {**form, "type": kind, "value": value}

    def _request(self, record: Record, f: str) -> Any:
        value = self._get(record, "value")
        is_list = any(_ARGUMENTS.search(spelled(name)) for name in self._names.get("value", ()))
        if arguments := [record.get(name) for name in self._names.get("argument", ())]:
            # Except in a cas, the spare fields are empty or zero.
            value = arguments if f == "cas" else [*filter(None, arguments)] or [self._get(record, "argument")]
        if (is_list or arguments) and isinstance(value, list) and len(value) < 2:
            value = value[0] if value else None
        if (
            f == "cas"
            and "expected" in self._names
            and (self._has(record, "expected") or not isinstance(value, list))
        ):
            return [self._get(record, "expected"), value]
        return value

    def _completion(self, record: Record, f: str) -> Record:
        kind, answer = self._outcome(record, f), self._get(record, "output")
        if answer is None and f in ("contains", "delete") and (f == "contains" or self._get(record, "found")):
            answer = self._get(record, "found")
        if answer is None and not self._has(record, "output"):
            # Where updates of this kind return something, a missing result is nil. Else the value is the result.
            is_nil = f in ("write", "append") and "output" in self._names
            answer = None if is_nil else self._request(record, f)
        is_flagged = f in ("cas", "contains") and "true" in self._words(record, f)
        if is_flagged and not isinstance(self._get(record, "output"), bool):
            answer = True
        if kind in (ABSENT, "false"):
            kind, answer = "ok", False if kind == "false" or f == "contains" else None
        return self._form(record, kind, answer if kind == "ok" else self._request(record, f))

    def _clock(self, ops: Sequence[tuple[int, Record]], *roles: str) -> list[list[int | None]]:
        """Return each record's times with these roles, in nanoseconds."""
        units = {name: (time_of(name.rpartition(".")[2]) or (0, None))[1] for name in self._roles}
        given = [
            [
                next((n for n in self._names.get(role, ()) if record.get(n) not in NEVER), None)
                for role in roles
            ]
            for _, record in ops
        ]
        times, texts = [], []
        for (line, record), names in zip(ops, given, strict=True):
            for name in filter(None, names):
                if (time := _times.parsed(record[name], units[name])) is None:
                    fail_at(self._path, line, _times.unreadable(name, record[name]))
                times.append(time)
                texts.append((line, record[name]))
        grouped = [(line, text) for line, text in texts if isinstance(text, str) and _GROUPED.fullmatch(text)]
        integers = sum(type(text) is int for _, text in texts)
        # Only a time such as 0,250 or 1,5 would show that the comma is a decimal point.
        if grouped and integers == len(texts) - len(grouped) and (integers or "," in grouped[0][1]):
            fail_at(self._path, grouped[0][0], ambiguous(grouped[0][1]))
        decimals = _times.serial_decimals(times) if self._fields.is_table else 0
        if decimals > 0:
            dates = _times.from_serials(times, decimals)
            unit = (
                "seconds, not as a spreadsheet's dates" if dates is None else "a spreadsheet's dates, in days"
            )
            self._notes = (f"times such as {texts[0][1]} are read as {unit}",)
            times = dates or times
        is_cut = decimals == _times.SHOWN_DECIMALS
        counts = Counter(time.number for time in times)
        for (line, text), (number, _) in zip(texts, times, strict=True):
            if counts[number] > 1 and (is_cut or _ROUNDED.fullmatch(str(number))):
                kind = "a date that a spreadsheet has rounded" if is_cut else "rounded"
                what = f"the time {text} repeats and seems to be {kind}; export it with all of its digits"
                ignored = dict.fromkeys(name for role in roles for name in self._names.get(role, ()))
                option = flags({"fields": self._fields.named}, {"fields": ignored})
                what += f", or pass {option} if the lines are in real-time order" if "time" in roles else ""
                fail_at(self._path, line, what)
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
                form = self._completion(record, self._f(asked if self._get(record, "f") is None else record))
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
            request, done = self._request(record, f), self._completion(record, f)
            if call is None:
                fail_at(self._path, line, f"this operation has no call time ({self._names['call'][0]})")
            if returned is None or returned < call:
                if returned is not None and self._get(record, "return") not in (0, -1):
                    fail_at(self._path, line, "this operation returns before its call; expected one clock")
                done["type"] = "fail" if done["type"] == "fail" else "info"
            if f == "read" and not paired and (request in (0, "") or not self._has(record, "output")):
                request = None
            elif f == "read" and paired and not self._has(record, "output") and len(request) == 2:
                request = request if isinstance(request[0], list) else [request[0], None]
            if done.get("process") != NEMESIS:
                events.append(Event(line, number, {**self._form(record, "invoke", request), "time": call}))
            events.append(Event(line, number, {**done, "time": max(call, returned or call)}))
        numbers = {event.operation: _times.parsed(event.form.pop("index", None)) for event in events}
        if "index" in self._fields.named.values():  # the sort is stable, so a call stays before its return
            ranks = {operation: time.number if time else 0 for operation, time in numbers.items()}
            return sorted(events, key=lambda event: (event.form["time"], ranks[event.operation]))
        events.sort(key=lambda event: event.form["time"])
        ties = [[*tied] for _, tied in groupby(events, lambda event: event.form["time"])]
        self._fields.has_ties = any(len({event.operation for event in tied}) > 1 for tied in ties)
        if self._fields.has_ties:
            self._doubt(("index", "time"), "index", VALID, "may order the operations whose times tie")
        if self._fields.has_ties and len(ties) == 1:
            what = "all times are equal, so any order is allowed; export them with all of their digits"
            self._unused[what] = Unused(what, VALID, Then.REFUSE, quiet=True)
        if "key" not in self._names:
            self._doubt(("id",), "key", INVALID, "may be the key")
        return [event for tied in ties for event in _untied(tied)]

    def _doubt(self, roles: Sequence[str], other: str, verdicts: frozenset[str], what: str) -> None:
        """Note that fields whose roles mean nothing in a whole operation may have the role ``other``."""
        for name in (name for role in roles for name in self._names.get(role, ())):
            one, ignore = ({"fields": {name: role}} for role in (other, None))
            then = Then.ASK if other == "index" else Then.REFUSE
            self._unused[name] = Unused(f"the field {name} {what}", verdicts, then, [one], ignore, quiet=True)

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
                lane = process, 0
                while lane in busy:
                    lane = process, lane[1] + 1
                busy.add(lanes.setdefault(event.operation, lane))
            else:
                lane = lanes[event.operation]
                busy.discard(lane)
            owner, number = lane
            if owner is None and "process" in self._names:
                owner = f"#{event.operation}"
                self._fields.stand_ins.add(owner)
            elif owner is None:
                owner = event.operation
            elif number:
                what = f"operations of one process overlap (first at line {event.line}), and are not ordered"
                self._unused.setdefault("lanes", Unused(what))
                owner = f"{owner}+{number}"
            yield event if owner is process else event._replace(form={**event.form, "process": owner})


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
