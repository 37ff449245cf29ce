"""No request or peer message raises in a gossip node, or leaves a log from which it cannot restart."""

from __future__ import annotations

import pytest

from fleet.notes import Notes
from harness.planning.random_streams import Streams
from nodes.gossip.crdt import FORMS
from nodes.gossip.messages import GossipMessage, GossipRecord, Missing, News, Update
from nodes.kernel import Request
from tests.nodes.gossip.one import Few, One, replies, sent
from tests.nodes.malformed import check_output, mutated, mutated_message, nested
from tests.sample_size import sized

TIMERS = ("gossip", "gossip", "probe", "probe", "indirect", "relay", "suspicion", "push_pull", "reconnect")
REQUESTS = (
    {"type": "add", "element": 1},
    {"type": "remove", "element": 1},
    {"type": "add", "key": "k", "element": {"a": [1]}},
    {"type": "remove", "key": "k", "element": {"a": [1]}},
    {"type": "add", "key": "c", "delta": 1},
    {"type": "write", "key": "k", "value": 1},
    {"type": "write", "key": "k", "value": 2, "crdt": "mv-register"},
    {"type": "broadcast", "message": 1},
    {"type": "read"},
    {"type": "read", "key": "c", "crdt": "pn-counter"},
    {"type": "read", "key": "k"},
    {"type": "echo", "echo": 1},
    {"type": "members"},
    {"type": "force_leave", "member": "n2"},
    {"type": "put", "key": "k", "value": "v"},
    {"type": "get", "key": "k"},
    {"type": "list", "prefix": "k", "limit": 3},
)


class Checked(Notes):
    def handle(self, event, now):
        return check_output(super().handle(event, now), GossipMessage, GossipRecord)


def invented(draw, few):
    """Return a well-typed update, of any origin, that need not fit what that origin really wrote."""
    log = few.members["n0"].core.replica.log
    origins = [one.core.replica.origin for one in few.members.values()]

    def dot():
        origin = draw.choice(origins)
        return origin, log.have.get(origin, 0) + draw.below(6) - 2

    origin, seq = dot()
    over = tuple(draw.choice(((origin, seq), dot())) for _ in range(draw.below(3)))
    f, key = draw.choice(list(FORMS)), draw.choice((None, "k", "c"))
    return Update(origin, seq - 1 - draw.below(3), seq, draw.below(3), f, key, 1, over, not draw.below(3))


def storm(seed, steps):
    draw = Streams(seed).stream("malformed")
    few = Few(3, core=Checked, tags={"zone": "a"})
    for step in range(steps):
        node = draw.choice(list(few.members))
        one = few.members[node]
        one.slow = not draw.below(4)
        if draw.below(2):
            effects = one.timer(draw.choice(TIMERS), 300)
        elif not draw.below(4):
            effects = one.receive("n1", News(updates=tuple(invented(draw, few) for _ in range(3))))
        else:
            body = draw.choice(REQUESTS)
            changed = mutated(draw, body) if draw.below(2) else body
            effects = one.feed(Request("c1", step, changed if isinstance(changed, dict) else body))
            assert len(replies(effects)) == 1
        if not one.slow:
            effects = [*effects, *one.stored()]
        flight = [(node, effect) for effect in sent(effects)]
        for _ in range(20):
            if not flight:
                break
            src, effect = flight.pop(draw.below(len(flight)))
            message = effect.message
            if not draw.below(3):
                message = mutated_message(draw, message, GossipMessage)
            if message is not None:
                flight += [(effect.to, e) for e in sent(few.members[effect.to].receive(src, message))]
        if step % 50 == 49:
            replica = one.core.replica
            disk = one.disk if draw.below(2) else [*replica.records(), *one.core.membership.records()]
            few.members[node] = again = One(node, records=disk, core=Checked, tags={"zone": "a"})
            assert again.core.replica.log.have == replica.log.have


@pytest.mark.splitbrain(seeds=sized(2, 1000))
def test_no_input_raises_or_spoils_the_log(seed):
    storm(seed, 300)


def test_values_that_older_nodes_accepted_still_replicate():
    one = One(n=1)
    one.receive("n1", News(updates=(Update("n1", 0, 1, 1, "write", "k", nested(300)),)))
    assert one.ask(type="read", key="k")["value"] == nested(300)


def test_collecting_a_tombstone_does_not_count_through_a_gap_in_the_numbers():
    one = One(n=1)
    removed = Update("n1", 0, 1, 1, "remove", None, 1)
    one.receive("n1", Missing((removed, Update("n1", 1, 1 << 60, 2, "add", None, 2))))
    for _ in range(2):
        one.timer("probe", 1000)
    assert one.core.replica.log.size == 1
