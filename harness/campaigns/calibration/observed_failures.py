"""An *observed failure* is one that a trial or a calibration saw. A hunt stores it, and retries it before other runs.

It is no verdict yet: trials share a cluster and have short deadlines, and a calibration does not wait for long.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from checkers import history
from checkers.history import Op
from checkers.result import Result
from harness.planning.spec import RunSpec
from harness.storage import logs
from harness.storage.store import write_atomic

LOG_BYTES = 1 << 20
"""how much of the end of each node's log is kept"""


class ObservedFailure(msgspec.Struct, kw_only=True):
    """What was seen (``why``), its evidence, and the run that should show it again."""

    why: str
    spec: RunSpec
    history: Sequence[Op] = ()
    results: Sequence[Result] = ()
    logs: dict[str, bytes] = {}
    is_outage: bool = False
    """whether a real cluster did not serve after the last fault of ``spec``, so its recovery time is unknown"""
    is_proof: bool = False
    """whether neither an earlier trial nor a short deadline can explain it, so a run that passes does not clear it"""
    had_old_data: bool = False
    """whether the cluster held what earlier trials had left, which is the likeliest explanation"""

    def store(self, folder: Path) -> None:
        """Write the evidence to a new directory."""
        folder.mkdir(parents=True)
        write_atomic(folder / "failure.txt", f"{self.why}\n")
        write_atomic(folder / "retry.yaml", msgspec.yaml.encode(self.spec))
        if self.history:
            history.write(folder / "history.jsonl", self.history)
        if self.results:
            write_atomic(folder / "checkers.json", msgspec.json.encode(self.results))
        for node, text in self.logs.items():
            write_atomic(folder / f"{node}.log", text)


def last_logs(folder: Path) -> dict[str, bytes]:
    """Return the end of each node's log in a cluster's directory."""
    found = {}
    for node, path in logs.log_files(folder).items():
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - LOG_BYTES))
            found[node] = file.read(LOG_BYTES)
    return found
