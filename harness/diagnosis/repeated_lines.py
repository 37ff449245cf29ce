"""Reads the errors that nodes kept logging after the last heal of a run that passed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from pathlib import Path

import msgspec

from checkers.faults import faults
from checkers.liveness.timeline import Timeline
from harness.diagnosis.case import Case
from harness.diagnosis.exits import quoted
from harness.diagnosis.operations import of_nemesis
from harness.storage import logs
from harness.storage.logs import LogLine

TIMES_MIN = 3
"""A node keeps repeating a line if it logs it this often."""
LASTING_NS = 2_000_000_000
"""An error that is repeated for less than this may be a part of the recovery."""
BACKOFF = 2
"""A node that retries may pause this many times longer than it has before."""
ERRORS_MAX = 3
"""A run or a campaign warns of at most this many logged errors."""


class LoggedError(msgspec.Struct, frozen=True):
    """An error that ``nodes`` kept logging. ``line`` quotes the first of them."""

    template: str
    nodes: list[str]
    line: str
    is_crash: bool = False
    """The journals of earlier releases also list the crashes in the logs of valid runs."""


def _repeated(lines: Iterable[LogLine], since_ns: int, until_ns: float) -> list[list[LogLine]]:
    """Group the lines of a period by node and template. Return the groups that a node kept repeating."""
    groups: dict[tuple[str, str], list[LogLine]] = {}
    for line in lines:
        if line.time is not None and since_ns <= line.time <= until_ns:
            groups.setdefault((line.node, line.template), []).append(line)
    return [group for group in groups.values() if len(group) >= TIMES_MIN]


def logged_errors(case: Case) -> list[LoggedError]:
    """Return the errors that the nodes of a real run kept logging after the last heal."""
    if case.directory is None or not case.is_real:
        return []
    injected = [one for one in faults(of_nemesis(case.history)) if one.start is not None]
    # The logs are read only if there was a heal.
    errors = (line for line in logs.lines(case.directory, around=case.end) if line.is_error)
    lasting = _lasting(errors, Timeline(injected), case.end, case.directory)
    return [*_by_template(lasting, case)][:ERRORS_MAX]


def _lasting(errors: Iterable[LogLine], timeline: Timeline, end: int, directory: Path) -> list[LogLine]:
    """Return the last of each error that a node repeated from the last heal on, and not before the first fault.

    A run with a permanent fault has none, because its nodes have reason to complain.
    """
    healed = timeline.calm
    if not (timeline.changes and timeline.is_healed) or end - healed < LASTING_NS:
        return []
    lasting = [group[-1] for group in _repeated(errors, healed, end) if _lasts(group, healed, end)]
    if not lasting:
        return []
    first_fault = min(timeline.changes)
    usual = logs.errors_before(logs.lines(directory, around=first_fault), first_fault)
    return [line for line in lasting if line.template not in usual]


def _by_template(lines: Iterable[LogLine], case: Case) -> Iterator[LoggedError]:
    groups: dict[str, list[LogLine]] = {}
    for line in lines:
        groups.setdefault(line.template, []).append(line)
    for template, group in groups.items():
        nodes = list(dict.fromkeys(line.node for line in group))
        yield LoggedError(template, nodes, _quote(group[0], case))


def _lasts(repeats: Sequence[LogLine], since_ns: int, end_ns: int) -> bool:
    """Return whether the repetitions of a line span half of a period, and had not stopped by its end."""
    times = sorted({line.time or 0 for line in repeats})
    if len(times) < TIMES_MIN:
        return False
    longest_pause = max(later - earlier for earlier, later in pairwise(times))
    is_long = times[-1] - times[0] >= max(LASTING_NS, (end_ns - since_ns) / 2)
    return is_long and end_ns - times[-1] <= BACKOFF * longest_pause


def _quote(line: LogLine, case: Case) -> str:
    """Return a line for a warning, in which backticks would mark code."""
    return quoted(line.text.decode(errors="replace"), case).replace("`", "'")
