"""Reads and writes a campaign's two append-only files.

The journal, ``runs.jsonl``, has a header and then one line per finished run. ``trend.jsonl`` has one line per
finished execution of the campaign.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from harness.campaigns.results.earlier_campaigns import upgrade_entry
from harness.executing.entries.journal_entry import Entry, Figures
from harness.storage.project_commit import ProjectCommit
from harness.storage.store import write_atomic

JOURNAL_FILE = "runs.jsonl"
TREND_FILE = "trend.jsonl"


class Header(msgspec.Struct):
    """The first line of the journal. ``digest`` is the hash of the campaign's plan."""

    name: str
    digest: str
    started: str
    format: Literal[1] = 1
    project: ProjectCommit | None = None
    planned: int = 0
    """A campaign plans this many runs."""
    seconds: int = 0
    """A hunt has this time limit."""


def append_line(path: Path, record: Header | Entry | Figures) -> None:
    with path.open("ab") as file:
        file.write(msgspec.json.encode(record) + b"\n")


def remove_incomplete_line(path: Path) -> None:
    """Remove a truncated last line from the file, so that new lines can be appended safely."""
    data = path.read_bytes()
    if not data.endswith(b"\n"):
        complete_lines, newline, _incomplete_line = data.rpartition(b"\n")
        write_atomic(path, complete_lines + newline)


def decode_entry(line: bytes) -> Entry:
    """Decode a line of the journal. Raises msgspec.MsgspecError."""
    return upgrade_entry(msgspec.json.decode(line, type=Entry))


def read_journal(folder: Path) -> tuple[Header | None, list[Entry]]:
    """Read the journal's header and finished runs, up to the first line that is truncated or unreadable."""
    entries: list[Entry] = []
    header: Header | None = None
    with suppress(OSError, msgspec.MsgspecError), (folder / JOURNAL_FILE).open("rb") as file:
        header = msgspec.json.decode(file.readline(), type=Header)
        entries.extend(decode_entry(line) for line in file if line.endswith(b"\n"))
    return header, entries


def read_trend(path: Path) -> list[Figures]:
    """Read the totals of a campaign's earlier executions, oldest first, skipping unreadable lines."""
    executions: list[Figures] = []
    with suppress(OSError):
        for line in path.read_bytes().splitlines():
            with suppress(msgspec.MsgspecError):
                executions.append(msgspec.json.decode(line, type=Figures))
    return executions
