"""LevelDB, in the version that the package `plyvel` contains. Every write is synced."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from threading import Lock
from typing import Any

from splitbrain.adapters import Embedded, UnknownError

requests = {"read", "write", "add"}
__splitbrain__ = {"workloads": ["register", "g-set"], "maintenance": ["compact"]}

OPENING = Lock()


@contextmanager
def unknown_on_error() -> Iterator[None]:
    """Stand in for ``unknown_errors``, because only the node can import the library's exceptions."""
    import plyvel

    try:
        yield
    except plyvel.Error as e:
        raise UnknownError(f"{type(e).__name__}: {e}") from e


@cache
def database(directory: Path) -> Any:
    """Return the handle that all threads share, because LevelDB allows only one."""
    import plyvel

    return plyvel.DB(str(directory), create_if_missing=True)


class Client(Embedded):
    @unknown_on_error()
    def open(self, directory: Path) -> None:
        with OPENING:
            self.db = database(directory)

    @unknown_on_error()
    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "add", "element": element}:
                self.db.put(b"element/%d" % element, b"%d" % element, sync=True)
            case {"type": "write", "key": key, "value": value}:
                self.db.put(b"register/%d" % key, b"%d" % value, sync=True)
            case {"type": "read", "key": key}:
                stored = self.db.get(b"register/%d" % key, verify_checksums=True)
                return None if stored is None else int(stored)
            case {"type": "read"}:
                with self.db.iterator(prefix=b"element/", include_key=False, verify_checksums=True) as values:
                    return [int(value) for value in values]
        return None

    def compact(self) -> None:
        self.db.compact_range(start=b"\x00", stop=b"\xff")

    def close(self) -> None:
        """Leave the database open for the other threads."""
