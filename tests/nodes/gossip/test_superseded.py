"""Overwritten updates are neither kept nor sent, and no member lacks anything because of that."""

from __future__ import annotations

from itertools import chain, islice

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.gossip.log import joined
from tests.nodes.gossip.one import Few, messages
from tests.nodes.gossip.replicas import replica, tell
from tests.sample_size import sized

ORIGINS = ("n0", "n1", "n2")
STEPS = st.lists(
    st.tuples(
        st.sampled_from(ORIGINS),
        st.sampled_from(["write", "write", "add", "remove", "first", "rest", "news", "all", "collect"]),
        st.integers(0, 3),  # the key that is written; how much of what is missing is heard
    ),
    min_size=10,
    max_size=30,
)


class World:
    """Replicas, with a record of all that each update replaced, directly or indirectly."""

    def __init__(self):
        self.replicas = {name: replica(name) for name in ORIGINS}
        self.replaced = {}
        self.values = set()

    def play(self, who, what, number):
        one, other = self.replicas[who], self.replicas[ORIGINS[(ORIGINS.index(who) + 1 + number % 2) % 3]]
        if what == "write":
            self.update(one, "write", "k", number)
            self.update(one, "write", number, number)
        elif what in ("add", "remove"):
            self.update(one, what, None, number)
        elif what in ("first", "rest"):
            found = joined(other.log.missing(one.log.have))
            groups = islice(found, number) if what == "first" else islice(found, number, None)
            one.learn(list(chain.from_iterable(groups)), "")
        elif what == "news":
            one.learn(other.take_news(100 * number, 3, alone=True), "")
        elif what == "all":
            tell(other, one)
        else:
            one._others = {name: dict(replica.log.have) for name, replica in self.replicas.items()}
            one.collect(ORIGINS)

    def update(self, one, f, key, value):
        seen = [update.dot for update in one.data.seen(f, key, one.origin, value)]
        update = one.update(f, key, value, 1)
        if update is not None:
            self.replaced[update.dot] = {*seen, *chain.from_iterable(self.replaced[dot] for dot in seen)}
            self.values |= {update.dot} if f != "remove" else set()
            one.stored(one._out.token)

    def expected(self, one):
        """Return the values that this replica has without any update that replaced them."""
        gone = set().union(*(replaced for dot, replaced in self.replaced.items() if one.log.has(dot)))
        return {dot for dot in self.values - gone if one.log.has(dot)}


def standing(one):
    return {dot for cell in one.data._cells.values() for slot in cell.values() for dot in slot}


@settings(max_examples=sized(20, 150), deadline=None, derandomize=True)
@given(steps=STEPS)
def test_a_replica_shows_at_any_time_what_the_updates_that_it_has_come_to(steps):
    world = World()
    for step in steps:
        world.play(*step)
        for one in world.replicas.values():
            assert standing(one) == world.expected(one), step
    for one in 2 * [*world.replicas.values()]:
        for other in world.replicas.values():
            tell(other, one)
    assert len({one.log.checksum for one in world.replicas.values()}) == 1
    assert len({one.log.standing for one in world.replicas.values()}) == 1


@pytest.mark.parametrize("keys", [1, 10])
def test_of_many_overwrites_the_last_ones_are_kept_and_sent(keys):
    one, other = replica("n0"), replica("n1")
    for number in range(1000):
        one.update("write", number % keys, number, 1)
        one.stored(one._out.token)
    assert one.log.size == keys
    sent = one.take_news(1 << 14, 8, alone=True)
    assert [update.value for update in sent] == list(range(1000 - keys, 1000))
    other.learn(sent, "n0")
    assert other.log.have == one.log.have
    assert other.log.standing == one.log.standing


def test_joined_updates_are_applied_together():
    one, other = replica("n0"), replica("n1")
    for key, value in (("a", 1), ("b", 1), ("a", 2)):
        one.update("write", key, value, 1)
        one.stored(one._out.token)
    first, second = one.log.missing({})
    assert (first.joined, second.joined) == (True, False)
    other.learn([first], "n0")
    assert other.log.have == {}, "b was written after a, whose value is not here"
    other.learn([second], "n0")
    assert [other.data.read("lww-register", key) for key in "ab"] == [2, 1]


def test_members_that_overwrite_one_key_together_tell_little():
    few = Few(3)
    for number in range(600):
        few.ask(f"n{number % 3}", type="write", key="k", value=number)
        if number % 100 == 99:
            few.timer("gossip")
    news = [m for one in few.members.values() for m in messages(one.timer("gossip"))]
    assert 0 < sum(len(m.updates) for m in news) <= 3 * 2 * 3
    few.timer("probe", 1000)
    assert {few.ask(node, type="read", key="k")["value"] for node in few.members} == {599}


def test_a_member_that_is_alone_keeps_its_tombstones_until_its_slow_disk_has_them():
    one = replica("n0")
    for f, value in (("add", 1), ("remove", 1), ("add", 2)):
        one.update(f, None, value, 1)
    for _ in range(2):
        one.collect(())
    one.stored(one._out.token)
    for _ in range(2):
        one.collect(())
    assert [(update.f, update.value) for update in one.log.missing({})] == [("add", 2)]
