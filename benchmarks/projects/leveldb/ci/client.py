"""Splitbrain's client file for a set in LevelDB, through its C interface. Every write is synced."""

import os
from ctypes import CDLL, byref, c_char_p, c_size_t, c_void_p, string_at
from functools import cache
from pathlib import Path
from typing import Any

from splitbrain.adapters import Embedded


@cache
def library() -> CDLL:
    """Load the build of the version in whose root the node runs."""
    return CDLL("build/libleveldb.so")


def call(name: str, *arguments: object) -> c_void_p:
    """Call a function of leveldb/c.h, and return its result as a pointer."""
    function = getattr(library(), f"leveldb_{name}")
    function.restype = c_void_p
    return c_void_p(function(*arguments))


def checked(name: str, *arguments: object) -> c_void_p:
    """Call a function whose last argument receives an error. Raise OSError if there is one."""
    error = c_char_p()
    result = call(name, *arguments, byref(error))
    if error.value:
        raise OSError(error.value.decode(errors="replace"))
    return result


class Database:
    """The handle that all threads share, because LevelDB allows only one."""

    def __init__(self, directory: Path) -> None:
        """Open the database, or create it."""
        options = call("options_create")
        call("options_set_create_if_missing", options, 1)
        self.handle = checked("open", options, os.fsencode(directory))
        self.reading = call("readoptions_create")
        call("readoptions_set_verify_checksums", self.reading, 1)
        self.writing = call("writeoptions_create")
        call("writeoptions_set_sync", self.writing, 1)

    def add(self, key: bytes) -> None:
        """Store a key without a value."""
        checked("put", self.handle, self.writing, key, c_size_t(len(key)), b"", c_size_t(0))

    def keys(self) -> list[bytes]:
        """Return all keys."""
        iterator, found, size = call("create_iterator", self.handle, self.reading), [], c_size_t()
        try:
            call("iter_seek_to_first", iterator)
            while library().leveldb_iter_valid(iterator) & 0xFF:
                key = call("iter_key", iterator, byref(size))
                found.append(string_at(key, size.value))
                call("iter_next", iterator)
            checked("iter_get_error", iterator)
        finally:
            call("iter_destroy", iterator)
        return found

    def close(self) -> None:
        """Wait for compactions, and release the lock."""
        call("close", self.handle)


__splitbrain__ = {"workloads": ["g-set"], "open_once": Database, "maintenance": ["compact"]}


class Client(Embedded):
    """A thread of the node."""

    def open(self, database: Database) -> None:
        """Use the node's database."""
        self.database = database

    def invoke(self, op: dict[str, Any]) -> list[int] | None:
        """Read the set, or add an element."""
        if op["type"] == "read":
            return list(map(int, self.database.keys()))
        self.database.add(b"%d" % op["element"])
        return None

    def compact(self) -> None:
        """Compact all keys."""
        call("compact_range", self.database.handle, None, c_size_t(0), None, c_size_t(0))

    def close(self) -> None:
        """Leave the database open for the other threads."""
