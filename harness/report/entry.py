"""What the timeline and the tab Logs show of the nodes' own records, and what they lack of them."""

from __future__ import annotations

import msgspec


class Entry(msgspec.Struct, omit_defaults=True):
    """Something that ``node`` logged, did or received.

    ``look`` is error, warning or log for the log line of the number ``line``, message or lost for a message from
    ``sender``, repeated for a stretch of periodic messages, and otherwise event. ``more`` has the lines of a stack
    trace. Only a notable line has a ``note``, which may be empty.
    """

    time: int
    node: str
    look: str
    text: str
    detail: str = ""
    sender: str = ""
    sent: int | None = None
    more: list[str] = []
    line: int = 0
    note: str | None = None


class Gap(msgspec.Struct):
    """A period for which the page lacks ``lines`` of a node's log, or all nodes' events if ``node`` is empty."""

    start: int
    stop: int
    node: str = ""
    lines: int = 0
    first_line: int = 0


class Entries(msgspec.Struct):
    """Entries in order of time. Unless ``is_timed``, the log lines have no times, and stand at the end of the run."""

    entries: list[Entry]
    gaps: list[Gap]
    is_timed: bool = True
