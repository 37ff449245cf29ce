"""What clients ask for in each phase."""

from __future__ import annotations

import pytest

from harness import requests
from harness.plan import make_plan
from harness.spec import SECOND, RunSpec


class Clock:
    """A runtime of which only the time is used."""

    def now(self) -> int:
        return 0


@pytest.mark.parametrize(
    ("system", "recovery_s", "patience_s"), [("raft", 20.0, 10), ("redis", 20.0, 120), ("redis", None, 10)]
)
def test_final_reads_last_until_a_dead_system_can_be_told(
    system: str, recovery_s: float | None, patience_s: int
) -> None:
    """Foreign systems get requests soon after the last heal, and may take a while to serve again."""
    env = "sim" if system == "raft" else "process"
    planned = make_plan(RunSpec(system=system, env=env, nodes=3, recovery_s=recovery_s, nemesis=["kill"]))
    reads = requests.final(planned, Clock())
    assert isinstance(reads, requests.IdleTimeout)
    assert reads.limit == patience_s * SECOND
