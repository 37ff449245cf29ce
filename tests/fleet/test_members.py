"""Members of the board: requests that wait while the leader stops or changes, and restarts."""

from __future__ import annotations

import pytest

from fleet.system import SYSTEM
from tests.nodes.raft.interaction.driver import Conversation


def cluster(*commands):
    """Return three members that n0 leads, after these commands."""
    conversation = Conversation(build=SYSTEM.build)
    for command in ("nodes 3", "timer n0 election", "settle", "timer n0 heartbeat", "settle", *commands):
        conversation.do(command)
    return conversation


def replies(lines):
    return [line for line in lines if " => " in line]


def test_a_reader_gets_the_next_change():
    conversation = cluster("request n1 eve:1 since revision=0 wait_ms=5000", "settle")
    conversation.do("request n2 ann:1 put key=plan value=1")
    assert replies(conversation.do("settle")) == [
        "n2 => ann:1 put_ok revision=1",
        'n1 => eve:1 since_ok revision=1 changes=[{"revision":1,"kind":"note","name":"plan"}]',
    ]  # fmt: skip


def test_who_waits_at_a_leader_that_was_deposed_is_told_that_nothing_was_done():
    conversation = cluster("request n0 ann:1 claim holder=ann lease_ms=1000 wait_ms=5000", "pass 300")
    lines = conversation.do("timer n1 election") + conversation.do("settle")
    assert [reply.partition(" text=")[0] for reply in replies(lines)] == ["n0 => ann:1 error code=11"]


def test_a_member_that_stops_lets_nobody_wait():
    conversation = cluster(
        "request n0 ann:1 claim holder=ann lease_ms=1000 wait_ms=5000",
        "request n1 bob:1 claim holder=bob lease_ms=1000 wait_ms=5000",
    )
    for name, client, code in (("n0", "ann", 11), ("n1", "bob", 0)):
        reply, *_ = conversation.members[name].core.retire(conversation.now)
        assert (reply.client, reply.body["code"]) == (client, code)


def test_a_lease_given_in_the_moment_of_a_snapshot_is_the_same_after_a_restart():
    conversation = Conversation(build=SYSTEM.build)
    for command in ("nodes 1 log_entries_max=2", "timer n0 election", "settle", "pass 100"):
        conversation.do(command)
    for number in range(5):
        conversation.do(f"request n0 ann:{number} claim name=lock{number} holder=ann lease_ms=1000")
        conversation.do("settle")
    member = conversation.members["n0"]
    before = member.core.machine.digest
    for command in ("kill n0", "restart n0", "timer n0 election", "settle"):
        conversation.do(command)
    assert 1 < member.core.snapshots.index < member.core.commit
    assert member.core.machine.digest == before


def test_a_claim_that_is_sent_again_while_it_waits_is_answered_wherever_it_was_sent():
    claim = "ann:1 claim holder=ann lease_ms=1000 wait_ms=5000"
    conversation = cluster(f"request n1 {claim}", "settle", f"request n2 {claim}", "settle")
    conversation.do("request n0 eve:1 add name=api")
    assert replies(conversation.do("settle"))[1:] == [
        f"{node} => ann:1 claim_ok name=api token=2 until=1000 tries=1 what=" for node in ("n1", "n2")
    ]


def test_a_waiting_claim_is_answered_when_a_copy_from_an_earlier_leader_commits():
    claim = "ann:1 claim name=lock holder=ann lease_ms=1000 wait_ms=5000"
    conversation = cluster(f"request n0 {claim}", "deliver n0>n1", "stored n1", "kill n0", "drop *>*")
    conversation.do("timer n1 election")
    while conversation.members["n1"].core.role != "leader":
        for command in ("stored n1", "stored n2", "deliver *>*"):
            conversation.do(command)
    conversation.do(f"request n1 {claim}")
    assert replies(conversation.do("settle")) == ["n1 => ann:1 claim_ok name=lock token=1 until=1000 tries=1"]


@pytest.mark.parametrize(
    ("ahead", "wanted", "waits"),
    [
        (["name=lock", "name=lock"], "", False),
        (["name=old", "name=old"], "", False),
        (["name=old", ""], "", True),
        ([""], "name=new", False),
        ([""], "name=old", True),
        (["name=old", ""], "name=new", True),
        (["name=lock"], "name=lock", True),
    ],
)
def test_a_claim_waits_only_for_uncommitted_claims_that_can_take_what_it_wants(ahead, wanted, waits):
    conversation = cluster("request n0 eve:1 add name=old", "request n0 eve:2 add name=new", "settle")
    for number, name in enumerate(ahead):
        conversation.do(f"request n0 bob{number}:1 claim holder=bob lease_ms=1000 {name}")
    conversation.do(f"request n0 ann:1 claim holder=ann lease_ms=1000 wait_ms=5000 {wanted}")
    assert bool(conversation.members["n0"].core.waiting) == waits
    assert any("ann:1 claim_ok" in line for line in conversation.do("settle")) != waits


def test_the_first_lock_does_not_wait_for_a_task_of_its_name():
    conversation = cluster(
        "request n0 eve:1 add name=docs", "request n0 eve:2 claim holder=eve lease_ms=9000", "settle"
    )
    conversation.do("request n0 ann:1 lock name=docs holder=ann lease_ms=1000 wait_ms=5000")
    assert any("ann:1 lock_ok" in line for line in conversation.do("settle"))
