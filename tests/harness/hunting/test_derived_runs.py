"""Derived short runs: the situations that runs reach, the choice among them, and the faults that are added there."""

from __future__ import annotations

import pickle
from collections import Counter

import msgspec
import pytest

from checkers.faults import faults
from checkers.history import Op
from harness.hunting.execute_short_runs import _early_acknowledgements, batch
from harness.hunting.frontier import CHALLENGES_MAX, SITUATIONS_MAX, Frontier, Start, Table
from harness.hunting.generate_short_run import short_run
from harness.hunting.mutate_run import derived_run
from harness.hunting.situations import Moment, Situations
from harness.hunting.space import search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import MS, RunSpec
from harness.running.run import Recording
from nodes.raft.core import Raft
from nodes.systems import RAFT

SPACE = msgspec.structs.replace(search_space(RunSpec()), workloads=["register"])


def states(*events):
    situations = Situations(RAFT)
    for time, (node, kind, data) in enumerate(events):
        situations.observe(time, time, node, kind, data)
    return set(situations.between(len(events) - 1, len(events))[1])


def test_a_state_says_who_is_behind_but_not_which_node_that_is_or_how_far():
    def led(leader, follower, term, follower_term):
        return states(
            (follower, "role", {"role": "follower", "term": follower_term}),
            (leader, "role", {"role": "leader", "term": term}),
        )

    assert led("n0", "n1", 2, 1) == led("n2", "n0", 9, 4)
    assert led("n0", "n1", 2, 1) != led("n0", "n1", 2, 2)


def test_rare_situations_are_chosen_more_often_until_they_are_rare_no_more():
    table, draws = Table(), Streams(1).stream("test")
    common = {(n,): [Moment(0, "common", "", ())] for n in range(20)}
    for _ in range(300):
        table.add(common, b"", 100, 0, draws)
    table.add({("rare",): [Moment(0, "rare", "", ())]}, b"", 100, 0, draws)
    early, _, late = (Counter(table.choose(draws).node for _ in range(n)) for n in (200, 2000, 200))
    assert early["rare"] > 60
    assert late["rare"] < 30


def test_the_frontier_is_bounded():
    table, draws = Table(), Streams(1).stream("test")
    table.add({(n,): [Moment(0, "n0", "", ())] for n in range(SITUATIONS_MAX + 100)}, b"", 100, 0, draws)
    assert len(table.entries) == SITUATIONS_MAX


@pytest.mark.nightly
def test_a_series_does_not_depend_on_how_it_is_divided_into_batches():
    whole = batch(SPACE, range(16))
    sent = pickle.loads(pickle.dumps(batch(SPACE, range(7)).frontier))
    rest = batch(SPACE, range(7, 16), sent)
    assert [table.entries for table in rest.frontier.tables] == [t.entries for t in whole.frontier.tables]


@pytest.mark.nightly
def test_a_derived_run_repeats_its_parent_up_to_a_moment_and_its_fault_meets_that():
    timed = msgspec.structs.replace(SPACE, stated=frozenset({"rate"}))  # no runs in rounds
    frontier, draws, struck = batch(timed, range(10)).frontier, Streams(1).stream("test"), []
    while len(struck) < 10:
        start = frontier.choose(draws)
        parent, derived = start.spec(), derived_run(SPACE, start, draws)
        *kept, last = derived.faults
        alone = len(kept) == sum(fault.start_ms < start.ms for fault in parent.faults)
        aimed = (last.start_ms, last.parameters.get("message"), last.parameters.get("nth"))
        if aimed == (start.ms, start.message, 1) and alone and start.ms * MS < parent.time_limit * 1e9:
            recording = Recording(make_plan(derived), None)
            recording.make(None)
            struck += [
                f.took_effect for f in faults(recording.history) if f.number == len(derived.faults) - 1
            ]
    assert all(struck)


@pytest.mark.nightly
def test_some_derived_runs_crash_a_healthy_majority_during_stalled_syncs():
    frontier, draws = batch(SPACE, range(5)).frontier, Streams(1).stream("test")
    runs = [derived_run(SPACE, frontier.choose(draws), draws) for _ in range(1500)]
    kinds = [[(f.family, f.shape) for f in run.faults if f.family != "request"] for run in runs]
    stall = ("step", "stall")
    assert [stall, stall, ("power-loss", "explicit"), ("partition", "explicit")] in kinds


def test_an_early_acknowledgement_is_followed_by_a_power_loss_of_the_nodes_that_did_not_sync():
    run = msgspec.msgpack.encode(
        msgspec.structs.replace(short_run(SPACE, 1), faults=[], nodes=3, spares=None)
    )
    frontier, draws = Frontier(), Streams(1).stream("test")
    for seed in (*range(2 * CHALLENGES_MAX), 0):
        frontier.challenge("write", seed, Start(run, 100, 500, "n0", "", (), ("n0", "n2")))
    starts = list(iter(lambda: frontier.choose(draws), None))
    assert len(starts) == CHALLENGES_MAX
    added = [(f.family, f.start_ms, f.target) for f in derived_run(SPACE, starts[0], draws).faults]
    assert added == [("power-loss", 501, ("n0", "n2")), ("partition", 501, ("n1",))]


@pytest.mark.parametrize(
    ("system", "function", "synced", "found"),
    [
        ("raft", "write", {"n1": 15, "n2": 21}, [("n0", "n2")]),
        ("raft", "write", {"n1": 15, "n2": 20}, []),
        ("raft", "read", {"n1": 15}, []),
        ("gossip", "write", {"n1": 15}, []),
    ],
)
def test_an_acknowledgement_is_early_if_a_needed_majority_synced_nothing(system, function, synced, found):
    situations = Situations(RAFT)
    for node, time in synced.items():
        situations.observe(0, time, node, "synced", {})
    history = [Op(0, 10, 0, "invoke", function), Op(1, 20, 0, "ok", function)]
    planned = make_plan(RunSpec(system=system, nodes=3, workload="lww-register"))
    assert [nodes for _, nodes in _early_acknowledgements(planned, history, situations)] == found


@pytest.mark.parametrize(("nodes", "spares", "damaged"), [(3, 1, True), (2, 2, True), (1, 2, False)])
def test_a_node_is_damaged_if_another_member_has_a_copy(nodes, spares, damaged):
    run = msgspec.structs.replace(short_run(SPACE, 1), faults=[], nodes=nodes, spares=spares)
    start = Start(msgspec.msgpack.encode(run), 100, 500, "n0", "", ())
    derived = (derived_run(SPACE, start, Streams(seed).stream("test")) for seed in range(200))
    assert any(fault.family == "disk" for one in derived if one for fault in one.faults) == damaged


@pytest.mark.nightly
def test_a_series_finds_a_node_without_snapshots_that_withholds_its_log(monkeypatch):
    monkeypatch.setattr(Raft, "_must_share_log", lambda *_: False)
    space = search_space(RunSpec(options={"config": {"log_entries_max": 2}}))
    [(failed, sign)] = batch(space, range(1500), Frontier(), first=True).failed
    assert sign == "invariants:invariant-violated"
    monkeypatch.undo()
    correct = Recording(make_plan(failed.spec), None)
    correct.make(None)
    assert [result for result in correct.results() if result.anomalies] == []
