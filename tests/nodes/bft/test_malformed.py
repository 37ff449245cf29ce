"""No request or peer message raises in a Tendermint node, or leaves a log from which it cannot restart.

The mutated messages are signed again where a Byzantine node that also has the clients' key could sign them.
"""

from __future__ import annotations

from contextlib import suppress

import pytest
from msgspec.structs import replace

from harness.planning.random_streams import Streams
from nodes.bft.member import UNWRITABLE, Member
from nodes.bft.messages import BftMessage, BftRecord, Command, Proposal, Requests, Statement, Status, value_of
from nodes.bft.system import sign
from nodes.kernel import Receive, Request
from tests.nodes.bft.chain import Chain, write
from tests.nodes.malformed import check_output, mutated, mutated_message

TIMERS = ("status", "status", "propose", "prevote", "precommit")
REQUESTS = (
    write([1]),
    {"type": "read", "key": "x"},
    {"type": "cas", "key": "x", "from": [1], "to": 2, "create_if_not_exists": True},
    {"type": "txn", "txn": [["append", "x", 1], ["r", "x", None]]},
    {"type": "add", "element": {"a": 1}},
    {"type": "add", "delta": 1},
    {"type": "transfer", "from": "x", "to": "x", "amount": 1},
    {"type": "send", "key": "k", "msg": 1},
    {"type": "poll", "offsets": {"k": 0}},
    {"type": "commit_offsets", "offsets": {"k": 0}},
    {"type": "list_committed_offsets", "keys": ["k"]},
)
LIAR = "n3"


class Checked(Member):
    def handle(self, event, now):
        return check_output(super().handle(event, now), BftMessage, BftRecord)


def signed_again(liar, message):
    if isinstance(message, Requests | Proposal):
        batch = [
            replace(c, signature=sign({}, c.client, c.msg_id, c.body)["signature"]) for c in message.batch
        ]
        message = replace(message, batch=tuple(batch))
    if isinstance(message, Proposal):
        said = replace(message.statement, value=value_of(message.batch, message.state))
        return replace(message, statement=signed_again(liar, said))
    if isinstance(message, Statement) and message.by == LIAR:
        return liar._sign_statement(replace(message, signature=""))
    return message


def storm(seed, steps):
    draw = Streams(seed).stream("malformed")
    chain = Chain(member=Checked, snapshot_heights=2)

    def tampered(_, dst, message):
        """Before a message arrives, the liar or a stranger may send a variant of it."""
        variant = mutated_message(draw, message, BftMessage) if draw.below(2) else message
        if variant is not None and dst != LIAR and not draw.below(2):
            with suppress(*UNWRITABLE):
                variant = signed_again(chain.members[LIAR], variant)
            chain.give(dst, Receive(draw.choice((LIAR, LIAR, "n9", dst)), variant))
        return not draw.below(20)

    chain.lost = tampered
    for step in range(steps):
        chain.away = {"n0"} if step % 20 < 14 else set()
        body = draw.choice(REQUESTS)
        changed = mutated(draw, body) if draw.below(2) else body
        body = changed if isinstance(changed, dict) else body
        with suppress(*UNWRITABLE):
            body = sign({}, f"c{step % 3}", step, body)
        for name in draw.shuffle(chain.names[1:])[: 1 + draw.below(3)]:
            chain.give(name, Request(f"c{step % 3}", step, body))
        for timer in TIMERS:
            chain.pass_time(timer)
        if not draw.below(10):
            chain.start(draw.choice(chain.names))
    digests = {}
    for name in chain.names:
        for applied in chain.told(name, "apply"):
            assert digests.setdefault(applied["index"], applied["state"]) == applied["state"]
    return len(digests)


@pytest.mark.parametrize("seeds", [range(2), pytest.param(range(2, 300), marks=pytest.mark.nightly)])
def test_no_input_raises_or_spoils_the_log(seeds):
    assert sum(storm(seed, 40) for seed in seeds) > 5 * len(seeds), "heights were decided"


def test_a_message_under_the_nodes_own_name_is_ignored():
    chain = Chain()
    chain.ask("c1", 1, write(1))
    chain.said.clear()
    chain.give("n0", Receive("n0", Status(1, 0, -1)))
    assert not chain.said


def test_a_forwarded_request_whose_number_does_not_fit_in_the_log_is_rejected():
    chain = Chain()
    request = Command("c1", 1 << 64, write(1), sign({}, "c1", 1 << 64, write(1))["signature"])
    chain.give("n0", Receive(LIAR, Requests((request,))))
    assert len(chain.members["n0"].core.pool) == 0


def test_an_invalid_proposal_is_not_passed_on():
    chain = Chain()
    batch = (Command("c1", 1, write(1 << 64), sign({}, "c1", 1, write(1 << 64))["signature"]),)
    said = chain.members["n1"]._sign_statement(Statement("n1", "proposal", 1, 0, value_of(batch)))
    chain.give("n0", Receive("n1", Proposal(said, batch)))
    chain.said.clear()
    chain.give("n0", Receive("n2", Status(1, 0, -1)))
    assert [(m.kind, m.value) for _, _, m in chain.said] == [("prevote", None)]
