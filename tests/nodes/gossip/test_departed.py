"""With ``discover``, members forget the nodes that have left."""

from __future__ import annotations

import msgspec
import pytest

from nodes.gossip.invariants import Steps
from nodes.gossip.members import Members
from nodes.gossip.membership import Membership
from nodes.gossip.messages import UNDATED, Ack, Claim, Compare, News, Ping, PushPull
from nodes.gossip.system import SYSTEM
from nodes.kernel import Now, Receive, Record
from tests.fleet.hybrid.net import MS, Net
from tests.nodes.gossip.one import One, messages

FORGET_MS = 6000
YEAR_MS = 365 * 86_400_000
SETTINGS = {
    "discover": True,
    "forget_after_s": FORGET_MS // 1000,
    "reap_after_s": 2,
    "probe_interval_ms": 200,
    "probe_timeout_ms": 50,
    "gossip_interval_ms": 50,
    "reconnect_interval_ms": 200,
    "push_pull_interval_ms": 1000,
    "lifeguard": False,
}


class CheckedNet(Net):
    """Checks the invariants at every step. ``ahead_ms`` says how far a node's wall clock is ahead."""

    def __init__(self, **config):
        super().__init__(SYSTEM, **SETTINGS | config)
        self.steps, self.ahead_ms = Steps(), {}

    def feed(self, name, event):
        now = Now(self.now, self.now + (50 * YEAR_MS + self.ahead_ms.get(name, 0)) * MS)
        effects = self.cores[name].handle(event, now)
        self.steps(name, self.cores[name], event, effects, now)
        self.perform(name, effects)

    def depart(self, name):
        self.ask(name, type="leave")
        self.run(600).kill(name)
        return self

    def states(self, node):
        return {name: seen["state"] for name, seen in self.ask(node, type="members")["members"].items()}

    def listing(self, name):
        """Return the running nodes that list ``name``."""
        return sorted(node for node in self.cores if name in self.states(node))

    def idle_messages(self, kind):
        self.sent.clear()
        return [message for _, _, message in self.run(3000).sent if type(message) is kind]

    def agrees(self):
        return len({ping.seen for ping in self.idle_messages(Ping)}) == 1


def with_visitor(**config):
    return CheckedNet(**config).found(*"abc").join("x", seed="a").run(1500)


@pytest.fixture
def net():
    return with_visitor()


@pytest.mark.parametrize("how", ["leave", "force_leave"])
def test_a_departed_node_is_forgotten_in_time_and_its_data_stays(net, how):
    net.ask("x", type="add", key="set", element="kept")
    net.ask("x", type="add", key="set", element="removed")
    net.ask("x", type="remove", key="set", element="removed")
    net.ask("x", type="add", key="counter", delta=3)
    net.run(500)
    if how == "leave":
        net.depart("x")
    else:
        net.kill("x")
        net.ask("b", type="force_leave", member="x")
    assert net.run(FORGET_MS - 1000).listing("x") == ["a", "b", "c"]
    assert net.run(2000).listing("x") == []
    assert {claim.member for view in net.idle_messages(PushPull) for claim in view.claims} == {*"abc"}
    assert {to for _, to, _ in net.sent} == {*"abc"}
    assert [core.address("x") for core in net.cores.values()] == [""] * 3
    net.join("y", seed="c").run(1000)
    assert net.ask("y", type="read", key="set")["value"] == ["kept"]
    assert net.ask("y", type="read", key="counter")["value"] == 3


def test_members_stop_passing_on_what_updates_a_forgotten_node_had(net):
    net.ask("x", type="add", element="e")
    net.ask("x", type="remove", element="e")  # a writer's last tombstone stays
    net.run(3000).depart("x")

    def vectors():
        return {name for compare in net.idle_messages(Compare) for name, _ in compare.others}

    assert "x" in vectors()
    net.run(FORGET_MS)
    net.feed("a", Receive("b", Compare({}, answer=False, others=(("x", {}),))))
    assert vectors() == {*"abc"}


@pytest.mark.parametrize("idle_records_max", [0, 1000])
def test_neither_restarts_nor_new_members_postpone_the_expiry(idle_records_max):
    net = with_visitor(idle_records_max=idle_records_max).depart("x")
    for new in "pqr":
        for name in list(net.cores):
            net.start(name)
        net.join(new, seed="a").run(FORGET_MS // 3)
    assert net.run(1000).listing("x") == []
    net.start("a")
    assert net.run(1000).listing("x") == []


def test_compaction_drops_a_forgotten_node_from_the_log():
    net = with_visitor(idle_records_max=0).depart("x").run(FORGET_MS + 1000)
    for value in range(8):
        net.ask("a", type="write", key="k", value=value)
    records = net.run(1000).disks["a"].records
    assert {record.member for record in records if type(record) is Claim} == {"b", "c"}


def test_a_member_that_keeps_its_departed_seed_does_not_hand_it_back(net):
    net.join("y", seed="x").run(1000).depart("x").run(FORGET_MS + 1000)
    assert (net.listing("x"), net.states("y")["x"]) == (["y"], "left")
    assert net.agrees()
    assert sorted(node for node, kind, _ in net.events if kind == "member_expired") == ["a", "b", "c", "y"]


def test_a_departed_founder_does_not_count_as_alive_again(net):
    net.depart("c").run(FORGET_MS + 1000).start("a")
    assert (net.run(1000).listing("c"), net.states("a")["c"]) == (["a", "b"], "left")
    assert net.agrees()


@pytest.mark.parametrize("has_disk", [True, False])
def test_a_forgotten_name_can_join_again(net, has_disk):
    net.ask("x", type="add", element="old")
    net.join("y", seed="x").run(1000).start("x")  # y keeps its seed's claim, which has a higher incarnation
    net.run(1000).depart("x")
    net.ask("a", type="remove", element="old")
    net.ask("a", type="add", element="meanwhile")
    assert net.run(FORGET_MS + 1000).listing("x") == ["y"]
    if not has_disk:
        del net.disks["x"]
    net.start("x")
    net.run(2000).ask("x", type="add", element="new")
    net.run(FORGET_MS + 1000)
    for node in net.cores:
        assert net.states(node) == dict.fromkeys("abcxy", "alive")
        assert sorted(net.ask(node, type="read")["value"]) == ["meanwhile", "new"]


@pytest.mark.parametrize("is_removed", [False, True])
def test_nodes_behind_a_long_partition_are_reconnected(net, is_removed):
    net.join("y", seed="a").run(1000).ask("x", type="add", element="old")
    net.run(500)
    for founder in "abc":  # so that no setting names a running node
        net.depart(founder)
    net.apart = {"x"}
    if is_removed:
        net.ask("y", type="force_leave", member="x")
    net.ask("y", type="remove", element="old")
    net.ask("y", type="add", element="y")
    net.ask("x", type="add", element="x")
    assert net.run(4 * FORGET_MS).states("x")["y"] == "left"
    assert net.listing("x") == (["x"] if is_removed else ["x", "y"])
    net.apart = set()
    net.run(4000)
    for node in "xy":
        assert [name for name, state in net.states(node).items() if state == "alive"] == ["x", "y"]
        assert sorted(net.ask(node, type="read")["value"]) == ["x", "y"]


def test_a_node_that_missed_a_departure_learns_of_it_before_the_expiry(net):
    net.kill("c")
    net.depart("x").run(FORGET_MS // 2).start("c")
    assert net.run(FORGET_MS // 2 + 1000).listing("x") == []


def test_a_name_that_a_stale_node_brings_back_is_found_dead_and_can_be_removed(net):
    net.kill("c")
    net.depart("x").run(FORGET_MS + 1000).start("c")
    assert {net.states(node)["x"] for node in net.run(6000).cores} == {"left"}
    net.ask("a", type="force_leave", member="x")
    assert net.run(FORGET_MS + 1000).listing("x") == []


@pytest.mark.parametrize("ahead_ms", [-YEAR_MS, YEAR_MS])
@pytest.mark.parametrize("node", ["a", "x"])
def test_one_wrong_clock_does_not_move_the_expiry(net, node, ahead_ms):
    net.ahead_ms[node] = ahead_ms
    net.run(1000).depart("x")
    assert net.run(FORGET_MS - 1000).listing("x") == ["a", "b", "c"]
    assert net.run(2000).listing("x") == []


@pytest.mark.parametrize("delay_ms", range(0, 200, 40))
def test_a_slow_clock_does_not_date_a_removal_before_it_is_outvoted(delay_ms):
    net = with_visitor(probe_interval_ms=600).run(delay_ms)
    net.ahead_ms["a"] = -YEAR_MS
    net.run(3000).kill("x")
    net.start("a")
    net.ask("a", type="force_leave", member="x")
    assert net.run(FORGET_MS - 1000).listing("x") == ["a", "b", "c"]
    assert net.run(4000).listing("x") == []


@pytest.mark.parametrize("founders", ["a", "ab"])
def test_a_cluster_with_fewer_than_three_clocks_forgets_too(founders):
    net = CheckedNet().found(*founders).join("x", seed="a").run(1500).depart("x")
    assert net.run(FORGET_MS + 1000).listing("x") == []


def test_a_departed_node_that_still_runs_does_not_bring_back_a_forgotten_name(net):
    net.ask("c", type="leave")
    net.run(1000).depart("x").run(FORGET_MS + 3000)
    assert ["x" in net.states(node) for node in "ab"] == [False, False]


def test_a_seed_that_left_long_ago_still_refers_a_new_node(net):
    net.ask("c", type="leave")
    net.run(FORGET_MS + 1000).join("z", seed="c").run(2000)
    assert net.states("a")["z"] == net.states("z")["a"] == "alive"


@pytest.mark.parametrize("reap_after_s", [2, 600])
def test_a_new_node_whose_settings_name_a_forgotten_node_agrees_with_the_others(reap_after_s):
    net = with_visitor(reap_after_s=reap_after_s).depart("x").run(FORGET_MS + 1000)
    net.seeds["z"], net.books["z"] = ("a", "x"), {name: f"{name}:1" for name in "axz"}
    net.start("z")
    assert net.run(8000).listing("x") == ["z"]
    assert net.agrees()


def test_an_expired_departure_in_a_log_does_not_evict_a_node_that_has_rejoined(net):
    for _ in range(3):  # to raise its incarnation
        net.start("x")
        net.run(600)
    net.depart("x").run(FORGET_MS + 1000).kill("c")
    del net.disks["x"]
    net.start("x")
    net.run(2000).events.clear()
    net.start("c")
    changes = [(node, data) for node, kind, data in net.run(3000).events if kind == "member" and node != "c"]
    assert [node for node, data in changes if data["state"] == "left"] == []
    assert {net.states(node)["x"] for node in net.cores} == {"alive"}


def test_a_node_that_was_cut_off_accepts_the_expired_departure_of_a_founder(net):
    net.apart = {"b"}
    net.depart("c").run(FORGET_MS + 1000).apart = set()
    assert net.run(3000).states("b")["c"] == "left"
    assert net.agrees()


def test_an_accusation_that_was_never_sent_does_not_outlive_its_node():
    node = One(n=4, discover=True, forget_after_s=1)
    node.receive("n1", News((Claim("x", "suspect", 1, "n1"), Claim("x", "suspect", 1, "n2"))))
    node.receive("n1", News(tuple(Claim(name, "left", 1, name) for name in ("x", "n1", "n2", "n3"))))
    for _ in range(2):
        node.timer("reconnect", 3000)
    (ack,) = messages(node.receive("new", Ping(1, 0)), Ack)
    assert {claim.member for claim in ack.claims} == {"new", "n1", "n2", "n3"}


class OldClaim(Record, frozen=True, tag="claim"):
    """A claim of 0.7.0."""

    member: str
    state: str
    incarnation: int
    by: str
    tags: tuple[tuple[str, str], ...] = ()


def through_old_release(claim):
    old = msgspec.msgpack.decode(msgspec.msgpack.encode(claim), type=OldClaim)
    return msgspec.msgpack.decode(msgspec.msgpack.encode(old), type=Claim)


def test_a_departure_in_the_log_of_an_earlier_release_expires(net):
    net.depart("x")
    for name in "abc":
        disk = net.disks[name]
        disk.records = [through_old_release(r) if type(r) is Claim else r for r in disk.records]
    net.kill(*"abc")
    net.run(FORGET_MS)
    for name in "abc":
        net.start(name)
    assert net.run(FORGET_MS - 1000).listing("x") == ["a", "b", "c"]
    assert net.run(2000).listing("x") == []


def test_a_removal_that_lost_its_date_on_the_way_gets_it_from_a_peer(net):
    net.kill("x")
    net.ask("a", type="force_leave", member="x")
    removal = net.cores["a"].members.claim("x")
    net.feed("b", Receive("c", News((through_old_release(removal),))))
    assert net.run(FORGET_MS + 1000).listing("x") == []


@pytest.mark.parametrize(("state", "left_ms"), [("alive", 5), ("left", 1 << 63)])
def test_a_claim_with_an_impossible_date_is_ignored(state, left_ms):
    node = One(discover=True)
    node.receive("n1", News((Claim("x", state, 1, "x", left_ms=left_ms),)))
    assert "x" not in node.ask(type="members")["members"]


def reap_with_date(membership, now_ns):
    for member, since_ns in list(membership._dead.items()):
        if now_ns - since_ns >= membership._config.reap_after_s * 1000 * MS:
            membership.remove(membership.members.claim(member), now_ns, expires=True)


@pytest.mark.parametrize(
    ("owner", "method", "mistake", "words"),
    [
        (Membership, "_has_expired", lambda *_: False, "failed to forget"),
        (Membership, "_has_expired", lambda _, claim: claim.left_ms > UNDATED, "forgot x before"),
        (Membership, "reap", reap_with_date, "cut off"),
        (Members, "forget", lambda members, name: members._expired.add(name), "checksum"),
    ],
)
def test_the_invariants_reject_a_wrong_expiry(net, monkeypatch, owner, method, mistake, words):
    monkeypatch.setattr(owner, method, mistake)
    net.kill("c")
    with pytest.raises(AssertionError, match=words):
        net.depart("x").run(2 * FORGET_MS)
