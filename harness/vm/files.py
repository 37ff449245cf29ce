"""Moves a run's files from the guest to the host, without their holes: databases reserve large empty logs."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

PIECE_BYTES = 4 << 20


class Piece(msgspec.Struct, array_like=True):
    """A part of a file of ``size`` bytes, or a directory if that is None. ``name`` is its relative path."""

    name: bytes
    size: int | None = None
    offset: int = 0
    content: bytes = b""


def pieces(directory: Path) -> Iterator[bytes]:
    """Yield the encoded pieces of a directory's content. Links and sockets would mean nothing on the host."""
    for path in sorted(directory.rglob("*")):
        name = os.fsencode(path.relative_to(directory))
        with suppress(OSError):  # such as a file of a process that still runs
            if path.is_symlink():
                continue
            if path.is_dir():
                yield msgspec.msgpack.encode(Piece(name))
            elif path.is_file():
                yield from map(msgspec.msgpack.encode, _of_file(path, name))


def _of_file(path: Path, name: bytes) -> Iterator[Piece]:
    size, offset = path.stat().st_size, 0
    yield Piece(name, size)
    with path.open("rb", buffering=0) as file:
        while offset < size:
            try:
                offset = os.lseek(file.fileno(), offset, os.SEEK_DATA)
            except OSError as e:
                if e.errno == errno.ENXIO:  # the rest is a hole
                    return
                raise
            length = min(PIECE_BYTES, os.lseek(file.fileno(), offset, os.SEEK_HOLE) - offset)
            yield Piece(name, size, offset, os.pread(file.fileno(), length, offset))
            offset += length


def store(encoded: bytes, directory: Path) -> None:
    """Write a piece below a directory. A file's first piece has no content, and empties it."""
    piece = msgspec.msgpack.decode(encoded, type=Piece)
    path = directory / os.fsdecode(piece.name)
    if piece.size is None:
        path.mkdir(parents=True, exist_ok=True)
        return
    with path.open("r+b" if piece.content else "wb") as file:
        file.truncate(piece.size)
        file.seek(piece.offset)
        file.write(piece.content)
