"""What clients ask for in each phase."""

from __future__ import annotations

import asyncio

import pytest

from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.random_streams import Stream
from harness.planning.spec import SECOND, RunSpec
from harness.running.clients import phase_requests
from harness.running.clients.phase_requests import Paced
from harness.running.run import execute
from harness.systems.redis import Redis
from workloads import register
from workloads.generators import Context, map_ops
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
    reads = phase_requests.final(planned, Clock())
    assert isinstance(reads, phase_requests.IdleTimeout)
    assert reads.limit == patience_s * SECOND


@pytest.mark.parametrize(("lag_s", "waited_s"), [(0, 0), (2, 2), (99, 30)])
def test_a_run_begins_when_replicas_show_the_set_up(lag_s: int, waited_s: float) -> None:
    clock = Clock()

    async def call(node, body):
        if node == "n1":
            raise CallError(11, "a standby serves no reads", definite=True)
        balance = 10 if node == "n0" or clock.time >= lag_s * SECOND else None
        return {"txn": [["r", account, balance] for _, account, _ in body["txn"]]}

    asyncio.run(
        phase_requests.await_set_up(make_plan(RunSpec(workload="bank")), clock, call, ("n0", "n1", "n2"))
    )
    assert clock.time == waited_s * SECOND


def test_the_set_up_succeeds_although_clients_give_up_before_a_forwarded_request_returns(tmp_path) -> None:
    latency = {"dist": "constant", "mean_us": 5000, "min_us": 5000}
    spec = RunSpec(
        workload="g-counter", nodes=5, time_limit=0.2, op_timeout=0.04, seed=0, options={"latency": latency}
    )
    assert execute(spec, tmp_path, report=False).summary["operations"] > 0


def test_a_rejected_set_up_names_the_node_that_rejected_it() -> None:
    async def call(*_):
        raise CallError(10, "not supported", definite=True)

    call.answered_by = "n1"
    cluster = Clock()
    cluster.nodes = ("n0", "n1")
    with pytest.raises(UsageError, match=r"^n1 .*`add` .*setup .*g-counter .*error 10"):
        asyncio.run(phase_requests.set_up(make_plan(RunSpec(workload="g-counter")).workload, cluster, call))


def set_up_after(errors: list[CallError]) -> int:
    """Set up a counter on a node that first responds with ``errors``, and return the number of requests."""
    requests = []

    async def call(_node, body):
        requests.append(body)
        if len(requests) <= len(errors):
            raise errors[len(requests) - 1]
        return {}

    cluster = Clock()
    cluster.nodes = ("n0",)
    asyncio.run(phase_requests.set_up(make_plan(RunSpec(workload="g-counter")).workload, cluster, call))
    return len(requests)


@pytest.mark.parametrize(
    ("code", "definite"), [(0, False), (13, False), (1000, False), (11, True), (30, True)]
)
def test_a_set_up_request_is_retried_after_an_unknown_outcome_or_a_transient_rejection(code, definite):
    assert set_up_after([CallError(code, "", definite=definite)] * 2) == 3


def test_a_set_up_request_is_not_retried_after_a_permanent_rejection():
    with pytest.raises(UsageError, match="error 12"):
        set_up_after([CallError(12, "malformed", definite=True)])


def test_a_set_up_whose_outcome_stays_unknown_ends():
    with pytest.raises(UsageError, match="leader changed"):
        set_up_after([CallError(0, "leader changed", definite=False)] * 1000)


def test_a_paced_generator_keeps_its_rate_and_draws_each_operation_once():
    drawn = []
    operations = map_ops(lambda op: drawn.append(op) or op, register.generator({}))
    paced = Paced(1000, operations)
    context = Context(0, (0,), (0,), {0: 0}, Stream(1))
    for _ in range(2000):
        op, after = paced.op(context)
        if op.time > context.time:
            context.time = op.time
            op, after = paced.op(context)
        assert (op.type, op.time) == ("invoke", context.time)
        paced = after.update(context, op)
    assert len(drawn) == 2000
    assert context.time / len(drawn) == pytest.approx(1000, rel=0.1)
