"""Being unready excuses a node that recovers from something, and no cluster that is stuck."""

from __future__ import annotations

import pytest

from checkers.liveness.elections import Elections
from checkers.liveness.progress import Progress
from checkers.liveness.takeover import Takeover
from tests.checkers.histories import types
from tests.checkers.liveness.fault_events import NODES, REJECTED, fault, leads, nemesis
from tests.checkers.liveness.service_histories import check, down, history, restarted, run, unready

CLUSTER, NODE = ["quorum-unavailable"], ["node-unavailable"]


def isolation(node, start, stop):
    return fault("partition", [node], start, stop, groups=[[node], [n for n in NODES if n != node]])


def without_n0(until, *events, earlier=()):
    """Check a run that serves nothing while n0 is down, from 2 s on."""
    faults = [*earlier, *fault("kill", ["n0"], 2000, until)]
    return check(down(2000, until, error=REJECTED), faults, *events)


def leaderless(until):
    return [*unready("n1", 2050, until), *unready("n2", 2050, until)]


@pytest.mark.parametrize(("until", "found"), [(2900, []), (3600, CLUSTER)])
def test_a_majority_that_knows_no_leader_must_elect_one(until, found):
    assert types(without_n0(until, *leaderless(until))) == found


def test_the_isolation_of_another_node_does_not_cut_the_majority_off():
    result = check(down(2000, 4000), isolation("n0", 2000, 4000), *unready("n1", 2050, 4000))
    assert types(result) == CLUSTER


@pytest.mark.parametrize("earlier", [isolation("n1", 1000, 2100), fault("pause", ["n1"], 1000, 2100)])
def test_a_node_that_was_cut_off_is_excused_only_beside_a_ready_node(earlier):
    assert without_n0(4500, *unready("n1", 2050, 4500), earlier=earlier).verdict == "valid"
    assert types(without_n0(4500, *leaderless(4500), earlier=earlier)) == CLUSTER


@pytest.mark.parametrize("earlier", [isolation("n1", 1000, 1900), fault("disk", ["n1"], 1000, 1900)])
@pytest.mark.parametrize(("until", "found"), [(5500, []), (7000, CLUSTER)])
def test_a_fault_excuses_a_node_for_four_allowances(earlier, until, found):
    assert types(without_n0(until, *unready("n1", 1500, until), earlier=earlier)) == found


@pytest.mark.parametrize(
    ("earlier", "events", "found"),
    [
        (fault("disk", ["n1"], 1000, 1500), [], []),
        (fault("disk", ["n1"], 500, 1000), [], CLUSTER),
        (fault("disk", ["n1"], 1000, 1500), unready("n1", 1100, 1700), CLUSTER),
        ([], [("n1", "started", {}, 1500)], []),
        ([], restarted("n1", 1500, 1700), CLUSTER),
    ],
    ids=["recent fault", "old fault", "ready after its fault", "recent start", "ready after its start"],
)
def test_what_a_node_has_recovered_from_does_not_excuse_it(earlier, events, found):
    assert types(without_n0(4500, *events, *unready("n1", 2050, 4500), earlier=earlier)) == found


def test_a_restarted_node_may_wait_for_one_that_is_down():
    assert without_n0(7000, *restarted("n1", 2000, 7000)).verdict == "valid"


@pytest.mark.parametrize(("until", "found"), [(5500, []), (7000, CLUSTER)])
def test_a_restart_does_not_excuse_a_leaderless_majority_for_long(until, found):
    assert types(without_n0(until, *restarted("n1", 2000, until), *unready("n2", 2050, until))) == found


@pytest.mark.parametrize(("applied", "found"), [(49, []), (50, CLUSTER)])
def test_a_node_that_lacks_its_state_is_excused_only_if_no_peer_can_repair_it(applied, found):
    peer = ("n2", "apply", {"index": applied}, 1000)
    assert types(without_n0(4500, peer, *restarted("n1", 2000, 4500, needs=50))) == found


def test_nodes_that_all_stay_unready_since_their_start_never_pass():
    starting = [event for node in NODES for event in restarted(node, 1000)]
    assert check(down(1000), (), *starting).verdict == "unknown"


@pytest.mark.parametrize(("last", "found"), [(5000, []), (8000, NODE)])
def test_a_node_that_keeps_restarting_is_not_excused_for_long(last, found):
    loop = [event for ms in range(1000, last, 800) for event in restarted("n1", ms, ms + 700)]
    assert types(check(down(1000, last, ["n1"]), (), *loop)) == found


@pytest.mark.parametrize(
    ("counts", "found"),
    [(range(70), []), ([1] * 70, NODE), ([0, 1] * 35, NODE)],
    ids=["rises", "stands still", "starts over"],
)
def test_an_undisturbed_node_is_excused_only_while_it_catches_up(counts, found):
    steps = [("n1", "ready", {"progress": count}, 2000 + 100 * n) for n, count in enumerate(counts)]
    assert types(check(down(2000, 8000, ["n1"]), (), *unready("n1", 2000, 8000), *steps)) == found


@pytest.mark.parametrize(("state", "found"), [(unready, ["standstill"]), (restarted, [])])
def test_a_leaderless_majority_does_not_excuse_a_failover(state, found):
    kill = fault("kill", ["n0"], 2000, 6000)
    kill[0].value["takes"] = ["life"]
    kill[1].value["evidence"] = {"bit": True}
    events = [leads("n0"), *state("n1", 2000, 6000), *unready("n2", 2050, 6000)]
    ops = history(down(2000, 6000, error=REJECTED), kill, NODES)
    assert types(run(Takeover(), ops, *events, patience_s=2)) == found


@pytest.mark.parametrize(("state", "found"), [(unready, ["unsettled"]), (restarted, [])])
def test_a_leaderless_majority_does_not_excuse_endless_elections(state, found):
    kill = nemesis(1000, "kill", fault=0, phase="start", targets=["n2"], permanent=True)
    terms = [("n0", "role", {"role": "leader", "term": n}, 1000 * n) for n in range(1, 9)]
    assert types(run(Elections(), history(down(0, 0), [kill], ["n0"]), *terms, *state("n1", 1500))) == found


@pytest.mark.parametrize(("state", "found"), [(unready, ["slow-after-heal"]), (restarted, [])])
def test_an_undisturbed_node_does_not_excuse_low_throughput(state, found):
    def outcome(_node, key, ms):
        return REJECTED if ms > 2000 and (key or ms % 600 != 10) else None

    ops = history(outcome, fault("kill", ["n2"], 2000, 2500), NODES, keys=5)
    for op in ops:
        op.key = None
    assert types(run(Progress(), ops, *state("n1", 6000, 6100), may_fail=0)) == found
