"""A file of JSON records with checksums. Any error of the disk ends the program."""

import json
import os
import zlib
from pathlib import Path
from typing import Any


class Journal:
    """``recovered`` has the records that were intact at the start."""

    def __init__(self, directory: Path) -> None:
        path = directory / "journal"
        self.recovered = _read(path) if path.exists() else []
        # After a failed sync, the cache may hold records that the disk lacks. Writing them anew makes them durable.
        copy = directory / "journal.new"
        self._file = copy.open("wb")
        self._file.write(b"".join(map(_line, self.recovered)))
        self._file.flush()
        os.fsync(self._file.fileno())
        copy.replace(path)
        descriptor = os.open(directory, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)

    def append(self, records: list[Any]) -> None:
        """Return once the records are durable."""
        self._file.write(b"".join(map(_line, records)))
        self._file.flush()
        os.fsync(self._file.fileno())


def _line(record: Any) -> bytes:
    text = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(text), text)


def _read(path: Path) -> list[Any]:
    records = []
    for line in path.read_bytes().split(b"\n"):
        checksum, _, text = line.partition(b" ")
        if checksum != b"%08x" % zlib.crc32(text):
            break
        records.append(json.loads(text))
    return records
