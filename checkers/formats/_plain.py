"""Prepares input for the readers: decompresses it, checks that it is text, and strips what a console has added.

Histories come through pipes, as archives, and from the consoles of continuous integration. Such input is converted
into a temporary copy.
"""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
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
                    found = _copy(inner, scratch, path)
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


def _copy(source: IO[bytes], scratch: Path, path: Path) -> Path:
    with tempfile.NamedTemporaryFile(dir=scratch, delete=False) as copy:
        copy.writelines(_pieces(source, path))
    return Path(copy.name)


def _pieces(source: IO[bytes], path: Path) -> Iterator[bytes]:
    """Yield a file's content. Raises MalformedHistoryError once a line, or a list's op, exceeds ``OP_BYTES_MAX``."""
    piece = source.read(PIECE_BYTES)
    is_binary = piece.startswith((ZIP, *DECOMPRESSORS))
    is_list = unmarked(piece).lstrip()[:1] in b"[{(;#"
    ends = (b"\n", b"\r", b"}") if is_list else (b"\n", b"\r")
    length = 0
    while piece:
        end = next((at for byte in ends if (at := piece.rfind(byte)) >= 0), -1)
        length = length + len(piece) if end < 0 else len(piece) - end - 1
        if length > OP_BYTES_MAX and not is_binary:
            raise MalformedHistoryError(f"{path}:1:1: a line is longer than {OP_BYTES_MAX >> 20} MB")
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
        members = [name for name in zipfile.ZipFile(file).namelist() if not name.endswith("/")]
    except DAMAGED:
        return None  # corrupt zip file: the columnar (npz) reader will report the error
    finally:
        file.seek(0)
    if COLUMNS in members:
        return None
    if len(members) != 1:
        raise MalformedHistoryError(f"{path}: this is an archive of {len(members)} files; unpack it first")
    return lambda archive: zipfile.ZipFile(archive).open(members[0])


def _is_from_console(file: io.BufferedReader, path: Path) -> bool:
    """Return whether a text has colours, timestamps or no line feeds. Raises MalformedHistoryError if not UTF-8."""
    head = unmarked(file.peek())
    try:
        escapes = sum("\x1b" in text for text in decoded(iter(lambda: file.read(PIECE_BYTES), b""), path))
    except NotTextError as e:
        raise MalformedHistoryError(str(e)) from e
    return bool(escapes or STAMP.match(head) or (b"\r" in head and b"\n" not in head))


def _as_printed(text: bytes) -> bytes:
    """Return a text as its program wrote it: without colours and timestamps, and with line feeds."""
    text = re.sub(rb"\r\n?", b"\n", COLOUR.sub(b"", unmarked(text)))
    return STAMP.sub(b"", text) if STAMP.match(text) else text
