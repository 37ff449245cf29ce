"""Reads splitbrain-accepted.txt, whose lines accept an intended slowdown, format break or relaxed check.

A line applies only to the change that adds it, and expires once it is in the base. `old:` lines do not expire, and
harness/failures/accepted_lines.py reads them.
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
from splitbrain_io.text_files import as_text

FILE = "splitbrain-accepted.txt"
LINE = re.compile(
    r"(?P<protocol>\S+)\s+(?P<key>\S+)"
    r"(\s+up to (?P<percent>\d+(\.\d+)?) ?%)?"
    r"\s+because\s+(?P<reason>\S.*)"
)
"""A line has the form ``SYSTEM KEY [up to N%] because REASON``."""
OF_A_SYNC = "sync:"
"""A key with this prefix names a file or directory that the change no longer syncs to disk."""
MIXED_VERSIONS_KEY = "mixed-versions"
"""A failure has this key if it needs both versions, although each can decode what the other writes."""
PLACEHOLDER = "REASON"
"""A suggested line has this word as its reason, and is rejected until the user replaces it."""
HEADROOM = 1.25
"""A suggested line allows this multiple of the measured slowdown, because measurements vary with the seed."""
PERCENT_STEP = 5
"""The percentage in a suggested line is rounded up to a multiple of this."""


class Acceptance(NamedTuple):
    """One line of the file."""

    protocol: str
    key: str
    percent: float | None
    """For a slowdown, the line accepts a growth of up to this percentage."""
    reason: str

    def covers(self, protocol: str, finding: Finding) -> bool:
        """Return whether the line accepts this finding about this protocol."""
        if self.protocol != protocol or self.key != finding.key:
            return False
        if finding.percent is None:
            return True
        return self.percent is not None and finding.percent <= self.percent


def read_unexpired(change: Change) -> list[Acceptance]:
    """Return the lines that the change adds. Raises UsageError."""
    file = change.root / FILE
    if not file.is_file():
        return []
    # Lines are counted, so that a change can add a second copy of a line that the base already has.
    copies_in_base = Counter(lines(change.before(file), f"{FILE} of the base"))
    copies_seen: Counter[str] = Counter()
    acceptances = []
    for number, line in enumerate(lines(file.read_bytes(), FILE), 1):
        if not line or line.startswith("#"):
            continue
        copies_seen[line] += 1
        if copies_seen[line] > copies_in_base[line]:
            acceptances.append(_parse(line, number))
    return acceptances


def _parse(line: str, number: int) -> Acceptance:
    """Parse the line with this number. Raises UsageError."""
    match = LINE.fullmatch(line)
    if match is None or match["reason"] == PLACEHOLDER:
        expected = "`SYSTEM FINDING [up to N%] because ...` with a reason of your own"
        raise UsageError(f"gate: {FILE}:{number}: expected {expected}, got {line!r}")
    percent = float(match["percent"]) if match["percent"] else None
    return Acceptance(match["protocol"], match["key"], percent, match["reason"])


def lines(content: bytes, name: str) -> list[str]:
    """Return the lines of a text file, with single spaces between the words. Raises UsageError."""
    return [" ".join(line.split()) for line in as_text(content, f"gate: {name}").splitlines()]


def accept(acceptances: Iterable[Acceptance], protocol: str, finding: Finding) -> None:
    """Mark a finding as accepted, with the reason of the first line that covers it, if any does."""
    reasons = [acceptance.reason for acceptance in acceptances if acceptance.covers(protocol, finding)]
    finding.accepted = reasons[0] if reasons else finding.accepted


def suggestion(protocol: str, finding: Finding) -> str:
    """Return a line that would accept a finding, or "" if none can."""
    if not finding.key:
        return ""
    if finding.percent is None:
        return f"{protocol} {finding.key} because {PLACEHOLDER}"
    if not math.isfinite(finding.percent):
        return ""
    limit = math.ceil(finding.percent * HEADROOM / PERCENT_STEP) * PERCENT_STEP
    return f"{protocol} {finding.key} up to {limit}% because {PLACEHOLDER}"
