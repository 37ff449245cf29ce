"""The queue of updates that wait to be passed on."""

from __future__ import annotations

import pytest

from nodes.gossip.dissemination import Queue, digits


@pytest.mark.parametrize(("n", "sends"), [(1, 1), (9, 1), (10, 2), (99, 2), (100, 3), (1000, 4), (10_000, 5)])
def test_sends_grow_with_the_logarithm(n, sends):
    assert digits(n) == sends


def test_each_is_sent_so_many_times_what_was_sent_least_first():
    queue = Queue()
    queue.put("a", "old")
    assert queue.take(1000, 3)[0] == ["old"]
    queue.put("b", "new")
    taken = [queue.take(4, 3)[0] for _ in range(5)]  # room for one of them
    assert taken == [["new"], ["new"], ["old"], ["old"], ["new"]], "three times each"
    assert not queue


def test_news_take_the_place_of_older_news_of_the_same():
    queue = Queue()
    queue.put("n1", "suspect")
    queue.take(100, 9)
    queue.put("n1", "alive")
    assert queue.take(100, 9)[0] == ["alive"]


def test_what_does_not_fit_waits():
    queue = Queue()
    for name in "abc":
        queue.put(name, name)
    taken, room = queue.take(5, 9)
    assert (taken, room) == (["c", "b"], 1)
    assert queue.take(5, 9)[0] == ["a", "c"]


def test_what_is_larger_than_a_message_goes_alone():
    queue = Queue()
    queue.put("a", "a")
    queue.put("long", 9 * "x")
    assert queue.take(5, 2, alone=False)[0] == []
    assert [queue.take(5, 2)[0] for _ in range(4)] == [[9 * "x"], ["a"], ["a"], [9 * "x"]]
    assert not queue
