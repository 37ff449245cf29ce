"""Snapshots that are due because of the history's size, also beside members of an earlier release."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nodes.bft.messages import PROPOSAL, Proposal, Statement, Status, size_of, value_of
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, write

SIZE, LIMIT = 1000, 5000


def overwrite(chain, times):
    for _ in range(times):
        number = max(chain.heights().values())
        chain.ask("c", number, write(str(number).ljust(SIZE)))
        for timer in ("status", "propose", "prevote", "precommit"):
            chain.pass_time(timer)


def ledger(chain, name="n0"):
    return chain.members[name].core.ledger


def history_bytes(chain):
    return sum(size_of(decided.batch) for decided in ledger(chain).decisions)


def states(chain):
    return {(one.height, one.digest, one.state()) for one in (ledger(chain, name) for name in chain.names)}


def with_old_member(**config):
    """Return a chain on which n3 reports no version, as members of 0.5.0 do."""

    def downgraded(src, dst, message):
        if is_new := src == "n3" and isinstance(message, Status) and message.version:
            chain.wire.append((src, dst, replace(message, version=0)))
        return is_new

    chain = Chain(**config)
    chain.lost = downgraded
    chain.start("n3")
    chain.settle()
    return chain


def test_memory_and_log_hold_a_limited_number_of_bytes():
    chain = Chain(snapshot_bytes=LIMIT)
    for _ in range(30):
        overwrite(chain, 1)
        assert history_bytes(chain) < 3 * LIMIT
        assert len(repr(chain.disks["n0"])) < 6 * LIMIT
    assert ledger(chain).height == 30
    assert {decided.round for decided in ledger(chain).decisions} == {0}


def test_members_that_restart_or_fetch_a_snapshot_agree_with_the_others_at_every_height():
    chain = Chain(snapshot_bytes=LIMIT)
    chain.away = {"n3"}
    overwrite(chain, 25)
    chain.away = set()
    for _ in range(10):
        overwrite(chain, 1)
        chain.start("n1")
    assert chain.told("n3", "restored")
    assert len(states(chain)) == 1
    applied = {(told["index"], told["state"]) for name in chain.names for told in chain.told(name, "apply")}
    assert len(applied) == ledger(chain).height


def test_a_large_state_is_not_written_for_a_little_history():
    chain = Chain(snapshot_bytes=LIMIT)
    chain.ask("other", 1, write("v" * 40 * SIZE, "large"))
    overwrite(chain, 15)
    assert len(ledger(chain).certified) == 1


def test_beside_an_old_member_snapshots_keep_their_heights_and_digests():
    chain, before = with_old_member(snapshot_bytes=LIMIT, snapshot_heights=12), Chain(snapshot_heights=12)
    overwrite(chain, 30)
    overwrite(before, 30)
    assert states(chain) == states(before)
    assert ledger(chain).certified == ledger(before).certified


def test_a_member_that_claims_to_be_old_cannot_prevent_snapshots(monkeypatch):
    monkeypatch.setattr("nodes.bft.core.HELD_BYTES", 2 * LIMIT)
    chain = with_old_member(snapshot_bytes=LIMIT)
    overwrite(chain, 40)
    assert history_bytes(chain) < 5 * LIMIT


def test_members_that_restart_while_a_peer_is_down_learn_from_the_others_that_it_was_upgraded():
    chain = Chain(snapshot_bytes=LIMIT)
    chain.away = {"n3"}
    for name in ("n0", "n1", "n2"):
        chain.start(name)
        chain.pass_time("status")
        chain.pass_time("status")
    overwrite(chain, 40)
    assert ledger(chain).height > 20
    assert history_bytes(chain) < 4 * LIMIT


@pytest.mark.parametrize(("is_old_heard", "claimants"), [(False, ["n1"]), (True, ["n1", "n2"])])
def test_one_peers_word_that_all_are_upgraded_is_too_little_and_an_old_members_own_counts(
    is_old_heard, claimants
):
    chain = with_old_member(snapshot_bytes=LIMIT)
    overwrite(chain, 8)
    chain.away = set() if is_old_heard else {"n3"}
    chain.start("n0")
    chain.pass_time("status")
    for name in claimants:
        chain.give("n0", Receive(name, Status(9, 0, -1, version=1, all_upgraded=True)))
    assert ledger(chain).is_overgrown
    assert not chain.members["n0"].core._certifies_early()


@pytest.mark.parametrize("why", ["not due", "old member"])
def test_an_early_snapshot_gets_no_vote_before_its_time_but_a_quorums_decision_is_followed(why):
    chain = with_old_member(snapshot_bytes=LIMIT) if why == "old member" else Chain()
    overwrite(chain, 8)
    state = ledger(chain).present().digest
    said = Statement("n1", PROPOSAL, 9, 0, value_of((), state))
    chain.said.clear()
    chain.give("n0", Receive("n1", Proposal(chain.members["n1"]._sign_statement(said), (), state)))
    assert {m.value for _, _, m in chain.said if isinstance(m, Statement)} == {None}
    chain.give("n0", Receive("n1", chain.decision((), state)))
    assert (ledger(chain).height, ledger(chain).certified[-1].height) == (9, 8)
