"""The input of the linearizability algorithms: operations that may have taken effect, as arrays grouped by key."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from checkers.columns import FAIL, History, Int8, Int32, Int64
from checkers.kernels import grouping, view
from checkers.linearizability.effects import Effects, effects_of
from checkers.models import Model, Role, freeze, is_mismatch
from checkers.models.model import unknown_operation
from checkers.operations import Pairs, pair
from checkers.runs.stats import NO_SUCH_KEY, error_code

CRASHED: Final = 1 << 62
"""``end`` of an operation that may or may not have happened"""
NONE: Final = -1
"""stands for a missing code: the operation needs no value, leaves none, or has no answer"""


class Tally(NamedTuple):
    """Counts of keys, and of client operations by outcome. ``crashed`` counts non-reads of unknown outcome."""

    ok: int
    crashed: int
    failed: int
    keys: int


class Arguments(NamedTuple):
    """Each operation's argument (``invoked``) and result (``completed``, or NONE) as ids, equal for equal values."""

    invoked: Int64
    completed: Int64
    size: int
    value: Callable[[int], Any]
    """code -> frozen value"""


@dataclass(eq=False, repr=False)
class Objects:
    """All operations that may have happened, grouped by key. The operations of a key are in the order of invocation.

    - ``start``: int64[keys + 1]. Key i has the operations ``start[i]`` to ``start[i + 1]``.
    - ``begin``, ``end``: int64[m], history indexes, which serve as timestamps. ``end`` is CRASHED if the outcome is
      unknown or there is no completion.
    - ``done``: int64[m], the position of the completion (even an ``info`` one), or -1 if there is none.
    - ``f``: int32[m], index in ``fs``.

    Failed operations and reads with an unknown outcome are omitted, because they changed nothing. The exception is a
    failed precondition that the model checks (``model.refusals``), which is kept as a completed operation.
    """

    history: History
    model: Model
    start: Int64
    begin: Int64
    end: Int64
    done: Int64
    f: Int32
    fs: list[str]

    @property
    def keys(self) -> int:
        return len(self.start) - 1

    @property
    def longest(self) -> int:
        """The largest number of operations on any one key."""
        return len(self.begin) if self.keys == 1 else int(np.diff(self.start).max(initial=0))

    def key(self, number: int) -> Any:
        """Return the original value of the key with index ``number``."""
        at = self.begin[self.start[number]]
        return self.history.decode(int(self.history.key.kind[at]), int(self.history.key.word[at]))

    def named(self, f: str) -> NDArray[np.bool_]:
        """Return, for each operation, whether its name is ``f``."""
        return np.equal(self.f, self.fs.index(f) if f in self.fs else NONE)

    def only(self, number: int) -> Objects:
        """Return the operations of one key alone."""
        if self.keys == 1:
            return self
        low, high = int(self.start[number]), int(self.start[number + 1])
        return self.among(np.arange(low, high))

    def among(self, numbers: Int64) -> Objects:
        """Return the operations with the indexes ``numbers``, treated as the history of a single key."""
        part = Objects(
            self.history,
            self.model,
            np.array([0, len(numbers)], np.int64),
            self.begin[numbers],
            self.end[numbers],
            self.done[numbers],
            self.f[numbers],
            self.fs,
        )
        part.role_of = self.role_of
        if "effects" in self.__dict__:
            effects = self.effects
            unlike = None if effects.unlike is None else effects.unlike[numbers]
            part.effects = effects._replace(
                need=effects.need[numbers], put=effects.put[numbers], unlike=unlike
            )
        return part

    def some(self, keys: Int64) -> Objects:
        """Return only the operations on ``keys``, grouped by key in the given order."""
        if len(keys) == self.keys:
            return self
        sizes = self.start[keys + 1] - self.start[keys]
        start = np.concatenate((np.zeros(1, np.int64), np.cumsum(sizes)))
        numbers = np.arange(start[-1]) + np.repeat(self.start[keys] - start[:-1], sizes)
        part = self.among(numbers)
        part.start = start
        return part

    def until(self, position: int) -> Objects:
        """Cut one key's history at ``position``. Drop pending reads; other pending outcomes become unknown."""
        known = self.end <= position
        reads = np.array([f in self.model.reads for f in self.fs] or [False])
        kept = np.flatnonzero(known | ((self.begin <= position) & ~reads[self.f]))
        cut = self.among(kept)
        cut.end = np.where(cut.end <= position, cut.end, CRASHED)
        return cut

    @cached_property
    def since(self) -> Int64:
        """The earliest history index at which each operation may take effect: by default, that of its invocation.

        The counterexample minimizer sets an entry to 0 to let the operation take effect arbitrarily early.
        """
        return self.begin

    @cached_property
    def arguments(self) -> Arguments:
        answered = np.flatnonzero(self.end != CRASHED)
        history, m = self.history, len(self.begin)
        codes, firsts = history.codes(history.value, np.concatenate((self.begin, self.end[answered])))
        completed = np.full(m, NONE, np.int64)
        completed[answered] = codes[m:]
        kinds, words = history.value

        @cache
        def value(code: int) -> Any:
            at = firsts[code]
            return freeze(history.decode(kinds[at], words[at]))

        arguments = Arguments(codes[:m], completed, len(firsts), value)
        return self._with_owners(arguments) if self.model.owned else arguments

    def _with_owners(self, arguments: Arguments) -> Arguments:
        """Replace each operation's argument by (process, argument), for models such as locks that track an owner."""
        process = self.history.process[self.begin]
        askers, asker = np.unique(process, return_inverse=True)
        both, invoked = np.unique(asker * arguments.size + arguments.invoked, return_inverse=True)
        names = self.history.names

        def value(code: int) -> Any:
            if code >= len(both):
                return arguments.value(code - len(both))
            who, asked = divmod(int(both[code]), arguments.size)
            number = int(askers[who])
            return number if number >= 0 else names[-1 - number], arguments.value(asked)

        completed = np.where(arguments.completed >= 0, arguments.completed + len(both), NONE)
        return Arguments(invoked, completed, len(both) + arguments.size, value)

    @cached_property
    def role_of(self) -> NDArray[np.int8]:
        """The meaning for a register of each operation name in ``fs``: ``Role.READ``, ``Role.WRITE`` and so on."""
        known = self.model.roles or {}
        return np.array([known.get(f, Role.OTHER) for f in self.fs] or [Role.OTHER], np.int8)

    def with_role(self, role: Role) -> list[int]:
        """Return the indexes of the keys that have an operation of the given kind, such as ``Role.CAS``."""
        if role not in self.role_of.tolist():
            return []
        there = np.logical_or.reduceat((self.role_of == role)[self.f], self.start[:-1])
        keys: list[int] = there.nonzero()[0].tolist()
        return keys

    @cached_property
    def effects(self) -> Effects:
        """The value each operation expects, and the one it writes. Raises ModelError if a cas lacks two values."""
        return effects_of(self.history, self.model.initial, self.role_of, self.f, self.begin, self.end)


def grouped(history: History, model: Model, pairs: Pairs | None = None) -> tuple[Objects, Tally]:
    """Group a history's operations by key, and count them by outcome.

    ``pairs`` matches invocations with completions, and is computed if omitted. Raises MalformedHistoryError if they
    cannot be matched, and ModelError for an operation that the model does not support.
    """
    pairs = pairs or pair(history)
    m = len(pairs.begin)
    fs = history.fs
    renamed = _NO_NAMES
    if model.refusals:
        renamed, fs = _refusals(history, model, pairs)
    reads = np.array([name in model.reads for name in fs] or [False], np.uint8)
    present = np.zeros(len(reads), np.uint8)
    counted, kept = np.empty(m, np.int64), np.empty(m, np.uint8)
    begin, end, done = np.empty(m, np.int64), np.empty(m, np.int64), np.empty(m, np.int64)
    f = np.empty(m, np.int32)
    tally = np.empty(6, np.int64)
    grouping.sift(
        view(pairs.begin),
        view(pairs.end),
        view(pairs.outcome),
        view(history.f),
        view(reads),
        view(renamed),
        view(history.key.kind),
        view(history.key.word),
        view(counted),
        view(kept),
        view(begin),
        view(end),
        view(done),
        view(f),
        view(present),
        view(tally),
    )
    oks, crashes, failures, total, count, mixed = tally.tolist()
    start = np.array([0, count] if count else [0], np.int64)
    keys = min(total, 1)
    objects = Objects(history, model, start, begin[:count], end[:count], done[:count], f[:count], fs)
    if mixed:
        codes, firsts = history.codes(history.key, counted[:total])
        keys = len(firsts)
        objects = _by_key(objects, codes, keys, kept)
    _check_functions(objects, present)
    return objects, Tally(oks, crashes, failures, keys)


_NO_NAMES = np.zeros(0, np.int32)


def _by_key(mixed: Objects, codes: Int64, keys: int, kept: Int8) -> Objects:
    """Regroup ``mixed`` by key. ``codes`` has all operations' key ids, and ``kept`` marks those in ``mixed``."""
    m = len(mixed.begin)
    start = np.empty(keys + 1, np.int64)
    begin, end, done = np.empty(m, np.int64), np.empty(m, np.int64), np.empty(m, np.int64)
    f = np.empty(m, np.int32)
    held = grouping.deal(
        view(codes),
        view(kept),
        view(mixed.begin),
        view(mixed.end),
        view(mixed.done),
        view(mixed.f),
        view(np.zeros(keys, np.int64)),
        view(start),
        view(begin),
        view(end),
        view(done),
        view(f),
    )
    return Objects(mixed.history, mixed.model, start[: held + 1], begin, end, done, f, mixed.fs)


def _refusals(history: History, model: Model, pairs: Pairs) -> tuple[Int32, list[str]]:
    """Rename failed preconditions, as in ``refused cas``. Return new name indexes (-1: unchanged) and all names."""
    fs = list(history.fs)
    f = history.f[pairs.begin]
    renamed = np.full(len(f), NONE, np.int32)
    for name, refusal in (model.refusals or {}).items():
        code = history.code_of(name)
        if code < 0:
            continue
        fs.append(refusal)
        for number in np.flatnonzero((pairs.outcome == FAIL) & (f == code)):
            at = pairs.end[number]
            error = history.decode(history.error.kind[at], history.error.word[at])
            if is_mismatch(error) or _denies_key(model, history, int(pairs.begin[number]), error):
                renamed[number] = len(fs) - 1
    return renamed, fs


def _denies_key(model: Model, history: History, invoked: int, error: Any) -> bool:
    """Return whether a register's compare-and-set expected a written value, and was told that the key is absent."""
    if model.roles is None or error_code(error) != NO_SUCH_KEY:
        return False
    value = history[invoked].value
    return isinstance(value, list) and len(value) == 2 and freeze(value[0]) not in (None, model.initial)


def _check_functions(objects: Objects, present: Int8) -> None:
    """Raise ModelError if the history has an operation that the register model does not support."""
    model = objects.model
    if model.roles is None:
        return
    for name, there in zip(objects.fs, present.tolist(), strict=False):
        if there and name not in model.roles:
            raise unknown_operation(model.name, name, model.known())


def flat(array: Int64) -> Any:
    return view(np.ascontiguousarray(array))
