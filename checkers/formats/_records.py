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
from functools import cache
from itertools import groupby, product
from pathlib import Path
from types import NoneType
from typing import Any

import msgspec

from checkers.columns import TYPES, History
from checkers.formats import _layout, _times
from checkers.formats._errors import ambiguous, fail_at
from checkers.formats._fields import SEPARATOR, Fields, NotAnOpError
from checkers.formats._forms import op_of
from checkers.formats._layout import Record
from checkers.formats._rows import packed
from checkers.formats._unread import proposed_types
from checkers.formats._vocabulary import ABSENT, FIELDS, FLAGS, OUTCOMES, RETURN, UNCLEAR, sense_of, time_of
from checkers.history import NEMESIS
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


class Entry(msgspec.Struct, gc=False):
    """A record from ``line``, the usual name of its ``function``, and the value of its field with each role."""

    line: int
    record: Record
    function: str
    index: Any
    process: Any
    f: Any
    key: Any
    node: Any
    id: Any
    call: Any
    value: Any
    argument: Any
    expected: Any
    output: Any
    found: Any
    error: Any


class Event(msgspec.Struct, gc=False):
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
    return reader.history(reader.entries([line for line, _ in numbered], records))


def _unwrapped(lines: Iterable[tuple[int, Any]], fields: Fields) -> Iterator[tuple[int, Any]]:
    """Yield the records. Of a map such as ``{"seed": 1, "operations": [...]}``, yield the operations."""
    for line, record in lines:
        if names := fields.lists_of_ops(record):
            fields.around(record, names)
            fields.is_split |= len(names) > 1
            yield from ((line, one) for name in names for one in record[name])
        else:
            yield line, record


class _Reader:
    def __init__(self, path: Path, fields: Fields, roles: Mapping[str, str | None]) -> None:
        self._path, self._fields, self._roles = path, fields, roles
        self._names: dict[str | None, list[str]] = {}
        for name, role in roles.items():
            self._names.setdefault(role, []).append(name)
        self._leaves = {name: spelled(name.rpartition(".")[2]) for name in self._names.get("type", ())}
        """the fields with the role ``type``, and the last part of their names"""
        self._has_argument_list = any(
            _ARGUMENTS.search(spelled(name)) for name in self._names.get("value", ())
        )
        self._copied = [role for role in ("index", "process", "f", "key", "node") if role in self._names]
        self._outcome = cache(self._interpret)
        self._invokes = cache(lambda word: fields.types.get(word, OUTCOMES.get(spelled(word))) == "invoke")
        self._unused: dict[str, Unused] = {}
        self._idle_flags: set[str] = set()
        self._written: set[str] = set()
        self._confirmed: set[str] = set()
        """the updates of which some report their success"""
        self._types: dict[str, str] = {}
        self._notes: tuple[str, ...] = ()

    def entries(self, lines: Sequence[int], records: Sequence[Record]) -> list[Entry]:
        """Look up the roles of each record."""
        columns = {role: self._column(records, role) for role in Entry.__struct_fields__[3:]}
        function = cache(lambda name: usual(self._fields.functions.get(name) or name))
        functions = map(function, map(str, columns["f"]))
        return [*map(Entry, lines, records, functions, *columns.values(), strict=True)]

    def _column(self, records: Sequence[Record], role: str) -> list[Any]:
        """Return each record's value of the field with this role. Of several, prefer one that is not empty."""
        found: list[Any] = [None] * len(records)
        for name in self._names.get(role, ()):
            found = [
                value if (old is None or old == "") and (value := record.get(name)) is not None else old
                for old, record in zip(found, records, strict=True)
            ]
        return found

    def history(self, entries: Sequence[Entry]) -> History:
        fields = self._fields
        self._require(entries, "f", "type", "call")
        is_whole = not any(self._is_invocation(e) and not self._is_marker(e, is_whole=True) for e in entries)
        if is_whole or (fields.is_split and "time" not in self._names):
            self._require(entries, "call")
            self._require(entries, "return")
        ops = [entry for entry in entries if not self._is_marker(entry, is_whole=is_whole)]
        fields.markers += len(entries) - len(ops)
        if ops and ops[0] is not entries[0]:
            fields.around(entries[0].record)
        self._survey(ops)
        events = self._of_operations(ops) if is_whole else self._of_events(ops)
        fields.filled = {"process", "output"} - self._names.keys()
        fields.translated(self._roles)
        if is_whole or "id" in self._names:
            self._put_in_lanes(events)
        history = self._packed(events)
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

    def _packed(self, events: Sequence[Event]) -> History:
        ops = []
        for number, event in enumerate(events):
            try:
                ops.append(op_of(event.form, number, self._fields))
            except NotAnOpError as e:
                fail_at(self._path, event.line, str(e))
        return packed(ops, lambda number, error: fail_at(self._path, events[number].line, str(error)))

    def _require(self, entries: Sequence[Entry], *roles: str) -> None:
        """Reject a file that has none of these roles, and propose the fields for a call and a return."""
        if any(role in self._names for role in roles):
            return
        lines = [(entry.line, entry.record) for entry in entries]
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

    def _has(self, entry: Entry, role: str) -> bool:
        return role in self._names and not entry.record.keys().isdisjoint(self._names[role])

    def _is_marker(self, entry: Entry, *, is_whole: bool) -> bool:
        """Return whether a record, such as a header, says at most one of who, what, to which key, and when."""
        if entry.process is not None and (entry.f is not None or not is_whole):
            return False
        said = {role for role in ("process", "f", "key", "call", "id") if getattr(entry, role) is not None}
        least = min(2, len(self._names.keys() & {"process", "f", "key", "call"}))
        if is_whole:
            return len(said - {"id"}) < least
        words = {OUTCOMES.get(spelled(entry.record.get(name))) for name in self._leaves}
        is_anonymous = not self._names.keys() & {"process", "id"}
        is_event = words & {"invoke", "ok", "fail", RETURN} and (is_anonymous or said & {"f", "key"})
        return not (is_event or "id" in said or (is_anonymous and "f" in said))

    def _is_invocation(self, entry: Entry) -> bool:
        return True in [self._invokes(str(entry.record.get(name)).lower()) for name in self._leaves]

    def _survey(self, ops: Sequence[Entry]) -> None:
        """Find what was written and the flags that only a cas sets, and reject unknown words for outcomes."""
        self._written = {op.value for op in ops if op.function != "read" and isinstance(op.value, str)}
        for name in self._leaves if any(op.function == "cas" for op in ops) else ():
            if not any(op.record.get(name) for op in ops if op.function != "cas"):
                self._idle_flags.add(name)
        words = [(op.function, word) for op in ops for word in self._words(op, op.function)]
        self._confirmed = {f for f, word in words if word == "true" or OUTCOMES.get(word) == "ok"} - {"read"}
        if unknown := proposed_types((word for _, word in words), self._fields.types):
            option = flags({"types": self._fields.types}, {"types": unknown})
            what = "`ok` if an operation took effect, `fail` if it did not, and `info` if it may have"
            fail_at(self._path, ops[0].line, f"unknown outcomes; use {option}, with {what}")

    # --- outcomes

    def _words(self, entry: Entry, f: str) -> tuple[str, ...]:
        """Return the words by which a record describes its outcome."""
        words: tuple[str, ...] = ()
        for name, leaf in self._leaves.items():
            word = entry.record.get(name)
            if word is None or word == "" or (name in self._idle_flags and f != "cas"):
                continue
            if not isinstance(word, str) and leaf in FLAGS:
                words += ("true" if word else "false",)
            elif isinstance(word, bool) and leaf in OUTCOMES:  # such as "timeout": true
                words += (leaf,) if word else ()
            else:
                words += (str(word).lower(),)
        answer = entry.output if "output" in self._names else entry.value
        if not isinstance(answer, str) or answer in self._written:
            return words
        is_mapped = f != "read" and answer and answer.lower() in self._fields.types
        if is_mapped or OUTCOMES.get(spelled(answer)) in ("fail", "info", ABSENT, UNCLEAR):
            return (*words, answer.lower())
        if re.match(r"(?i:err(or)?)(\b|[A-Z_])", answer):
            return (*words, answer.lower() if answer.lower() in self._fields.types else "error")
        return words

    def _interpret(self, f: str, words: tuple[str, ...], error: str, *, is_absent: bool) -> str:
        """Return the type of a completion; ``ABSENT`` if it found no value, and ``false`` if it did not apply."""
        kinds = {}
        for word in words:
            kind = self._fields.types.get(word) or {"true": RETURN, "false": word}.get(word)
            if kind is None and (kind := OUTCOMES[spelled(word)]) in TYPES and kind != word:
                self._types[word] = kind
            kinds[ABSENT if (word, kind, f) == ("false", "ok", "read") else kind] = word
        if error and not kinds.keys() & ({"fail", "info"} if error in self._fields.types else {*TYPES}):
            kind = self._fields.types.get(error) or OUTCOMES.get(spelled(error), UNCLEAR)
            if kind != "ok":
                kinds.pop("false", None)
                kinds[kind if kind in (*TYPES, ABSENT) else UNCLEAR] = error
        if is_absent and f == "read":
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

    def _form(self, entry: Entry, kind: str, value: Any) -> Record:
        record, form = entry.record, {}
        if not record.keys() <= self._roles.keys():
            form = {name: item for name, item in record.items() if name not in self._roles}
        if "expected" in self._names and entry.function != "cas":  # another function's condition is unread
            form |= {name: record[name] for name in self._names["expected"] if record.get(name)}
        for role in self._copied:
            if (item := getattr(entry, role)) is not None:
                form[role] = str(item) if role == "f" else item
        if "key-part" in self._names and "key" in form:
            form["key"] = json.dumps([*map(record.get, self._names["key-part"]), form["key"]])
            if kind != "invoke" and not self._has(entry, "key-part"):
                del form["key"]  # the invocation has the whole key
        if entry.error and kind != "invoke":
            form["error"] = entry.error
        form["type"], form["value"] = kind, value
        return form

    def _request(self, entry: Entry, f: str) -> Any:
        value, has_arguments = entry.value, "argument" in self._names
        if has_arguments:
            arguments = [*map(entry.record.get, self._names["argument"])]
            # Except in a cas, the spare fields are empty or zero.
            value = arguments if f == "cas" else [*filter(None, arguments)] or [entry.argument]
        if (self._has_argument_list or has_arguments) and isinstance(value, list) and len(value) < 2:
            value = value[0] if value else None
        if (
            f == "cas"
            and "expected" in self._names
            and (self._has(entry, "expected") or not isinstance(value, list))
        ):
            return [entry.expected, value]
        return value

    def _completion(self, entry: Entry, f: str) -> Record:
        words, error = self._words(entry, f), str(entry.error).lower() if entry.error else ""
        kind, answer = self._outcome(f, words, error, is_absent=entry.found is False), entry.output
        if answer is None and f in ("contains", "delete") and (f == "contains" or entry.found):
            answer = entry.found
        if answer is None and not self._has(entry, "output"):
            # Where updates of this kind return something, a missing result is nil. Else the value is the result.
            is_nil = f in ("write", "append") and "output" in self._names
            answer = None if is_nil else self._request(entry, f)
        if f in ("cas", "contains") and "true" in words and not isinstance(entry.output, bool):
            answer = True
        if kind in (ABSENT, "false"):
            kind, answer = "ok", False if kind == "false" or f == "contains" else None
        return self._form(entry, kind, answer if kind == "ok" else self._request(entry, f))

    def _clock(self, ops: Sequence[Entry], *roles: str) -> list[list[int | None]]:
        """Return each record's times with these roles, in nanoseconds, as a list for each role."""
        fields = [
            (
                place,
                [(name, (time_of(name.rpartition(".")[2]) or (0, None))[1]) for name in self._names[role]],
            )
            for place, role in enumerate(roles)
            if role in self._names
        ]
        times, texts, places = [], [], []
        for (number, op), (place, names) in product(enumerate(ops), fields):
            for name, unit in names:
                if (text := op.record.get(name)) not in NEVER:
                    if (time := _times.parsed(text, unit)) is None:
                        fail_at(self._path, op.line, _times.unreadable(name, text))
                    times.append(time)
                    texts.append((op.line, text))
                    places.append((place, number))
                    break
        grouped = [(line, text) for line, text in texts if isinstance(text, str) and _GROUPED.fullmatch(text)]
        integers = sum(type(text) is int for _, text in texts)
        # Only a time such as 0,250 or 1,5 would show that the comma is a decimal point.
        if grouped and integers == len(texts) - len(grouped) and (integers or "," in grouped[0][1]):
            fail_at(self._path, grouped[0][0], ambiguous(grouped[0][1]))
        decimals = _times.serial_decimals(times) if self._fields.is_table else 0
        if decimals > 0:
            dates = _times.from_serials(times, decimals)
            reading = (
                "seconds, not as a spreadsheet's dates" if dates is None else "a spreadsheet's dates, in days"
            )
            self._notes = (f"times such as {texts[0][1]} are read as {reading}",)
            times = dates or times
        is_cut = decimals == _times.SHOWN_DECIMALS
        counts = Counter([time.number for time in times])
        for (line, text), (value, _) in zip(texts, times, strict=True) if len(counts) < len(times) else ():
            if counts[value] > 1 and (is_cut or _ROUNDED.fullmatch(str(value))):
                kind = "a date that a spreadsheet has rounded" if is_cut else "rounded"
                what = f"the time {text} repeats and seems to be {kind}; export it with all of its digits"
                ignored = dict.fromkeys(name for role in roles for name in self._names.get(role, ()))
                option = flags({"fields": self._fields.named}, {"fields": ignored})
                what += f", or pass {option} if the lines are in real-time order" if "time" in roles else ""
                fail_at(self._path, line, what)
        try:
            found = _times.nanoseconds(times)
        except ValueError as e:
            fail_at(self._path, 1, str(e))
        columns: list[list[int | None]] = [[None] * len(ops) for _ in roles]
        for (place, number), nanoseconds in zip(places, found, strict=True):
            columns[place][number] = nanoseconds
        return columns

    def _of_events(self, ops: Sequence[Entry]) -> list[Event]:
        """Translate records that are invocations and completions. A completion needs only its process or its id."""
        events: list[Event] = []
        opened: dict[tuple[str, str], tuple[Entry, Event]] = {}
        for op, time, call, returned in zip(ops, *self._clock(ops, "time", "call", "return"), strict=True):
            who = repr(op.process), repr(op.id)
            if self._is_invocation(op):
                event = Event(op.line, len(events), self._form(op, "invoke", self._request(op, op.function)))
                opened[who] = opened[repr(None), who[1]] = op, event
                moment = call if time is None else time
            else:
                asked, begun = opened.pop(who, (op, None))
                form = self._completion(op, (asked if op.f is None else op).function)
                for name in ("process", "f"):
                    if name not in form and begun is not None and name in begun.form:
                        form[name] = begun.form[name]
                event = Event(op.line, None if begun is None else begun.operation, form)
                moment = returned if time is None else time
            if moment is not None:
                event.form["time"] = moment
            events.append(event)
        return events

    def _of_operations(self, ops: Sequence[Entry]) -> list[Event]:
        """Translate records that are whole operations, and put their invocations and completions in order."""
        events = []
        ranks: list[Any] = [0] * len(ops)
        paired = "key" not in self._names and all(isinstance(op.value, list) for op in ops)
        timed = zip(ops, *self._clock(ops, "call", "return"), strict=True)
        for number, (op, call, returned) in enumerate(timed):
            line, f = op.line, op.function
            request, done = self._request(op, f), self._completion(op, f)
            if call is None:
                fail_at(self._path, line, f"this operation has no call time ({self._names['call'][0]})")
            if returned is None or returned < call:
                if returned is not None and self._column([op.record], "return")[0] not in (0, -1):
                    fail_at(self._path, line, "this operation returns before its call; expected one clock")
                done["type"] = "fail" if done["type"] == "fail" else "info"
            if f == "read" and not paired and (request in (0, "") or not self._has(op, "output")):
                request = None
            elif f == "read" and paired and not self._has(op, "output") and len(request) == 2:
                request = request if isinstance(request[0], list) else [request[0], None]
            if done.get("process") != NEMESIS:
                invoked = self._form(op, "invoke", request)
                invoked["time"] = call
                invoked.pop("index", None)
                events.append(Event(line, number, invoked))
            done["time"] = max(call, returned or call)
            if "index" in done and (rank := _times.parsed(done.pop("index"))):
                ranks[number] = rank.number
            events.append(Event(line, number, done))
        if "index" in self._fields.named.values():  # the sort is stable, so a call stays before its return
            return sorted(events, key=lambda event: (event.form["time"], ranks[event.operation]))
        events.sort(key=lambda event: event.form["time"])
        ties = [[*tied] for _, tied in groupby(events, lambda event: event.form["time"])]
        self._fields.has_ties = any(event.operation != tied[0].operation for tied in ties for event in tied)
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

    def _put_in_lanes(self, events: Sequence[Event]) -> None:
        """Give another process to each operation that has none, or that overlaps one of the same process."""
        lanes: dict[Any, tuple[Any, int]] = {}
        busy: set[tuple[Any, int]] = set()
        for event in events:
            process = event.form.get("process")
            if process == NEMESIS or event.operation is None or not isinstance(process, (int, str, NoneType)):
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
            event.form["process"] = owner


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
