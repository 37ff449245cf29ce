"""The step invariants accept correct nodes, and reject a wrong step although the other nodes would mask it."""

from __future__ import annotations

from contextlib import nullcontext
from copy import deepcopy
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from nodes.bft import rules
from nodes.bft.allowance import Allowance
from nodes.bft.config import BftConfig
from nodes.bft.core import RECEIVERS, Tendermint
from nodes.bft.invariants import Execution, Timeouts, Voting
from nodes.bft.ledger import Ledger
from nodes.bft.member import Member
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Chunk,
    ChunkRequest,
    Command,
    Proposal,
    Statement,
    Status,
    value_of,
)
from nodes.bft.rules import MS, PROPOSE, RULES, Rules
from nodes.bft.state_sync import StateSync
from nodes.bft.system import sign
from nodes.kernel import Persist, Receive, Send, SetTimer, Start, Timer, Trace
from tests.nodes.bft.chain import NOW, Chain, nothing, write
from tests.nodes.bft.checked import checked_chain, grow, lagging


def scenario():
    chain = checked_chain(snapshot_heights=2)
    for number in range(1, 4):
        assert len(chain.ask("c", number, write(number))) == 4
    chain.start("n0")
    for _ in range(2):
        chain.give("n0", Receive("n1", Status(3, 0, -1)))


def test_correct_nodes_pass():
    scenario()


def unsynced(self, message, _after=None, broadcast=Rules._broadcast):
    broadcast(self, message)


@pytest.mark.parametrize(
    ("owner", "name", "broken", "why"),
    [
        (Rules, "_broadcast", unsynced, "before logging it durably"),
        (Rules, "_quorum", lambda _: 2, "had a quorum"),
        (rules, "PRECOMMIT", "prevote", "needed precommits"),
        (
            Ledger,
            "_execute",
            lambda ledger, command, execute=Ledger._execute: execute(ledger, command) | {"id": id(ledger)},
            "an earlier response",
        ),
        (Allowance, "spend", lambda *_: True, "twice in one tick"),
    ],
)
def test_a_broken_rule_is_reported(monkeypatch, owner, name, broken, why):
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        scenario()


@pytest.mark.parametrize(("timer", "must_grow"), [(PROPOSE, True), ("wake", False)])
def test_only_the_timer_of_a_step_times_a_round_out(timer, must_grow):
    config, pool = BftConfig(), SimpleNamespace(oldest=lambda: ("c1", 1), bytes=0)
    core = SimpleNamespace(height=1, round=0, step=PROPOSE, speakers={"n1", "n2"}, liars_max=1)
    core.config, core.pool, core.sizes, core.ledger = config, pool, {}, SimpleNamespace(decisions=[])
    timeouts, member = Timeouts(), SimpleNamespace(core=core)
    timeouts("n0", member, Start(()), [], NOW)
    timeouts("n0", member, Timer(timer), [SetTimer(timer, 1, 1)], NOW)
    core.height, unchanged_ns = 2, config.propose_ms * MS
    effects = [Trace("decide", {"height": 1, "round": 1}), SetTimer(PROPOSE, unchanged_ns, unchanged_ns)]
    with pytest.raises(AssertionError) if must_grow else nullcontext():
        timeouts("n0", member, Receive("n1", None), effects, NOW)


def reordered_decisions():
    chain = lagging(3)
    first, *later = chain.members["n1"].core.ledger.decisions
    chain.give("n0", Receive("n1", first))
    chain.pass_time("status", "n0")
    for peer in ("n1", "n2"):
        chain.give("n0", Receive(peer, Status(4, 0, -1)))
    for decided in reversed(later):
        chain.give("n0", Receive("n1", decided))


def download():
    chain = lagging(5, snapshot_heights=1)
    chain.lost = nothing
    chain.pass_time("status", "n0")
    assert chain.told("n0", "restored")


def stalled_download():
    chain = lagging(3, snapshot_heights=1)
    chain.give("n0", Receive("n1", chain.members["n1"].core.ledger.offer()))
    chain.pass_time("status", "n0")


def download_with_chunks(heights_ago=0, numbers_on=0):
    """Give n0 a chunk from each peer during a download. By default, these are the chunks that it requested."""
    chain = lagging(3, snapshot_heights=1, chunk_chars=16)
    ledger = chain.members["n1"].core.ledger
    effects = chain.members["n0"].handle(Receive("n1", ledger.offer()), NOW)
    requested = {effect.to: effect.message for effect in effects if type(effect) is Send}
    assert len(requested) == 3
    for peer, request in requested.items():
        height, number = request.height - heights_ago, request.number + numbers_on
        chain.give("n0", Receive(peer, Chunk(height, number, ledger.chunk(height, number) or "")))
    chain.pass_time("status", "n0")


@pytest.mark.parametrize("late", [{"heights_ago": 1}, {"numbers_on": 1}])
def test_a_late_chunk_does_not_count_as_the_response_to_a_newer_request(late):
    download_with_chunks(**late)


def overtaken_download():
    chain = lagging(3, snapshot_heights=1)
    ledger = chain.members["n1"].core.ledger
    for message in (ledger.offer(), *ledger.decisions):
        chain.give("n0", Receive("n1", message))
    chain.pass_time("status", "n0")


def early_offer():
    chain = checked_chain(snapshot_heights=1)
    chain.ask("c", 1, write(1))
    chain.away.add("n0")
    chain.ask("c", 2, write(2))
    member = chain.members["n0"]
    member.handle(Receive("n1", chain.members["n1"].core.ledger.decisions[-1]), NOW)
    member.handle(Receive("n3", ChunkRequest(9, 0)), NOW)


def split_lock():
    def lost(_src, dst, message):
        return (
            dst != "n0" and isinstance(message, Statement) and (message.kind, message.by) == (PREVOTE, "n1")
        )

    chain = checked_chain(lost=lambda src, dst, m: lost(src, dst, m) or (dst == "n2" and type(m) is Proposal))
    chain.ask("c", 1, write(1))
    for timer in ("propose", PREVOTE):
        chain.pass_time(timer)


def malformed_proposal():
    chain, body = checked_chain(), {**write(1), "msg_id": 2}
    batch = (Command("c", 1, body, sign({}, "c", 1, body)["signature"]),)
    said = chain.members["n1"]._sign_statement(Statement("n1", PROPOSAL, 1, 0, value_of(batch)))
    chain.give("n0", Receive("n1", Proposal(said, batch)))
    chain.give("n0", Receive("n2", Status(1, 0, -1)))


def unheard_request():
    chain = checked_chain(
        lost=lambda src, dst, m: (type(m) is Proposal and src == "n1") or src == "n0" != dst
    )
    chain.ask("unheard", 1, write(0), "n0")
    chain.ask("c", 1, write(1))
    chain.pass_time("propose", "n2", "n3")
    for timer in ("propose", PREVOTE, PRECOMMIT):
        chain.pass_time(timer)
    assert chain.heights()["n0"] == 2
    for _ in range(70):
        chain.pass_time("status", "n0")


def ask_one(core, src, ask=Tendermint._ask):
    if not core.asked:
        ask(core, src)


def drop_early(core, reset=Rules._reset):
    core.early = {}
    reset(core)


def ask_first(sync, peers, request=StateSync._request):
    return request(sync, [peer for peer in peers if peer == "n1"])


def ask_once(sync, peers, request=StateSync._request):
    return [] if sync._chunks else request(sync, peers)


def offer_at_once(core, src):
    core._respond(src, "offer", core.ledger.offer())


def relay(core, src, _status):
    core._out += [Send(src, proposal) for proposal in core.proposals.values()]
    return False


def constant_timeouts(core, name, base_ms, time=Rules._time):
    return time(core, name, base_ms - core.round * core.config.growth_ms)


def carrying(rounds, time=Rules._time):
    def carry(core, name, base_ms):
        core.carried = rounds * (core.height - 1)
        return time(core, name, base_ms)

    return carry


@pytest.mark.parametrize(
    ("steps", "target", "broken", "why"),
    [
        (reordered_decisions, "core.Tendermint._ask", ask_one, "reported a later height"),
        (reordered_decisions, "core.Tendermint._reset", drop_early, "had received the decision"),
        (download, "ledger.Ledger.chunk", lambda *_: None, "requested chunk"),
        (stalled_download, "state_sync.StateSync._request", ask_first, "have stalled"),
        (download_with_chunks, "state_sync.StateSync._request", ask_once, "have stalled"),
        (overtaken_download, "state_sync.StateSync._stop", lambda _: None, "had already passed"),
        (early_offer, "core.Tendermint._offer", offer_at_once, "before logging it durably"),
        (split_lock, "core.RULES", [rule for rule in RULES if rule is not Rules._shares], "next proposer"),
        (malformed_proposal, "pool.is_admissible", lambda _: True, "malformed request"),
        (malformed_proposal, "core.RECEIVERS", {**RECEIVERS, Status: relay}, "hold as valid"),
        (unheard_request, "rules.Rules._time", carrying(0), "amounted to 0"),
        (unheard_request, "rules.Rules._time", carrying(2), "amounted to 2"),
        (unheard_request, "rules.Rules._time", constant_timeouts, "expected at least"),
        (unheard_request, "pool.BACKOFF_MAX", 1000, "forward its oldest"),
    ],
)
def test_a_step_that_endangers_progress_is_reported(monkeypatch, steps, target, broken, why):
    steps()
    monkeypatch.setattr(f"nodes.bft.{target}", broken)
    with pytest.raises(AssertionError, match=why):
        steps()


def test_a_node_may_ignore_the_content_of_a_decision_that_a_liar_marked_as_bare():
    chain = lagging(1)
    (decided,) = chain.members["n1"].core.ledger.decisions
    chain.give("n0", Receive("n3", replace(decided, bare=True)))
    assert chain.heights()["n0"] == 1


def missed_precommits():
    """Return a chain whose node n0 has the proposal of the first height, but not its decision."""
    chain = checked_chain(lost=lambda _src, dst, m: dst == "n0" and getattr(m, "kind", "") == PRECOMMIT)
    chain.ask("c", 1, write(1))
    return chain


@pytest.mark.parametrize(
    ("behind", "changes"),
    [
        pytest.param(lambda: lagging(1), {}, id="whole"),
        pytest.param(missed_precommits, {"bare": True, "batch": ()}, id="bare"),
        pytest.param(missed_precommits, {"bare": True}, id="marked as bare"),
    ],
)
def test_a_node_may_not_ignore_a_decision_whose_content_it_has(monkeypatch, behind, changes):
    def height_after_decision():
        chain = behind()
        (decided,) = chain.members["n1"].core.ledger.decisions
        assert chain.heights()["n0"] == 1
        chain.give("n0", Receive("n3", replace(decided, **changes)))
        return chain.heights()["n0"]

    assert height_after_decision() == 2
    monkeypatch.setitem(RECEIVERS, Certificate, lambda *_: False)
    with pytest.raises(AssertionError, match="had received the decision"):
        height_after_decision()


def test_a_node_may_ignore_a_bare_decision_with_forged_votes():
    chain = missed_precommits()
    (decided,) = chain.members["n1"].core.ledger.decisions
    forged = dict.fromkeys(decided.signatures, "5" * 128)
    chain.give("n0", Receive("n3", replace(decided, bare=True, signatures=forged)))
    assert chain.heights()["n0"] == 1


def test_honest_nodes_are_still_checked_after_another_became_byzantine(monkeypatch):
    checked = []
    monkeypatch.setattr(Voting, "__call__", lambda _self, node, *_: checked.append(node))
    spec = RunSpec(system="bft", nodes=4, seed=1, nemesis=["byzantine:improvise"], time_limit=2, rate=10)
    Recording(make_plan(spec), None).make(None)
    assert len(set(checked)) == 4
    assert len(set(checked[-40:])) == 3


def test_the_invariants_work_without_hosts_as_inside_another_invariant(monkeypatch, tmp_path):
    monkeypatch.setattr("harness.sim.invariants.WatchesHosts", type("Nothing", (), {}))
    spec = RunSpec(system="bft", nodes=4, seed=1, time_limit=1, rate=20)
    assert execute(make_plan(spec), tmp_path, report=False).verdict == "valid"


def test_a_vote_for_a_snapshot_in_the_step_that_takes_it_is_accepted():
    execution = Execution()

    class Checked(Member):
        def handle(self, event, now):
            effects = super().handle(event, now)
            if self._id == "n0":  # as if the others were Byzantine, or slower
                execution(self._id, self, event, effects, now)
            return effects

    chain = Chain(member=Checked, snapshot_heights=2)
    chain.ask("c", 1, write(1))
    late = []
    chain.lost = lambda src, dst, message: dst == "n0" and not late.append((src, message))
    for number in (2, 3):
        chain.ask("c", number, write(number))
    for src, message in reversed(late):
        chain.give("n0", Receive(src, message))
    assert chain.members["n0"].core.ledger.height == 3


def test_a_download_has_the_same_writes_whether_nodes_share_messages_or_get_copies():
    """In simulation, the proof of an offer and the decision that follows it are one object."""

    def writes(passed):
        made = []

        class Recorded(Member):
            def handle(self, event, now):
                effects = super().handle(passed(event), now)
                made.extend(effect for effect in effects if type(effect) is Persist)
                return effects

        chain = Chain(member=Recorded, lost=lambda _src, dst, _: dst == "n0", snapshot_heights=1)
        grow(chain, 5)
        chain.lost = nothing
        chain.pass_time("status", "n0")
        assert chain.told("n0", "restored")
        assert chain.told("n0", "decide")
        return made

    assert writes(lambda event: event) == writes(deepcopy)
