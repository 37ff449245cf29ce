"""Reports the lines of real nodes' output that the harness dropped (harness/live/members/router.py)."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from checkers.result import Result, Tolerated
from harness.storage.redaction import Redactor

NAME = "harness"
QUOTED_MAX = 200
"""At most this many characters of a dropped line are quoted."""


def dropped_output(counts: Mapping[str, int], directory: Path) -> list[Result]:
    """Return a result that quotes a dropped line, if there were any. ``counts`` has their number for each node."""
    if not counts:
        return []
    noisiest_node = max(counts, key=lambda name: counts[name])
    log = Path("nodes", noisiest_node, "garbage.log")
    try:
        with (directory / log).open("rb") as file:
            line = file.readline().rstrip(b"\n").decode(errors="replace")
    except OSError:
        example = f"most came from {noisiest_node}"
    else:
        redacted = Redactor([directory], public=list(counts)).text(line)
        example = f"{log} begins with {redacted[:QUOTED_MAX]!r}"
    what = "a line of a node's output was dropped, because it was not a message that can be delivered"
    remark = Tolerated("dropped-output", sum(counts.values()), what, example=example)
    return [Result("valid", NAME, tolerated=[remark])]
