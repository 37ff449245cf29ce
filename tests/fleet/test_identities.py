"""Identities: in the state machine, on a simulated hybrid fleet, and at a real node's client port."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
import urllib.request
from contextlib import suppress
from pathlib import Path
from random import Random  # noqa: TID251 - seeded, and it decides only which requests are tried

import msgspec
import pytest
from msgspec.structs import replace

from fleet import keyfile
from fleet.cli import hybrid
from fleet.client import Fleet, Refused, Unknown
from fleet.folder import Cluster, locate, read_identity
from fleet.identities import may_vote
from fleet.invariants import inconsistency
from fleet.local import Local
from fleet.overview import Topology, fetch_topology
from fleet.ports import LOOPBACK
from fleet.session import Session, Sessions
from fleet.wire import Blocking
from nodes.tcp import seal
from tests.fleet.command_line import fleet
from tests.fleet.desk import Desk, copied
from tests.fleet.hybrid.net import Net
from tests.fleet.random_requests import random_request

__all__ = ["fleet"]  # fixtures

KEYS = {name: digit * 64 for name, digit in (("operator", "0"), ("alice", "a"), ("bob", "b"), ("eve", "e"))}


@pytest.fixture
def ask():
    """Return a function like ``ask("alice", "add", name="t")``. The board does not know eve."""
    desk = Desk()

    def send(who, kind, **fields):
        return desk(kind, **fields, **({"by": KEYS[who]} if who else {}))

    send("", "add", name="old")
    send("", "cancel", name="old")
    send("operator", "enable")
    for name in ("alice", "bob"):
        send("operator", "issue", name=name, key=KEYS[name])
    send.desk = desk
    return send


def claim(ask, who, name="t", **fields):
    token = ask(who, "claim", name=name, holder="w", lease_ms=1000, **fields)["token"]
    return {"name": name, "token": token}


def rejected(ask):
    return {name: count for name, count in ask("operator", "tasks")["rejected"].items() if count}


def test_the_board_records_who_did_what_also_in_a_snapshot(ask):
    ask("alice", "add", name="t")
    ask("alice", "add", name="next", after=["t"])
    ask("bob", "done", **claim(ask, "bob"))
    ask("bob", "put", key="k", value=1)
    ask.desk.board = copied(ask.desk.board)
    tasks = ask("alice", "find", states=["done", "ready"])["tasks"]
    authors = [(task["added_by"], task["claimed_by"], task["finished_by"]) for task in tasks]
    assert authors == [("alice", "", ""), ("alice", "bob", "bob")]
    assert ask("", "get", key="k")["by"] == "bob"
    assert ask("eve", "get", key="k")["denied"]


@pytest.mark.parametrize("who", ["alice", "operator"])
@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("done", {}),
        ("fail", {}),
        ("release", {}),
        ("renew", {"lease_ms": 5}),
        ("postpone", {"after": ["old"]}),
    ],
)
def test_a_token_works_only_for_its_holder(ask, who, kind, fields):
    ask("alice", "add", name="t")
    held = claim(ask, "bob")
    revision = ask.desk.board.changes.revision
    assert ask(who, kind, **held, **fields)["denied"]
    assert (rejected(ask), ask.desk.board.changes.revision) == ({who: 1}, revision)
    assert ask("bob", kind, **held, **fields)["type"] == f"{kind}_ok"


def test_a_late_result_is_no_offence_but_the_use_of_anothers_old_token_is(ask):
    ask("alice", "add", name="t")
    late = claim(ask, "bob")
    ask.desk.at(1000)
    assert ask("bob", "done", **late)["code"] == 22
    assert ask("alice", "done", **late)["denied"]
    assert (rejected(ask), ask.desk.board.claims.late_results) == ({"alice": 1}, 1)


@pytest.mark.parametrize(
    ("who", "holder", "shown"),
    [("bob", "alice", "bob/alice"), ("bob", "bob", "bob"), ("bob", "bob/1", "bob/1"), ("operator", "x", "x")],
)
def test_an_agent_holds_nothing_under_anothers_name(ask, who, holder, shown):
    ask("alice", "add", name="t")
    ask(who, "claim", holder=holder, lease_ms=5)
    token = ask(who, "lock", name="l", holder=holder, lease_ms=5)["token"]
    assert ask("", "task", name="t")["task"]["holder"] == ask("", "locks")["locks"][0]["holder"] == shown
    assert ask("alice", "release", name="l", token=token)["denied"]


@pytest.mark.parametrize("allowed", ["alice", "operator"])
@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("edit", {"name": "t", "what": "x"}),
        ("cancel", {"name": "t"}),
        ("add", {"name": "t", "what": "x"}),
        ("create", {"tasks": [{"name": "new"}, {"name": "t"}]}),
    ],
)
def test_only_its_owner_and_the_operator_change_a_task(ask, allowed, kind, fields):
    ask("alice", "add", name="t")
    ask("bob", "fail", **claim(ask, "bob"), again=False)
    before = ask.desk.board.changes.revision
    assert ask("bob", kind, **fields)["denied"]
    assert ask.desk.board.changes.revision == before
    assert ask(allowed, kind, **fields)["type"] == f"{kind}_ok"


def test_a_cancellation_does_not_reach_the_dependents_of_others(ask):
    ask("alice", "add", name="t")
    ask("bob", "add", name="next", after=["t"])
    assert ask("alice", "cancel", name="t", dependents=True, limit=1)["denied"]
    assert ask("alice", "edit", name="old", retry=True)["denied"], "earlier tasks are the operator's"
    assert ask("alice", "cancel", name="t")["cancelled"] == ["t"]


def test_only_the_worker_that_timed_out_adds_its_output(ask):
    ask("alice", "create", tasks=[{"name": "t", "timeout_ms": 500}])
    claim(ask, "bob")
    ask.desk.at(500)
    result = ask("", "task", name="t")["task"]["result"] + "\noutput"
    assert ask("alice", "edit", name="t", result="forged")["denied"]
    assert ask("alice", "edit", name="t", result=result)["code"] == 22
    assert ask("bob", "edit", name="t", result=result, what="x")["denied"]
    assert ask("bob", "edit", name="t", result=result)["type"] == "edit_ok"


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("purge", {}),
        ("export", {"copy": "c"}),
        ("enable", {}),
        ("issue", {"name": "eve", "key": KEYS["eve"]}),
        ("revoke", {"name": "bob"}),
        ("admit", {"machines": ["m"]}),
    ],
)
def test_some_requests_are_the_operators(ask, kind, fields):
    assert all(ask(who, kind, **fields)["denied"] for who in ("alice", "eve", ""))
    assert ask("operator", kind, **fields)["type"] == f"{kind}_ok"


def test_a_revocation_ends_leases_and_is_final(ask):
    ask("alice", "add", name="t")
    held = claim(ask, "bob")
    ask("bob", "lock", name="l", holder="w", lease_ms=1000)
    ask("operator", "revoke", name="bob")
    assert (ask("", "task", name="t")["task"]["state"], ask("", "locks")["locks"]) == ("ready", [])
    assert ask("operator", "issue", name="bob", key=KEYS["bob"])["code"] == 21
    assert ask("operator", "revoke", name="operator")["code"] == 22
    assert all(ask(who, "done", **held)["denied"] for who in ("bob", "eve", ""))
    assert rejected(ask) == {"bob": 1, "(unknown key)": 1, "(shared key)": 1}


def test_a_replica_from_a_snapshot_applies_the_requests_of_all_agents_alike(ask):
    draws, tokens, board = Random(1), {}, ask.desk.board
    for step in range(600):
        replica = copied(board) if step % 50 == 0 else replica  # noqa: F821
        body = {**random_request(draws, tokens), "by": draws.choice([*KEYS.values()])}
        for each in (board, replica):
            each.pass_time(5 * step)
            reply = each.apply(body)
        if "until" in reply and "name" in reply:
            tokens[reply["name"]] = reply["token"]
        assert (replica.figures, replica.tables, inconsistency(board)) == (board.figures, board.tables, "")


@pytest.mark.parametrize("limit", [{"max_deaths": 1}, {"timeout_ms": 500, "max_tries": 1}])
@pytest.mark.parametrize(("confirmed", "state"), [(False, "ready"), (True, "failed")])
def test_a_claim_that_was_never_confirmed_is_no_death_and_no_try(limit, confirmed, state):
    desk = Desk()
    desk("create", tasks=[{"name": "t", **limit}])
    token = desk.claim(confirm=True)["token"]
    if confirmed:
        desk("renew", name="t", token=token, lease_ms=1)
    desk.board = copied(desk.board)
    task = desk.at(1000)("task", name="t")["task"]
    assert (task["state"], task["tries"] + task["deaths"]) == (state, int(confirmed))


def test_hybrid_nodes_check_the_writers_of_notes_as_far_as_they_know():
    net = Net().found("a", "b", "c").join("d", "e", seed="a").run(2000)

    def send(node, who, kind, **fields):
        client = f"key:{KEYS[who]}:" if who else "f-"
        return net.ask(node, (f"{client}{next(net.numbers)}", 1), type=kind, **fields)

    send("d", "operator", "enable")
    for name in ("alice", "bob"):
        send("a", "operator", "issue", name=name, key=KEYS[name])
    assert send("d", "bob", "put", key="k", value=0)["code"] == 11, "the key is on its way"
    net.run(1000)
    send("d", "alice", "put", key="k", value=1)
    assert all(send("d", who, "put", key="k", value=2)["denied"] for who in ("eve", ""))
    assert send("d", "bob", "force_leave", member="e")["denied"]
    counts = net.run(1000).cores[net.leader("a")].relay.voter.machine.identities.rejected
    assert {name for name, count in counts.items() if count} == {"bob", "(unknown key)", "(shared key)"}
    assert send("e", "", "get", key="k")["by"] == "alice"

    send("a", "operator", "revoke", name="alice")
    net.run(1000).kill("e")
    net.apart = {"e"}
    net.start("e")
    send("a", "operator", "revoke", name="bob")
    net.run(1000)
    assert all(send("e", who, "put", key="k", value=3)["denied"] for who in ("alice", "eve", ""))
    assert send("e", "bob", "put", key="k", value=3)["type"] == "put_ok", "it cannot know yet"
    net.apart = set()
    net.run(2000)
    assert send("e", "bob", "put", key="k", value=4)["denied"]
    assert send("a", "", "get", key="k")["by"] == "bob"


def test_a_hybrid_node_that_has_missed_enable_takes_no_key_file_for_the_shared_key():
    net = Net().found("a", "b", "c").join("d", seed="a").run(1000)
    net.apart = {"d"}
    net.run(1500)
    for number, body in enumerate(({"type": "export_notes", "copy": "c"}, {"type": "leave"})):
        assert net.ask("d", (f"key:{KEYS['eve']}:", number), **body).get("denied")
    assert net.ask("d", type="put", key="k", value=1)["type"] == "put_ok"


def test_a_hybrid_with_identities_gives_votes_only_to_admitted_machines():
    net = Net().found("a")

    def send(who, kind, **fields):
        return net.ask("a", (f"key:{KEYS[who]}:{next(net.numbers)}", 1), type=kind, **fields)

    send("operator", "enable")
    net.join("b", "c", "d", seed="a").run(2000)
    assert net.ask("a", type="admit", machines=["b", "c"])["denied"]
    assert net.run(1000).voters("a") == ["a"]
    assert net.status("d")["identities"]
    send("operator", "admit", machines=["b", "c"])
    assert net.run(1000).voters("a") == ["a", "b", "c"]
    net.kill("a")
    assert net.run(5000).voters("b") == ["a", "b", "c"], "d is no successor either"
    net.ask("d", (f"key:{KEYS['operator']}:", 1), type="admit", machines=["d"])
    assert net.run(1000).voters("b") == ["b", "c", "d"]


def test_enable_admits_the_machines_of_that_moment_and_status_names_the_others():
    net = Net().found("a", "b", "c").join("d", seed="a").run(1000)

    def enable():
        assert net.ask("d", (f"key:{KEYS['operator']}:{next(net.numbers)}", 1), type="enable")["enabled"]

    enable()
    net.join("e", seed="a").run(1000)
    enable()
    net.run(500)
    assert [net.status(name)["not_admitted"] for name in "ade"] == [["e"]] * 3
    assert msgspec.convert(net.status("e"), Topology).role("e") == "not admitted"
    net.kill("a")
    assert net.run(5000).voters("b") == ["b", "c", "d"]
    net.kill("c")
    assert net.run(5000).voters("b") == ["b", "c", "d"]
    net.start("a")
    assert net.run(3000).voters("b") == ["a", "b", "d"], "a former voter is a successor too"


def test_admitted_machines_outlast_a_snapshot_and_are_no_agents(ask):
    def shown():
        return ask("operator", "agents"), ask("operator", "tasks"), ask.desk.board.rows()

    before = shown()
    ask("operator", "admit", machines=["m"])
    ask.desk.board = copied(ask.desk.board)
    assert shown() == before
    assert [may_vote(ask.desk.board.identities, name) for name in "mn"] == [True, False]
    assert Desk()("admit", machines=["m"])["code"] == 22, "that must not switch identities on"


def test_an_export_beyond_its_end_is_empty(ask):
    for key in "ab":
        ask("alice", "put", key=key, value="x" * 300_000)
    ask("operator", "export", copy="c")
    assert ask("operator", "export", copy="c", start=1 << 63)["rows"] == []


# --- real nodes ---------------------------------------------------------------------------------------------------


def refusal(cluster, patience_s=10, **body):
    sessions = Sessions(cluster, Blocking, patience_s)
    try:
        sessions.ask(body).send(None)
    except Refused as e:
        return e.code
    finally:
        sessions.close()


def test_a_key_file_admits_one_agent_and_nothing_else(fleet, tmp_path):
    fleet("add", "t", "--identity", "alice.json")
    fleet("cancel", "t", "--identity", "bob.json", fails="alice")
    fleet("export", "--identity", "bob.json", fails="operator")
    shared, alice, bob = locate(key_file=".fleet/key"), read_identity("alice.json"), read_identity("bob.json")
    as_bob, purge = Cluster(shared.addresses, b"", bob), {"type": "purge"}
    assert refusal(as_bob, type="remove_member", member="n1") == refusal(shared, **purge) == 14
    assert refusal(as_bob, type="splitbrain_clock") == refusal(as_bob, type="transfer_leadership") == 14
    assert refusal(as_bob, type="cancel", name="t", by=alice.fingerprint) == 12
    assert refusal(Cluster(shared.addresses, b"", alice._replace(secret=bob.secret)), type="locks") == 14
    assert refusal(Cluster(shared.addresses, bob.secret), type="locks") == 14
    peer_port = seal.Acceptor(seal.derive(shared.secret), "c", "n1", None, bytes(16))
    dialler = seal.Dialler(bob.secret, "c", as_bob.session_prefix, "n1", bytes(16))
    with pytest.raises(seal.RefusedError):
        dialler.prove(peer_port.challenge(dialler.hello()))

    class Guessed(keyfile.Identity):
        fingerprint = locate().identity.fingerprint

    with suppress(Unknown):  # the node may hang up first. If this succeeded, alice would fail below
        guessed = Cluster(shared.addresses, shared.secret, Guessed("operator", bytes(32)))
        assert refusal(guessed, 0, type="revoke", name="alice")
    for cluster in (as_bob, shared):
        sessions = Session(cluster, Blocking(), 0)
        with pytest.raises(StopIteration):
            sessions.ask({"type": "locks"}, 0, 10).send(None)
        sessions._name = f"key:{alice.fingerprint}:x"
        with pytest.raises(Refused, match="src"):
            sessions.ask({"type": "cancel", "name": "t"}, 0, 10).send(None)
        sessions.close()
    assert json.loads(fleet("status", "--json"))["rejected"] == {"bob": 4, "(shared key)": 1}
    assert "bob: 4" in fleet("status", "--identity", "alice.json")
    metrics = json.loads(Path(".fleet/fleet.json").read_text())["members"]["n1"]["metrics"]
    with urllib.request.urlopen(f"http://{metrics}/metrics") as page:
        metrics = page.read()
    assert b"agent_rejected_requests{} " in metrics
    assert b"bob" not in metrics

    fleet("export", "board.json")
    stored = b"".join(p.read_bytes() for p in [*tmp_path.glob(".fleet/*/*"), Path("board.json")])
    for secret in (s for i in (bob, locate().identity) for s in (i.seed, i.credential, i.secret)):
        assert secret not in stored
        assert secret.hex().encode() not in stored
    assert shared.secret not in Path("bob.json").read_bytes()
    assert Path("bob.json").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    "content",
    [b"", b"\xff", b"[]", b'{"format": 2}', b'{"format": 1, "seed": "00", "secret": "", "addresses": 1}'],
)
def test_a_bad_key_file_is_named(content):
    with pytest.raises(Refused, match="the-file"):
        keyfile.decode(content, "the-file")


@pytest.mark.nightly
@pytest.mark.parametrize("fleet", ["raft", "hybrid"], indirect=True)
def test_agents_need_only_their_key_files_and_keep_them_after_an_import(fleet, tmp_path, tmp_path_factory):
    def elsewhere(program, *words, **options):
        command = [Path(sys.executable).parent / program, *words]
        environment = {**os.environ, "XDG_CONFIG_HOME": str(far := tmp_path_factory.mktemp("far"))}
        return subprocess.check_output(command, cwd=far, env=environment, text=True, **options)

    alice, bob = str(tmp_path / "alice.json"), str(tmp_path / "bob.json")
    with Fleet(identity=alice) as client:
        client.add("t")
    note = [sys.executable, "-m", "splitbrain", "fleet", "note", "k", "v"]
    elsewhere("splitbrain", "fleet", "work", "--identity", bob, "--until-done", "--", *note)
    call = {"name": "memory_retrieve", "arguments": {"key": "k"}}
    command = [Path(sys.executable).parent / "splitbrain-mcp", "--identity", alice]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        for method, params in (("initialize", {"protocolVersion": "2025-06-18"}), ("tools/call", call)):
            message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
            print(json.dumps(message), file=server.stdin, flush=True)
            reply = json.loads(server.stdout.readline())
    assert json.loads(reply["result"]["content"][0]["text"])["by"] == "bob"

    fleet("agents", "revoke", "alice")
    fleet("export", "board.json")
    fleet("down")
    assert (
        json.loads(fleet("export", "--local"))["keys"] == json.loads(Path("board.json").read_text())["keys"]
    )
    Path(".fleet").rename("earlier")
    fleet("import", "board.json")
    assert "finished by: bob" in fleet("status", "t")
    fleet("agents", "issue", "alice", alice, fails="used")
    fleet("agents", "issue", "bob", bob)
    assert json.loads(fleet("note", "k", "--json", "--identity", bob))["by"] == "bob"
    fleet("purge", "--identity", bob, fails="operator")
    fleet("purge")


@pytest.mark.nightly
@pytest.mark.parametrize("fleet", ["raft", "hybrid"], indirect=True)
def test_only_the_operator_adds_a_node(fleet, tmp_path, monkeypatch):
    cluster = locate()
    join = [
        "up",
        "--join",
        "{}:{}".format(*cluster.addresses()[0]),
        "--key-file",
        str(tmp_path / ".fleet/key"),
    ]
    operator = keyfile.operator_path(cluster.secret)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "other"))
    (tmp_path / "second/.fleet").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "second")
    fleet(*join, fails="--identity")
    Path(".fleet").mkdir()
    fleet(*join, "--identity", str(tmp_path / "alice.json"), fails="operator")
    Path(".fleet").mkdir()
    fleet(*join, "--identity", operator)
    fleet("up", "--restart")
    status = json.loads(fleet("status", "--json"))
    assert len(status["hybrid"]["machines"] if status.get("hybrid") else status["members"]) == 2


@pytest.mark.nightly
@pytest.mark.parametrize("fleet", ["hybrid"], indirect=True)
def test_the_operator_admits_a_machine_whose_join_raced_with_enable(fleet, tmp_path):
    def await_not_admitted(names):
        for _ in range(200):
            if json.loads(fleet("status", "--json"))["hybrid"]["not_admitted"] == names:
                return
            time.sleep(0.05)
        pytest.fail(f"expected {names}")

    with Fleet() as client:
        before = replace(fetch_topology(client), identities=False)
    (second := Local(tmp_path / "second")).root.mkdir(parents=True)
    hybrid.join(second, before, Path(".fleet/key").read_text().strip(), hybrid.listening_address(LOOPBACK, 0))
    [name] = second.processes
    await_not_admitted([name])
    assert "not admitted" in fleet("status")
    fleet("agents", "admit", name, "--identity", "alice.json", fails="operator")
    fleet("agents", "admit", "typo", fails="typo")
    fleet("agents", "admit", name)
    await_not_admitted([])
