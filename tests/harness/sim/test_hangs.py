"""A protocol that never returns from a step fails. One that is slow, starved or debugged does not."""

from __future__ import annotations

import itertools
import time
from contextlib import suppress

import pytest

import splitbrain
from harness import alarms
from harness.planning.spec import RunSpec
from harness.running.recording import resource_use
from harness.running.run import execute
from harness.sim import hangs
from harness.sim.cluster import SimCluster
from nodes.raft.core import Raft
from tests.text import mentions

SPEC = RunSpec(nodes=3, time_limit=0.5, rate=20, nemesis=[])
ON_REQUEST = Raft._on_request


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    monkeypatch.setattr(alarms, "LOOK_S", 0.01)
    monkeypatch.setattr(hangs, "HANG_S", 0.3)
    monkeypatch.setattr(hangs, "AGAIN_S", 0.03)
    monkeypatch.setattr(hangs, "_hung_at", set())


def spins():
    count = 0
    while count >= 0:
        count += 1
        count += len(str(count))


def blocks():
    time.sleep(1000)


def swallows():
    while True:
        with suppress(Exception):
            time.sleep(1000)


def at_n1(monkeypatch, defect):
    def on_request(core, *arguments):
        if core.id == "n1":
            defect()
        return ON_REQUEST(core, *arguments)

    monkeypatch.setattr(Raft, "_on_request", on_request)


def once(action):
    calls = itertools.count()
    return lambda: next(calls) or action()


@pytest.mark.parametrize(
    ("defect", "code"), [(spins, "while count >= 0"), (blocks, "time.sleep(1000)"), (swallows, "while True")]
)
def test_a_hang_fails_and_names_its_node_and_line(monkeypatch, tmp_path, defect, code):
    at_n1(monkeypatch, defect)
    outcome = execute(SPEC, tmp_path)
    [failed] = [result for result in outcome.results if result.verdict == "invalid"]
    [anomaly] = failed.anomalies
    assert (outcome.verdict, failed.checker, anomaly.facts.node) == ("invalid", "hang", "n1")
    assert mentions(anomaly.facts.traceback[-1], "test_hangs.py", defect.__name__, code)


def test_a_hang_has_the_same_trace_in_every_run(monkeypatch, tmp_path):
    at_n1(monkeypatch, spins)
    for name in "ab":
        execute(SPEC, tmp_path / name, report=False)
    assert (tmp_path / "a/trace.jsonl").read_bytes() == (tmp_path / "b/trace.jsonl").read_bytes()


def test_a_node_that_hangs_while_it_is_built_fails(monkeypatch, tmp_path):
    build = Raft.__init__
    start_all = SimCluster.start_all

    async def start_with_defect(cluster):
        monkeypatch.setattr(Raft, "__init__", lambda *args, **named: (build(*args, **named), spins()))
        await start_all(cluster)

    monkeypatch.setattr(SimCluster, "start_all", start_with_defect)
    first = execute(SPEC, tmp_path).results[0]
    assert (first.checker, first.anomalies[0].facts.node) == ("hang", "n0")


def test_many_slow_steps_are_no_hang(monkeypatch, tmp_path):
    at_n1(monkeypatch, lambda: time.sleep(0.03))
    assert execute(SPEC, tmp_path, report=False).verdict == "valid"


def test_waiting_for_a_cpu_is_no_hang(monkeypatch, tmp_path):
    monkeypatch.setattr(resource_use, "_scheduled_s", lambda _: (0.0, time.monotonic()))
    at_n1(monkeypatch, once(lambda: time.sleep(0.6)))
    assert execute(SPEC, tmp_path, report=False).verdict == "valid"


def test_waiting_at_a_breakpoint_is_no_hang(monkeypatch, tmp_path):
    prompt = compile("time.sleep(0.6)", "pdb.py", "exec")
    at_n1(monkeypatch, once(lambda: exec(prompt, {"__name__": "pdb", "time": time})))
    assert execute(SPEC, tmp_path, report=False).verdict == "valid"


def test_a_stall_of_the_harness_is_no_hang(monkeypatch, tmp_path):
    reply, stall = SimCluster._reply, once(lambda: time.sleep(0.6))
    monkeypatch.setattr(SimCluster, "_reply", lambda *arguments: (stall(), reply(*arguments))[1])
    assert execute(SPEC, tmp_path, report=False).verdict == "valid"


def test_a_hunt_finds_a_hang(monkeypatch, tmp_path):
    at_n1(monkeypatch, spins)
    outcome = splitbrain.hunt("raft", runs=100, shrink=False, store=tmp_path)
    assert outcome.signs == ["hang:hang"]
    assert mentions(outcome.diagnosis, "n1", "while count >= 0")


@pytest.mark.usefixtures("no_code_coverage")
def test_a_hunt_names_a_hang_that_does_not_recur(call, monkeypatch):
    at_n1(monkeypatch, once(spins))
    called = call("hunt", "--runs=0", "--short-runs=3", "--seed=1", "--jobs=1", "--workload=register")
    assert (called.code, mentions(called.out, "n1 hung", "test_hangs.py")) == (1, True), called
