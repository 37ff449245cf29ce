"""Reads a history from a file in any supported format, or from a Splitbrain or Jepsen run folder."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path

from checkers import formats
from checkers.history import MalformedHistoryError
from harness.errors import UsageError, refused_file
from harness.storage.store import followed
lazy from checkers.columns import History
lazy from checkers.formats import jsonl

HISTORY, COLUMNS = "history.jsonl", "history.npz"
FORMATS = (formats.AUTO, *formats.NAMES)

OTHER_TOOLS_FILES = ("history.edn", "history.txt", "jepsen.log", "operations.json")
"""histories in the folders of other tools: Jepsen, Maelstrom and etcd's tests; the first one that exists is read"""
COMPRESSED = (".gz", ".bz2", ".xz", ".zst", ".zip")
ETCD_REPORT_GLOB = "client-*/*.json"
"""a folder with such files is a report of etcd's tests"""


def load(history: Path, form: str = formats.AUTO) -> tuple[Path, History]:
    """Return (path, history) from a file, run folder or standard input (``-``). Raises UsageError if unreadable."""
    with opened(history, form) as (path, read):
        return path, read(formats.OURS)


@contextmanager
def opened(history: Path, form: str) -> Iterator[tuple[Path, Callable[[formats.Meant], History]]]:
    """Yield a history's path and a reader of it. Read errors, also within the block, become UsageError."""
    path = history = Path("/dev/stdin") if history == Path("-") else followed(history)
    try:
        if history.is_dir() and not (path := history / HISTORY).exists():
            path = history if any(history.glob(ETCD_REPORT_GLOB)) else _file_in(history, form)
        ours = path != history and path.name == HISTORY
        if ours and form == "columns":  # runs had a columnar copy before 0.10.0
            form = formats.AUTO
        with ExitStack() as stack:
            reader = cache(lambda: stack.enter_context(formats.reader(path, form)))
            is_known = ours and form == formats.AUTO
            yield path, lambda meant: _own(path) if is_known and meant == formats.OURS else reader()(meant)
    except OSError as e:
        raise refused_file(path, e, "the path of a history") from e
    except MemoryError as e:
        raise UsageError(f"{path}: there is not enough memory for this history") from e
    except MalformedHistoryError as e:
        raise UsageError(" ".join(str(e).split())) from e
    except ValueError as e:
        raise UsageError(f"check: --option {e}") from e


def _own(path: Path) -> History:
    return jsonl.read(path)


def _file_in(directory: Path, form: str) -> Path:
    """Return the history in a directory, which may be compressed. Raises UsageError if there is none."""
    names = (COLUMNS,) if form == "columns" else (HISTORY, *OTHER_TOOLS_FILES)
    for name in names:
        for ending in ("", *COMPRESSED):
            if (path := directory / f"{name}{ending}").is_file():
                return path
    raise UsageError(
        f"{directory}: this directory has no history; expected one of {', '.join(names)}, which may be "
        f"compressed ({', '.join(COMPRESSED)})"
    )
