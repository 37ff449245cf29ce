"""What a member has, what others lack, and when a tombstone may go."""

from __future__ import annotations

import msgspec
import pytest

from nodes.gossip.log import DEFAULTS, Log
from nodes.gossip.messages import Update

EARLY_MAX = DEFAULTS.early_updates_max


def update(seq, origin="n0", after=None, f="add"):
    return Update(origin, seq - 1 if after is None else after, seq, seq, f, None, seq)


def taken(log, *updates):
    return [[u.seq for u in log.take([one])] for one in updates]


def test_updates_of_one_origin_are_taken_in_its_order_and_once():
    log = Log()
    assert taken(log, update(2), update(3), update(1), update(1), update(3)) == [[], [], [1, 2, 3], [], []]
    assert log.have == {"n0": 3}


def test_equal_vectors_have_equal_checksums_whatever_the_way():
    one, other = Log(), Log()
    taken(one, update(1), update(1, "n1"), update(2))
    taken(other, update(1, "n1"), update(1))
    assert one.checksum != other.checksum
    taken(other, update(2))
    assert one.checksum == other.checksum


def test_a_tombstone_goes_when_everybody_has_it_and_had_it_when_last_asked():
    log = Log()
    first, gone, last = update(1), update(2, f="remove"), update(3)
    taken(log, first, gone, last)
    log.add_tombstone(gone)
    behind, there = {"n0": 1}, {"n0": 3}
    assert log.collect([there, behind], {"n0": 9}) == ([], {"n0": 1})
    dropped, frontier = log.collect([there, there], {"n0": 1})
    assert (dropped, frontier) == ([], {"n0": 3})
    assert [u.dot for u in log.collect([there, there], frontier)[0]] == [gone.dot]
    assert not log.has_tombstones


def test_a_member_without_anything_passes_over_what_was_collected():
    log = Log()
    updates = [update(seq) for seq in range(1, 7)]
    taken(log, *updates)
    for dead in updates[1:4]:
        log.add_tombstone(dead)
    log.collect([log.have], log.have)
    fresh = Log()
    sent = list(log.missing(fresh.have))
    assert [(u.after, u.seq) for u in sent] == [(0, 1), (1, 5), (5, 6)]
    assert taken(fresh, *sent) == [[1], [5], [6]]
    assert fresh.checksum == log.checksum


def test_the_last_update_of_an_origin_stays_and_says_that_it_was_replaced_once_nothing_else_does():
    log = Log()
    only, remove, more = update(1), update(1, "n1", f="remove"), update(2, "n1")
    remove = msgspec.structs.replace(remove, over=(only.dot,))
    taken(log, only, remove, more)
    log.add_tombstone(only)
    log.add_tombstone(remove)
    assert [u.gone for u in log.missing({})] == [False, False, False]
    assert [u.dot for u in log.collect([log.have], log.have)[0]] == [remove.dot]
    assert [(u.dot, u.gone) for u in log.missing({})] == [(only.dot, True), (more.dot, False)]


def test_a_replacement_stays_until_every_member_has_what_it_replaced():
    log = Log()
    remove = msgspec.structs.replace(update(1, "n1", f="remove"), over=(("n0", 1),))
    taken(log, update(1), remove, update(2, "n1"))
    log.add_tombstone(remove)
    behind = {"n1": 2}
    assert log.collect([behind], log.have)[0] == []
    assert log.collect([log.have], log.have)[0] == [remove]


@pytest.mark.parametrize("joined", [False, True])
def test_a_buffer_full_of_later_updates_does_not_keep_out_the_earlier_ones(joined):
    """Gossip sends a burst newest first, and anti-entropy then sends its beginning."""
    log, last = Log(), 3 * EARLY_MAX
    assert not list(log.take(map(update, range(last, 100, -1))))
    beginning = [
        msgspec.structs.replace(update(seq), joined=joined and seq % 2 == 1) for seq in range(1, 101)
    ]
    assert [u.seq for u in log.take(beginning)] == list(range(1, 101 + EARLY_MAX)), "the oldest had waited"
    list(log.take(map(update, range(101 + EARLY_MAX, last + 1))))
    assert log.have == {"n0": last}
