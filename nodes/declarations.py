"""The common invariants, which a protocol declares in one line each (docs/invariants.md).

Each has a name for messages, and a function that reads a value from a core. While that returns None, nothing is
checked. ``of`` names the group whose nodes have the value; by default all do. Values must be comparable with ``==``.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

import msgspec

from nodes.kernel import Message, Reply
from nodes.promises import Group
from nodes.type_hints import alternatives

Read = Callable[[Any], Any]


class Declaration(msgspec.Struct, frozen=True):
    """An element of ``System.invariants``. Raises ValueError for an invalid field."""

    kind: Literal["never_decreases", "agreed", "durable", "bounded"]
    name: str
    read: Read
    of: Group | str | None = None
    told_by: tuple[str, ...] = ()
    """the names of the classes of messages, or ``Reply``. Empty: all"""
    limit: Read | int = 0

    def __post_init__(self) -> None:
        rules = (
            (self.name, isinstance(self.name, str) and self.name, "a name as the first argument"),
            (self.read, callable(self.read), "a function of a core as the second argument"),
            (self.of, isinstance(self.of, Group | str | None), "a Group or its name in `of`"),
            (
                self.limit,
                callable(self.limit) or type(self.limit) is int,
                "an integer or a function as the limit",
            ),
        )
        for given, holds, expected in rules:
            if not holds:
                raise ValueError(f"{self.kind}: expected {expected}, got {given!r}")

    @property
    def __name__(self) -> str:
        return f"{self.kind}({self.name})"

    @property
    def group(self) -> str | None:
        return self.of.name if isinstance(self.of, Group) else self.of

    def __call__(self, core: Any) -> Any:
        return self.read(core)


def never_decreases(name: str, read: Read, *, of: Group | str | None = None) -> Declaration:
    """Declare a value that never goes back while its node runs, such as a term or a commit index.

    A set keeps its elements. In a mapping, the value of each key never goes back while the key is there.
    """
    return Declaration("never_decreases", name, read, of)


def agreed(name: str, read: Read, *, of: Group | str | None = None) -> Declaration:
    """Declare a mapping or list in which a key or index has one value for ever, at all nodes that have it.

    An entry of None has no value yet.
    """
    return Declaration("agreed", name, read, of)


def durable(name: str, read: Read, *, told_by: Any = (), of: Group | str | None = None) -> Declaration:
    """Declare a value that must survive a power loss once the node has told anyone, such as a vote.

    ``told_by`` has the messages that rely on the value, as in ``Vote | Ack | Reply``. By default, all messages and
    successful replies do. After the restart, an integer may be greater, and a set or mapping may have more entries.
    """
    kinds = told_by if isinstance(told_by, tuple | list) else alternatives(told_by)
    names = []
    for kind in kinds:
        if not (isinstance(kind, str) or (isinstance(kind, type) and issubclass(kind, Message | Reply))):
            raise ValueError(f"durable: expected classes of messages or Reply in `told_by`, got {kind!r}")  # noqa: TRY004
        names.append(kind if isinstance(kind, str) else kind.__name__)
    return Declaration("durable", name, read, of, told_by=tuple(names))


def bounded(name: str, read: Read, limit: Read | int, *, of: Group | str | None = None) -> Declaration:
    """Declare a number, or a table's size, that never exceeds ``limit``, which may be a function of the core."""
    return Declaration("bounded", name, read, of, limit=limit)
