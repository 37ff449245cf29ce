"""The write-ahead log's file format: a header of one sector (512 bytes), then frames.

    header   magic 8 bytes, version u32, crc32 of both u32 | marker at 16: synced u64, crc32 of it u32
    frame    length u32, crc32 of length and payload u32, payload: msgpack array of records

Integers are little-endian. The *marker* is the offset up to which the file is known to be durable; its highest bit is
set once the file has a successor. It is rewritten in place after each sync, and becomes durable with the next one, so
it needs no sync of its own.

The version is 1 until the log is first compacted, and 3 afterwards. From the second segment on, header offset 28
holds the previous segment's length (u64, then its crc32).

In the legacy version 2, the first frame is a snapshot, and offset 28 holds the end offset of that frame. The log from
before the snapshot is kept in a backup file.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Sequence
from typing import Any, NamedTuple

import msgspec

SECTOR = 512
MAGIC = b"splitwal"
ALONE, SUMMED, VERSION = 1, 2, 3
FOLLOWED = 1 << 63
"""the bit in a file's marker which says that the log goes on in another file"""

_MAGIC_SIZE = len(MAGIC)
_IDENTITY = struct.Struct("<8sII")
_MARKER = struct.Struct("<QI")
_U64 = struct.Struct("<Q")
_U32 = struct.Struct("<I")
FRAME = struct.Struct("<II")
MARKER_AT = _IDENTITY.size
MORE_AT = MARKER_AT + _MARKER.size

_encode = msgspec.msgpack.Encoder().encode
crc32 = zlib.crc32


class WalCorruptError(Exception):
    """The log is corrupt and may have lost synced records. The message gives the file, offset and reason."""

    def __init__(self, name: str, offset: int, reason: str) -> None:
        super().__init__(f"{name}: corrupt at byte {offset}: {reason}; refusing to start")
        self.offset = offset


class WalNewerError(WalCorruptError):
    """The log was written by a newer Splitbrain release, in a format that this one cannot read."""

    def __init__(self, name: str, version: int) -> None:
        Exception.__init__(
            self,
            f"{name}: written by a later version in format {version}; this version reads formats {ALONE} to "
            f"{VERSION}",
        )
        self.offset = _MAGIC_SIZE


class Header(NamedTuple):
    """A log file's header. ``synced`` is the offset up to which the file is known to be durable."""

    version: int
    synced: int
    followed: bool
    more: int
    """in version 2: where the file's first frame ends; in version 3: the length of the previous log file, or 0"""


def read_header(name: str, data: bytes, *, first: bool = False) -> Header:
    """Read the header of a file; ``first`` means the log's first segment. Raises WalCorruptError."""
    if len(data) < SECTOR:
        raise WalCorruptError(name, len(data), f"the {SECTOR}-byte header is truncated")
    magic, version, crc = _IDENTITY.unpack_from(data)
    if crc != crc32(data[: _IDENTITY.size - 4]) or magic != MAGIC:
        raise WalCorruptError(name, 0, "not the header of a write-ahead log")
    if version not in (ALONE, SUMMED, VERSION):
        raise WalNewerError(name, version)
    marker = _read_offset(name, data, MARKER_AT, "the synced length in the header has a bad checksum")
    synced = marker & ~FOLLOWED
    if synced > len(data):
        raise WalCorruptError(
            name, len(data), f"{synced} bytes were synced, but the file has only {len(data)} bytes"
        )
    more = 0
    # Version 1 ignores this field, so damage to it must stay harmless when the first segment becomes version 3.
    has_more = version == SUMMED or (version == VERSION and not first)
    if has_more and data[MORE_AT : MORE_AT + _MARKER.size].strip(b"\0"):
        more = _read_offset(name, data, MORE_AT, "a length field in the header has a bad checksum")
    return Header(version, synced, marker != synced, more)


def _read_offset(name: str, data: bytes, at: int, reason: str) -> int:
    offset, crc = _MARKER.unpack_from(data, at)
    if crc != crc32(data[at : at + 8]) or offset < SECTOR:
        raise WalCorruptError(name, at, reason)
    return int(offset)


def marker(offset: int) -> bytes:
    packed = _U64.pack(offset)
    return packed + _U32.pack(crc32(packed))


def header(version: int, offset: int) -> bytes:
    """Encode the leading header fields: magic, version and synced offset. The caller pads them to a sector."""
    identity = _IDENTITY.pack(MAGIC, version, 0)[:-4]
    return identity + _U32.pack(crc32(identity)) + marker(offset)


def frame(records: Sequence[Any]) -> bytes:
    payload = _encode(records)
    length = _U32.pack(len(payload))
    return length + _U32.pack(crc32(payload, crc32(length))) + payload
