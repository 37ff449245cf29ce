"""In the end everybody knows who is there, and nobody comes back from the dead."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.replicas.membership import Membership
from checkers.result import Result
from tests.checkers.histories import History, excused, types
from tests.checkers.replicas.fault_ops import ops
from tests.checkers.traces import Event, judge

STARTED: list[Event] = [(node, "started", {}, 0) for node in ("n0", "n1", "n2")]


def told(by: str, member: str, state: str, incarnation: int, at_ms: int, source: str = "") -> Event:
    return (
        by,
        "member",
        {"member": member, "state": state, "incarnation": incarnation, "from": source},
        at_ms,
    )


HERE: list[Event] = [told(node, node, "alive", 1, 1) for node in ("n0", "n1", "n2")]


def found(*events: Event, **options: Any) -> list[str]:
    history = options.pop("history", None) or ops()
    return types(judge(Membership(), *STARTED, *HERE, *events, ops=history, **options))


def test_a_split_that_heals_brings_nobody_back_from_the_dead() -> None:
    split = [told("n0", "n2", "suspect", 1, 4000), told("n0", "n2", "dead", 1, 9000)]
    assert found(*split) == ["live-seen-dead"]
    assert found(*split, told("n0", "n2", "alive", 2, 12_000, "n2")) == []
    assert found(told("n0", "n2", "suspect", 1, 59_000)) == []  # it is not dead yet


@pytest.mark.parametrize(("state", "expected"), [("left", []), ("alive", ["dead-seen-alive"])])
def test_a_node_that_never_joined_is_not_taken_for_alive(state: str, expected: list[str]) -> None:
    assert (
        found(("n3", "started", {}, 700), told("n3", "n3", state, 0, 700), ("n3", "killed", {}, 710))
        == expected
    )


@pytest.mark.parametrize(("removed", "expected"), [("n1", []), ("n0", ["false-positive"])])
def test_a_removed_node_is_not_expected_to_hear_a_refutation(removed: str, expected: list[str]) -> None:
    history = ops(("partition", ["n0"], 1000, 9000))
    history[0].value["detail"] = {"groups": [["n0"], ["n1", "n2"]]}
    claims = [told("n1", "n2", "suspect", 1, 9100, "n0"), told("n2", removed, "left", 2, 9200)]
    claims += [told("n1", "n2", "dead", 1, 9300), told("n1", "n2", "alive", 2, 9500)]
    assert found(*claims, told("n2", removed, "alive", 3, 9600), history=history) == expected


def expired(by: str, member: str, at_ms: int) -> Event:
    return by, "member_expired", {"member": member}, at_ms


def restarted(node: str, at_ms: int) -> list[Event]:
    return [(node, "killed", {}, at_ms - 100), (node, "started", {}, at_ms)]


def test_only_a_forgotten_name_may_return_in_a_lower_incarnation() -> None:
    left, back = told("n0", "n2", "left", 4, 1000), told("n0", "n2", "alive", 1, 3000)
    assert found(left, expired("n0", "n2", 2000), back) == []
    assert found(left, expired("n1", "n2", 2000), back) == ["older-incarnation"]
    assert found(left, expired("n0", "n1", 2000), back) == ["older-incarnation"]
    older = told("n0", "n2", "alive", 0, 4000)
    assert found(left, expired("n0", "n2", 2000), back, older) == ["older-incarnation"]


@pytest.mark.parametrize(
    ("incarnation", "at_ms", "expected"),
    [(4, 5000, []), (5, 5000, ["older-incarnation"]), (4, 6000, ["older-incarnation"])],
)
def test_a_restart_may_replay_a_departure_that_had_expired(
    incarnation: int, at_ms: int, expected: list[str]
) -> None:
    before = [
        told("n0", "n2", "left", 4, 1000),
        expired("n0", "n2", 2000),
        told("n0", "n2", "alive", 1, 3000),
    ]
    replay = [told("n0", "n2", "left", incarnation, at_ms), told("n0", "n2", "alive", 1, at_ms)]
    assert found(*before, *restarted("n0", 5000), *replay) == expected


def test_a_rejoin_need_not_be_remembered_once_the_name_was_forgotten() -> None:
    first = [told("n0", "n2", "left", 2, 500), told("n0", "n2", "alive", 3, 600)]
    first += [told("n0", "n2", "left", 3, 1000), expired("n0", "n2", 2000)]
    second = [told("n0", "n2", "alive", 1, 3000), told("n0", "n2", "left", 1, 4000), *restarted("n0", 5000)]
    second += [told("n0", "n2", "left", 1, 5000), told("n0", "n2", "alive", 2, 7000)]
    assert found(*first, *second) == []


def test_a_forgotten_member_still_counts_as_gone() -> None:
    forgotten = [told(node, "n2", "left", 1, 1100) for node in ("n0", "n1")]
    forgotten += [expired(node, "n2", 2000) for node in ("n0", "n1")]
    assert found(told("n2", "n2", "left", 1, 1000), *forgotten) == []
    assert found(*forgotten) == ["live-seen-dead"]


def test_the_dead_are_known_to_be_dead() -> None:
    gone: list[Event] = [("n2", "killed", {}, 1000)]
    assert found(*gone, told("n0", "n2", "dead", 1, 6000)) == ["dead-seen-alive"]  # n1 has not heard of it
    known = [told("n0", "n2", "dead", 1, 6000), told("n1", "n2", "dead", 1, 6100, "n0")]
    assert found(*gone, *known) == []
    assert found(("n2", "killed", {}, 55_000)) == []  # too late to be noticed
    # it leaves by itself, and says so
    farewell = [told("n2", "n2", "left", 1, 1000), told("n0", "n2", "left", 1, 1100, "n2")]
    assert found(*farewell, told("n1", "n2", "left", 1, 1200, "n0")) == []
    assert found(*farewell) == ["dead-seen-alive"]
    assert found(*farewell, told("n2", "n2", "alive", 2, 1300), told("n0", "n2", "alive", 2, 1400)) == []


@pytest.mark.parametrize(("incarnation", "expected"), [(1, ["back-from-the-dead"]), (2, [])])
def test_only_an_old_claim_is_a_resurrection(incarnation: int, expected: list[str]) -> None:
    """A newer one was on its way when the member died: the others could not know."""
    dead = [told(o, "n2", "dead", 1, 6000) for o in ("n0", "n1")]
    again = [told("n0", "n2", "alive", incarnation, 7000, "n1"), told("n0", "n2", "dead", incarnation, 9000)]
    assert found(("n2", "killed", {}, 1000), *dead, *again) == expected
    assert found(*dead, *again, ("n2", "started", {}, 20_000)) == ["live-seen-dead"]  # it never was dead


def test_how_a_run_ends_is_nothing_to_judge() -> None:
    """Live members are killed after the last operation."""
    split = told("n0", "n2", "dead", 1, 9000)
    ended: list[Event] = [(node, "killed", {}, 60_500) for node in ("n0", "n1", "n2")]
    assert found(split, *ended) == ["live-seen-dead"]
    assert found(*ended) == []


def test_a_restarted_member_begins_anew() -> None:
    dead = [told(o, "n2", "dead", 1, 6000) for o in ("n0", "n1")]
    back = [told(o, "n2", "alive", 2, 9000, "n2") for o in ("n0", "n1")]
    assert found(("n2", "killed", {}, 1000), *dead, ("n2", "started", {}, 8000), *back) == []
    # what it held before it was killed counts no more
    lost: list[Event] = [
        told("n2", "n0", "dead", 1, 500),
        ("n2", "killed", {}, 1000),
        ("n2", "started", {}, 8000),
    ]
    assert found(*lost) == []


def test_wrong_suspicions_are_counted_where_no_fault_excuses_them() -> None:
    claims = [
        told("n0", "n2", "suspect", 1, 20_000),
        told("n0", "n2", "dead", 1, 25_000),
        told("n0", "n2", "alive", 2, 26_000),
    ]

    def counted(*faults: tuple[str, list[str], int, int]) -> tuple[int, int]:
        coverage = judge(Membership(), *STARTED, *HERE, *claims, ops=ops(*faults)).coverage
        assert coverage["wrong_suspicions_ppm"] == 1_000_000 * coverage["wrong_suspicions"]
        return coverage["wrong_suspicions"], coverage["wrongly_declared_dead"]

    assert counted() == (1, 1)
    assert counted(("resource", ["n0"], 15_000, 30_000)) == (1, 1)  # n0 is the slow one
    assert counted(("pause", ["n2"], 15_000, 17_000)) == (0, 0)
    assert counted(("partition", ["n0"], 10_000, 12_000)) == (0, 0)  # what followed from it is excused, too
    assert counted(("partition", ["n0"], 10_000, 12_000), ("kill", ["n1"], 19_000, 27_000)) == (0, 0)
    assert counted(("partition", ["n0"], 1000, 2000)) == (1, 1)
    assert found(*claims, false_positives_max=0) == ["false-positive"]
    assert found(*claims, false_positives_max=1) == []


def test_a_member_that_stood_still_for_a_moment_must_not_declare_others_dead() -> None:
    claims = [told("n0", "n2", "suspect", 1, 21_000), told("n0", "n2", "dead", 1, 23_000)]

    def blamed(*faults: tuple[str, list[str], int, int], promised: float = 3.0) -> bool:
        result = judge(Membership(), *STARTED, *HERE, *claims, ops=ops(*faults), standstill_s=promised)
        return "false-positive" in types(result)

    still = ("pause", ["n0"], 21_500, 22_900)
    assert blamed(still)
    assert blamed(still, ("pause", ["n1"], 21_000, 22_000))
    assert not blamed(still, promised=1.0)  # it stood still for longer than it must bear
    assert not blamed(still, promised=0)
    assert not blamed()
    assert not blamed(still, ("pause", ["n2"], 19_000, 20_000))
    assert not blamed(still, ("link", ["n1"], 19_000, 20_000))
    assert not blamed(still, ("clock", ["n0"], 19_000, 20_000))


@pytest.mark.parametrize(
    ("changes", "anomalies"),
    [
        ([], ["false-positive"]),
        ([told("n0", "n1", "left", 1, 20_000)], []),
        ([told("n0", "n1", "left", 1, 22_950)], []),
        ([told("n0", "n1", "left", 1, 23_100)], ["false-positive"]),
        ([told("n0", "n1", "dead", 1, 10_000)], ["false-positive"]),
        ([told("n2", "n1", "left", 1, 20_000)], ["false-positive"]),
        ([told("n0", "n1", "left", 1, 20_000), told("n0", "n3", "alive", 1, 20_001)], ["false-positive"]),
    ],
)
def test_a_pause_must_be_tolerated_only_while_the_cluster_is_large_enough(changes, anomalies):
    claims = [told("n0", "n2", "suspect", 1, 21_000), told("n0", "n2", "dead", 1, 23_000)]
    events = sorted([*claims, *changes], key=lambda event: event[3])
    history = ops(("pause", ["n0"], 21_500, 22_900), end=24_000)
    assert found(*events, history=history, standstill_s=3.0, standstill_nodes=3) == anomalies


def test_what_cannot_be_judged_is_unknown() -> None:
    assert "views" in judge(Membership(), *STARTED, ops=ops()).why
    late = ops(("kill", ["n1"], 1000, 55_000))
    assert "10.000000 s" in judge(Membership(), *STARTED, *HERE, ops=late).why


@pytest.mark.parametrize(
    ("remembered", "expected"),
    [
        ([("left", 1), ("alive", 2)], []),
        ([], []),  # it heard nothing of that member yet
        ([("left", 1)], ["older-incarnation"]),
        ([("left", 3)], []),  # it left once more
    ],
)
def test_a_member_that_restarts_remembers_who_came_back(
    remembered: list[tuple[str, int]], expected: list[str]
) -> None:
    def story(known_ms: int) -> list[Event]:
        left = [told("n0", "n2", "left", 1, 1000), told("n0", "n2", "alive", 2, known_ms)]
        restart: list[Event] = [("n0", "killed", {}, 5000), ("n0", "started", {}, 6000)]
        again = [told("n0", "n2", state, incarnation, 6000) for state, incarnation in remembered]
        return [*left, *restart, *again, told("n0", "n2", "alive", 4, 7000, "n2")]

    assert found(*story(2000)) == expected
    assert found(*story(4500)) == []  # that may not have been on its disk yet
    assert found(*story(2000), history=ops(("disk", ["n0"], 100, 5000))) == []


def test_what_is_out_of_date_is_believed_after_a_restart_only() -> None:
    newer, older = told("n0", "n2", "alive", 3, 1000), told("n0", "n2", "suspect", 2, 5000)
    latest = told("n0", "n2", "alive", 4, 6000)
    assert found(newer, older, latest) == ["older-incarnation"]
    assert found(newer, ("n0", "started", {}, 4000), older, latest) == []


@pytest.mark.parametrize(
    ("cut_off", "by", "more", "options", "expected"),
    [
        ("n0", "n1", None, {}, ["false-positive"]),
        ("n0", "n0", None, {}, []),
        ("n2", "n1", None, {}, []),
        ("n0", "n1", "link", {}, []),
        ("n0", "n1", None, {"relays": ["n0"]}, []),
        ("n0", "n1", None, {"false_positives_max": 1}, []),
        ("n0", "n1", None, {"trusts_suspicions": True}, []),
        ("n0", "n1", None, {"trusts_suspicions": True, "false_positives_max": 0}, ["false-positive"]),
    ],
)
def test_connected_members_do_not_give_up_one_another_on_the_word_of_one_that_was_cut_off(
    cut_off: str, by: str, more: str | None, options: dict[str, Any], expected: list[str]
) -> None:
    history = ops(("partition", [cut_off], 1000, 9000), *([(more, ["n0"], 2000, 3000)] if more else []))
    history[0].value["detail"] = {"groups": [[cut_off], sorted({"n0", "n1", "n2"} - {cut_off})]}
    claims = [told("n0", "n2", "suspect", 1, 2000), told("n0", "n2", "dead", 1, 6000)]
    claims += [told(by, "n2", "dead", 1, 9100, "n0")]
    claims += [told(node, "n2", "alive", 2, 9500) for node in ("n0", "n1")]
    result = judge(Membership(), *STARTED, *HERE, *claims, ops=history, **options)
    assert types(result) == expected
    assert result.coverage.get("deaths_excused_by_relay", 0) == len(options.get("relays", ()))


@pytest.mark.parametrize(
    ("founders", "heard", "anomalies"),
    [(2, False, []), (3, False, ["dead-seen-alive"]), (2, True, ["dead-seen-alive"])],
)
def test_nobody_need_know_of_a_node_that_died_before_it_joined(founders, heard, anomalies) -> None:
    events = [*([told("n0", "n2", "alive", 1, 50)] if heard else []), ("n2", "killed", {}, 100)]
    assert found(*events, nodes=["n0", "n1", "n2"], founders=founders) == anomalies


@pytest.mark.parametrize(("heard", "anomalies"), [(False, []), (True, ["dead-seen-alive"])])
def test_a_stopped_spare_is_alive_only_to_those_that_have_heard_of_it(heard, anomalies) -> None:
    events = [*([told("n0", "n2", "alive", 1, 50)] if heard else []), ("n2", "killed", {}, 100)]
    assert found(*events, nodes=["n0", "n1"]) == anomalies


def after_permanent(family: str, *events: Event, at_ms: int = 1000, **options: Any) -> Result:
    """Check a run of 60 s in which a permanent fault hits n2."""
    h = History()
    h.permanent(family, "n2", at_ms=at_ms, groups=[["n2"], ["n0", "n1"]])
    h.invoke(1, "read", at_ms=60_000)
    return judge(Membership(), *STARTED, *HERE, *events, ops=h.ops, **options)


@pytest.mark.parametrize(
    ("by", "member", "at_ms", "expected"),
    [
        ("n0", "n2", 9000, []),
        ("n2", "n0", 9000, []),
        ("n0", "n1", 49_000, ["live-seen-dead"]),
        ("n0", "n1", 51_000, []),  # n1 may yet refute the rumour
    ],
)
def test_a_node_that_is_cut_off_for_good_excuses_only_its_own_views(by, member, at_ms, expected) -> None:
    result = after_permanent("partition", told(by, member, "dead", 1, at_ms), relays=["n2"])
    assert (types(result), excused(result)[0]) == (expected, (1, 3))


@pytest.mark.parametrize(("at_ms", "expected"), [(55_000, []), (45_000, ["dead-seen-alive"])])
def test_a_late_death_excuses_only_the_views_of_the_dead_node(at_ms: int, expected: list[str]) -> None:
    death: Event = ("n2", "killed", {}, at_ms)
    assert types(after_permanent("kill", death, at_ms=at_ms)) == expected
    assert "live-seen-dead" in types(
        after_permanent("kill", told("n0", "n1", "dead", 1, 9000), death, at_ms=at_ms)
    )


@pytest.mark.parametrize(("by", "member", "count"), [("n0", "n2", 0), ("n2", "n1", 0), ("n0", "n1", 1)])
def test_a_network_fault_excuses_only_false_deaths_on_its_links(by: str, member: str, count: int) -> None:
    events = told(by, member, "dead", 1, 9000), told(by, member, "alive", 2, 9500)
    result = after_permanent("link", *events, false_positives_max=0)
    assert (types(result), len(excused(result))) == (["false-positive"] * count, 2 - count)


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"n0": "alive", "n1": "alive", "n2": "suspect"}, []),
        ({"n1": "alive", "n2": "alive"}, []),
        ({"n0": "alive", "n1": "alive"}, ["wrong-member-list"]),
        ({"n0": "alive", "n1": "alive", "n2": "dead"}, ["wrong-member-list"]),
        ({"n0": "dead", "n1": "alive", "n2": "alive"}, ["wrong-member-list"]),
    ],
)
def test_a_final_list_may_have_suspects_and_omit_its_own_node(
    members: dict[str, str], expected: list[str]
) -> None:
    h = History()
    h.nemesis("phase", {"name": "final"}, at_ms=60_000)
    h.done(0, "read", None, members, node="n0")
    assert found(told("n0", "n2", "suspect", 1, 59_000), history=h.ops) == expected


SPARE: list[Event] = [
    ("n3", "started", {}, 700),
    ("n3", "ready", {"ready": False}, 700),
    ("n0", "synced", {"events": 1}, 701),
    told("n3", "n3", "left", 0, 702),
    told("n3", "n3", "alive", 1, 740),
]
"""a node that starts outside the cluster and joins, with other events between its start and its first view"""


def test_a_spare_that_came_and_went_is_absent_for_those_who_never_heard_of_it() -> None:
    leaves = told("n3", "n3", "left", 1, 5000)
    assert found(*SPARE, leaves) == []
    assert found(*SPARE, told("n0", "n3", "alive", 1, 800), leaves) == ["dead-seen-alive"]


def test_everybody_must_hear_of_a_spare_that_stays() -> None:
    heard = [told(node, "n3", "alive", 1, 800) for node in ("n0", "n1", "n2")]
    assert found(*SPARE, *heard) == []
    assert found(*SPARE, *heard[1:]) == ["live-seen-dead"]


def test_a_spare_may_stall_before_it_reports_its_first_view() -> None:
    stalled: list[Event] = [*SPARE[:3], told("n3", "n3", "left", 0, 3000), told("n3", "n3", "alive", 1, 3040)]
    assert found(*stalled, told("n3", "n3", "left", 1, 5000)) == []
    assert found(*stalled) == ["live-seen-dead"]


@pytest.mark.parametrize(("served_ms", "expected"), [(4000, ["dead-seen-alive"]), (6000, [])])
def test_a_node_that_served_before_its_first_view_is_a_founder(served_ms: int, expected: list[str]) -> None:
    h = History()
    h.done(3, "read", None, {}, at_ms=served_ms)
    h.invoke(1, "read", at_ms=60_000)
    assert found(("n3", "started", {}, 700), told("n3", "n3", "left", 0, 5000), history=h.ops) == expected


@pytest.mark.parametrize("at_ms", [701, 5000])
def test_everybody_must_hear_that_a_founder_has_left(at_ms: int) -> None:
    views = [told("n3", "n3", "alive", 0, 700), told("n3", "n3", "left", 0, at_ms)]
    assert found(("n3", "started", {}, 700), *views) == ["dead-seen-alive"]
