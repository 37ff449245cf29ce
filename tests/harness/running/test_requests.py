"""What clients ask for in each phase."""

from __future__ import annotations

import asyncio

import pytest

from harness.planning.plan import make_plan
from harness.planning.spec import SECOND, RunSpec
from harness.running import requests
from harness.systems.redis import Redis
from workloads.port import CallError


class Clock:
    """A runtime of which only the time is used."""

    time = 0

    def now(self) -> int:
        return self.time

    async def sleep_until(self, time: int) -> None:
        self.time = time


@pytest.mark.parametrize(
    ("system", "recovery_s", "patience_s"), [("raft", 20.0, 10), ("redis", 20.0, 120), ("redis", None, 10)]
)
def test_final_reads_last_until_a_dead_system_can_be_told(
    monkeypatch: pytest.MonkeyPatch, system: str, recovery_s: float | None, patience_s: int
) -> None:
    """Foreign systems get requests soon after the last heal, and may take a while to serve again."""
    monkeypatch.setattr(Redis, "programs", ())  # the run is only planned
    env = "sim" if system == "raft" else "process"
    planned = make_plan(RunSpec(system=system, env=env, nodes=3, recovery_s=recovery_s, nemesis=["kill"]))
    reads = requests.final(planned, Clock())
    assert isinstance(reads, requests.IdleTimeout)
    assert reads.limit == patience_s * SECOND


@pytest.mark.parametrize(("lag_s", "waited_s"), [(0, 0), (2, 2), (99, 30)])
def test_a_run_begins_when_replicas_show_the_set_up(lag_s: int, waited_s: float) -> None:
    clock = Clock()

    async def call(node, body):
        if node == "n1":
            raise CallError(11, "a standby serves no reads", definite=True)
        balance = 10 if node == "n0" or clock.time >= lag_s * SECOND else None
        return {"txn": [["r", account, balance] for _, account, _ in body["txn"]]}

    asyncio.run(requests.await_set_up(make_plan(RunSpec(workload="bank")), clock, call, ("n0", "n1", "n2")))
    assert clock.time == waited_s * SECOND
