"""Ties a fleet to its directory, so that a copy of a project cannot reach the original's board.

A copy of ``.fleet`` has the original's addresses, key and process ids. So ``home.json`` records the directory's
inode, which a move keeps and a copy does not. Directories of the first release lack the file until their next
``fleet up``; such a one counts as a copy if its members run on another directory.
"""

# ruff: noqa: PTH112, PTH116, PTH118, PTH120, PTH121, PTH123, PTH208  pathlib is slow to import

from __future__ import annotations

import json
import os
from contextlib import suppress
from typing import Any

HOME = "home.json"


def describe(root: str) -> dict[str, Any]:
    """Return the content of ``home.json`` for a directory."""
    found = os.stat(root)
    return {"path": os.path.realpath(root), "device": found.st_dev, "inode": found.st_ino}


def original_of(root: str) -> str:
    """Return the path of the directory that ``root`` is a copy of, or "" if it is no copy."""
    try:
        with open(os.path.join(root, HOME), "rb") as file:
            home, here = json.load(file), describe(root)
        # A move changes the path, and a reboot can change the device. A snapshot of a volume changes both.
        same = home["inode"] == here["inode"] and any(home[f] == here[f] for f in ("device", "path"))
        return "" if same else str(home["path"])
    except (OSError, ValueError, KeyError, TypeError):
        return _runs_elsewhere(root)


def uses(pid: int, directory: str) -> bool:
    """Return whether a process works in a directory or has it open. Raises OSError if that cannot be seen."""
    for link in ("cwd", *(f"fd/{number}" for number in os.listdir(f"/proc/{pid}/fd"))):
        with suppress(FileNotFoundError):
            if os.path.samefile(f"/proc/{pid}/{link}", directory):
                return True
    return False


def data_directory(pid: int) -> str:
    """Return the ``--data`` argument of a node's process. Raises OSError or ValueError for another process."""
    with open(f"/proc/{pid}/cmdline", "rb") as file:
        words = os.fsdecode(file.read()).split("\0")
    return words[words.index("--data", words.index("nodes")) + 1]


def _runs_elsewhere(root: str) -> str:
    for name in os.listdir(root) if os.path.isdir(root) else ():
        member = os.path.join(root, name)
        with suppress(OSError, ValueError, KeyError, TypeError):
            with open(os.path.join(member, "process.json"), "rb") as file:
                process = json.load(file)
            with open(f"/proc/{process['pid']}/stat") as file:
                started = file.read().rpartition(")")[2].split()[19]
            data = data_directory(process["pid"])
            is_here = os.path.realpath(data) == os.path.realpath(member) or uses(process["pid"], member)
            if started == process["started"] and not is_here:
                return os.path.dirname(os.path.realpath(os.path.join(f"/proc/{process['pid']}/cwd", data)))
    return ""
