"""Reads the checked-in lines that accept an intended slowdown, format break or relaxed check.

A line counts only for the change that adds it. Once it is in the base, it excuses nothing. The exception is a line
that names a failure of the base, which lasts as long as that failure.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.gating.versions.change import Change

FILE = "splitbrain-accepted.txt"
LINE = re.compile(
    r"(?P<protocol>\S+)\s+(?P<key>\S+)(\s+up to (?P<percent>\d+(\.\d+)?) ?%)?\s+because\s+(?P<reason>\S.*)"
)
OF_THE_BASE = "old:"
"""begins the key of a failure that the base has, but too rarely for the gate to show that"""
OF_A_SYNC = "sync:"
"""begins the key of a sync that has vanished, which ends with the name of its file or directory"""
PLACEHOLDER = "REASON"
HEADROOM = 1.25
"""a suggested line allows this much more than was measured, because another seed measures a little differently"""


class Acceptance(NamedTuple):
    protocol: str
    key: str
    percent: float | None
    reason: str

    def covers(self, protocol: str, finding: Finding) -> bool:
        if (self.protocol, self.key) != (protocol, finding.key):
            return False
        return finding.percent is None or (self.percent is not None and finding.percent <= self.percent)


def added(change: Change) -> list[Acceptance]:
    """Return the lines that the change adds, and those about the base's failures. Raises UsageError."""
    file = change.root / FILE
    if not file.is_file():
        return []
    old = Counter(lines(change.before(file)))
    found = []
    for number, line in enumerate(lines(file.read_bytes()), 1):
        old[line] -= 1
        parts = LINE.fullmatch(line)
        has_expired = old[line] >= 0 and not (parts and parts["key"].startswith(OF_THE_BASE))
        if has_expired or not line or line.startswith("#"):
            continue
        if parts is None or parts["reason"] == PLACEHOLDER:
            expected = "`SYSTEM FINDING [up to N%] because ...` with a reason of your own"
            raise UsageError(f"gate: {FILE}:{number}: expected {expected}, got {line!r}")
        percent = float(parts["percent"]) if parts["percent"] else None
        found.append(Acceptance(parts["protocol"], parts["key"], percent, parts["reason"]))
    return found


def old_failures(accepted: Iterable[Acceptance], protocol: str) -> set[str]:
    """Return the names of the failures that the lines accept as those of the base."""
    keys = (line.key for line in accepted if line.protocol == protocol)
    return {key.removeprefix(OF_THE_BASE) for key in keys if key.startswith(OF_THE_BASE)}


def lines(content: bytes) -> list[str]:
    """Return the lines of a text file, in whichever way an editor has saved it."""
    encoding = "utf-16" if content[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
    return [" ".join(line.split()) for line in content.decode(encoding, "replace").splitlines()]


def accept(accepted: Iterable[Acceptance], protocol: str, finding: Finding) -> None:
    """Mark a finding as accepted if one of the lines covers it."""
    finding.accepted = next((line.reason for line in accepted if line.covers(protocol, finding)), "")


def suggestion(protocol: str, finding: Finding) -> str:
    """Return the line that would accept a finding; "" if none can."""
    if not finding.key or not math.isfinite(finding.percent or 0):
        return ""
    limit = "" if finding.percent is None else f" up to {math.ceil(finding.percent * HEADROOM / 5) * 5}%"
    return f"{protocol} {finding.key}{limit} because {PLACEHOLDER}"
