"""Prices what a protocol's code does, in units of work that do not depend on the machine.

A statement is one unit, and so is a turn of a comprehension. Operators and library functions run no statements that
could be counted, so they cost by the data that they read or copy. A function that is not known to read a whole
collection is assumed not to, because overpricing would fail a harmless change.
"""

from __future__ import annotations

import operator
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, TypeVar

from harness.gating.simulated.measuring.memory import COLLECTIONS, TEXT, held

T = TypeVar("T")

NAME = "__splitbrain_meter__"
"""the global variable in which a module's code finds its meter"""
ELEMENT, BYTE = 1 / 4, 1 / 64
"""the units for reading or copying one"""

_VALUES: type[Any] = type({}.values())
_SIZED: tuple[type[Any], ...] = (*COLLECTIONS, dict, frozendict, _VALUES, type({}.keys()), type({}.items()))
_UNINDEXED = (list, tuple, deque, _VALUES)
_READS_ARGUMENTS = frozenset(
    {
        "list",
        "tuple",
        "set",
        "frozenset",
        "dict",
        "frozendict",
        "deque",
        "Counter",
        "OrderedDict",
        "defaultdict",
        "fromkeys",
        "hash",
    }
    | {"sorted", "sum", "min", "max", "reduce", "join", "copy", "extend", "extendleft", "update", "array"}
    | {"union", "symmetric_difference", "difference_update", "issuperset"}
    | {"heapify", "nsmallest", "nlargest", "fsum", "mean", "fmean", "median", "median_low", "median_high"}
)
_READS_ITS_OBJECT = frozenset(
    {"copy", "sort", "reverse", "count", "most_common", "total"}
    | {"union", "difference", "symmetric_difference", "issubset"}
)
_READS_DEEPLY = frozenset({"deepcopy", "to_builtins", "convert"})
_SEARCHES = frozenset({"index", "remove"})
_SHIFTS = frozenset({"pop", "insert"})
_READS_SOME = frozenset({"any", "all", "filter", "filterfalse", "dropwhile", "islice"})
_MATCHES = frozenset({"intersection", "intersection_update", "isdisjoint", "difference", "issubset"})
"""these read a whole argument, if it is a sequence"""
_PRICED = _MATCHES | _READS_SOME | _READS_ARGUMENTS | _READS_ITS_OBJECT | _SEARCHES | _SHIFTS
_LAZY_MODULES = ("builtins", "itertools")
_READS_NO_TEXT = frozenset({"getattr", "next", "iter", "cast", "bool", "unpack_from"})


def _size(value: Any) -> float:
    """Return the units for one pass over a value."""
    if isinstance(value, TEXT):
        return BYTE * len(value)
    return ELEMENT * len(value) if isinstance(value, _SIZED) else 0.0


def _search(values: Any, wanted: object) -> float:
    """Return the units for finding a value from the front."""
    try:
        return ELEMENT * operator.indexOf(values, wanted)
    except ValueError:
        return _size(values)


class WorkMeter:
    """The work of one module, by line. Its rewritten code calls these methods, which change no result."""

    def __init__(self) -> None:
        self.lines: defaultdict[int, float] = defaultdict(float)

    def step(self, line: int) -> bool:
        self.lines[line] += 1
        return True

    def copied(self, line: int, value: T) -> T:
        if type(value) is not int:
            self.lines[line] += _size(value)
        return value

    def extended(self, line: int, value: object) -> None:
        """Price the result of an operator such as ``+=``, which copies what it cannot change."""
        if isinstance(value, (tuple, frozenset, frozendict, bytes, str)):
            self.lines[line] += _size(value)

    def contains(self, line: int, wanted: object, values: Any) -> bool:
        if isinstance(values, _UNINDEXED):
            self.lines[line] += _search(values, wanted)
        elif _is_lazy(values) and not isinstance(values, range):
            values = self._counted(line, values)
        return wanted in values

    def compare(self, line: int, name: str, left: object, right: object) -> Any:
        """Apply ``operator.NAME``. Collections that differ usually do so early, so only a match has a price."""
        result = getattr(operator, name)(left, right)
        if type(left) is not int and result is (name != "ne"):
            self.lines[line] += min(_size(left), _size(right))
        return result

    def callee(self, line: int, function: Any) -> Any:
        """Return what to call in place of ``function``: itself, if it counts its own work or has no price."""
        if NAME in getattr(function, "__globals__", ()):
            return function
        name = getattr(function, "__name__", "")
        only_stores = isinstance(function, type) or isinstance(getattr(function, "__self__", None), _SIZED)
        if name in _READS_NO_TEXT or (only_stores and name not in _PRICED and function not in TEXT):
            return function
        return partial(self._call, line, name, function)

    def _call(self, line: int, name: str, function: Callable[..., T], /, *args: Any, **named: Any) -> T:
        units = _method_price(name, getattr(function, "__self__", None), args)
        if name in _READS_DEEPLY:
            units += BYTE * held(args[:1]).total()
        elif name in _READS_SOME and getattr(function, "__module__", "") in _LAZY_MODULES:
            args = tuple(self._counted(line, one) if isinstance(one, Iterable) else one for one in args)
        elif name in _READS_ARGUMENTS and not (function in (min, max) and args[1:]):
            units += sum(map(_size, args))
            args = tuple(self._counted(line, one) if _is_lazy(one) else one for one in args)
        else:  # such as decoding and hashing
            units += sum(_size(one) for one in args if isinstance(one, TEXT))
        result = function(*args, **named)
        self.lines[line] += units + (_size(result) if isinstance(result, TEXT) else 0)
        return result

    def _counted(self, line: int, values: Iterable[T]) -> Iterator[T]:
        for value in values:
            self.lines[line] += ELEMENT
            yield value


def _is_lazy(value: object) -> bool:
    """Return whether a value is a range or an iterator of the standard library, such as ``map``."""
    return type(value).__module__ in _LAZY_MODULES and isinstance(value, (Iterator, range))


def _method_price(name: str, owner: object, args: tuple[Any, ...]) -> float:
    """Return the units for what a method does to its own object."""
    if name in _MATCHES and args and isinstance(args[0], _UNINDEXED):
        return _size(args[0]) + _method_price(name, owner, ())
    if name in _READS_ITS_OBJECT:
        return _size(owner)
    if name in _SEARCHES and len(args) == 1 and isinstance(owner, _UNINDEXED):
        return _search(owner, args[0])
    if name in _SHIFTS and args and isinstance(owner, list):
        return BYTE * len(range(len(owner))[args[0] :])  # one move of memory, which touches no element
    return 0.0
