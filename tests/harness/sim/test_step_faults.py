"""Faults at single steps hit exactly one step, and simulated nodes behave like real hosts."""

from __future__ import annotations

import msgspec
import pytest

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from harness.storage.trace_file import TraceFile
from nemeses.fault import Fault
from nemeses.types.step import Trap
from nodes import kernel
from nodes.raft.core import Raft
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from nodes.wal import Wal
from tests.harness.plugins.variants import made
from tests.harness.sim.puppet import MS, SECOND, Puppet, Stage
from tests.text import mentions


def trapped(shape, scene, nodes=("n0",), **parameters):
    """Play ``scene(stage)`` under one trap that lasts a second. Return the stage and where the trap struck."""
    stage, strikes = Stage(), []

    async def whole(cluster):
        handle = cluster.arm(Trap(shape, nodes, parameters, SECOND))
        await scene(stage)
        await cluster.sleep_until(SECOND + MS)
        strikes.extend(cluster.disarm(handle))

    stage.play(whole).cluster.audit()
    return stage, strikes


async def say_three(stage):
    await stage.ask("n0", "say", to="n1", text="m", times=3)


@pytest.mark.parametrize(
    ("shape", "heard"),
    [("drop", ["m0", "m2"]), ("delay", ["m0", "m2", "m1"]), ("duplicate", ["m0", "m1", "m2", "m1"])],
)
def test_one_message_is_hit(shape, heard):
    stage, strikes = trapped(shape, say_three, message="word", nth=2, delay_ms=50)
    assert stage.heard("n1") == heard
    assert [(strike.node, strike.step) for strike in strikes] == [("n0", "word to n1")]


@pytest.mark.parametrize("miss", [{"message": "other"}, {"nth": 4}, {"nodes": ("n1",)}])
def test_a_trap_for_another_step_does_nothing(miss):
    stage, strikes = trapped("drop", say_three, **{"message": "any", "nth": 1, **miss})
    assert (stage.heard("n1"), strikes) == (["m0", "m1", "m2"], [])


def test_what_a_trap_holds_back_arrives_when_it_ends():
    stage, _ = trapped("delay", say_three, message="any", nth=1, delay_ms=60_000)
    assert stage.of("heard")[-1][0] == SECOND


def test_a_crash_between_two_effects():
    stage, _ = trapped("crash-on-send", say_three, message="word", nth=2, how="kill", down_ms=30)
    assert stage.heard("n1") == ["m0", "m1"]
    [(killed, *_)], (_, (started, *_)) = stage.of("killed"), stage.of("started", "n0")
    assert started - killed == 30 * MS


@pytest.mark.parametrize(("nth", "notes"), [(1, []), (2, ["a"])])
def test_a_crash_before_or_after_a_write_reaches_the_file(nth, notes):
    async def write(stage):
        assert await stage.ask("n0", "write", text="a") is None

    stage, _ = trapped("crash-on-write", write, during="any", nth=nth, how="kill", down_ms=1)
    assert stage.of("started", "n0")[-1][3]["notes"] == notes


def test_a_crash_during_recovery_loses_nothing():
    async def restart(stage):
        await stage.ask("n0", "write", text="a")
        await stage.cluster.kill("n0")
        await stage.cluster.start("n0")

    stage, strikes = trapped("crash-on-write", restart, during="recovery", nth=1, how="power-loss", down_ms=1)
    assert len(strikes) == len(stage.of("power_lost")) == 1
    assert stage.of("started", "n0")[-1][3]["notes"] == ["a"]


def test_one_sync_stalls():
    async def write_twice(stage):
        for text in "ab":
            await stage.ask("n0", "write", text=text)

    stage, _ = trapped("stall", write_twice, nth=1, delay_ms=100)
    assert [time // (10 * MS) for time, *_ in stage.of("stored")] == [10, 10]


def test_a_timer_that_expired_during_a_pause_can_be_cancelled():
    stage = Stage()

    async def scene(cluster):
        for name in ("kept", "cancelled"):
            await stage.ask("n0", "wait", name=name, ms=50)
        await cluster.pause("n0")
        await stage.ask("n0", "cancel", name="cancelled")
        await cluster.resume("n0")

    assert [data["name"] for *_, data in stage.play(scene).of("rang")] == ["kept"]


def test_what_arrived_during_a_pause_is_one_batch(monkeypatch):
    def handle_all(_self, events, _now):
        return [kernel.Trace("batch", {"size": len(events)})]

    monkeypatch.setattr(Puppet, "handle_all", handle_all, raising=False)
    stage = Stage()

    async def scene(cluster):
        await cluster.pause("n1")
        await say_three(stage)
        await stage.sleep(10)
        await cluster.resume("n1")

    assert [data["size"] for *_, data in stage.play(scene).of("batch")] == [3]


def test_a_write_without_a_sync_is_confirmed_at_once_and_is_not_durable(monkeypatch):
    def do_write(self, request, now, write=Puppet.do_write):
        persist, *rest = write(self, request, now)
        return [msgspec.structs.replace(persist, sync=False), *rest]

    monkeypatch.setattr(Puppet, "do_write", do_write)
    survived = set()
    for seed in range(8):
        stage = Stage(seed=seed)

        async def scene(cluster, stage=stage):
            assert await stage.ask("n0", "write", text="a", timeout_ms=2) is not None
            await stage.sleep(100)
            await cluster.power_loss("n0")
            await cluster.start("n0")

        survived.add(len(stage.play(scene).of("started", "n0")[-1][3]["notes"]))
    assert survived == {0, 1}


def run(folder, *faults, **fields):
    spec = RunSpec(
        **{"nodes": 3, "time_limit": 3.0, "quiet": 0.0, "rate": 5.0, "faults": list(faults), **fields}
    )
    outcome = execute(spec, folder, report=False)
    return outcome, list(TraceFile(folder / "trace.jsonl"))


def elections(trace):
    return [event for event in trace if event.kind == "role" and event.data["role"] == "leader"]


@pytest.mark.parametrize(
    ("family", "shape", "target"), [("step", "shutdown", "leader"), ("request", "hand-over", "all")]
)
def test_a_leader_hands_over_without_an_election_timeout(tmp_path, family, shape, target):
    outcome, trace = run(
        tmp_path, Fault(start_ms=1000, stop_ms=2000, family=family, shape=shape, target=target)
    )
    first, second = elections(trace)
    assert outcome.verdict == "valid"
    assert first.node != second.node
    assert SECOND < second.time < SECOND + 50 * MS


def test_requests_go_to_a_new_leader_at_once_and_to_the_old_one_afterwards():
    faults = [
        Fault(start_ms=1000, stop_ms=2500, family="partition", shape="isolated-leader", target="leader"),
        *(
            Fault(start_ms=1000, stop_ms=2500, family="request", shape=shape, target="all")
            for shape in ("new-leader", "old-leader", "retry")
        ),
    ]
    recording = Recording(
        make_plan(RunSpec(nodes=3, time_limit=3.0, rate=3.0, faults=faults, op_timeout=0.4)), None
    )
    recording.make(None)
    assert {result.verdict for result in recording.results() if result.checker != "stats"} == {"valid"}
    stops = [
        op.value for op in recording.history if op.process == "nemesis" and op.value.get("phase") == "stop"
    ]
    [old], new, stale, retried = (stops[0]["targets"], *(stop["evidence"]["strikes"] for stop in stops[1:]))
    assert [strike["step"] for strike in new] == ["read", "write"]
    assert {strike["node"] for strike in stale} == {old} != {new[0]["node"]}
    assert retried
    invoked = {(op.time, op.node) for op in recording.history if op.type == "invoke"}
    assert {(strike["time_ns"], strike["node"]) for strike in (*new, *stale)} <= invoked


def variant(monkeypatch, **fields):
    monkeypatch.setitem(SYSTEMS, "variant", msgspec.structs.replace(RAFT, name="variant", **fields))
    return "variant"


def test_a_node_cannot_reach_a_spare_whose_address_it_has_not_learned(tmp_path, monkeypatch):
    class Forgetful(Raft):
        def address(self, _name):
            return ""

    add = Fault(start_ms=500, stop_ms=1000, family="membership", shape="add", target="one")
    added = [
        run(tmp_path / system, add, system=system, spares=1, time_limit=1.0)[0].summary["bite"]["membership"][
            "bit"
        ]
        for system in ("raft", variant(monkeypatch, build=made(Forgetful)))
    ]
    assert added == [1, 0]


def test_a_malformed_request_that_raises_fails_the_run(tmp_path, monkeypatch):
    class Trusting(Raft):
        def handle(self, event, now):
            if isinstance(event, kernel.Request) and event.body.get("type") == "write":
                {event.body["key"]}
            return super().handle(event, now)

    system = variant(monkeypatch, build=made(Trusting))
    verdicts = [
        run(tmp_path / f"{name}{count}", system=name, rate=20.0, options={"malformed": count})[0].verdict
        for name, count in (("raft", 100), (system, 0), (system, 100))
    ]
    assert verdicts == ["valid", "valid", "invalid"]


def one_leader_per_term(cores):
    terms = [core.term for core in cores.values() if core.role == "leader"]
    return len(terms) == len(set(terms))


def nobody_leads(cores):
    assert all(core.role != "leader" for core in cores.values()), "somebody leads"


def test_invariants_are_checked_after_every_step(tmp_path, monkeypatch):
    held, _ = run(
        tmp_path / "held", system=variant(monkeypatch, invariants=(one_leader_per_term,)), rate=20.0
    )
    [result] = [result for result in held.results if result.checker == "invariants"]
    assert (held.verdict, result.coverage["steps"] > 100) == ("valid", True)
    broken, trace = run(
        tmp_path / "broken", system=variant(monkeypatch, invariants=(one_leader_per_term, nobody_leads))
    )
    [anomaly] = [anomaly for result in broken.results for anomaly in result.anomalies]
    assert anomaly.data["invariant"] == "nobody_leads"
    assert anomaly.explanation.endswith("somebody leads")
    failed = trace[anomaly.trace_indexes[0]].data
    assert failed["source"].startswith("def nobody_leads(cores):\n    assert all(")
    assert failed["where"] == f"test_step_faults.py:{nobody_leads.__code__.co_firstlineno + 1}"
    assert trace[anomaly.trace_indexes[0]].time == elections(trace)[0].time


class Forgetful(Wal):
    def recover(self):
        return super().recover()[:-1]


@pytest.mark.parametrize(("log", "lost"), [(Wal, False), (Forgetful, True)])
def test_a_log_must_recover_the_last_record_that_was_synced(log, lost, monkeypatch):
    bug = msgspec.structs.replace(RAFT.bugs["no-checksums"], log=log)
    monkeypatch.setitem(SYSTEMS, "mine", msgspec.structs.replace(RAFT, name="mine", bugs={bug.name: bug}))
    crash = Fault(start_ms=600, stop_ms=700, family="kill", shape="explicit", target=("n0",))
    spec = RunSpec(system="mine", bug=bug.name, nodes=3, time_limit=0.8, quiet=0.0, rate=5, faults=[crash])
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    found = [a.explanation for result in recording.results() for a in result.anomalies]
    assert any(mentions(text, "lost a record", "synced") for text in found) == lost


def test_a_trap_fires_at_every_nth_step_as_often_as_asked():
    async def scene(stage):
        await stage.ask("n0", "say", to="n1", text="m", times=7)

    stage, strikes = trapped("drop", scene, message="word", nth=2, times=2)
    assert stage.heard("n1") == ["m0", "m2", "m4", "m5", "m6"]
    assert [strike.message for strike in strikes] == ["word", "word"]


def test_an_isolated_node_neither_sends_nor_receives_until_it_is_released():
    async def scene(stage):
        await say_three(stage)
        await stage.ask("n1", "say", to="n0", text="lost")
        await stage.sleep(50)
        await stage.ask("n1", "say", to="n0", text="heard")

    stage, _ = trapped("isolate", scene, message="word", nth=2, down_ms=50)
    assert (stage.heard("n1"), stage.heard("n0")) == (["m0"], ["heard0"])


@pytest.mark.parametrize(("written", "paused"), [(False, ["n0"]), (True, ["n0", "n1"])])
def test_a_repeated_pause_moves_on_only_after_a_write(written, paused):
    async def scene(stage):
        await stage.ask("n0", "say", to="n1", text="a")
        if written:
            stage.cluster.wrote("n1")
        await stage.ask("n1", "say", to="n0", text="b")
        await stage.sleep(10)
        assert stage.heard("n0") == ["b0"] * written

    stage, _ = trapped("pause", scene, ("n0", "n1"), message="word", nth=1, down_ms=500, times=5)
    assert [node for _, node, _, _ in stage.of("paused")] == paused
    assert len(stage.of("resumed")) == len(paused)


@pytest.mark.parametrize("hasty", [False, True])
def test_a_crash_can_wait_for_a_message_that_leaves_before_its_sync(hasty):
    async def scene(stage):
        await stage.ask("n0", "write", text="a", to="n1", hasty=hasty)

    _, strikes = trapped(
        "crash-on-send", scene, message="word", nth=1, how="kill", down_ms=0, when="unsynced"
    )
    assert len(strikes) == hasty
