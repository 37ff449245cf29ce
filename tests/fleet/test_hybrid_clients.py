"""What clients and ``fleet status`` make of a hybrid node's responses."""

from __future__ import annotations

import json

import msgspec
import pytest

from fleet.cli.status import lines
from fleet.client import Fleet, Refused, Unknown
from fleet.overview import Overview, Topology
from fleet.presence import Presence
from tests.fleet.mock import member
from tests.fleet.processes import until

WHY = "b is cut off from the core"
CUT_OFF = {"type": "error", "code": 11, "cut_off": True, "text": WHY}
GRANTED = {"type": "claim_ok", "name": "t", "token": 1, "until": 2}
FOREVER_S = 3600


def machine(state, *agents, voter=True):
    described = {"state": state, "for_ms": 7000, "voter": voter, "address": "h:7400", "tags": {}}
    return {**described, "agents": dict.fromkeys(agents, "")}


STATUS = {
    "type": "status_ok",
    "node": "b",
    "cut_off": True,
    "why": WHY,
    "leader": None,
    "voters": ["a", "c", "d"],
    "last_replacement": "e was removed",
    "settings": {"voters": 3, "replace_after_ms": 300_000},
    "machines": {
        "a": machine("dead"),
        "b": machine("alive", "idle", "odd\x1b[2J", voter=False),
        "c": machine("suspect", "far"),
        "d": machine("dead"),
    },
}


def in_turn(*replies):
    left = iter(replies)
    return lambda _: next(left)


def test_a_claim_fails_at_once_during_a_long_partition():
    long = {**CUT_OFF, "cut_off_ms": FOREVER_S * 1000}
    with member(lambda _: long) as (port, asked), Fleet(f"127.0.0.1:{port}", patience_s=FOREVER_S) as fleet:
        with pytest.raises(Refused) as raised:
            fleet.claim(holder="me", wait_s=FOREVER_S)
        assert (raised.value.text, raised.value.body["cut_off"], len(asked)) == (WHY, True, 1)


def test_a_claim_waits_for_an_election():
    with (
        member(in_turn({**CUT_OFF, "cut_off_ms": 700}, GRANTED)) as (port, _),
        Fleet(f"127.0.0.1:{port}") as fleet,
    ):
        assert fleet.claim(holder="me").name == "t"


def test_a_claim_that_may_have_reached_the_leader_is_never_reported_as_rejected():
    answer = in_turn({**CUT_OFF, "code": 0}, {**CUT_OFF, "cut_off_ms": 10**9})
    with member(answer) as (port, _), Fleet(f"127.0.0.1:{port}") as fleet, pytest.raises(Unknown, match=WHY):
        fleet.claim(holder="me")


def test_a_client_with_several_addresses_leaves_a_node_that_is_cut_off():
    with (
        member(lambda _: {**CUT_OFF, "cut_off_ms": 10**9}) as (first, _),
        member(lambda _: GRANTED) as (second, _),
        Fleet(f"127.0.0.1:{first},127.0.0.1:{second}") as fleet,
    ):
        assert fleet.claim(holder="me").name == "t"


def test_status_shows_the_side_of_a_partition_and_idle_agents(call, monkeypatch):
    replies = {"status": STATUS, "members": {"type": "members_ok", "members": {}}}
    with member(lambda body: replies[body["type"]]) as (port, _):
        monkeypatch.setenv("SPLITBRAIN_FLEET", f"127.0.0.1:{port}")
        shown, as_json = call("fleet", "status"), json.loads(call("fleet", "status", "--json").out)
        with Fleet() as fleet:
            status = fleet.status()
    rows = [
        " ".join(line.split()) for line in shown.out.splitlines() if line and "splitbrain fleet" not in line
    ]
    assert shown.code == 1
    assert WHY in rows[0]
    assert all(words in rows[1] for words in ("cut off", "2 of 4", "1 of 3"))
    assert "e was removed" in rows[2]
    assert rows[4].startswith("b non-voter alive h:7401 idle, odd")
    assert rows[5:7] == ["c voter suspect for 7 s h:7401 far", "a voter dead for 7 s h:7401"]
    assert "\x1b" not in shown.out
    assert [node["role"] for node in as_json["members"]] == ["away", "non-voter", "voter", "away"]
    assert (status["cut_off"], status["machines"]["c"], status["agents"]["idle"]) == (WHY, ["far"], [])


@pytest.mark.parametrize(("spare", "then"), [("alive", "300 s"), ("dead", "no spare")])
def test_status_says_what_will_happen_to_a_dead_voter(spare, then):
    machines = {
        "a": machine("dead"),
        "b": machine(spare, voter=False),
        "c": machine("alive"),
        "d": machine("alive"),
    }
    topology = msgspec.convert({**STATUS, "node": "c", "cut_off": False, "machines": machines}, Topology)
    shown = lines(Overview(0, {"ready": 0}, [], [], [], [], [], hybrid=topology))
    assert any("dead voters: a" in line and then in line for line in shown)


@pytest.mark.parametrize(("voters", "advice"), [("acd", "no spare"), ("c", "add 1 more")])
def test_status_does_not_count_on_a_machine_that_is_not_admitted(voters, advice):
    machines = {name: machine("dead" if name == "a" else "alive", voter=name in voters) for name in "abcd"}
    status = {**STATUS, "cut_off": False, "machines": machines, "voters": [*voters], "not_admitted": ["b"]}
    shown = "\n".join(
        lines(Overview(0, {"ready": 0}, [], [], [], [], [], hybrid=msgspec.convert(status, Topology)))
    )
    assert advice in shown
    assert "agents admit" in shown


def test_an_agent_is_announced_until_it_exits_and_hears_of_a_partition(monkeypatch):
    reports = []
    with member(lambda body: STATUS if body["type"] == "status" else {"type": "present_ok"}) as (port, asked):
        monkeypatch.setenv("SPLITBRAIN_FLEET", f"127.0.0.1:{port}")
        presence = Presence("me", reports.append, ttl_s=0.03)
        until(lambda: len(asked) > 4)
        presence.close()
        until(lambda: asked[-1].get("ttl_ms") == 0)
    assert (asked[0]["agent"], asked[0]["ttl_ms"]) == ("me", 30)
    assert reports == [f"waiting: {WHY}"]
