"""Outlines: the parts of a model that can be checked without ordering the operations.

An outline describes an object as *cells*, which are read and overwritten, and *amounts*, which are added to. It lists
facts that hold whenever the model's step accepts an operation. It may leave out anything, but must claim nothing that
the step does not enforce. checkers/linearizability/refutation.py checks the facts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec

SOME_VALUE: Final = object()
"""a written value that may equal any other"""
STATE: Final = ("the value",)
"""The name of a register's only cell. A name is words, followed by the values that they refer to."""

Name = tuple[Hashable, ...]


class Reads(msgspec.Struct):
    """The cell had one of these values before the operation's own writes."""

    name: Name
    values: tuple[Any, ...]


class ReadsAll(msgspec.Struct):
    """These cells were true, and all others false."""

    names: Collection[Name]


class Writes(msgspec.Struct):
    """The cell gets this value. Unless that ``is_certain``, it may also keep the old one."""

    name: Name
    value: Any
    is_certain: bool = True


class Adds(msgspec.Struct):
    """The amount changes by ``change``, or by any part of it unless that ``is_certain``. Amounts begin at 0."""

    name: Name
    change: float
    is_certain: bool = True


class Uses(msgspec.Struct):
    """The amount, which is never negative, decreases by ``count``."""

    name: Name
    count: int = 1


class Sees(msgspec.Struct):
    """The amount was within these bounds, before or after the operation's own change."""

    name: Name
    least: float
    most: float


class Rises(msgspec.Struct):
    """The number is at least that of each earlier operation, or greater if it ``is_new``."""

    name: Name
    number: int
    is_new: bool


Fact = Reads | ReadsAll | Writes | Adds | Uses | Sees | Rises


class Outline(NamedTuple):
    """``of`` takes the arguments of a step, without the state. Only changes count if the outcome is unknown.

    ``start`` translates the initial state to ``Writes`` and ``Adds``. Cells that it leaves out hold ``default``.
    """

    of: Callable[[str, Any, Any, bool], Iterable[Fact]]
    start: Callable[[Any], Iterable[Fact]] = lambda _: ()
    default: Any = None


OUTLINES: WeakKeyDictionary[Callable[..., Any], Outline] = WeakKeyDictionary()
"""step -> its outline. A model that is copied with another step thus loses the outline."""


def one_cell(initial: Any) -> list[Fact]:
    """Translate the initial state of a register."""
    return [Writes(STATE, initial)]
