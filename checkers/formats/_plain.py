"""Prepares input for the readers: decompresses it, checks that it is text, and strips what a console has added.

Histories come through pipes, as archives, and from the consoles of continuous integration. Such input is converted
into a temporary copy.
"""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import os
import re
import sys
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from compression import zstd
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any, BinaryIO

from checkers.formats._input import OP_BYTES_MAX, PIECE_BYTES, unmarked
from checkers.history import MalformedHistoryError
from splitbrain_io.text_files import NotTextError, decoded

DECOMPRESSORS: dict[bytes, Callable[[BinaryIO], Any]] = {
    b"\x1f\x8b": lambda file: gzip.GzipFile(fileobj=file),
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\x00": lzma.LZMAFile,
    b"\x28\xb5\x2f\xfd": zstd.ZstdFile,
}
"""Maps the magic bytes of a compression format to a function that opens such a file."""
ZIP = b"PK\x03\x04"
UNSUPPORTED_ARCHIVES = {b"7z\xbc\xaf": "7-Zip", b"Rar!": "RAR"}
COLUMNS = "meta.npy"
"""A member of every columnar history. Those are zip archives that stay as they are; others are unpacked."""
UNPACKED_BYTES_MAX, UNPACKED_RATIO_MAX = 512 << 20, 100
"""A compressed file is rejected if it exceeds both. Histories usually shrink to a tenth or a twentieth."""
STDIN = Path("/dev/stdin")
HEAD_BYTES = 512
TAR_AT, TAR = 257, b"ustar"
COLOUR = re.compile(rb"\x1b\[[0-9;]*[A-Za-z]")
STAMP = re.compile(rb"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+Z(?: \d\d[OE][ +]| )", re.MULTILINE)
"""the timestamps that GitHub, GitLab and ``docker logs -t`` put before each line"""
DAMAGED = (EOFError, gzip.BadGzipFile, lzma.LZMAError, zlib.error, zstd.ZstdError, zipfile.BadZipFile)


@contextmanager
def plain(path: Path) -> Iterator[Path]:
    """Yield the file itself if it is plain text, else an unpacked copy, which is deleted at the end.

    Raises OSError, and MalformedHistoryError if the file, or the only one in an archive, is not UTF-8 text.
    """
    with tempfile.TemporaryDirectory(prefix="splitbrain-") as scratch:
        yield _plain(path, Path(scratch))


def _plain(path: Path, scratch: Path) -> Path:
    found = path
    if path == STDIN and not path.exists():  # Windows
        found = _copy(sys.stdin.buffer, scratch, path)
    elif path.exists() and not path.is_file() and not path.is_dir():  # a pipe can be read once only
        with path.open("rb") as pipe:
            found = _copy(pipe, scratch, path)
    with found.open("rb") as file:
        if opener := _opener(file, path):
            try:
                with opener(file) as inner:
                    found = _copy(inner, scratch, path, packed=found.stat().st_size)
            except DAMAGED as e:
                raise MalformedHistoryError(
                    f"{path}: the compressed file is corrupt or truncated: {e}"
                ) from e
    with found.open("rb") as file:
        if _opener(file, path):
            raise MalformedHistoryError(f"{path}: this is an archive within an archive; unpack it first")
        if file.peek().startswith(ZIP[:2]) or not _is_from_console(file, path):
            return found
    return _copy(io.BytesIO(_as_printed(found.read_bytes())), scratch, path)


def _copy(source: IO[bytes], scratch: Path, path: Path, packed: int | None = None) -> Path:
    """Copy a stream. If it unpacks a file, ``packed`` is that file's size."""
    with tempfile.NamedTemporaryFile(dir=scratch, delete=False) as copy:
        for piece in _pieces(source, path):
            copy.write(piece)
            if packed is not None:
                _check_unpacked(path, packed, copy.tell())
    return Path(copy.name)


def _check_unpacked(path: Path, packed: int, unpacked: int) -> None:
    if unpacked > max(UNPACKED_BYTES_MAX, UNPACKED_RATIO_MAX * packed):
        raise MalformedHistoryError(
            f"{path}: this file unpacks to more than {UNPACKED_BYTES_MAX >> 20} MB and {UNPACKED_RATIO_MAX} times "
            "its size; if that is intended, unpack it first"
        )


def check_lines(path: Path, *, may_be_list: bool = True) -> None:
    """Raise MalformedHistoryError if a file has a line that is too long. ``plain`` does that too."""
    with path.open("rb") as file:
        for _ in _pieces(file, path, may_be_list=may_be_list):
            pass


def _pieces(source: IO[bytes], path: Path, *, may_be_list: bool = True) -> Iterator[bytes]:
    """Yield a file's content. Raises MalformedHistoryError once a line, or a list's op, exceeds ``OP_BYTES_MAX``."""
    piece = source.read(PIECE_BYTES)
    is_binary = piece.startswith((ZIP, *DECOMPRESSORS))
    is_list = may_be_list and unmarked(piece).lstrip()[:1] in b"[{(;#"
    ends = (b"\n", b"\r", b"}") if is_list else (b"\n", b"\r")
    line, length = 1, 0
    while piece:
        first = min((at for byte in ends if (at := piece.find(byte)) >= 0), default=len(piece))
        if length + first > OP_BYTES_MAX and not is_binary:
            raise MalformedHistoryError(f"{path}:{line}:1: a line is longer than {OP_BYTES_MAX >> 20} MB")
        length = len(piece) - 1 - max(map(piece.rfind, ends)) + (length if first == len(piece) else 0)
        line += piece.count(b"\n")
        yield piece
        piece = source.read(PIECE_BYTES)


def _opener(file: BinaryIO, path: Path) -> Callable[[BinaryIO], Any] | None:
    """Return a function that decompresses the file, or None if it is uncompressed or a columnar (npz) history."""
    head = file.read(HEAD_BYTES)
    file.seek(0)
    refused = next((name for magic, name in UNSUPPORTED_ARCHIVES.items() if head.startswith(magic)), None)
    if refused or head[TAR_AT:].startswith(TAR):
        raise MalformedHistoryError(f"{path}: this is an archive ({refused or 'tar'}); unpack it first")
    if not head.startswith(ZIP):
        return next((opener for magic, opener in DECOMPRESSORS.items() if head.startswith(magic)), None)
    try:
        entries = zipfile.ZipFile(file).infolist()
    except DAMAGED:
        return None  # corrupt zip file: the columnar (npz) reader will report the error
    finally:
        file.seek(0)
    members = [entry.filename for entry in entries if not entry.is_dir()]
    if COLUMNS in members:
        _check_unpacked(path, os.fstat(file.fileno()).st_size, sum(entry.file_size for entry in entries))
        return None
    if len(members) != 1:
        raise MalformedHistoryError(f"{path}: this is an archive of {len(members)} files; unpack it first")
    return lambda archive: zipfile.ZipFile(archive).open(members[0])


def _is_from_console(file: io.BufferedReader, path: Path) -> bool:
    """Return whether a text has colours, timestamps or no line feeds.

    Raises MalformedHistoryError if it is not UTF-8, or if a line is too long.
    """
    head = unmarked(file.peek())
    try:
        escapes = sum("\x1b" in text for text in decoded(_pieces(file, path), path))
    except NotTextError as e:
        raise MalformedHistoryError(str(e)) from e
    return bool(escapes or STAMP.match(head) or (b"\r" in head and b"\n" not in head))


def _as_printed(text: bytes) -> bytes:
    """Return a text as its program wrote it: without colours and timestamps, and with line feeds."""
    text = re.sub(rb"\r\n?", b"\n", COLOUR.sub(b"", unmarked(text)))
    return STAMP.sub(b"", text) if STAMP.match(text) else text
