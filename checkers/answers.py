"""Which values of a history a checker does not look at, and what they may mean (see checkers/unused.py).

Checkers read the arguments of updates and the results of reads. This module examines the rest: the results of
updates, and the arguments of reads.

| an update returns | it is |
|---|---|
| its argument, nothing, true, or always the same word | an acknowledgement |
| values that the object can hold | the previous value, or the new one (``checkers/models/returning.py``) |
| true and false, from a cas, a delete or a change of a set | whether it applied |
| numbers, from ``acquire`` | fencing tokens |
| anything else | unused |
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from typing import Any

import numpy as np

from checkers.columns import BOOL, INT, LIST, MAP, NIL, OK, OTHER, STR, History, Int64
from checkers.formats._fields import SEPARATOR
from checkers.formats._vocabulary import OUTCOMES, PREVIOUS_NAMES, role_of
from checkers.formatting import canonical
from checkers.functions import PLAIN
from checkers.models.locks import token_in
from checkers.models.returning import IGNORED, NEW, PREVIOUS, SUCCESS
from checkers.operations import Pairs, pair
from checkers.record import Checker
from checkers.synonyms import spelled, usual
from checkers.unused import ANY, INVALID, NOT_INVALID, VALID, Options, Then, Unused, flags
from splitbrain_io.english import listing

UPDATES = frozenset(
    {"write", "cas", "delete", "add", "inc", "dec", "append", "enqueue", "push"}
    | {"acquire", "release", "broadcast", "transfer"}
)
"""the usual names of functions whose results a checker ignores, unless it declares ``checked_results``"""
CHECKED_BY_MODEL: dict[str | None, Collection[str]] = {
    **dict.fromkeys(("multi-register", "versioned-register"), UPDATES),
    **dict.fromkeys(("fenced-mutex", "reentrant-fenced-mutex"), ("acquire",)),
}
"""model -> the updates whose results it checks"""
REGISTERS = frozenset({"register", "cas-register", "cas-register-strict", "kv", "append-kv"})
COUNTERS = frozenset({"counter", "pn-counter"})
FENCED = {
    "mutex": "fenced-mutex",
    "owner-aware-mutex": "fenced-mutex",
    "reentrant-mutex": "reentrant-fenced-mutex",
}
ZEROS = (0, "")
"""what typed languages return for a value that was never written"""
SAMPLE_MAX = 1000
"""how many distinct results of one function are examined"""


def unused(
    history: History, checkers: Sequence[Checker], model: str | None, options: Options, *, guessed: bool
) -> list[Unused]:
    """Describe the values that the built-in ``checkers`` and ``model`` do not use.

    ``guessed`` is false if the user chose them. Then no other model is put in their place.
    """
    values = _Values(history, pair(history))
    users = {*(checker.name for checker in checkers), *([model] if model else [])}
    read = set(CHECKED_BY_MODEL.get(model, ()))
    for checker in checkers:
        checked = getattr(checker, "checked_results", ())
        read.update(UPDATES if checked is True else checked)
    told = {usual(f) for f in (*options.get("returns", ()), *options.get("fs", ()))}
    found: list[Unused] = []
    for f in history.fs:
        if usual(f) not in UPDATES - read - told:
            continue
        if (answers := values.answers(f)).values:
            found += _of_update(answers, values, model, users, guessed=guessed)
        elif model == "counter" and answers.echoes and not len(values.answered("read")):
            what = (
                f"nothing was checked because no read succeeded. The `{f}` operation seems to return its "
                "argument rather than the new total"
            )
            found.append(Unused(what, frozenset({"unknown"}), Then.ASK, [{"returns": {f: NEW}}], quiet=True))
    if model in REGISTERS:
        found += _of_registers(values, options)
    if "keys" not in options and (model is None or model in PLAIN):
        found += _of_arguments(values, options)
    return found


class _Answers:
    """The results of one function that are neither nil nor an echo of the argument. ``values`` has distinct ones."""

    def __init__(self, history: History, f: str, begin: Int64, end: Int64) -> None:
        self.f, self.count = f, len(end)
        kind, word = history.value
        differs = (kind[end] != NIL) & ((kind[begin] != kind[end]) | (word[begin] != word[end]))
        if usual(f) in ("add", "append", "broadcast", "enqueue", "push", "write") or f == "remove":
            differs &= (kind[begin] != NIL) | (kind[end] == BOOL)  # else the result is taken for the argument
        nested = np.flatnonzero(differs & np.isin(kind[end], (LIST, MAP)))
        if len(nested):
            codes, _ = history.codes(history.value, np.concatenate((begin[nested], end[nested])))
            differs[nested] = codes[: len(nested)] != codes[len(nested) :]
        if usual(f) == "acquire":
            differs |= kind[end] == MAP  # a recorder may have copied the token into the invocation
        self.nils = int((kind[end] == NIL).sum())
        self.echoes = self.count - self.nils - int(differs.sum())
        self.values: list[Any] = []
        if differs.any():
            firsts = history.codes(history.value, end[differs])[1][:SAMPLE_MAX]
            self.values = [op.value for op in history.picked(firsts)]
            self.asked, self.first = history[int(begin[differs][0])], history[int(end[differs][0])]

    def __str__(self) -> str:
        shown = listing([_shown(value) for value in self.values], 3)
        return f"{self.f} returns {shown} (first at op {self.first.index})"

    def is_constant(self) -> bool:
        return len(self.values) == 1 and not self.nils and not self.echoes


class _Values:
    """The arguments and results of a history's operations."""

    def __init__(self, history: History, pairs: Pairs) -> None:
        self.history, self._pairs = history, pairs
        self._f = history.f[pairs.begin]

    def _of(self, names: Collection[str]) -> Any:
        return np.array([usual(f) in names for f in self.history.fs] or [False])[self._f]

    def answers(self, f: str) -> _Answers:
        done = (self._f == self.history.code_of(f)) & (self._pairs.outcome == OK)
        return _Answers(self.history, f, self._pairs.begin[done], self._pairs.end[done])

    def distinct(self, positions: Int64, limit: int | None = SAMPLE_MAX) -> list[Any]:
        firsts = self.history.codes(self.history.value, positions)[1][:limit] if len(positions) else positions
        return [op.value for op in self.history.picked(firsts)]

    def asked(self, *names: str) -> Int64:
        positions: Int64 = self._pairs.begin[self._of(names)]
        return positions

    def answered(self, *names: str) -> Int64:
        positions: Int64 = self._pairs.end[self._of(names) & (self._pairs.outcome == OK)]
        return positions

    @cached_property
    def written(self) -> dict[bytes, Any]:
        """The values that operations write or append, by their canonical form."""
        swapped = [
            v[1] for v in self.distinct(self.asked("cas"), None) if isinstance(v, list) and len(v) == 2
        ]
        return {canonical(v): v for v in (*self.distinct(self.asked("write", "append"), None), *swapped)}


def _shown(value: Any) -> str:
    text = canonical(value).decode()
    return text if len(text) <= 40 else f"{text[:37]}..."


def _of_update(
    answers: _Answers, values: _Values, model: str | None, users: Collection[str], *, guessed: bool
) -> Iterator[Unused]:
    f, kind = answers.f, usual(answers.f)
    ignore = {"returns": {f: IGNORED}}
    words = {OUTCOMES.get(spelled(v)) if isinstance(v, str) else None for v in answers.values}
    are_words = all(isinstance(v, str) and canonical(v) not in values.written for v in answers.values)
    if all(isinstance(value, bool) for value in answers.values):
        yield from _of_booleans(answers, model, users, guessed=guessed)
    elif words == {"ok"}:
        return
    elif are_words and None not in words:
        yield Unused(f"{answers}, although the op's type is `ok`", ANY, Then.ASK, ignore=ignore)
    elif are_words and "ok" in words:
        others = [value.lower() for value in answers.values if OUTCOMES.get(spelled(value)) != "ok"]
        readings: list[Options] = [{"types": dict.fromkeys(others, outcome)} for outcome in ("info", "fail")]
        yield Unused(f"{answers}, which may be outcomes", VALID | INVALID, Then.ASK, readings, ignore)
    elif kind == "acquire" and model in FENCED and _are_tokens(answers):
        what = f"{answers}; these values look like fencing tokens"
        yield Unused(what, NOT_INVALID, Then.USE if guessed else Then.TELL, [{"model": FENCED[model]}])
    elif (
        kind in ("add", "inc", "dec")
        and COUNTERS & {*users}
        and any(type(v) in (int, float) for v in answers.values)
    ):
        exact = {} if model == "counter" else {"model": "counter"}
        readings = [{**exact, "returns": {f: meaning}} for meaning in (NEW, PREVIOUS)]
        # Totals start from 0. Other numbers, such as positions in a log, may start anywhere.
        then = (
            Then.USE
            if answers.echoes or {0, 1, -1} & {v for v in answers.values if type(v) is int}
            else Then.TRY
        )
        yield Unused(str(answers), NOT_INVALID, then if guessed or not exact else Then.TELL, readings, ignore)
    elif model in REGISTERS or model == "append-list":
        yield _of_state(answers, values)
    else:
        yield Unused(f"{answers}, but these results are not checked")


def _of_booleans(
    answers: _Answers, model: str | None, users: Collection[str], *, guessed: bool
) -> Iterator[Unused]:
    """Describe results that are true or false. Elsewhere false means failure (checkers/functions.py)."""
    kind, varies = usual(answers.f), False in answers.values
    if model in REGISTERS and (kind == "delete" or (kind == "cas" and varies)):
        reading = {"returns": {answers.f: SUCCESS}}
        yield Unused(str(answers), NOT_INVALID, Then.USE if varies else Then.HINT, [reading])
    elif kind in ("add", "delete") and model != "set" and not COUNTERS & {*users}:
        then = Then.HINT if not varies else Then.USE if guessed else Then.TELL
        what = f"{answers}; these results may indicate whether the set changed"
        yield Unused(what, NOT_INVALID, then, [{"model": "set"}])


def _are_tokens(answers: _Answers) -> bool:
    if answers.is_constant() and answers.values[0] in (0, 1, 200):
        return False
    return any(type(token_in(value) if isinstance(value, dict) else value) is int for value in answers.values)


def _of_state(answers: _Answers, values: _Values) -> Unused:
    """Describe the results of an update of a register, which may be the register's value before or after it."""
    f, kind, ignore = answers.f, usual(answers.f), {"returns": {answers.f: IGNORED}}
    written = values.written
    inner = [
        name for v in answers.values if isinstance(v, dict) for name in v if spelled(name) in PREVIOUS_NAMES
    ]
    if inner:
        reading = {"fields": {f"value.{inner[0]}": "output"}, "returns": {f: PREVIOUS}}
        return Unused(str(answers), ANY, Then.TRY, [reading], ignore)
    known = [canonical(value) in written for value in answers.values]
    first = answers.values[0]
    has_flag = any(item is False for v in answers.values if isinstance(v, dict) for item in v.values())
    if kind == "cas" and all(isinstance(value, list) and len(value) == 2 for value in answers.values):
        return _of_another(answers)
    if (
        answers.is_constant()
        and not has_flag
        and not any(known)
        and (answers.count > 1 or type(first) is not int or first in (0, 1))
    ):
        return Unused(f"{f} always returns {_shown(first)}, which is treated as an acknowledgement")
    counts = kind in ("cas", "delete") and all(type(v) is int and v in (0, 1) for v in answers.values)
    types = {type(value) for value in written.values()} | ({list} if kind == "append" else set())
    is_flag = kind == "cas" and (has_flag or not isinstance(first, dict))
    if not counts and not is_flag and not types & {type(value) for value in answers.values}:
        return Unused(f"{answers}, but these results are not checked")
    meanings = [PREVIOUS, *([NEW] if kind in ("append", "cas") else []), *([SUCCESS] if counts else [])]
    readings = [{"returns": {f: meaning}} for meaning in meanings]
    zeros = [type(value) in (int, str) and value in ZEROS for value in answers.values]
    if kind == "append":
        clear = bool(answers.nils or answers.echoes or any(zeros))
    else:
        clear = bool(answers.nils or any(zeros)) and all(map(max, known, zeros)) and not counts
    if not clear and 2 * answers.echoes >= answers.count:
        return _of_another(answers)
    return Unused(
        str(answers), ANY if kind == "cas" else NOT_INVALID, Then.USE if clear else Then.TRY, readings, ignore
    )


def _of_another(answers: _Answers) -> Unused:
    """Describe a result that differs from its request, where results repeat requests."""
    what = (
        f"op {answers.first.index}: this {answers.f} completed with {answers.first.value!r}, but its "
        f"invocation (op {answers.asked.index}) has {answers.asked.value!r}; expected the same value or no value"
    )
    return Unused(what, ANY, Then.REFUSE, ignore={"returns": {answers.f: IGNORED}})


def _of_arguments(values: _Values, options: Options) -> Iterator[Unused]:
    """Describe the numbers or names with which reads or locks are invoked, if the ops have no keys."""
    history = values.history
    for f in ("read", "acquire"):
        asked = values.asked(f)
        is_plain = np.isin(history.value.kind[asked], (INT, STR, OTHER)) & (history.key.kind[asked] == NIL)
        arguments = values.distinct(asked, 4) if is_plain.all() else []
        if any(arguments) and (f == "read" or len(arguments) > 1):
            op, shown = history[int(asked[0])], listing([*map(str, arguments)], 4, last=", ")
            what = f"op {op.index}: `{op.f}` has arguments ({shown:.80}) that may be keys"
            got = values.answers(op.f)
            is_echo = got.count and not got.nils and all(type(value) is dict for value in got.values)
            reading: Options = {"keys": True}
            if values.written and all(
                type(v) is str and SEPARATOR.search(v) for v in values.written.values()
            ):
                reading = {"fields": {_field_of(history, "value"): "key=value"}}
            if is_echo and not any(type(value) is int for value in values.written.values()):  # else no keys
                yield Unused(what, INVALID, Then.ASK, [reading], {"keys": False}, quiet=True)
            elif not is_echo:
                what += f"; if they are, pass {flags(options, reading)}"
                verdicts = ANY if len(arguments) > 1 else INVALID
                yield Unused(what, verdicts, Then.REFUSE, ignore={"keys": False}, quiet=True)


def _field_of(history: History, role: str) -> str:
    """Return the name that the file has for a value or an output."""
    return next((name for name, its in history.assumed.get("fields", {}).items() if its == role), "value")


def _of_registers(values: _Values, options: Options) -> Iterator[Unused]:
    """Describe the arguments of reads, and results that may show another initial state than nil."""
    history = values.history
    kind = history.value.kind
    asked, answered = values.asked("read"), values.answered("read")
    if "keys" not in options and len(asked) and np.isin(kind[asked], (LIST, MAP)).all():
        arguments = values.distinct(asked)
        roles = {name: role_of(name) for one in arguments if isinstance(one, dict) for name in one}
        what = f"the reads have arguments that the checker ignores: {_shown(arguments[0])}"
        if "key" in roles.values():
            fields = {f"value.{name}": role for name, role in roles.items() if role == "key"}
            yield Unused(what, ANY, Then.USE, [{"fields": fields}], {"keys": False})
        elif not {*map(canonical, arguments)} <= {
            *map(canonical, values.distinct(answered, None)),
            *values.written,
        }:
            yield Unused(what, ANY if len(arguments) > 1 else frozenset(), Then.ASK, ignore={"keys": False})
    written, read = kind[values.asked("write")], kind[answered]
    is_listed = len(written) and len(read) and (read == LIST).all() and "append" not in history.fs
    if ((read == MAP).any() and MAP not in written) or (is_listed and LIST not in written):
        inner = {name: None for one in values.distinct(answered) if isinstance(one, dict) for name in one}
        readings = [{"fields": {f"{_field_of(history, 'output')}.{name}": "output"}} for name in inner]
        what = "the reads return maps or lists, but none is written"
        yield Unused(what, INVALID, Then.ASK, readings[:8], quiet=True)
