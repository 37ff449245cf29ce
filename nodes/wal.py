"""The write-ahead log. Its file format is described in nodes/wal_files.py.

The log starts as one segment, ``wal``. Compaction number N starts the segment ``wal.N`` and writes ``summary.N``, a
snapshot of everything before that segment. A frame in ``wal.N`` marks the snapshot as complete. The last two
snapshots and their segments are kept.

Recovery reads the latest intact snapshot and the segments after it. If no snapshot is readable, it falls back to a
self-contained segment, if there is one (see ``Wal.begin``).

Each segment's header records the offset up to which it was synced. Damage before the latest such offset raises
WalCorruptError. Damage after it is a torn write, and the log ends there: at a bad frame, at a missing segment, or at
the frame that completes a torn snapshot. Valid frames past the offset are kept, since a power loss may have lost only
the header update. So after a crash the log holds a prefix of the writes, with all that were synced.

A killed process leaves files that look intact but are not durable. Recovery therefore syncs every file that it keeps,
and the directory, before it deletes anything or returns. It first writes again, in place, whatever is not known to be
durable: a failed sync marks its pages clean, so a later sync would skip them. Recovery needs no free space, except
one sector for a new log.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any, NamedTuple

import msgspec

from nodes.files import Files, TruncatingFiles
from nodes.kernel import Compaction
from nodes.wal_files import (
    ALONE,
    FOLLOWED,
    FRAME,
    MARKER_AT,
    MORE_AT,
    SECTOR,
    SUMMED,
    VERSION,
    Header,
    WalCorruptError,
    WalNewerError,
    crc32,
    frame,
    header,
    marker,
    read_header,
)

SUMMARY = "summary"
BEFORE = ".before"
"""the suffix of the previous log, which version 2 kept beside a compacted one"""
BEGINNING = 0
"""A frame can have a number before its records, which tells something about the summary that began with this file:

- ``BEGINNING``: the core can start from the records in this frame and after it, even without the summary.
- Any other number: the summary is complete, and the number is its length in bytes.
"""


class _Log(NamedTuple):
    """A log segment as read during recovery."""

    number: int
    header: Header
    data: bytes
    records: list[Any]
    end: int
    """the offset where the file's good frames end: that of the first bad frame, or the file's length"""
    alone: bool
    """whether the file begins with records from which the core can start without a summary"""
    summary: int
    """the length, in bytes, of the summary that was begun together with this file; 0 if it was not completed"""
    summary_at: int
    """the offset of the frame that completes this summary"""

    @property
    def torn(self) -> bool:
        return self.end < len(self.data)

    def leads_to(self, following: _Log) -> bool:
        """Return whether nothing is missing between this file and the following one."""
        return not self.torn and (self.number + 1, self.end) == (following.number, following.header.more)


class _Segment(NamedTuple):
    """A log segment whose header is intact."""

    header: Header
    data: bytes


class _Frames(NamedTuple):
    """The intact frames of a file, which end at offset ``end``."""

    records: list[Any]
    marks: dict[int, int]
    """a number that precedes the records of a frame (see ``BEGINNING``) -> the offset of that frame"""
    end: int


class _Found(NamedTuple):
    """The input of recovery: a snapshot's records (``summary``) and the consecutive log segments after it."""

    logs: list[_Log]
    summary: list[Any]
    summary_data: bytes


@lru_cache
def _decoder(records: Any) -> msgspec.msgpack.Decoder[list[Any]]:
    return msgspec.msgpack.Decoder(list[int | records])


class Wal:
    """A log of records of the msgspec type ``records`` (a union of ``nodes.kernel.Record``).

    Call ``recover`` first. ``append`` writes, ``sync`` makes everything written before it durable, and
    ``mark_synced`` records that in the file. Only ``sync`` may run in another thread than the rest. After an OSError
    from any of them the log's state is unknown: the node must stop.
    """

    def __init__(self, files: Files, records: Any, name: str = "wal") -> None:
        self._files = files
        self._name = name
        self._decoder = _decoder(records)
        self._number = 0
        """the number of the log's last file, to which records are written"""
        self._current = name
        self._written: dict[str, None] = {}
        """names of the files with data that are not synced yet"""
        self._created = False
        """whether files were created or renamed since the directory was last synced"""
        self._closed: list[tuple[str, int]] = []
        """(name, length) of earlier files of the log whose headers must still be marked: another file follows"""
        self._summary = ""
        """the file name of the summary that is being written; "" if there is none"""
        self._summary_end = 0
        self._kept: list[int] = []
        """the numbers of the complete summaries, the latest last"""
        self._whole = (0, 0)
        """(number of a file, offset in it): once the log is synced up to here, the last summary is durable"""
        self._useless: list[str] = []
        self._first_is_empty = False
        """whether the log's first file has only a header, which points to later files"""
        self._before = 0
        """how many bytes a start would read from the summary and from the log's earlier files"""
        self.snapshots = 0
        """how many snapshots were completed since the log was opened"""
        self.end = 0
        """the length of the log's last file: the next frame is written here"""
        self.synced = (0, 0)
        """(number of a file, offset in it): everything that the log has up to here is durable"""
        self._written_to = (0, 0)

    @property
    def size(self) -> int:
        """The number of bytes that recovery would read."""
        return self._before + self.end

    # --- writing --------------------------------------------------------------------------------------------

    def write(self, records: Sequence[Any], compaction: Compaction) -> None:
        """Write the records of a ``Persist`` effect to the log or the snapshot, depending on ``compaction``."""
        match compaction:
            case "":
                self.append(records)
            case "begins":
                self.begin(records)
            case "goes on":
                self.add(records)
            case "ends":
                self.finish(records)
            case "whole":
                self.compact(records)

    def append(self, records: Sequence[Any]) -> None:
        """Write one frame: after a crash either all of its records are there, or none."""
        written = frame(records)
        self._files.append(self._current, written)
        self._written[self._current] = None
        self.end += len(written)
        self._written_to = (self._number, self.end)

    def begin(self, records: Sequence[Any] = ()) -> None:
        """Start a compaction: create a new snapshot file and a new log segment.

        Any ``records`` go at the start of the segment, and must suffice for the node to start if the snapshot is
        lost.
        """
        if self._summary:
            self._forget(self._summary)
        self._closed.append((self._current, self.end))
        self._before += self.end
        self._number += 1
        self._current, self._summary = f"{self._name}.{self._number}", f"{SUMMARY}.{self._number}"
        empty = (header(VERSION, SECTOR) + marker(self.end)).ljust(SECTOR, b"\0")
        for name in (self._summary, self._current):
            self._files.append(name, empty)
            self._written[name] = None
        self._created = True
        self.end = self._summary_end = SECTOR
        self._written_to = (self._number, self.end)
        if records:
            self.append((BEGINNING, *records))

    def add(self, records: Sequence[Any]) -> None:
        """Append records to the snapshot in progress."""
        written = frame(records)
        self._files.append(self._summary, written)
        self._written[self._summary] = None
        self._summary_end += len(written)

    def finish(self, records: Sequence[Any] = ()) -> None:
        """Complete the snapshot and log ``records``. Once durable, it replaces everything from before ``begin``."""
        self.append((self._summary_end, *records))
        self.snapshots += 1
        self._kept.append(self._number)
        self._whole = (self._number, self.end)
        self._before, self._summary = self._summary_end, ""

    def compact(self, records: Sequence[Any]) -> None:
        """Replace the log's entire contents with ``records``."""
        self.begin()
        self.add(records)
        self.finish()

    def sync(self) -> None:
        written_to = self._written_to
        while self._useless:
            name = self._useless.pop()
            if name == self._name:
                self._empty_first()
            else:
                self._files.remove(name)
        for name in list(self._written):
            # Clear the dirty mark before syncing, so that a concurrent write sets it again.
            self._written.pop(name, None)
            self._files.fdatasync(name)
        if self._created:
            self._created = False
            self._files.sync_directory()
        self.synced = written_to

    def mark_synced(self) -> None:
        number, end = self.synced
        while self._closed and self._parse(self._closed[0][0])[1] < number:
            name, length = self._closed.pop(0)
            self._files.pwrite(name, 0, header(VERSION, length | FOLLOWED))
            self._written[name] = None
        self._files.pwrite(self._log(number), MARKER_AT, marker(end))
        if self._whole != (0, 0) and self.synced >= self._whole:
            self._whole = (0, 0)
            self._keep_two()

    def _keep_two(self) -> None:
        """Schedule the deletion of all files older than the last two snapshots."""
        self._kept = self._kept[-2:]
        if len(self._kept) == 2:
            for name in self._files.list():
                kind, number = self._parse(name)
                if name == self._name and self._first_is_empty:
                    continue
                if name == self._name + BEFORE or (kind and number < self._kept[0]):
                    self._forget(name)
            self._first_is_empty = True

    def _empty_first(self) -> None:
        """Truncate the first log segment to its header.

        The header makes older Splitbrain releases refuse to start. Without the file, they would start with an empty
        log.
        """
        name = self._name + ".tmp"
        self._files.append(name, header(VERSION, SECTOR | FOLLOWED).ljust(SECTOR, b"\0"))
        self._files.fdatasync(name)
        self._files.rename(name, self._name)
        self._created = True

    def _forget(self, name: str) -> None:
        """Schedule a file for deletion at the next sync."""
        self._written.pop(name, None)
        self._useless.append(name)

    def _log(self, number: int) -> str:
        return f"{self._name}.{number}" if number else self._name

    def _parse(self, name: str) -> tuple[str, int]:
        """Split a file name such as ``wal.2`` or ``summary.2`` into (kind, number); ("", 0) for unrelated files."""
        kind, _, number = name.partition(".")
        if name == self._name:
            return name, 0
        ours = kind in (self._name, SUMMARY) and number.isascii() and number.isdecimal() and number[0] != "0"
        return (kind, int(number)) if ours else ("", 0)

    # --- recovery -------------------------------------------------------------------------------------------

    def recover(self) -> list[Any]:
        """Return the latest usable snapshot's records, then the log's (none if missing). Raises WalCorruptError."""
        files, name = self._files, self._name
        for leftover in [n for n in files.list() if n.endswith(".tmp") and self._parse(n[:-4])[0]]:
            files.remove(leftover)
        # Restore the backup log if a crash interrupted a compaction in format version 2.
        if not files.exists(name) and files.exists(name + BEFORE):
            files.rename(name + BEFORE, name)
            files.sync_directory()
        if not self._numbers(name) and not self._numbers(SUMMARY):
            self._replace(0, header(ALONE, SECTOR).ljust(SECTOR, b"\0"))
            self._written_to = self.synced = (0, self.end)
            return []
        opened = {number: self._open(number) for number in self._numbers(name)}
        found = self._choose(opened)
        self._go_on(found, {n: segment for n, segment in opened.items() if isinstance(segment, _Segment)})
        return [*found.summary, *(record for log in found.logs for record in log.records)]

    def _numbers(self, kind: str) -> list[int]:
        """Return the sorted numbers of the existing log segments or snapshots, depending on ``kind``."""
        return sorted(number for k, number in map(self._parse, self._files.list()) if k == kind)

    def _open(self, number: int) -> _Segment | WalCorruptError:
        """Read a log segment. If its header is damaged, return the error: recovery may not need the segment."""
        data = self._files.read(self._log(number))
        try:
            return _Segment(read_header(self._log(number), data, first=number == 0), data)
        except WalNewerError:
            raise
        except WalCorruptError as e:
            return e

    def _choose(self, opened: dict[int, _Segment | WalCorruptError]) -> _Found:
        """Choose where recovery starts: the latest intact snapshot, or else a segment that needs none."""
        durable = _last_synced(opened)
        logs: list[_Log] = []
        alone: _Found | None = None
        errors: list[WalCorruptError] = []
        for number in sorted({*opened, durable}, reverse=True):
            segment = opened.get(number) or self._missing(number)
            if number > durable and isinstance(segment, WalCorruptError):
                continue
            try:
                log = self._read_log(number, segment)
            except WalCorruptError as e:
                errors.append(e)
                break  # a damaged segment leaves a gap, so older ones are unusable
            if logs and not log.leads_to(logs[0]):
                if number < durable:
                    if number + 1 == logs[0].number:
                        errors.append(
                            WalCorruptError(
                                self._log(number), log.end, "the records after this point are missing"
                            )
                        )
                    break
                logs = []  # they follow a torn write
            logs = [log, *logs]
            if number == 0:
                return _Found(logs, [], b"")
            if log.summary:
                try:
                    return _Found(logs, *self._read_summary(number, log.summary))
                except WalCorruptError as e:
                    if number >= durable and log.summary_at >= log.header.synced:
                        # The snapshot is a torn write, and later records may depend on it.
                        before = _Segment(log.header, log.data[: log.summary_at])
                        logs = [self._read_log(number, before)._replace(data=log.data)]
                    else:
                        errors.append(e)
            if log.alone and alone is None:
                alone = _Found(logs, [], b"")
        if alone is None:
            raise errors[0] if errors else self._missing(logs[0].number - 1)
        return alone

    def _missing(self, number: int) -> WalCorruptError:
        return WalCorruptError(self._log(number), 0, "the file is missing")

    def _read_log(self, number: int, segment: _Segment | WalCorruptError) -> _Log:
        if isinstance(segment, WalCorruptError):
            raise segment
        found, data = segment
        replaced, start = self._upgrade_summed(number, segment) if found.version == SUMMED else ([], SECTOR)
        records, marks, end = self._read_frames(self._log(number), data, found.synced, start)
        summary = max(marks, default=0)
        return _Log(
            number,
            found,
            data,
            [*replaced, *records],
            end,
            BEGINNING in marks,
            summary,
            marks.get(summary, 0),
        )

    def _read_summary(self, number: int, length: int) -> tuple[list[Any], bytes]:
        """Return the records and the bytes of a complete snapshot. Raises WalCorruptError."""
        name = f"{SUMMARY}.{number}"
        if not self._files.exists(name):
            raise WalCorruptError(name, 0, "the file is missing")
        data = self._files.read(name)
        read_header(name, data)
        if not SECTOR <= length <= len(data):
            raise WalCorruptError(
                name, len(data), f"the snapshot should have {length} bytes, but the file has {len(data)}"
            )
        data = data[:length]
        return self._read_frames(name, data, length, SECTOR).records, data

    def _upgrade_summed(self, number: int, segment: _Segment) -> tuple[list[Any], int]:
        """Read a file in format 2 as a plain log. Return the records that precede its frames, and where those begin.

        Its first frame is a snapshot. If that is corrupt, the backup of the log from before it takes its place.
        """
        found, data = segment
        if number or not SECTOR < found.more <= len(data):
            raise WalCorruptError(self._log(number), MORE_AT, "not a valid format 2 log")
        summary = data[SECTOR : found.more]
        if (
            len(summary) >= FRAME.size
            and FRAME.unpack_from(summary)[0] == len(summary) - FRAME.size
            and self._intact(summary, FRAME.unpack_from(summary)[1])
        ):
            return [], SECTOR
        name = self._name + BEFORE
        if not self._files.exists(name):
            raise WalCorruptError(
                self._name, SECTOR, f"the snapshot has a bad checksum, and the backup log {name} is missing"
            )
        before = self._files.read(name)
        read_header(name, before)
        records = self._read_frames(name, before, len(before), SECTOR).records
        return records, found.more if records else SECTOR

    def _read_frames(self, name: str, data: bytes, marker: int, at: int) -> _Frames:
        """Read the frames from offset ``at`` up to the first bad one."""
        records: list[Any] = []
        marks: dict[int, int] = {}
        size = len(data)
        while at < size:
            end = at + 8
            if end <= size:
                length, crc = FRAME.unpack_from(data, at)
                end += length
            # A frame that extends past the end of the file is treated like one with a bad checksum.
            if end > size or not self._intact(data[at:end], crc):
                if self._expects(at, marker):
                    raise WalCorruptError(name, at, "a synced record has a bad checksum")
                break
            try:
                decoded = self._decoder.decode(data[at + 8 : end])
            except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as e:
                raise WalCorruptError(
                    name, at, f"a record cannot be decoded and may belong to another system: {e}"
                ) from e
            if decoded and type(decoded[0]) is int:
                marks[decoded.pop(0)] = at
            if int in map(type, decoded):
                raise WalCorruptError(
                    name, at, "expected a record, got a number; the log may belong to another system"
                )
            records += decoded
            at = end
        return _Frames(records, marks, at)

    def _intact(self, frame: bytes, crc: int) -> bool:
        return crc == crc32(frame[8:], crc32(frame[:4]))

    def _expects(self, at: int, marker: int) -> bool:
        """Return whether offset ``at`` must hold a valid frame, given that the file was synced up to ``marker``."""
        return at < marker

    def _go_on(self, found: _Found, segments: dict[int, _Segment]) -> None:
        """Make the recovered log durable, delete obsolete files, and prepare to append."""
        base, last = found.logs[0].number, found.logs[-1]
        self._number, self._current, self.end = last.number, self._log(last.number), last.end
        self._before = len(found.summary_data) + sum(log.end for log in found.logs[:-1])
        first = segments.get(0)
        self._first_is_empty = first is not None and len(first.data) == SECTOR and first.header.followed
        summaries = self._numbers(SUMMARY)
        self._kept = [*self._fallback(summaries, base, segments), base] if found.summary_data else []
        if last.torn:
            self._cut(last)
        self._write_again(found, segments)
        self._written = dict.fromkeys(
            [f"{SUMMARY}.{n}" for n in self._kept] + [self._log(n) for n in segments if n <= last.number]
        )
        self._created = True
        self._written_to = (last.number, last.end)
        self.sync()
        useless = [f"{SUMMARY}.{n}" for n in summaries if n not in self._kept]
        useless += [self._log(n) for n in self._numbers(self._name) if n > last.number]
        if useless:
            for name in useless:
                self._files.remove(name)
            self._files.sync_directory()  # these names will be reused, so the deletions must be durable
        self._closed = [
            (self._log(n), len(segment.data))
            for n, segment in segments.items()
            if n < last.number and not segment.header.followed
        ]
        if self._closed or last.end != last.header.synced:
            self.mark_synced()

    def _fallback(self, summaries: list[int], base: int, segments: dict[int, _Segment]) -> list[int]:
        """Return the number of the latest complete and intact snapshot before ``base``, if there is any.

        The oldest one is returned unread, since there is no other choice. Usually it is the only one.
        """
        earlier = [number for number in summaries if number < base]
        for number in reversed(earlier[1:]):
            with suppress(WalCorruptError):
                log = self._read_log(number, segments.get(number) or self._missing(number))
                if log.summary:
                    self._read_summary(number, log.summary)
                    return [number]
        return earlier[:1]

    def _write_again(self, found: _Found, segments: dict[int, _Segment]) -> None:
        """Overwrite the kept bytes that no header shows to be durable with themselves, so that a sync covers them.

        They come from the copy that recovery has checked: the kernel may have evicted the clean pages since.
        """
        durable, base, last = _last_synced(segments), found.logs[0], found.logs[-1]
        for number, (head, data) in segments.items():
            start = head.synced if head.synced > SECTOR else 0
            end = last.end if number == last.number else len(data)
            if durable <= number <= last.number and start < end:
                self._files.pwrite(self._log(number), start, data[start:end])
        for number in self._kept:
            name = f"{SUMMARY}.{number}"
            if durable <= number < base.number:
                self._files.pwrite(name, 0, self._files.read(name))
            elif durable <= number and base.summary_at >= base.header.synced:
                self._files.pwrite(name, 0, found.summary_data)

    def _cut(self, log: _Log) -> None:
        """Remove the torn tail of a segment."""
        if isinstance(self._files, TruncatingFiles):
            self._files.truncate(self._log(log.number), log.end)
        else:
            self._replace(log.number, log.data[: log.end])

    def _replace(self, number: int, content: bytes) -> None:
        """Write ``content`` as a file of the log, atomically and durably."""
        name = self._log(number)
        self._files.append(name + ".tmp", content)
        self._files.fdatasync(name + ".tmp")
        self._files.rename(name + ".tmp", name)
        self._files.sync_directory()
        self.end = len(content)


def _last_synced(opened: Mapping[int, _Segment | WalCorruptError]) -> int:
    """Return the number of the last segment that the headers show to be durable. All earlier ones are complete."""
    headers = {number: found.header for number, found in opened.items() if isinstance(found, _Segment)}
    return max((n + h.followed for n, h in headers.items() if h.followed or h.synced > SECTOR), default=0)
