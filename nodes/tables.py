"""Dictionaries with copy-on-write snapshots, so that a state machine can be saved while it keeps changing.

An ``Image`` is a snapshot of several ``Table`` dictionaries, read in chunks. Creating it copies only the keys. An old
value is saved only if it is overwritten before the image has read it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Generic, TypeAlias, TypeVar

import msgspec

K = TypeVar("K")
V = TypeVar("V")
Items: TypeAlias = list[tuple[Any, Any]]

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[tuple[int, Items]]).decode


class Table(dict[K, V], Generic[K, V]):
    """A dict with copy-on-write snapshots.

    Modify it only through ``table[key] = value``, ``remove`` and ``put``, and never mutate a value in place.
    """

    __slots__ = ("_readers",)

    def __init__(self) -> None:
        super().__init__()
        self._readers: list[_Reader] = []

    def __setitem__(self, key: K, value: V) -> None:
        if self._readers:
            self._keep(key)
        dict.__setitem__(self, key, value)

    def remove(self, key: K) -> None:
        """Remove a key, if it is there."""
        if self._readers:
            self._keep(key)
        self.pop(key, None)

    def put(self, items: Iterable[tuple[K, V]]) -> None:
        for key, value in items:
            self[key] = value

    def open(self) -> _Reader:
        reader = _Reader(self)
        self._readers.append(reader)
        return reader

    def close(self, reader: _Reader) -> None:
        self._readers = [other for other in self._readers if other is not reader]

    def _keep(self, key: K) -> None:
        """Save a key's current value for all open snapshots before it is modified."""
        if key in self:
            for reader in self._readers:
                reader.kept.setdefault(key, self[key])


class _Reader:
    """Reads the items that a table had when the reader was made, in the table's order."""

    __slots__ = ("_keys", "_table", "kept")

    def __init__(self, table: Table[Any, Any]) -> None:
        self._table = table
        self._keys = list(reversed(table))
        self.kept: dict[Any, Any] = {}
        """key -> its value when this reader was made, for keys that were changed or removed after that"""

    def __bool__(self) -> bool:
        return bool(self._keys)

    def take(self, size: int) -> tuple[list[msgspec.Raw], int]:
        """Return the next items, encoded, and their size in bytes."""
        keys, kept, table = self._keys, self.kept, self._table
        items, taken = [], 0
        while keys and taken < size:
            key = keys.pop()
            item = _encode((key, kept[key] if key in kept else table[key]))
            items.append(msgspec.Raw(item))
            taken += len(item)
        return items, taken


class Image:
    """A point-in-time snapshot of ``tables``. Call ``take`` for successive chunks until ``done``, then ``close``."""

    __slots__ = ("_readers", "_tables")

    def __init__(self, tables: Sequence[Table[Any, Any]]) -> None:
        self._tables = tables
        self._readers = [table.open() for table in tables]

    @property
    def done(self) -> bool:
        return not any(self._readers)

    def take(self, size: int) -> bytes:
        """Return the next piece, which ``read`` decodes. It may exceed ``size`` bytes, as items are not split."""
        parts = []
        for number, reader in enumerate(self._readers):
            if reader and size > 0:
                items, taken = reader.take(size)
                parts.append((number, items))
                size -= taken
        return _encode(parts)

    def close(self) -> None:
        for table, reader in zip(self._tables, self._readers, strict=False):
            table.close(reader)
        self._readers = []


def read(piece: bytes, tables: Sequence[Table[Any, Any]]) -> None:
    """Decode a chunk from ``Image.take`` into the tables. Raises msgspec.MsgspecError."""
    for number, items in _decode(piece):
        tables[number].put(items)
