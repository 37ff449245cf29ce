"""Elections and removals around a node whose snapshots are damaged, with realistic link and disk latencies."""

from __future__ import annotations

import heapq
import itertools

import pytest
from msgspec.structs import replace

from nodes.host import Draws
from nodes.raft.invariants import RaftState
from nodes.raft.messages import Append, Appended, Forwarded, Heartbeat, RequestPreVote, TakeOver
from tests.nodes.raft.paper.members import Timed

SMALL = {"log_entries_max": 10, "snapshot_piece_bytes": 100}


class Net(Timed):
    """A cluster with latencies and step invariants. Nodes in ``old`` omit ``lacks_state``, as c7ec365 does."""

    def __init__(self, n, old=(), **settings):
        self.check, self.queue, self.order, self.syncing = RaftState(), [], itertools.count(), set()
        self.link, self.disk, self.lose = (lambda *_: 1), (lambda _: 1), (lambda *_: False)
        self.old = old
        super().__init__(n, **settings)

    @property
    def ms(self):
        return self.now.monotonic_ns // 10**6

    def arrive(self, src, dst, message):
        omits = src in self.old and type(message) is Appended
        super().arrive(src, dst, replace(message, lacks_state=False) if omits else message)

    def feed(self, member, event):
        effects = member.core.handle(event, self.now)
        self.check(member.name, member.core, event, effects, self.now)
        self.perform(member, effects)

    def go(self, ms, until=lambda: False):
        """Run with FIFO links of ``link`` ms and disks of ``disk`` ms. Return the ms until ``until`` held, or
        None.
        """
        start = self.ms
        while self.ms - start < ms:
            while True:
                self.lines = []
                for name, member in self.members.items():
                    while member.core and member.written and not self.disk(name):
                        self.do_stored(name)
                    if (
                        member.core
                        and member.written
                        and (key := (name, member.core, member.written[-1].token)) not in self.syncing
                    ):
                        self.syncing.add(key)
                        heapq.heappush(
                            self.queue,
                            (
                                self.ms + self.disk(name),
                                next(self.order),
                                None,
                                (member, member.core, key[2]),
                            ),
                        )
                flight, self.flight = self.flight, []
                for item in flight:
                    if not self.lose(*item):
                        heapq.heappush(
                            self.queue, (self.ms + self.link(*item[:2]), next(self.order), item, None)
                        )
                if not self.queue or self.queue[0][0] > self.ms:
                    break
                _, _, item, write = heapq.heappop(self.queue)
                if item:
                    self.arrive(*item)
                elif write[0].core is write[1] and write[0].written and write[2] > write[0].stored:
                    self.do_stored(write[0].name, str(write[2]))
            if until():
                return self.ms - start
            soon = [start + ms, *(q[0] for q in self.queue[:1])]
            soon += [-(-t // 10**6) for (name, _), t in self.due.items() if self.core(name)]
            self.advance(max(1, min(soon) - self.ms))
        return None

    def serving(self):
        """Return the leaders that are voters, have a state and have committed in their term."""
        cores = [self.core(name) for name in self.leaders()]
        return [c.id for c in cores if not c.lacks_state and c.commit >= c.term_start and c.own_vote]

    def write(self, count, *group, client="w", to="n0"):
        for _ in range(count):
            self.script(
                f"request {to} {client}:{next(self.order)} write key=k value=1", "settle " + " ".join(group)
            )


def damage(c, name):
    c.script(f"kill {name}", f"rot {name}", f"restart {name}")
    assert c.core(name).lacks_state


@pytest.mark.parametrize(
    ("old", "disk_ms"),
    [(("n1",), 1), (("n1",), 0), ((), 0)],
    ids=["release", "release-fast-disk", "fast-disk"],
)
def test_a_removed_leader_repairs_the_remaining_voter(old, disk_ms):
    c = Net(2, old=old, **SMALL).boot()
    c.write(25)
    damage(c, "n1")
    c.disk = lambda _: disk_ms
    c.do("request n0 c9:1 remove_member member=n0")
    c.go(100, lambda: c.answers("c9"))
    assert c.answers("c9") == ["remove_member_ok"]
    if not old:  # n0 steps down before the snapshot has arrived
        c.script("drop *>*", "kill n1")
        c.go(3000)
        c.do("restart n1")
    assert c.go(20_000, c.serving) is not None


def healthy_majority_and_a_damaged_node(seed):
    """n2 has all of n0's log. n1 is near n0, and has a tail of an earlier term that only a snapshot can replace."""
    c = Net(3, **SMALL).boot("n1")
    for i in range(40):
        c.do(f"request n1 lost{i}:1 write key=k value=0")
    c.script("stored n1", "drop *>*", "kill n1")
    c.elect("n0", "n0", "n2")
    c.write(25, "n0", "n2")
    c.draws = Draws(seed)
    damage(c, "n0")
    c.script("restart n1", "kill n2", "restart n2")
    c.link = lambda a, b: 3 if "n2" in (a, b) else 1
    return c


def test_a_damaged_node_does_not_delay_a_healthy_majority():
    took = []
    for seed in range(20):
        c = healthy_majority_and_a_damaged_node(seed)
        took.append(c.go(30_000, c.serving))
    assert max(took) < 700


def test_one_lost_take_over_is_repeated():
    c = Net(3, **SMALL).boot()
    c.write(25)
    c.script("request n0 c8:1 write key=last value=1", "stored n0", "drop *>*", "kill n2")
    damage(c, "n0")
    lost = []
    c.lose = lambda _, __, m: type(m) is TakeOver and not lost and not lost.append(m)
    c.go(2000, lambda: lost)
    took = c.go(5000, c.serving)
    assert took < 150


def test_a_candidate_without_pre_votes_is_given_the_log_too():
    c = Net(2, **SMALL)
    c.elect("n0")  # n0 upgrades on the first response, and n1 would learn of it from the next heartbeat
    c.write(25)
    c.script("request n0 c8:1 write key=last value=1", "stored n0", "drop *>*")
    damage(c, "n0")
    assert (c.core("n0").version, c.core("n1").version) == (1, 0)
    assert c.go(20_000, c.serving) is not None, f"n1 is in term {c.core('n1').term}"


def test_the_time_in_the_log_never_goes_back():
    c = Net(3)
    c.elect("n0")
    c.lose = lambda _, b, m: type(m) is Heartbeat and b == "n1"
    for i in range(50):
        c.do(f"request n0 w:{i} write key=k value=1")
        c.go(100)
    assert c.core("n1").version == 0
    c.script("kill n0", "kill n1", "restart n1")
    c.lose = lambda *_: False
    c.queue.clear()
    c.script("drop *>*", "kill n2", "restart n2")
    c.elect("n1")
    c.script("request n1 w:99 write key=k value=1", "settle")
    times = [e.time for e in c.core("n1").log.slice(c.core("n1").log.last_index - 2)]
    assert times[-1] >= times[0]


def test_a_leader_does_not_campaign():
    c = Net(3, log_bytes_max=100, **SMALL)
    c.elect("n1")
    c.lose = lambda _, b, m: b == "n0" and type(m) in (Heartbeat, Append)
    for i in range(25):
        c.do(f"request n1 w:{i} write key=k value=1")
        c.go(4)
    c.go(40)
    c.lose = lambda _, b, m: b == "n0" and type(m) is Heartbeat
    c.go(60)  # n0 gets a snapshot and the later entries, and still no heartbeat
    c.script("drop *>*", "request n1 x:1 write key=k value=1", "settle n0 n1", "kill n1")
    c.queue.clear()
    damage(c, "n0")
    assert c.core("n0").version == 0
    c.go(1000, lambda: c.leaders() == ["n0"])
    term, log = c.core("n0").term, c.core("n2").log
    c.queue.clear()  # its first Append and heartbeat are lost, and a late copy of n2's request arrives
    c.arrive("n2", "n0", RequestPreVote(term, log.last_index, log.last_term))
    assert (c.core("n0").role, c.core("n0").pre_votes) == ("leader", None)


def test_the_invariants_let_a_leader_continue_a_membership_change_after_a_stale_message():
    c = Net(3).boot()
    c.script("spare n3", "kill n3", "request n0 c9:1 add_member member=n3", "settle")
    assert list(c.core("n0").members.learners) == ["n3"]
    c.do_pass(10_000)  # the learner's time runs out between two events
    c.arrive("n1", "n0", Append(0, 0, 0, (), 0))
    assert not c.core("n0").members.learners


def describe(c):
    return "; ".join(
        f"{k.id}: term {k.term}, log {k.log.start}..{k.log.last_index}, commit {k.commit}, "
        f"voters {list(k.members.voters)}{', damaged' * k.lacks_state}"
        for k in (c.core(name) for name in c.members)
        if k
    )


def recovers(c):
    assert c.go(30_000, c.serving) is not None, describe(c)
    c.go(1000)
    [leader] = c.serving()
    c.do(f"request {leader} z:1 write key=k value=9")
    c.go(100)
    assert c.answers("z") == ["write_ok"]
    assert not any(c.core(name).lacks_state for name in c.core(leader).members.voters if c.core(name))


@pytest.mark.parametrize("third", ["down", "damaged"])
def test_a_damaged_leader_replaces_a_tail_whose_term_began_before_its_log(third):
    c = Net(3, **SMALL).boot("n1")
    c.write(8, to="n1")
    c.script("request n1 a:1 write key=k value=1", "stored n1", "deliver n1>*")  # entry 10
    c.script("request n1 b:1 write key=k value=2", "stored n1", "drop n1>*")  # entry 11 reaches nobody
    c.script("stored n0", "stored n2", "deliver *>n1", "timer n1 heartbeat", "deliver n1>*")
    c.script("kill n1", "settle n0 n2", "pass 300")  # n0 and n2 finish their snapshots at 10, n1 does not
    c.elect("n0", "n0", "n2")
    damage(c, "n0")
    c.do("kill n2") if third == "down" else damage(c, "n2")
    c.do("restart n1")
    log = c.core("n0").log
    assert c.core("n1").log.has(log.start, log.term_at(log.start))  # so n1 needs no snapshot
    recovers(c)


def test_a_damaged_node_shares_a_removal_that_the_removed_leader_has_lost():
    c = Net(2, **SMALL).boot()
    c.write(25)
    c.script("request n0 c9:1 remove_member member=n0", "deliver n0>n1", "stored n1", "drop *>*")
    c.script("power-loss n0", "restart n0")  # the leader writes in parallel with replication
    damage(c, "n1")
    assert list(c.core("n0").members.voters) == ["n0", "n1"]
    recovers(c)


@pytest.mark.parametrize("lost_messages", [0, 1])
def test_a_removed_leader_repairs_a_successor_that_was_damaged_as_a_candidate(lost_messages):
    c = Net(2, **SMALL).boot()
    c.write(25)
    c.do("request n0 c9:1 remove_member member=n0")
    c.go(100, lambda: c.core("n1").role == "candidate")
    assert c.answers("c9") == ["remove_member_ok"]
    damage(c, "n1")
    lost = []
    c.lose = lambda _, __, m: (
        type(m) is RequestPreVote and m.term == 3 and len(lost) < lost_messages and not lost.append(m)
    )
    recovers(c)


@pytest.mark.parametrize(
    "settings",
    [{"session_ms": 250}, {"session_ms": 3000, "election_ms_min": 2000, "election_ms_max": 4000}],
    ids=["short sessions", "long time-outs"],
)
def test_a_write_that_the_client_sends_once_executes_once(settings):
    c = Net(3, **settings).boot()
    lost = []
    c.lose = lambda _, __, m: type(m) is Forwarded and not lost and not lost.append(m)
    c.do("request n1 a:1 write key=k value=old")
    c.go(settings["session_ms"] + 20)
    c.do("request n0 r:1 read key=k")
    c.go(5)
    assert c.replies[-1].body["value"] == "old"
    c.do("request n0 b:1 write key=k value=new")
    c.go(2 * c.core("n0").config.election_ms_max)
    c.do("request n0 r:2 read key=k")
    c.go(5)
    assert c.replies[-1].body["value"] == "new"


def pre_votes_of(c, name, ms):
    asked = []
    c.lose = lambda a, _, m: a == name and type(m) is RequestPreVote and asked.append(m)
    c.go(ms)
    return len(asked)


def test_a_removed_leader_goes_quiet_although_its_snapshot_ends_after_the_removal():
    c = Net(3, **SMALL).boot()
    c.write(25)
    c.do("request n0 c9:1 remove_member member=n0")
    for i in range(10):
        c.do(f"request n0 x{i}:1 write key=k value=1")
    c.go(2000)
    assert c.answers("c9") == ["remove_member_ok"]
    assert c.serving()
    c.script("kill n0", "restart n0")
    c.go(2000)
    assert pre_votes_of(c, "n0", 10_000) == 0


@pytest.mark.parametrize("writes", range(25, 35))
def test_a_removed_leader_repairs_its_successor_wherever_the_last_snapshot_ended(writes):
    c = Net(2, **SMALL).boot()
    c.write(writes)
    c.script("request n0 c9:1 remove_member member=n0", "stored n0", "deliver n0>n1", "stored n1")
    c.do("request n0 x:1 write key=k value=1")  # the transfer waits for this entry
    c.script("deliver n1>n0", "timer n0 heartbeat")
    c.go(100, lambda: c.core("n1").role == "candidate")
    assert c.answers("c9") == ["remove_member_ok"]
    damage(c, "n1")
    assert c.go(10_000, c.serving) is not None, describe(c)


@pytest.mark.parametrize("second_change", [False, True])
def test_a_removed_leader_repairs_its_successor_after_another_membership_request(second_change):
    c = Net(2, **SMALL).boot()
    c.write(25)
    damage(c, "n1")
    c.do("request n0 c9:1 remove_member member=n0")
    c.go(100, lambda: c.answers("c9"))
    assert c.answers("c9") == ["remove_member_ok"]
    if second_change:
        c.do("request n0 c8:1 remove_member member=typo")
    c.script("stored n0", "drop *>*")
    c.queue.clear()
    assert c.core("n1").lacks_state
    c.lose = lambda *_: True
    c.go(1000)
    c.lose = lambda *_: False
    assert c.go(10_000, c.serving) is not None, describe(c)


@pytest.mark.parametrize(
    "settings",
    [
        {"session_ms": 50},
        {"session_ms": 1000, "heartbeat_ms": 1000, "election_ms_min": 5000, "election_ms_max": 10_000},
    ],
    ids=["short sessions", "slow heartbeats"],
)
def test_a_follower_forwards_writes_however_short_the_sessions(settings):
    c = Net(3, **settings).boot()
    c.go(3000)
    for i in range(100):
        c.do(f"request n1 a:{i} write key=k value=1")
        c.go(37)
    assert c.answers("a").count(0) == 0
