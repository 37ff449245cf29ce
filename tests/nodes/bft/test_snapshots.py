"""Members of Tendermint keep the last two snapshots and what follows; who was away for longer takes a state over."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.planning.random_streams import Streams
from nodes.bft import state_sync
from nodes.bft.lies import FALSE_STATE
from nodes.bft.messages import (
    PROPOSAL,
    BftRecord,
    Checkpoint,
    Chunk,
    ChunkRequest,
    Offer,
    Proposal,
    Statement,
    value_of,
)
from nodes.bft.system import sign
from nodes.files import RealFiles
from nodes.kernel import Receive, Request
from nodes.wal import Wal
from tests.nodes.bft.chain import Chain, write
from tests.sample_size import sized

EARLIER = Path(__file__).parents[1] / "earlier"
OK = {"type": "write_ok"}
EVERY = 5
CHANGES = (
    write(1, 1),
    {"type": "add", "element": 1},
    {"type": "add", "element": 2},
    {"type": "txn", "txn": [["append", "log", 1], ["r", 1, None]]},
    {"type": "remove", "element": 1},
    write(2, 2),
    {"type": "delete", "key": 1},
    {"type": "send", "key": "k", "msg": 1},
    {"type": "add", "delta": 1},
    {"type": "remove", "element": 2},
    {"type": "delete", "key": 2},
)


def grown(heights, away=(), **config):
    """Return a chain after that many more heights, each with a request."""
    chain = Chain(snapshot_heights=EVERY, **config)
    chain.away = set(away)
    grow(chain, heights)
    return chain


def grow(chain, heights):
    first = max(chain.heights().values())
    for number in range(first, first + heights):
        chain.ask(f"c{number % 7}", number, CHANGES[number % len(CHANGES)])
        for timer in ("status", "propose", "prevote", "precommit"):
            chain.pass_time(timer)


def states(chain):
    ledgers = [member.core.ledger for member in chain.members.values()]
    return {ledger.state() for ledger in ledgers}


def test_memory_and_log_stay_as_large_as_they_are():
    chain = grown(4 * EVERY)
    sizes = []
    for _ in range(4):
        grow(chain, 2 * EVERY)
        cores = [member.core for member in chain.members.values()]
        assert {core.height for core in cores} == {max(chain.heights().values())}
        sizes += [len(core.ledger.decisions) for core in cores]
        sizes += [len(disk) / 3 for disk in chain.disks.values()]
        assert all(len(core.ledger.certified) == 2 for core in cores)
    assert max(sizes) <= 3 * (EVERY + 1)


def test_a_member_restarts_from_its_snapshot_and_certifies_the_next_one_with_the_others():
    chain = grown(3 * EVERY)
    for name in chain.names:
        assert isinstance(chain.disks[name][0], Checkpoint)
        chain.start(name)
        chain.settle()
    assert len(states(chain)) == 1
    before = chain.members["n0"].core.ledger.certified[-1].height
    grow(chain, 2 * EVERY)
    (certified,) = {member.core.ledger.certified[-1].height for member in chain.members.values()}
    assert certified > before
    assert chain.ask("c9", 1, {"type": "read", "key": 1})["n2"]["type"] == "read_ok"


@pytest.mark.parametrize("chunk", [1 << 20, 50])
def test_who_was_away_for_long_takes_a_state_over_and_goes_on(chunk):
    chain = grown(6 * EVERY, away={"n3"}, chunk_chars=chunk)
    chain.away = set()
    chain.ask("c1", 1, write(0), "n3")  # overtaken long ago
    for _ in range(3):
        chain.pass_time("status")
    (restored,) = chain.told("n3", "restored")
    assert restored["height"] > 3 * EVERY
    assert len(set(chain.heights().values())) == len(states(chain)) == 1
    assert chain.replies["c1", 1]["n3"] == chain.ask("c1", 1, write(0), "n0")["n0"]
    chain.start("n3")
    chain.settle()
    chain.away = {"n0"}
    grow(chain, 2 * EVERY)
    assert len(states(chain)) == 2, "n0's is old"
    last = chain.replies["c1", max(n for c, n in chain.replies if c == "c1")]
    assert last["n3"] == last["n1"]


def test_what_was_removed_in_an_absence_is_gone_from_the_state_that_is_taken_over():
    chain = grown(1)
    chain.ask("c7", 1, {"type": "add", "element": "old"})
    chain.ask("c7", 2, write(1, "old"))
    chain.away = {"n3"}
    chain.ask("c7", 3, {"type": "remove", "element": "old"})
    chain.ask("c7", 4, {"type": "delete", "key": "old"})
    grow(chain, 6 * EVERY)
    chain.away = set()
    for _ in range(3):
        chain.pass_time("status")
    assert chain.told("n3", "restored")
    assert len(states(chain)) == 1


@pytest.mark.parametrize("lie", [{"text": FALSE_STATE}, {"number": 7}])
def test_who_gives_a_false_state_or_none_is_passed_over(lie):
    chain = grown(6 * EVERY, away={"n3"})
    chain.away = set()
    honest = chain.give

    def give(name, event):
        if isinstance(event, Receive) and event.src == "n0" and isinstance(event.message, Chunk):
            event = replace(event, message=replace(event.message, **lie))
        honest(name, event)

    chain.give = give
    chain.lost = lambda src, _, m: isinstance(m, Offer) and src != "n0"  # so that n0 is asked first
    for _ in range(6):
        chain.pass_time("status")
    assert len(chain.told("n3", "restored")) == len(states(chain)) == 1
    assert len(chain.told("n3", "false_state")) == ("text" in lie)


@pytest.mark.splitbrain(seeds=sized(1, 20))
def test_members_that_come_and_go_end_in_one_state(seed):
    """One is away at a time, for a few heights or many, and any may die. n0's snapshots are false."""
    draw = Streams(seed).stream("absences")

    def falsified(src, dst, m):
        if src == "n0" and isinstance(m, Chunk) and m.text != FALSE_STATE:
            chain.wire.append((src, dst, replace(m, text=FALSE_STATE)))
            return True
        return False

    chain = Chain(lost=falsified, snapshot_heights=1 + draw.below(3))
    for _ in range(12):
        chain.away = {chain.names[draw.below(4)]}
        grow(chain, 1 + draw.below(25))
        if draw.chance(500_000):
            chain.start(chain.names[draw.below(4)])
            chain.settle()
    chain.away = set()
    for timer in ("status", "propose", "prevote", "precommit") * 10:
        chain.pass_time(timer)
    assert len(set(chain.heights().values())) == len(states(chain)) == 1
    assert sum(len(chain.told(name, "restored")) for name in chain.names)
    for name in chain.names:
        told = [data["index"] for data in chain.told(name, "apply")]
        assert told == sorted(told)


def test_a_state_without_its_quorum_is_refused():
    chain = grown(6 * EVERY, away={"n3"})
    offer = chain.members["n0"].core.ledger.offer()
    signatures = dict(list(offer.proof.signatures.items())[:2])
    for false in (
        replace(offer, height=offer.height + 1),
        replace(offer, chunks=(state_sync.chunk_digest(FALSE_STATE),)),
        replace(offer, proof=replace(offer.proof, signatures=signatures)),
        replace(offer, proof=replace(offer.proof, signatures=dict.fromkeys(chain.names, "5" * 128))),
        replace(offer, proof=replace(offer.proof, state="5" * 64)),
    ):
        said = len(chain.said)
        chain.give("n3", Receive("n0", false))
        assert len(chain.said) == said
    chain.give("n3", Receive("n0", offer))
    assert len(chain.said) == said + 1


@pytest.mark.parametrize("certified", [False, True])
def test_a_proposal_of_a_false_state_or_of_one_that_is_certified_gets_no_vote(certified):
    """A second certificate of a snapshot would let members disagree on when the next one is due."""
    chain = grown(EVERY + certified)
    height, ledger_ = chain.heights()["n0"], chain.members["n0"].core.ledger
    assert bool(ledger_.uncertified()) != certified
    state = ledger_.certified[-1].proof.state if certified else "5" * 64
    by = chain.names[height % 4]
    said = Statement(by, PROPOSAL, height, 0, value_of((), state))
    proposal = Proposal(chain.members[by]._sign_statement(said), (), state)
    other = next(name for name in chain.names if name != by)
    before = len(chain.said)
    chain.give(other, Receive(by, proposal))
    votes = [m.value for _, _, m in chain.said[before:] if isinstance(m, Statement)]
    assert votes
    assert not any(votes)


def test_members_that_disagree_on_the_state_go_on():
    """Half of them compute another state. Every other round proposes no digest."""
    chain = grown(EVERY)
    for name in ("n0", "n1"):
        ledger_ = chain.members[name].core.ledger
        ledger_.pending = replace(ledger_.pending, digest="5" * 64)
    height = chain.heights()["n0"]
    chain.give("n0", Request("c9", 1, sign({}, "c9", 1, write(1))))
    chain.ask("c9", 1, write(1))
    for timer in ("propose", "prevote", "precommit") * 4:
        chain.pass_time(timer)
    assert set(chain.heights().values()) == {height + 1}


@pytest.mark.parametrize("every", [1, 500])
def test_a_chain_of_the_first_release_goes_on_and_is_pruned(tmp_path, every):
    """Its members had decided two heights, were locked in the third, and kept the whole chain."""
    chain = Chain(snapshot_heights=every)
    for name in chain.names:
        (tmp_path / name).mkdir()
        (tmp_path / name / "wal").write_bytes((EARLIER / f"bft-{name}.wal").read_bytes())
        chain.disks[name] = Wal(RealFiles(tmp_path / name), BftRecord).recover()
        chain.traces[name] = []
    for name in chain.names:
        chain.start(name)
    assert chain.heights() == dict.fromkeys(chain.names, 3)
    chain.settle()
    for timer in ("status", "status"):
        chain.pass_time(timer)
    (read,) = {str(answer) for answer in chain.ask("c3", 1, {"type": "read", "key": 7}).values()}
    assert read == str({"type": "read_ok", "value": [3, {"a": None}]})
    assert chain.ask("c1", 2, write(2)) == dict.fromkeys(chain.names, OK), "it is remembered"
    grow(chain, 10)
    kept = {len(member.core.ledger.decisions) for member in chain.members.values()}
    assert (max(kept) < 6) == (every == 1)


def tear_the_fetched_snapshot(chain, name, before):
    """Restart a node from the log that it had ``before`` it fetched a snapshot, and what it logged after that."""
    assert isinstance(chain.disks[name][0], Checkpoint)
    chain.disks[name] = [*before, *chain.disks[name][1:]]
    chain.start(name)


def test_decisions_after_a_snapshot_that_a_power_loss_tore_are_not_executed():
    chain = grown(3)
    before, state = list(chain.disks["n3"]), chain.members["n3"].core.ledger.state()
    chain.away = {"n3"}
    grow(chain, 5 * EVERY - 1)
    chain.away = set()
    for _ in range(3):
        chain.pass_time("status")
    assert len(chain.disks["n3"]) > 1, "it has decisions after the snapshot"
    tear_the_fetched_snapshot(chain, "n3", before)
    assert (chain.heights()["n3"], chain.members["n3"].core.ledger.state()) == (4, state)
    for _ in range(3):
        chain.pass_time("status")
    chain.start("n3")
    assert len(set(chain.heights().values())) == len(states(chain)) == 1


@pytest.mark.parametrize("restarts", [False, True])
def test_votes_after_a_lost_snapshot_still_bind_the_node(restarts):
    chain = grown(3)
    before = list(chain.disks["n3"])
    chain.away = {"n3"}
    grow(chain, 5 * EVERY - 1)
    chain.away = set()
    for _ in range(3):
        chain.pass_time("status")
    height = chain.heights()["n3"]
    chain.lost = lambda _, __, m: isinstance(m, Statement)
    chain.ask("c9", 1, write(1))
    tear_the_fetched_snapshot(chain, "n3", before)
    chain.lost = lambda _, __, m: isinstance(m, Statement | Proposal)
    for _ in range(3):
        chain.pass_time("status")
    if restarts:
        chain.start("n3")
    assert chain.heights()["n3"] == height
    chain.ask("c9", 2, write(2), "n3")
    chain.pass_time("propose", "n3")
    votes = {m for src, _, m in chain.said if src == "n3" and isinstance(m, Statement) and m.height == height}
    assert [(vote.kind, vote.value is not None) for vote in votes] == [("prevote", True)]


@pytest.mark.parametrize("late_rounds", [1, 2])
def test_snapshots_are_certified_although_the_first_rounds_always_time_out(late_rounds):
    chain = Chain(
        lost=lambda _, __, m: isinstance(m, Proposal) and m.statement.round < late_rounds, snapshot_heights=2
    )
    for number in range(12):
        chain.ask("c1", number, write(number))
        for timer in ("propose", "prevote", "precommit") * late_rounds:
            chain.pass_time(timer)
    for member in chain.members.values():
        assert member.core.ledger.height == 12
        assert {decided.round for decided in member.core.ledger.decisions} == {late_rounds}
        assert len(member.core.ledger.decisions) <= 8


@pytest.mark.parametrize("ticks", [3, 20])
def test_a_snapshot_arrives_although_each_chunk_takes_longer_than_the_timeout(ticks):
    chain = grown(3 * EVERY + 2, away={"n3"}, chunk_chars=100)
    chunks = len(chain.members["n0"].core.ledger.offer().chunks)
    flight = {}

    def delayed(src, _, m):
        if isinstance(m, Chunk):
            flight.setdefault(now + ticks, []).append(Receive(src, m))
        return isinstance(m, Chunk)

    chain.away, chain.lost = set(), delayed
    for now in range(chunks * ticks + 3):
        for event in flight.pop(now, ()):
            chain.give("n3", event)
        chain.pass_time("status", "n3")
    assert len(chain.told("n3", "restored")) == len(states(chain)) == 1
    requests = sum(isinstance(m, ChunkRequest) for _, _, m in chain.said)
    assert requests < chunks + 3 * ticks, "the timeout of each of the three peers adapts"


def test_a_download_ends_when_decisions_have_overtaken_its_snapshot():
    chain = grown(EVERY + 2, away={"n3"})
    chain.away, chain.lost = set(), lambda _, __, m: isinstance(m, Chunk)
    chain.give("n3", Receive("n0", chain.members["n0"].core.ledger.offer()))
    for _ in range(3):
        chain.pass_time("status")
    assert len(states(chain)) == 1
    chain.said.clear()
    for _ in range(10):
        chain.pass_time("status")
    assert not any(isinstance(m, ChunkRequest) for _, _, m in chain.said)


def serve_slowly(chain, snapshots):
    """Cut n0 off from n3. Return a function by which it answers n3's last request for a chunk of ``snapshots``."""
    requests = []

    def lost(src, dst, m):
        if (src, dst) == ("n3", "n0") and isinstance(m, ChunkRequest):
            requests[:] = [m]
        return {src, dst} == {"n0", "n3"}

    def serve():
        if requests and (m := requests.pop()).height in snapshots:
            chain.give("n3", Receive("n0", Chunk(m.height, m.number, snapshots[m.height].chunks[m.number])))
            chain.settle()

    chain.away, chain.lost = set(), lost
    return serve


@pytest.mark.parametrize("stale", [False, True])
def test_a_peer_that_sends_one_chunk_per_tick_does_not_hold_up_a_download(stale):
    chain = grown(EVERY + 2, away={"n3"}, chunk_chars=10)
    source = chain.members["n0"].core.ledger
    first = source.offer(), source.certified[-1]
    grow(chain, 4 * EVERY)
    offer, snapshot = first if stale else (source.offer(), source.certified[-1])
    assert len(offer.chunks) > 20
    serve = serve_slowly(chain, {offer.height: snapshot})
    chain.give("n3", Receive("n0", offer))
    for _ in range(5):
        chain.pass_time("status")
        serve()
    assert [told["height"] for told in chain.told("n3", "restored")] == [source.offer().height]
    assert len(states(chain)) == 1


def test_after_a_download_no_snapshot_is_fetched_that_is_older_than_one_on_offer():
    chain = grown(0, away={"n3"})
    source, offers = chain.members["n0"].core.ledger, []
    for _ in range(3):
        grow(chain, 2 * (EVERY + 1))
        offers.append((source.offer(), source.certified[-1]))
    (old, snapshot), (newer, _), (newest, _) = offers
    chain.give("n3", Receive("n0", old))
    chain.give("n3", Receive("n1", newest))
    chain.give("n3", Receive("n0", Chunk(old.height, 0, snapshot.chunks[0])))
    assert chain.heights()["n3"] == old.height + 1
    chain.said.clear()
    chain.give("n3", Receive("n0", newer))
    assert {m.height for _, _, m in chain.said} == {newest.height}


def test_a_new_snapshot_does_not_restart_a_download_that_gets_on():
    chain = grown(3 * EVERY + 3, away={"n3"}, chunk_chars=50)
    source = chain.members["n0"].core.ledger
    offer = source.offer()
    grow(chain, EVERY + 1)
    assert source.offer().height > offer.height
    chain.give("n3", Receive("n0", offer))
    for name in ("n0", "n1", "n2"):
        chain.give("n3", Receive(name, source.offer()))
    chain.away = set()
    chain.settle()
    assert [told["height"] for told in chain.told("n3", "restored")] == [offer.height]
    requests = sum(isinstance(m, ChunkRequest) for _, _, m in chain.said)
    assert requests <= len(offer.chunks) + 2, "only the last chunks are requested from several peers"


@pytest.mark.splitbrain(seeds=3)
def test_reordered_decisions_need_no_tick(seed):
    chain, draw = Chain(page_heights=4), Streams(seed).stream("order")
    chain.away = {"n3"}
    grow(chain, 14)
    chain.away = set()
    chain.start("n3")
    while chain.wire:
        wave = draw.shuffle(list(chain.wire))
        chain.wire.clear()
        for src, dst, m in wave:
            chain.give(dst, Receive(src, m))
    assert chain.heights()["n3"] == 15


def test_only_a_page_of_early_decisions_is_kept_and_only_with_their_quorums():
    chain = Chain(page_heights=4)
    chain.away = {"n3"}
    grow(chain, 10)
    decisions = chain.members["n0"].core.ledger.decisions
    for decided in reversed(decisions):
        chain.give("n3", Receive("n0", replace(decided, signatures=dict([*decided.signatures.items()][:2]))))
    for decided in reversed(decisions):
        chain.give("n3", Receive("n1", decided))
    assert chain.members["n3"].core.ledger.decisions == decisions[:5]
