"""Hunts on real clusters: their preparation, the order of their runs, and their end."""

from __future__ import annotations

import time
from pathlib import Path

import msgspec
import pytest

from checkers.result import Verdict
from harness.campaigns.failover_trial import Recovery
from harness.campaigns.resource_use import Use
from harness.errors import UsageError
from harness.hunting import preparation, trials
from harness.hunting.generate_long_run import drawn
from harness.hunting.preparation import Prepared, prepare
from harness.hunting.space import SearchSpace, calibrated, search_space
from harness.hunting.trials import Trials
from harness.live.cut_off import CutOffError
from harness.live.errors import StartError
from harness.planning.spec import RunSpec
from tests.command_line import Call
from tests.harness.campaigns.fakes import install, side_by_side
from tests.text import mentions

CLIENT = """
import sys
from pathlib import Path

port = 8080
requests = {"read", "write", "add"}
LISTEN = "import socket, sys, time; s = socket.create_server((sys.argv[1], 8080)); time.sleep(99)"

def command(place):
    with open("starts", "a") as starts:
        print(place.starts, oct(place.folder.parents[2].stat().st_mode & 0o777), sep="-", file=starts)
    return [sys.executable, "-S", "-c", LISTEN, place.address]

class Client:
    def open(self, host, port): ...
    def close(self): ...
    def invoke(self, op):
        if "counter" in self.workload:
            raise KeyError("element")
        return [] if (self.workload, op["type"]) == ("g-set", "read") else None
"""
BASE = RunSpec(name="db", system="db.py", env="process", recovery_s=1.0)
FAULTS = {
    "partition": ["partition:halves", "partition:isolated-leader"],
    "kill": ["kill:all", "kill:leader"],
    "clock": ["clock:drift"],
}
SPACE = SearchSpace(BASE, ["lww-register", "register", "txn-list-append", "g-set"], FAULTS)


@pytest.fixture(autouse=True)
def client(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    del call  # it changes the directory
    Path("db.py").write_text(CLIENT)
    monkeypatch.setattr(trials, "TRIAL_S", 0.1)


def hunted(
    call: Call, monkeypatch: pytest.MonkeyPatch, *flags: str, pending: tuple[str, ...] = ()
) -> tuple[int, str]:
    prepared = Prepared(SPACE, Trials(pending=list(pending), served=SPACE.workloads), Use(10.0, 1.0, 1))
    monkeypatch.setattr(preparation, "prepare", lambda *_: prepared)
    called = call("hunt", "--system", "db.py", "--seed", "1", "--no-shrink", *flags)
    return called.code, called.out + called.err


def test_the_most_telling_runs_come_first() -> None:
    runs = [drawn(SPACE, number, (), number) for number in range(6)]
    assert [(run.workload, *run.disturbances()) for run in runs] == [
        ("g-set", "partition:isolated-leader"),
        ("register", "partition:isolated-leader"),
        ("g-set", "kill:leader"),
        ("g-set", "kill:all"),
        ("register", "kill:leader"),
        ("register", "kill:all"),
    ]
    assert {run.nodes for run in runs} == {3}
    without = msgspec.structs.replace(SPACE, workloads=SPACE.workloads[:3])
    assert drawn(without, 0).workload == "txn-list-append"


@pytest.mark.parametrize(
    ("found", "sizes"), [(Recovery(restart_s=1.0, waited_s=10.0), set()), (Recovery(failover_s=1.0), {3})]
)
def test_only_a_system_that_fails_over_loses_a_node_for_good(found: Recovery, sizes: set[int]) -> None:
    space = calibrated(search_space(BASE), found, lambda _: None)
    runs = [drawn(space, seed, (), 99) for seed in range(30)]
    assert {run.nodes for run in runs if run.heal == "quorum"} == sizes


def test_trials_share_a_cluster_that_other_users_can_reach(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trials, "SLOW_START_S", 0.0)
    base, steps = msgspec.structs.replace(BASE, nodes=1, recovery_s=None), list[str]()
    prepared = prepare(base, on_step=steps.append)
    assert Path("starts").read_text().split() == ["1-0o711", "2-0o711"], "one start, and its restart"
    assert prepared.space.workloads == ["register", "g-set"]
    assert prepared.space.base.recovery_s
    assert steps[1:3] == ["starting a cluster", "trying g-set without faults"]
    assert prepared.trials.pending == ["g-counter", "pn-counter", "lww-register"]
    later = trials.try_pending(base, prepared.trials, 600)
    assert (later.pending, later.served[-1]) == ([], "lww-register")
    assert Path("starts").read_text().count("1-") == 3, "a failure counts only on a new cluster"
    assert "KeyError" in later.left_out["g-counter"]


def test_preparation_ends_with_the_time() -> None:
    with pytest.raises(UsageError, match="during preparation"):
        prepare(msgspec.structs.replace(BASE, nodes=1), time.monotonic())


def test_workloads_that_are_tried_later_join_the_hunt(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    found = Trials(pending=[], served=[*SPACE.workloads, "g-counter"])
    monkeypatch.setattr("harness.hunting.hunter.try_pending", lambda *_: found)
    side_by_side(monkeypatch)
    made = install(monkeypatch, lambda _: "valid")
    code, out = hunted(call, monkeypatch, "--runs", "30", "--clusters", "1", pending=("g-counter",))
    assert (code, len(made)) == (0, 30), out
    assert "g-counter" in {spec.workload for spec in made}


@pytest.mark.parametrize("flags", [(), ("--clusters", "1")])
def test_a_fault_type_under_which_nothing_starts_is_dropped_after_one_try(
    call: Call, monkeypatch: pytest.MonkeyPatch, flags: tuple[str, ...]
) -> None:
    tries = []

    def judge(spec: RunSpec) -> Verdict:
        if any(name.startswith("clock") for name in spec.disturbances()):
            tries.append(spec)
            raise StartError("node n0 does not listen")
        return "valid"

    side_by_side(monkeypatch)
    made = install(monkeypatch, judge)
    code, out = hunted(call, monkeypatch, "--runs", "15", *flags)
    assert (code, len(tries), len(made)) == (0, 1, 15), out
    assert mentions(out, "stopped injecting clock", "does not listen")


def test_no_run_begins_that_cannot_end_in_time_and_one_that_is_cut_off_does_not_count(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    tries = []

    def judge(spec: RunSpec) -> Verdict:
        tries.append(spec)
        raise CutOffError("the time was over")

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    code, out = hunted(call, monkeypatch, "--minutes", "0.1")
    assert (code, len(tries)) == (2, 1), out
    assert "the time was over" in out
    assert "0 runs" in out
