"""The join laws: whatever the order and number in which updates come, replicas that had the same show the same."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.gossip.messages import Compare, Missing
from nodes.kernel import Send
from tests.nodes.gossip.replicas import replica, tell
from tests.sample_size import sized

ORIGINS = ("n0", "n1", "n2")
KINDS = {
    "or-set": ("add", "remove"),
    "pn-counter": ("count",),
    "lww-register": ("write",),
    "mv-register": ("assign",),
    "messages": ("broadcast",),
}
STEPS = st.lists(
    st.tuples(
        st.sampled_from(ORIGINS),
        st.integers(0, 3),  # 0: hear from the next one, else an update with one of its kinds
        st.integers(-2, 3),
        st.integers(0, 50),  # what the wall clock says: anything
    ),
    max_size=40,
)


def played(steps, crdt):
    """Return replicas after some updates and exchanges, and what each update was."""
    replicas = {name: replica(name) for name in ORIGINS}
    for origin, what, value, wall in steps:
        one = replicas[origin]
        if what:
            fs = KINDS[crdt]
            one.update(fs[what % len(fs)], "k", value, wall)
        else:
            tell(replicas[ORIGINS[(ORIGINS.index(origin) + 1) % 3]], one)
    return replicas


def seen(one, crdt):
    value = one.data.read(crdt, "k")
    return sorted(value) if isinstance(value, list) else value


@pytest.mark.parametrize("crdt", KINDS)
@settings(max_examples=sized(10, 60), deadline=None, derandomize=True)
@given(steps=STEPS, data=st.data())
def test_replicas_that_had_the_same_updates_show_the_same(crdt, steps, data):
    replicas = played(steps, crdt)
    updates = [u for one in replicas.values() for u in one.log.missing({})]
    shown = []
    for _ in range(2):  # any order, each as often as you like
        one = replica("n9")
        arrived = data.draw(st.permutations(updates + updates[::2]))
        one.learn(arrived, "n0")
        assert one.log.have == {o: max(u.seq for u in updates if u.origin == o) for o in one.log.have}
        assert all(one.log.has(u.dot) for u in updates)
        shown.append((seen(one, crdt), one.log.checksum))
    assert shown[0] == shown[1]
    for one in replicas.values():  # commutative, associative, idempotent: in whatever order they meet
        for other in data.draw(st.permutations(list(replicas.values()))):
            tell(other, one)
            tell(other, one)
    for one in replicas.values():
        for other in replicas.values():
            tell(other, one)
    assert {(str(seen(one, crdt)), one.log.checksum) for one in replicas.values()} == {
        (str(shown[0][0]), shown[0][1])
    }


def test_an_add_wins_against_a_remove_that_had_not_seen_it():
    one, other = replica("n0"), replica("n1")
    one.update("add", None, "x", 1)
    tell(one, other)
    one.update("remove", None, "x", 2)
    other.update("add", None, "x", 2)
    tell(one, other)
    tell(other, one)
    assert one.data.read("or-set", None) == other.data.read("or-set", None) == ["x"]


def test_a_removed_element_stays_away_when_its_add_arrives_after_the_remove():
    one, other, late = replica("n0"), replica("n1"), replica("n2")
    one.update("add", None, "x", 1)
    tell(one, other)
    other.update("remove", None, "x", 2)
    added, removed = sorted(other.log.missing({}), key=lambda u: u.origin)
    late.learn([removed], "n1")
    late.learn([added], "n0")
    assert late.data.read("or-set", None) == []


def test_a_write_that_had_seen_another_wins_whatever_the_clocks_say():
    one, other = replica("n0"), replica("n1")
    one.update("write", "k", "early", 1_000)
    tell(one, other)
    other.update("write", "k", "late", 1)
    tell(other, one)
    assert one.data.read("lww-register", "k") == other.data.read("lww-register", "k") == "late"


def test_concurrent_writes_stay_side_by_side_until_somebody_has_seen_them():
    one, other = replica("n0"), replica("n1")
    one.update("assign", "k", "a", 1)
    other.update("assign", "k", "b", 1)
    tell(one, other)
    assert other.data.read("mv-register", "k") == ["a", "b"]
    other.update("assign", "k", "c", 1)
    tell(other, one)
    assert one.data.read("mv-register", "k") == ["c"]


def test_two_replicas_find_their_differences_and_no_more():
    one, other = replica("n0"), replica("n1")
    for element in range(1000):
        one.update("add", None, [element, 50 * "x"], 1)
    other.learn(list(one.log.missing({}))[:60], "n0")
    one._out.take()
    one.compared("n1", Compare(dict(other.log.have), answer=True))
    answers = [e.message for e in one._out.take() if isinstance(e, Send)]
    assert {type(m) for m in answers} == {Missing}
    assert len(answers) > 1, "messages are bounded"
    assert [u.value[0] for m in answers for u in m.updates] == list(range(60, 1000))


def test_equal_updates_with_other_values_are_noticed_and_the_replaced_one_goes():
    one, other, back = replica("n0"), replica("n1"), replica("n2")
    other.update("add", None, "x", 1)
    tell(other, one)
    tell(other, back)
    one.update("remove", None, "x", 2)
    one.update("add", None, "y", 3)
    one.stored(one._out.token)
    tell(one, other)
    for _ in range(3):
        one.compared("n1", Compare(dict(other.log.have), answer=False))
        one.collect(["n1"])
    tell(one, back)
    assert back.log.checksum == one.log.checksum
    assert back.data.read("or-set", None) == ["x", "y"], "it was not counted, and never hears of the removal"
    assert back.log.standing != one.log.standing
    back.replaced(one.log.have, tuple(one.log.replaced()))
    one.replaced(back.log.have, tuple(back.log.replaced()))
    assert back.data.read("or-set", None) == one.data.read("or-set", None) == ["y"]
    assert back.log.standing == one.log.standing


def test_what_was_replaced_stays_until_what_took_its_place_is_there():
    first, second, third, late = map(replica, ("n3", "n1", "n2", "n0"))
    first.update("write", "k", "a", 1)
    tell(first, second)
    tell(first, late)
    second.update("write", "k", "b", 2)
    tell(second, third)
    third.update("write", "k", "c", 3)
    for update in third.log.missing(late.log.have):
        late.learn([update], "n2")
        assert late.data.read("lww-register", "k") in ("b", "c")
    behind = replica("n4")
    tell(first, behind)
    behind.replaced(third.log.have, tuple(third.log.replaced()))
    assert behind.data.read("lww-register", "k") == "a"
    tell(third, behind)
    assert behind.data.read("lww-register", "k") == "c"


def test_members_that_never_have_the_same_tell_each_other_what_was_replaced_all_the_same():
    one, other = replica("n0"), replica("n1")
    for element in range(500):
        one.update("add", None, element, 1)
    tell(one, other)
    for element in range(0, 500, 5):
        one.update("remove", None, element, 2)
    one.update("add", None, "x", 3)
    one.stored(one._out.token)
    one.collect([])
    one.collect([])
    for step in range(6):
        one.update("add", None, f"while {step}", 4)
        one._out.take()
        one.compare("n1", answer=False)
        (asked,) = [e.message for e in one._out.take() if isinstance(e, Send)]
        tell(one, other)
        other.update("add", None, f"also {step}", 4)
        other.compared("n0", asked)
    tell(other, one)
    assert set(map(str, other.data.read("or-set", None))) == set(map(str, one.data.read("or-set", None)))


def test_only_the_last_total_of_a_member_counts_though_those_between_are_forgotten():
    one, back = replica("n0"), replica("n1")
    one.update("count", None, 1, 1)
    tell(one, back)
    for _ in range(4):
        one.update("count", None, 1, 2)
    one.stored(one._out.token)
    one.collect([])
    one.collect([])
    tell(one, back)
    assert back.data.read("pn-counter", None) == 5


def test_a_report_of_removals_that_can_never_be_applied_does_not_hold_up_later_ones():
    first, second = replica("n0"), replica("n1")
    first.update("add", None, "x", 1)
    tell(first, second)
    second.replaced({"n0": 1, "lost": 1}, (("lost", 1, 1),))
    second.replaced({"n0": 1}, (("n0", 1, 1),))
    assert second.data.read("or-set", None) == []
