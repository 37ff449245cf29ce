"""A summary implicates a fault only after experiments, and always names the Byzantine nodes."""

from __future__ import annotations

import json

import pytest

from checkers.result import Anomaly
from harness.storage.experiments import EXPERIMENTS_FILE, Experiments, Replay, write_experiments
from tests.harness.diagnosis.runs import MS, NODES, Run, S, fault_times, invalid, kill, odd, summary
from tests.text import mentions


def two_faults() -> Run:
    """Return a run with a partition long before the failure, and a kill just before it."""
    run = Run()
    run.fault(0, 100 * MS, "start")
    run.fault(0, 200 * MS, "stop")
    kill(run, 1, 2500 * MS)
    return run


def replayed(folder, *replays: tuple[list[str], str]):
    made = [Replay(kept, seed, outcome) for seed, (kept, outcome) in enumerate(replays)]
    write_experiments(folder, Experiments(sign="mine:odd", types=["kill", "partition"], replays=made))
    return odd(two_faults(), folder)


def test_without_an_experiment_no_fault_is_implicated(tmp_path):
    told = odd(two_faults(), tmp_path)
    assert told.cause == ""
    assert mentions(told.unlisted, "2", "kill", "partition")
    assert fault_times(told) == [2.5]


def test_only_the_type_that_replays_point_to_is_listed_however_far_away(tmp_path):
    told = replayed(tmp_path, (["partition"], "same failure"), ([], "no failure"), ([], "other failure"))
    assert fault_times(told) == [0.1]
    pointed, _, rest = told.cause.partition(".")
    assert (mentions(pointed, "partition"), "kill" in pointed) == (True, False)
    assert mentions(pointed, "2 replays", "1 had other")
    assert mentions(rest, "did recur", "kill")
    assert not mentions(rest, "another seed")


@pytest.mark.parametrize(("kept", "is_old"), [("kill", True), ("upgrade", False)])
def test_a_failure_that_recurs_without_upgrades_belongs_to_the_old_version(tmp_path, kept, is_old):
    replays = [Replay([kept], 0, "same failure"), Replay([], 0, "no failure")]
    write_experiments(tmp_path, Experiments(sign="mine:odd", types=["kill", "upgrade"], replays=replays))
    assert mentions(odd(two_faults(), tmp_path).cause, "old version") == is_old


def test_no_fault_is_listed_if_the_failure_recurs_without_any(tmp_path):
    told = replayed(tmp_path, (["kill"], "same failure"), ([], "same failure"))
    assert (fault_times(told), mentions(told.cause, "No fault is needed")) == ([], True)


def test_a_type_that_no_replay_lacked_is_said_to_be_untested(tmp_path):
    told = replayed(tmp_path, (["kill"], "no failure"))
    pointed, _, rest = told.cause.partition(".")
    assert (mentions(pointed, "kill"), mentions(rest, "no time", "kill")) == (False, True)


@pytest.mark.parametrize("content", ["{", '{"format": 2, "sign": "", "types": []}'])
def test_experiments_that_cannot_be_read_are_ignored(tmp_path, content):
    (tmp_path / EXPERIMENTS_FILE).write_text(content)
    assert odd(two_faults(), tmp_path).cause == ""


@pytest.mark.parametrize(
    ("shrunk", "is_established"),
    [({}, True), ({"complete": False}, False), ({"repeats": 3}, False), ({"without": ["invalid"]}, False)],
)
def test_only_complete_shrinking_in_simulation_counts_as_an_experiment(tmp_path, shrunk, is_established):
    (tmp_path / "shrunk.json").write_text(json.dumps({"sign": "mine:odd", "tried": 9, **shrunk}))
    told = odd(two_faults(), tmp_path)
    assert bool(told.cause) is is_established
    assert fault_times(told) == [0.1, 2.5]


@pytest.mark.parametrize(
    ("described", "liars", "words"),
    [
        ("{system: bft, nodes: 4}", ["n1"], ("within", "1")),
        ("{system: bft, nodes: 4}", ["n1", "n3"], ("exceeds", "1", "need not hold")),
        ("{system: gossip, nodes: 3}", ["n1"], ("exceeds", "none")),
        (
            "{system: mine.py, nodes: 7, made_by: {checker_options: {may_lie: 2}}}",
            ["n1", "n3"],
            ("within", "2"),
        ),
        ("{system: mine.py, nodes: 4}", ["n1"], ("does not record",)),
    ],
)
def test_byzantine_nodes_are_named_with_the_tolerance(tmp_path, described, liars, words):
    run = Run()
    run.fault(0, 0, "start", "byzantine", targets=liars, takes=["honesty"])
    run.fault(0, MS, "stop", "byzantine", targets=liars)
    kill(run, 1, 2500 * MS)
    odd(run, tmp_path)
    (tmp_path / "run.yaml").write_text(described)
    told = summary(tmp_path)
    assert mentions(told.byzantine, *liars, *words)
    assert not mentions(told.byzantine + told.cause, "n0")


@pytest.mark.parametrize(("crashed_s", "is_malformed"), [(1, False), (3, True)])
def test_a_crash_is_told_once_and_says_if_its_request_was_malformed(tmp_path, crashed_s, is_malformed):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "read", None, 1)
    crashes = [
        run.event(crashed_s * S + n, NODES[n], "panic", why="KeyError", request="{'k': 1}") for n in (1, 2)
    ]
    run.write(tmp_path, invalid("startup", Anomaly("exception", [], crashes, data={"node": "n1"})))
    (tmp_path / "run.yaml").write_text("{nodes: 3, options: {malformed: 12}}")
    told = summary(tmp_path)
    assert [event.node for event in told.events if "KeyError" in event.text] == ["n1"]
    assert mentions(told.cause, "malformed", "on purpose", "{'k': 1}") is is_malformed


def test_a_recurrence_with_another_seed_is_not_passed_off_as_a_replay_of_this_run(tmp_path):
    told = replayed(tmp_path, (["kill"], "no failure"), (["partition"], "same failure"), ([], "no failure"))
    pointed, _, rest = told.cause.partition(".")
    assert mentions(rest, "kill", "another seed")
    # One of the replays without partitions had kills.
    assert not mentions(pointed, "kill")
    assert not mentions(told.cause, "as well")


def test_a_stale_read_is_not_called_a_loss(tmp_path):
    run = Run()
    added = run.does(100 * MS, 101 * MS, "n0", "add", 7)
    for number in range(4):
        kill(run, number, S + number * 200 * MS)
    read = run.does(2 * S, 2 * S + MS, "n0", "read", None, [])
    run.write(tmp_path, invalid("set-full", Anomaly("stale", added + read, data={"element": 7})))
    cause = summary(tmp_path).unlisted
    assert (mentions(cause, "read that missed"), mentions(cause, "loss")) == (True, False)


@pytest.mark.parametrize(("stored", "named"), [({"other": "mine:even"}, "even"), ({}, "other anomalies")])
def test_the_other_anomaly_of_a_replay_is_named_if_it_was_stored(tmp_path, stored, named):
    replay = {"kept": [], "seed": 1, "outcome": "other failure", **stored}
    content = {"format": 1, "sign": "mine:odd", "types": ["kill"], "replays": [replay]}
    (tmp_path / EXPERIMENTS_FILE).write_text(json.dumps(content))
    assert mentions(odd(two_faults(), tmp_path).cause, named)
