"""A run does not end before failing requests have had the allowance to recover."""

from __future__ import annotations

import json
from typing import Any

import pytest
from msgspec import Struct
from msgspec.structs import replace

import splitbrain
from harness.running.ending.proof_of_service import FIRST_NUMBER
from splitbrain import Message, Record, Reply, Request, Roles, Start, System, Trace, builder, error

SECOND = 10**9


class Config(Struct):
    starts_s: float = 0.0
    says: bool = False
    reads: bool = False
    """whether it serves reads while it starts"""


class Unused(Message, frozen=True, tag="unused"):
    pass


class Unwritten(Record, frozen=True, tag="unwritten"):
    pass


class SlowStarter:
    """An empty register that rejects requests for ``starts_s`` after a restart."""

    def __init__(self, _node: str, _nodes: tuple[str, ...], config: Config) -> None:
        self.config, self.ready_ns, self.is_ready = config, 0, True

    def handle(self, event: Any, now: Any) -> list[Any]:
        if isinstance(event, Start):
            effects = [splitbrain.Persist(1, (Unwritten(),)), Trace("started", {})]
            self.is_ready = not event.recovered
            self.ready_ns = now.monotonic_ns + int(self.config.starts_s * SECOND)
            if self.config.says and not self.is_ready:
                delay_ns = int(self.config.starts_s * SECOND)
                effects.append(splitbrain.SetTimer("ready", delay_ns, delay_ns))
            return effects + [Trace("ready", {"ready": self.is_ready})] * self.config.says
        if isinstance(event, splitbrain.Timer):
            self.is_ready = True
            return [Trace("ready", {"ready": True})]
        if not isinstance(event, Request):
            return []
        if not self.is_ready and now.monotonic_ns < self.ready_ns:
            is_served = self.config.reads and event.body["type"] == "read"
            return [Reply(event.client, event.msg_id, error(20 if is_served else 11, "starting"))]
        return [Reply(event.client, event.msg_id, self.serve(event.body))]

    def serve(self, body: Any) -> Any:
        """Accept only the probe's writes, which no read follows."""
        is_probe = body.get("to", body.get("value", 0)) >= FIRST_NUMBER
        return {"type": f"{body['type']}_ok"} if is_probe else error(20, "no such key")


SLOW = System(
    name="slow",
    build=builder("slow", SlowStarter, Config, {}),
    messages=Unused,
    records=Unwritten,
    requests=frozenset({"read", "write", "cas"}),
    roles=Roles(leader=None, names=("member",)),
)


@pytest.mark.nightly
@pytest.mark.parametrize("healed_ms", [19_000, 20_000])
@pytest.mark.parametrize(
    ("starts_s", "says", "found"),
    [
        (2.3, False, set()),
        (12, False, {"quorum-unavailable"}),
        (99, False, {"no-progress-after-heal"}),
        (12, True, set()),
        (99, True, {"never-ready"}),
    ],
)
def test_a_slow_start_after_the_last_fault(tmp_path, healed_ms, starts_s, says, found):
    kill = {"start_ms": 18_000, "stop_ms": healed_ms, "family": "kill", "shape": "explicit", "target": ["n0"]}
    config = {"starts_s": starts_s, "says": says}
    run = splitbrain.run(
        SLOW,
        nodes=1,
        time_limit=20,
        rate=10,
        faults=[kill],
        options={"config": config},
        seed=1,
        store=tmp_path,
    )
    results = {result.checker: result for result in run.results}
    assert {a.type for result in run.results for a in result.anomalies} == found
    assert found or results["progress"].verdict == "valid"


@pytest.mark.parametrize(("starts_s", "found"), [(2, set()), (99, {"quorum-unavailable"})])
def test_writes_must_work_again_after_a_fault_that_ends_with_the_main_phase(tmp_path, starts_s, found):
    kill = {"start_ms": 2000, "stop_ms": 4000, "family": "kill", "shape": "explicit", "target": ["n0"]}
    options = {"config": {"starts_s": starts_s, "reads": True}}
    run = splitbrain.run(SLOW, nodes=1, time_limit=4, rate=10, faults=[kill], options=options, store=tmp_path)
    assert {a.type for result in run.results for a in result.anomalies} == found


@pytest.mark.parametrize(("starts_s", "found"), [(9, set()), (99, {"never-ready"})])
def test_a_run_waits_for_an_unready_backup_that_rejects_requests(tmp_path, starts_s, found):
    led = replace(SLOW, roles=Roles())
    kill = {"start_ms": 2000, "stop_ms": 3000, "family": "kill", "shape": "explicit", "target": ["n1"]}
    options = {"config": {"starts_s": starts_s, "says": True}, "checker": {"allowance_s": 5}}
    run = splitbrain.run(led, nodes=3, time_limit=4, rate=10, faults=[kill], options=options, store=tmp_path)
    (catch_up,) = (result for result in run.results if result.checker == "catch-up")
    assert {anomaly.type for anomaly in catch_up.anomalies} == found
    assert catch_up.verdict != "unknown"


def test_gossip_says_when_its_initial_sync_is_over(tmp_path):
    run = splitbrain.run(
        "gossip", workload="g-set", nodes=2, nemesis=[], time_limit=1, rate=5, store=tmp_path
    )
    events = map(json.loads, (run.directory / "trace.jsonl").read_text().splitlines())
    assert [e["data"]["ready"] for e in events if (e["node"], e["kind"]) == ("n0", "ready")] == [False, True]
