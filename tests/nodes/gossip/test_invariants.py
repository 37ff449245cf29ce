"""The step invariants accept a correct node, and reject one that breaks a rule at that very step."""

from __future__ import annotations

import pytest

from nodes.gossip.core import Gossip
from nodes.gossip.crdt import Data
from nodes.gossip.invariants import Steps
from nodes.gossip.messages import Born, Compare
from nodes.gossip.outbox import Outbox
from nodes.gossip.replica import Replica
from tests.nodes.gossip.one import One, news


def scenario():
    steps = Steps()

    class Checked(Gossip):
        def handle(self, event, now):
            effects = super().handle(event, now)
            steps(self.id, self, event, effects, now)
            return effects

    one = One(core=Checked, slow=True, idle_records_max=0)
    for peer in ("n1", "n2"):
        one.receive(peer, Compare({}, answer=False))
    one.ask(type="add", element="x")
    one.receive("n1", Compare({}, answer=False))
    one.stored()
    one.ask(type="read")
    one.receive("n1", news("n2", "dead", 0, "n1"))
    one.timer("reconnect")


def test_a_correct_node_passes():
    scenario()


@pytest.mark.parametrize(
    ("owner", "name", "broken", "why"),
    [
        (Outbox, "send_stored", Outbox.send, "before logging it durably"),
        (Outbox, "_durable", lambda _: None, "responds to `add` before"),
        (Data, "apply", lambda *_: [], "lacks the value of update"),
        (Data, "read", lambda *_: [], "a read contradicts the node's log"),
        (Replica, "records", lambda replica: [Born(replica.origin)], "compaction changes `have`"),
        (Gossip, "_contact_gone", lambda _: None, "contacts no peer"),
    ],
)
def test_a_broken_rule_is_reported(monkeypatch, owner, name, broken, why):
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        scenario()
