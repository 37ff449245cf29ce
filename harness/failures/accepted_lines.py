"""Reads the ``old:`` lines of ``splitbrain-accepted.txt``, by which earlier releases accepted a failure.

A line has the form ``SYSTEM old:NAME because REASON``. The name is an anomaly, and for a crash also a checksum of
the words of its reason.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterator
from pathlib import Path

from harness.diagnosis.fault_types import is_setting
from harness.diagnosis.identity import Identity, title_of
from harness.diagnosis.quoted_data import without_data
from harness.failures.record import Record, failure_id
from harness.failures.systems import program_of
from splitbrain_io.log_lines import CONTEXT, WORD
from splitbrain_io.user_files import read_text

FILE = "splitbrain-accepted.txt"
PREFIX = "old:"
LINE = re.compile(rf"(?P<system>[^\s#]\S*) (?P<key>{PREFIX}\S+) because (?P<reason>(?!REASON$).+)")


def read_all(root: Path) -> Iterator[Record]:
    """Yield an accepted failure for each line. Its ``system`` is a name without directory and suffix."""
    file = root / FILE
    for line in read_text(file, "accepted regressions").splitlines() if file.is_file() else ():
        if found := LINE.fullmatch(" ".join(line.split())):
            system, key = found["system"], found["key"]
            title = title_of(":".join(key.split(":")[1:3]))
            reason = found["reason"]
            yield Record(
                id=failure_id(system, key),
                title=title,
                state="accepted",
                because=reason,
                system=system,
                key=key,
            )


def is_line(record: Record) -> bool:
    return record.key.startswith(PREFIX)


def covers(line: Record, system: str, failure: Identity) -> bool:
    """Return whether a line names a failure. It says nothing of needs, so it covers no run without faults."""
    name = Path(program_of(system).partition(" with ")[0].partition(":")[0]).stem
    has_fault = not all(map(is_setting, failure.faults))
    return has_fault and line.system == name and line.key.removeprefix(PREFIX) in names_of(failure)


def names_of(failure: Identity) -> list[str]:
    """Return what releases have called a failure. The first ones called every crash a panic, and kept its data."""
    if not failure.crash:
        return [failure.sign]
    signs = (failure.sign, "startup:panic") if failure.sign == "startup:crash" else (failure.sign,)
    reasons = without_data(failure.crash), failure.crash
    return [f"{sign}:{_checksum(reason)}" for sign in signs for reason in reasons]


def _checksum(text: str) -> str:
    words = WORD.findall(CONTEXT.sub(b" ", text.encode(errors="replace")))
    return f"{zlib.crc32(b' '.join(words)):08x}"
