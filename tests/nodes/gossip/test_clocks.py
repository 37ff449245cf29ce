"""A member whose clock is far off orders writes by the other members' time, and reports its clock."""

from __future__ import annotations

import pytest

from tests.nodes.gossip.one import Few, One, traced

YEAR_MS = 365 * 24 * 3_600_000
NOW_MS = 2 * YEAR_MS


def cluster(n=3, **ahead_ms):
    """Return members that know each other, with clocks that differ by so much."""
    few = Few(n)
    for node, one in few.members.items():
        one.ms, one.ahead_ms = NOW_MS, ahead_ms.get(node, 0)
    probe(few, n)
    return few


def wait(few, ms):
    for one in few.members.values():
        one.ms += ms


def probe(few, times):
    for _ in range(times):
        wait(few, 1000)
        few.timer("probe")


def write(few, node, value, key="k"):
    return few.ask(node, type="write", key=key, value=value)["timestamp"][0] // 1_000_000


def shown(few, key="k"):
    for _ in range(3):
        few.timer("gossip")
        probe(few, 1)
    return {few.ask(node, type="read", key=key)["value"] for node in few.members}


@pytest.mark.parametrize("off_ms", [YEAR_MS, -YEAR_MS, 600, -600])
@pytest.mark.parametrize("late", [True, False])
def test_of_writes_that_had_not_seen_one_another_the_later_wins_though_a_clock_is_off(off_ms, late):
    few = cluster(n2=off_ms)
    few.part("n2")
    for node in ("n0", "n2") if late else ("n2", "n0"):
        write(few, node, node)
        wait(few, 50)
    few.cut = set()
    assert shown(few) == {"n2" if late else "n0"}


def test_nobody_takes_over_a_time_that_is_far_ahead():
    few = cluster(n2=YEAR_MS)
    write(few, "n2", "x")
    assert shown(few) == {"x"}
    for node, one in few.members.items():
        assert abs(write(few, node, "y") - one.ms) <= 500


def test_a_member_says_how_far_its_clock_is_from_most_others():
    few = cluster(n2=YEAR_MS)
    assert [one.core.status["clock_off_ms"] for one in few.members.values()] == [0, 0, YEAR_MS]
    few.members["n2"].ahead_ms = 400
    assert [e["clock_off_ms"] for e in traced(few.members["n2"].timer("probe", 1000), "status")] == [0]


def test_after_a_restart_a_clock_counts_once_it_was_compared():
    few = cluster(n2=YEAR_MS)
    write(few, "n2", "old")
    few.timer("gossip")
    few.part("n2")
    again = few.members["n2"] = One("n2", records=few.members["n2"].disk)
    again.ms, again.ahead_ms = few.members["n0"].ms, YEAR_MS
    wait(few, 50)
    write(few, "n2", "unheard")
    assert few.ask("n2", type="read", key="k")["value"] == "unheard", "it wins against what it had seen"
    write(few, "n0", "new")
    few.cut = set()
    assert shown(few) == {"new"}
    write(few, "n2", "newer")
    assert shown(few) == {"newer"}


def test_a_clock_that_is_set_right_counts_again_and_its_writes_are_not_lost():
    few = cluster(n2=YEAR_MS)
    write(few, "n2", "before")
    few.members["n2"].ahead_ms = 0
    assert write(few, "n2", "after") == few.members["n2"].ms
    assert shown(few) == {"after"}


def test_where_most_clocks_were_ahead_their_time_stays_with_the_keys_that_were_written():
    few = cluster(n0=YEAR_MS, n2=YEAR_MS)
    ahead = write(few, "n1", "x")
    assert ahead == few.members["n1"].ms + YEAR_MS
    assert shown(few) == {"x"}
    for one in few.members.values():
        one.ahead_ms = 0
    probe(few, 3)
    assert write(few, "n0", "y") == ahead
    assert shown(few) == {"y"}
    assert write(few, "n0", "z", key="other") == few.members["n0"].ms


def test_a_member_that_is_alone_goes_by_its_own_clock():
    one = One("n0", n=1)
    one.ms = 5000
    assert one.ask(type="write", key="k", value=1)["timestamp"][0] == 5_000_000_000


def test_a_sole_founder_does_not_wait_for_the_clocks_of_nodes_that_have_yet_to_join():
    one = One("n0", n=3, members=["n0"])
    for _ in range(10):
        one.timer("push_pull", 500)
    assert one.ask(type="write", key="k", value=1)["timestamp"][0] == 5_000_000_000
