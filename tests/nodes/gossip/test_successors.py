"""Collection and repair never take a value away before its successor is there, and never bring one back."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from nodes.gossip.config import GossipConfig
from nodes.gossip.log import Log
from nodes.gossip.messages import Ack, Born, Compare, Missing, News, Ping, Update
from nodes.kernel import Record
from tests.nodes.gossip.one import Few, One, checked, messages, news, sent


def write(origin, seq, value, *over, key="k", after=None, f="write"):
    return Update(origin, seq - 1 if after is None else after, seq, seq, f, key, value, over)


def node(name="n0", n=3, **config):
    return One(name, n, records=[Born(name)], **config)


def read(one, **more):
    return one.ask(type="read", key="k", **more).get("value")


def kept(one):
    return [update.value for update in one.core.replica.log.missing({})]


def collect(one, have=None):
    """Collect tombstones, with one live peer whose version vector is ``have``, or with none."""
    if have is not None:
        one.receive("n1", Compare(have, answer=False))
    for _ in range(2):
        one.core.replica.collect([] if have is None else ["n1"])


def compacted(one):
    return One(one.core.id, len(one.core.members.names), records=list(one.core.replica.records()))


def repair(source, target):
    """Return the updates that ``target`` lacks, as ``source`` sends them."""
    found = messages(
        source.receive(target.core.id, Compare(dict(target.core.replica.log.have), False)), Missing
    )
    return [update for message in found for update in message.updates]


def test_a_value_is_kept_until_the_local_write_that_replaces_it_is_durable():
    one = node()
    one.receive("n1", News((), (write("n1", 1, "old"), write("n1", 2, "x", key="other"))))
    one.slow = True
    one.ask(type="write", key="k", value="new")
    collect(one)
    assert "old" in kept(one)
    one.stored()
    collect(one)
    assert "old" not in kept(one)


def test_a_value_is_kept_until_every_live_member_has_its_successor():
    one = node()
    one.receive("n1", News((), (write("n1", 1, "old"), write("n1", 2, "x", key="other"))))
    one.ask(type="write", key="k", value="new")
    collect(one, {"n1": 2})
    assert "old" in kept(one)
    collect(one, {"n1": 2, "n0": 1})
    assert "old" not in kept(one)


def after_half_a_repair():
    """Return a node with the old value, one that has skipped it, and the successor that both lack."""
    holder, skipper, source = node("n0"), node("n1"), node("n2")
    holder.ask(type="write", key="k", value="old")
    holder.ask(type="write", key="other", value="x")
    source.receive("n0", Missing(tuple(repair(holder, source))))
    source.ask(type="write", key="k", value="new")
    collect(source)
    past_the_gap, successor = repair(source, skipper)
    skipper.receive("n2", Missing((past_the_gap,)))
    return holder, skipper, successor


@pytest.mark.parametrize("restart", [lambda one: one, compacted, lambda one: One("n1", records=one.disk)])
def test_a_gap_is_reported_as_replaced_only_by_a_node_that_has_the_successor(restart):
    _, skipper, successor = after_half_a_repair()
    skipper = restart(skipper)
    assert list(skipper.core.replica.log.replaced()) == []
    skipper.receive("n2", Missing((successor,)))
    assert list(skipper.core.replica.log.replaced()) == [("n0", 1, 1)]


def test_nodes_converge_without_a_successor_only_once_its_holder_is_removed():
    few = Few(0)
    few.members["n0"], few.members["n1"], _ = after_half_a_repair()
    for one in few.members.values():
        one.receive("n2", news("n2", "dead", 0, "n1"))

    def reads():
        for _ in range(12):
            few.timer("probe", 1000)
        return [read(one) for one in few.members.values()]

    assert reads() == ["old", None]
    few.ask("n0", type="force_leave", member="n2")
    assert reads() == [None, None]


def test_a_gone_update_deletes_a_value_only_when_its_successor_has_arrived():
    returning, source = node("n0"), node("n1")
    returning.ask(type="write", key="k", value="mine")
    chain = (
        write("a", 1, "first", ("n0", 1)),
        write("b", 1, "second", ("n0", 1), ("a", 1)),
        write("b", 2, "x", key="other"),
        write("c", 1, "third", ("n0", 1), ("a", 1), ("b", 1)),
    )
    source.receive("n0", Missing((*repair(returning, source), *chain)))
    collect(source)
    updates, shown = repair(source, returning), []
    assert updates[0].gone
    for update in updates:
        returning.receive("n1", Missing((update,)))
        shown += [read(returning), read(compacted(returning))]
    assert shown == 4 * ["mine"] + 2 * ["third"]


def test_what_a_gone_update_has_deleted_stays_deleted_while_another_successor_is_missing():
    one = node()
    add, again = write("a", 1, "x", f="add"), write("b", 1, "x", ("a", 1), f="add")
    one.receive("n1", Missing((add, again), replaced=(("b", 1, 1),)))
    one.receive("n1", Missing((replace(write("c", 2, 1, key="other", after=0), needs=(("d", 1),)),)))
    assert [read(n, crdt="or-set") for n in (one, compacted(one), One(records=one.disk))] == 3 * [[]]


def test_an_id_in_over_also_covers_earlier_updates_that_arrive_later():
    one = node()
    remove = write("b", 1, "x", ("a", 2), f="remove")
    one.receive("n1", Missing((remove, write("a", 1, "x", f="add"))))
    assert read(one, crdt="or-set") == []


def test_an_overwritten_id_that_nobody_has_does_not_block_collection():
    one = node(joined_updates_max=1)
    one.receive("n1", News((), (write("n1", 1, "first", ("lost", 1)),)))
    for number in range(10):
        one.ask(type="write", key="k", value=number)
        one.ask(type="write", key="other", value="x")
    collect(one)
    assert kept(one) == ["first", 9, "x"]
    one.receive("n1", News((), (write("lost", 1, "late"),)))
    assert read(one, crdt="lww-register") == 9
    assert len(one.core.replica.data.rivals(write("n0", 1, 0))) == 1


GROUP = (
    replace(write("a", 3, 3, after=1), joined=True),
    replace(write("a", 4, 4), joined=True),
    write("a", 5, 5),
)
"""update 5 has replaced update 2"""


def taken(log, *batches):
    return [update.seq for batch in batches for update in log.take(batch)]


def test_an_older_copy_does_not_split_a_buffered_group():
    log = Log()
    assert taken(log, GROUP, [write("a", 4, 4)], [write("a", 1, 1)]) == [1, 3, 4, 5]
    assert tuple(log.missing({"a": 1})) == GROUP


def test_a_full_buffer_drops_a_whole_group():
    log = Log(GossipConfig(early_updates_max=1))
    assert taken(log, GROUP, [write("a", 1, 1)], [write("a", 4, 4)]) == [1]


def test_older_copies_that_come_in_order_do_not_wait_for_the_end_of_a_group():
    assert taken(Log(), GROUP[:2], [write("a", seq, seq) for seq in range(1, 5)]) == [1, 2, 3, 4]


def test_a_restart_reads_a_group_that_is_larger_than_the_buffer():
    one = One(records=[Born("n0"), write("a", 1, 1), *GROUP], early_updates_max=1)
    assert one.core.replica.log.have == {"a": 5}


class EarlierUpdate(Record, frozen=True, tag="update", omit_defaults=True):
    origin: str
    after: int
    seq: int
    stamp: int
    f: str
    key: str
    value: int
    over: tuple[tuple[str, int], ...] = ()
    joined: bool = False


@pytest.mark.parametrize("codec", [msgspec.json, msgspec.msgpack])
def test_updates_pass_between_this_version_and_one_without_needs(codec):
    update = write("a", 3, 3, after=1)
    earlier = codec.decode(codec.encode(replace(update, needs=(("b", 1),))), type=EarlierUpdate)
    assert codec.decode(codec.encode(earlier), type=Update) == update


def test_a_brief_wait_for_another_successor_does_not_prolong_that_for_a_lost_one():
    core = checked()
    lost, reader, other = (One(name, core=core, records=[Born(name)]) for name in ("n0", "n1", "n2"))
    for writer in (lost, other):
        for key in "aba":
            writer.ask(type="write", key=key, value=1)
    reader.ask(type="force_leave", member="n0")
    reader.receive("n0", Missing((replace(lost.disk[2], after=0, needs=(("n0", 3),)),)))
    for period in range(4):
        if period == 3:
            reader.receive("n2", Missing((replace(other.disk[2], after=0, needs=(("n2", 3),)),)))
            reader.receive("n2", Missing((other.disk[3],)))
        reader.receive("n2", Compare({}, answer=False))
        [probe] = sent(reader.timer("probe", 1000), Ping)
        reader.receive(probe.to, Ack(probe.message.seq))
    assert reader.core.replica.log.complete
