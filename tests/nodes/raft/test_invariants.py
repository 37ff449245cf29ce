"""Each invariant of Raft's state rejects a core that breaks it. test_short_runs.py shows that Raft keeps them."""

from __future__ import annotations

from contextlib import nullcontext, suppress

import pytest
from msgspec.structs import replace

from fleet.bugs import ForgetsClaims, with_claims
from fleet.claims import Claims
from fleet.member import Member
from harness.errors import UsageError
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.description import builder
from nodes.kernel import Receive, Reply, Request, Send, Start, Trace
from nodes.raft import bugs
from nodes.raft.core import Raft, RaftConfig
from nodes.raft.invariants import ViolationError
from nodes.raft.messages import Forwarded, RequestPreVote, SnapshotArrived, Vote
from nodes.sessions import Sessions
from nodes.systems import SYSTEMS
from tests.nodes.raft.paper.members import Checked
from tests.sample_size import seeds, sized

SEEDS_MAX = 100
SESSION_MS = 1000


class KeepsItsTerm(Raft):
    def _on_heartbeat(self, src, m):
        if m.term <= self.term:
            super()._on_heartbeat(src, m)

    def _on_request_vote(self, src, m):
        if self.id != "n0":
            super()._on_request_vote(src, m)


class IgnoresStaleCandidates(Raft):
    def _on_request_vote(self, src, m):
        if m.term > self.term:
            super()._on_request_vote(src, m)


class ForgetsItsVote(Raft):
    def _accept_leader(self, leader, term):
        super()._accept_leader(leader, term)
        self.vote = None


class LosesItsLastEntry(Raft):
    def _on_start(self, event):
        super()._on_start(event)
        self.log.truncate(max(self.commit, self.log.last_index - 1))


class WantsALongerLog(Raft):
    def _is_up_to_date(self, last_index, last_term):
        return (last_term, last_index) > (self.log.last_term, self.log.last_index)


class CountsAllVotes(Raft):
    def _count_votes(self):
        self.votes.update(self.peers)
        super()._count_votes()


class TicksOnce(Raft):
    def _on_timer(self, name):
        if name != "heartbeat":
            super()._on_timer(name)


class AcknowledgesTooMuch(Raft):
    def _acknowledge(self, leader, index):
        super()._acknowledge(leader, index + 1)


class CommitsAllItHas(Raft):
    def _begin_round(self):
        super()._begin_round()
        self._out[-1:] = [replace(send, message=replace(send.message, commit=99)) for send in self._out[-1:]]


class RemovesAllOthers(Raft):
    def _tick(self):
        super()._tick()
        if self.peers and self._may_change_members():
            self._propose(replace(self.members, voters={self.id: ""}))


class SmallQuorum(Raft):
    def _set_members(self, members):
        super()._set_members(members)
        self.quorum -= self.term > 0


class RestoresNoSessions(Raft):
    def _restore(self, state):
        state.sessions.clear()
        super()._restore(state)


class LongLease(Raft):
    def _lease_ns(self):
        return 1.01 * super()._lease_ns()


class HearsNoLeader(Raft):
    def _hears_a_leader(self):
        return False


class YieldsToAnyCandidate(Raft):
    def _on_request_pre_vote(self, src, m):
        super()._on_request_pre_vote(src, m)
        self._reset_election_timer()


class StandsOnlyOnce(Raft):
    def _may_stand(self):
        return not self.term


class KnowsNoAddresses(Raft):
    def address(self, _name):
        return ""


class IgnoresRejections(Raft):
    def _on_appended(self, src, m):
        if m.ok or m.term > self.term:
            super()._on_appended(src, m)


class ReportsFewerChunks(Raft):
    def _on_install_snapshot(self, src, m):
        super()._on_install_snapshot(src, m)
        if type(self._out[-1].message) is SnapshotArrived:
            self._out.append(Send(src, SnapshotArrived(m.term, m.piece.index, 1)))


class TrustsEveryPeer(Raft):
    def _can_take_over(self, _peer):
        return True


class NeverUpgrades(Raft):
    def _upgrade_protocol(self, version):
        pass


class NeverCompacts(Raft):
    def _compact(self):
        pass


class StoresNoVoters(Raft):
    def _members_at(self, _index):
        return replace(self.members, voters={})


class FastTime(Raft):
    def _cluster_ms(self):
        return 2 * super()._cluster_ms()


class ForwardsWithoutTime(Raft):
    def _forward(self, client, msg_id, body):
        self.leader_ms = 0
        super()._forward(client, msg_id, body)


class AcceptsOldCopies(Raft):
    def _on_forward(self, src, m):
        self._on_request(m.client, m.client_msg_id, m.body, src)


class FailsDefinitely(Raft):
    def _answer(self, client, msg_id, reply, origin):
        super()._answer(client, msg_id, reply | {"code": 11} if reply.get("code") == 0 else reply, origin)


class AnswersTheFirstCopy(Raft):
    def _await_commit(self, client, msg_id, origin):
        pass


class UnindexedLeases(Claims):
    def _extend(self, leases, name, claim, lease_ms):
        leases[name] = replace(claim, until=self.now + lease_ms)
        return leases[name].until


NeverExpires = with_claims(UnindexedLeases)


FIRST = {
    KeepsItsTerm: 11,
    ReportsFewerChunks: 27,
    TrustsEveryPeer: 15,
    AcceptsOldCopies: 82,
    AnswersTheFirstCopy: 28,
}


@pytest.mark.parametrize(
    ("invariant", "core"),
    [
        ("TermAdopted", KeepsItsTerm),
        ("StaleRejected", IgnoresStaleCandidates),
        ("VoteKept", ForgetsItsVote),
        ("LogKept", LosesItsLastEntry),
        ("VoteDeserved", WantsALongerLog),
        ("VotesGiven", CountsAllVotes),
        ("TimerRuns", TicksOnce),
        ("DurableFirst", bugs.AcknowledgesBeforeSync),
        ("MatchIsTrue", AcknowledgesTooMuch),
        ("CommitIsMatched", CommitsAllItHas),
        ("LatestMembers", SmallQuorum),
        ("OneChange", RemovesAllOthers),
        ("SameState", RestoresNoSessions),
        ("SessionKept", ForgetsClaims),
        ("ReadConfirmed", bugs.EarlierRound),
        ("LeaseGranted", LongLease),
        ("LeaseRespected", HearsNoLeader),
        ("TimerRuns", YieldsToAnyCandidate),
        ("TimerRuns", StandsOnlyOnce),
        ("Reachable", KnowsNoAddresses),
        ("RepairAdvances", IgnoresRejections),
        ("RepairAdvances", ReportsFewerChunks),
        ("QuorumKept", TrustsEveryPeer),
        ("VersionAgreed", NeverUpgrades),
        ("LogBounded", NeverCompacts),
        ("LatestMembers", StoresNoVoters),
        ("TimeFlows", FastTime),
        ("CopiesExpire", ForwardsWithoutTime),
        ("CopiesExpire", AcceptsOldCopies),
        ("RefusalIsFinal", FailsDefinitely),
        ("RoutesAnswered", AnswersTheFirstCopy),
        ("BoardConsistent", NeverExpires),
    ],
)
def test_a_core_that_breaks_an_invariant_is_caught_by_it(monkeypatch, invariant, core):
    system = SYSTEMS["fleet" if issubclass(core, Member) else "raft"]
    monkeypatch.setattr(core, "__module__", "nodes.raft.bugs")  # so that choices of the design apply too
    build = builder("broken", core, RaftConfig, {})
    monkeypatch.setitem(SYSTEMS, "broken", replace(system, name="broken", build=build))
    space, failed = search_space(RunSpec(system="broken")), set()

    def observe(_index, _time, _node, kind, data):
        if kind == "invariant":
            failed.add(data["why"].partition(":")[0])

    for seed in seeds(SEEDS_MAX, FIRST.get(core, 0)):
        with suppress(UsageError):  # a broken cluster may not even serve the workload's setup
            Recording(make_plan(short_run(space, seed)), None).make(None, observe)
        if invariant in failed:
            return
    pytest.fail(f"only {sorted(failed)} failed")


class StepsBackOneEntry(Raft):
    def _retry_after(self, m):
        return max(super()._retry_after(m), m.rejected - 1)


def test_a_leader_need_not_follow_the_hint_in_a_rejection(monkeypatch):
    build = builder("patient", StepsBackOneEntry, RaftConfig, {})
    monkeypatch.setitem(SYSTEMS, "patient", replace(SYSTEMS["raft"], name="patient", build=build))
    space, failed = search_space(RunSpec(system="patient")), []

    def observe(_index, _time, _node, kind, data):
        if kind == "invariant":
            failed.append(data["why"])

    for seed in range(sized(5, 20)):
        Recording(make_plan(short_run(space, seed)), None).make(None, observe)
    assert failed == []


def sessions_after_one_commit(apart_ms):
    """Commit the writes of two clients, made ``apart_ms`` apart, in one step. Return who still has a session."""
    cluster = Checked(1, session_ms=SESSION_MS).boot()
    cluster.script(
        "request n0 c1:1 write key=x value=1",
        f"pass {apart_ms}",
        "request n0 c2:1 write key=x value=2",
        "stored n0",
    )
    assert cluster.answers("c1") == cluster.answers("c2") == ["write_ok"]
    return list(cluster.core("n0").sessions)


def test_a_session_may_expire_in_the_step_that_responds():
    assert sessions_after_one_commit(SESSION_MS + 1) == ["c2"]


def test_a_session_may_not_expire_a_millisecond_early(monkeypatch):
    assert sessions_after_one_commit(SESSION_MS) == ["c1", "c2"]
    monkeypatch.setattr(Sessions, "_has_expired", lambda self, name: self.now - self[name][2] >= SESSION_MS)
    with pytest.raises(ViolationError, match=r"SessionKept: n0 .*c1:1 without"):
        sessions_after_one_commit(SESSION_MS)


def test_a_write_that_was_never_appended_is_not_excused_by_an_expired_session():
    cluster = Checked(1, session_ms=SESSION_MS).boot()
    cluster.script(f"pass {2 * SESSION_MS}", "request n0 c1:1 write key=x value=1", "stored n0")
    request = Request("c2", 1, {"type": "write", "key": "x", "value": 2})
    with pytest.raises(ViolationError, match=r"SessionKept: n0 .*c2:1 without"):
        cluster.check("n0", cluster.core("n0"), request, [Reply("c2", 1, {"type": "write_ok"})], cluster.now)


def test_a_session_may_expire_when_a_new_leader_catches_up_with_the_commit_index():
    cluster = Checked(3, session_ms=SESSION_MS).boot()
    cluster.script("request n0 c1:1 write key=x value=1", f"pass {SESSION_MS + 100}")
    cluster.script(
        "request n0 c2:1 write key=x value=2", "stored n0", "deliver n0>*", "stored n1", "stored n2"
    )
    cluster.script("deliver *>n0", "drop n0>*", "kill n0")
    assert cluster.answers("c1") == ["write_ok"]
    cluster.script("timer n1 election", "deliver n1>n2", "deliver n2>n1", "stored n1", "deliver n1>n2")
    cluster.script("stored n2", "deliver n2>n1", "request n1 c1:1 write key=x value=1", "settle n1 n2")
    assert cluster.answers("c1") == ["write_ok", "write_ok"]


def test_a_stale_message_may_be_traced_but_not_answered():
    cluster = Checked(3).boot()
    core, stale = cluster.core("n0"), Receive("n1", Vote(0, granted=True))
    cluster.check("n0", core, stale, [Trace("ignored", {})], cluster.now)
    with pytest.raises(ViolationError, match="StaleRejected"):
        cluster.check("n0", core, stale, [Send("n1", Forwarded("c1", 1, {}))], cluster.now)


class Addressed(Checked):
    """Three founders and the spare n3, whose hosts have the addresses of the nodes in ``book``."""

    def __init__(self, book):
        self.book = {name: f"{name}:1" for name in book}
        super().__init__(3)
        self.boot().do("spare n3")

    def feed(self, member, event):
        super().feed(member, Start(event.recovered, None, self.book) if type(event) is Start else event)


@pytest.mark.parametrize(
    ("book", "responder", "is_removed", "is_reachable"),
    [
        pytest.param(("n0", "n1", "n2"), "n0", True, True, id="a removed founder"),
        pytest.param(("n0", "n1", "n2"), "n0", False, False, id="still a member"),
        pytest.param(("n0", "n1"), "n0", True, False, id="unknown to the host"),
        pytest.param(("n0", "n1", "n2"), "n3", True, False, id="responder joined later"),
    ],
)
def test_only_a_founder_may_leave_the_address_of_a_removed_node_to_its_host(
    monkeypatch, book, responder, is_removed, is_reachable
):
    cluster = Addressed(book)
    cluster.do("kill n2")
    if is_removed:
        cluster.script("request n0 c1:1 replace_member member=n2 by=n3 address=n3:1")
        cluster.run(500)
        assert cluster.answers("c1") == ["replace_member_ok"]
    monkeypatch.setattr(Raft, "address", KnowsNoAddresses.address)
    with (
        nullcontext() if is_reachable else pytest.raises(ViolationError, match=f"Reachable: {responder} .*n2")
    ):
        cluster.feed(cluster.members[responder], Receive("n2", RequestPreVote(9, 0, 0)))
