"""``guest.json``: the inputs of a run in the deterministic guest, and the hashes that its replay must have."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Literal

import msgspec

from harness.errors import UsageError
from harness.storage.store import write_atomic
from nemeses.schedule import Schedule

GUEST_FILE = "guest.json"
TRACE = "guest_trace"
"""the entry of a run's ``world`` with the hash of its system calls"""


class Branching(msgspec.Struct):
    """With other seeds from ``time_s`` on, ``failed`` of ``runs`` had the failure."""

    time_s: float
    runs: int
    failed: int

    @property
    def is_inevitable(self) -> bool:
        return self.failed == self.runs


class GuestRecord(msgspec.Struct, kw_only=True):
    """``trace`` is a hash of every system call's number, thread and time, and ``history`` one of the history.

    ``variables`` and ``files`` have checksums, because values may be secret. A directory's name ends with a slash.
    """

    format: Literal[1] = 1
    seed: int
    kernel: str
    cpu: str
    trace: str = ""
    """empty if the guest died"""
    history: str = ""
    schedule: Schedule
    """the faults as they were planned; a sweep adds its crashes to ``schedule.yaml``"""
    branchings: list[Branching] = []
    variables: dict[str, str]
    files: dict[str, str]

    def is_repeated_by(self, other: GuestRecord) -> bool:
        return bool(self.trace) and (self.trace, self.history) == (other.trace, other.history)


def write(folder: Path, record: GuestRecord) -> None:
    write_atomic(folder / GUEST_FILE, msgspec.json.format(msgspec.json.encode(record), indent=1))


def read(folder: Path) -> GuestRecord | None:
    """Return the record of a run; None if it has none. Raises UsageError if it is damaged."""
    path = folder / GUEST_FILE
    if not path.is_file():
        return None
    try:
        return msgspec.json.decode(path.read_bytes(), type=GuestRecord)
    except (OSError, msgspec.MsgspecError) as e:
        raise UsageError(f"{path}: not a guest's record of format 1: {e}") from e


def changed_inputs(recorded: GuestRecord, now: GuestRecord) -> list[str]:
    """Name the inputs that both runs have, with other contents."""
    pairs = (("kernel", recorded.kernel, now.kernel), ("CPU", recorded.cpu, now.cpu))
    found = [f"the {name} (was {before}, is {after})" for name, before, after in pairs if before != after]
    names = sorted(recorded.variables.keys() | now.variables.keys())
    found += [f"${name}" for name in names if recorded.variables.get(name) != now.variables.get(name)]
    return found + [path for path in _changed_paths(recorded, now) if not path.endswith("/")]


def other_differences(recorded: GuestRecord, now: GuestRecord) -> list[str]:
    """Name what may explain different runs, but mostly changes nothing: new bytecode, or a directory's names."""
    return [
        *newly_read(recorded, now),
        *(f"{path} (no longer read)" for path in recorded.files if path not in now.files),
        *(path for path in _changed_paths(recorded, now) if path.endswith("/")),
    ]


def newly_read(recorded: GuestRecord, now: GuestRecord) -> list[str]:
    return [f"{path} (read only now)" for path in now.files if path not in recorded.files]


def _changed_paths(recorded: GuestRecord, now: GuestRecord) -> list[str]:
    return [path for path, checksum in recorded.files.items() if now.files.get(path, checksum) != checksum]


def turning_point(branchings: Sequence[Branching]) -> str:
    """Say in a sentence what branches have shown. They are in the order of their times."""
    avoidable = next((one for one in reversed(branchings) if not one.is_inevitable), None)
    inevitable = next((one for one in branchings if one.is_inevitable), None)
    if avoidable is None and inevitable is None:
        return "No other timing could be tried to its end."
    if avoidable is None:
        assert inevitable is not None
        return f"The failure needs no rare timing: all {inevitable.runs} other timings of the whole run failed too."
    passed = f"{avoidable.runs - avoidable.failed} of {avoidable.runs} other timings"
    if inevitable is None:
        return f"The failure was still avoidable at {avoidable.time_s:g} s: from then on, {passed} did not have it."
    return (
        f"The failure seems to have become inevitable between {avoidable.time_s:g} s and {inevitable.time_s:g} s: "
        f"{passed} from the first moment on avoided it, and none of {inevitable.runs} from the second."
    )
