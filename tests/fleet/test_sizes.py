"""Limits in bytes: pages of tasks and results, the names of sessions, and what a revoked key can put into Raft."""

from __future__ import annotations

import json
import os
from itertools import count
from pathlib import Path

import msgspec
import pytest

from fleet import member
from fleet.agent import Agent
from fleet.client import AsyncFleet, Fleet
from fleet.errors import MALFORMED, PRECONDITION_FAILED, Refused
from fleet.lease_renewal import LeaseRenewer
from fleet.pages import PAGE_BYTES
from fleet.session import Sessions
from fleet.system import SYSTEM as RAFT
from fleet.worker import Worker
from tests.fleet.hybrid.net import Net
from tests.fleet.processes import until
from tests.fleet.running import running
from tests.fleet.validators import AGENT, OTHER, Validators, command, is_valid

OPERATOR, ALICE = "0" * 64, "a" * 64
LARGE = "x" * (PAGE_BYTES // 3)


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    with running(directory := tmp_path_factory.mktemp("fleet")):
        yield directory


@pytest.fixture
def board(directory, monkeypatch, tmp_path):
    monkeypatch.setenv("SPLITBRAIN_FLEET", str(directory))
    monkeypatch.chdir(tmp_path)
    with Fleet(patience_s=60) as board:
        yield board
        for task in board.find(("ready", "claimed", "waiting")).items:
            board.cancel(task["name"])
        board.purge(failed=True)


@pytest.fixture
def exchanges(monkeypatch):
    """The requests that succeed from now on, each with the size of its reply."""
    seen, ask = [], Sessions.ask

    async def recording(self, body, wait_s=0.0):
        reply = await ask(self, body, wait_s)
        seen.append((body, len(json.dumps(reply))))
        return reply

    monkeypatch.setattr(Sessions, "ask", recording)
    return seen


def finished(board, results):
    """Add a done task for each result, and the task ``last``, which depends on them in this order."""
    board.add_all([*({"name": name} for name in results), {"name": "last", "after": list(results)}])
    for name, result in results.items():
        board.done(board.claim(name, holder="w"), result)


def work(**options):
    command = ["sh", "-c", 'cp "$FLEET_RESULTS" results.json']
    worker = Worker(lambda s: Fleet(patience_s=s), command, os.environ, print, name="w", **options)
    return worker.run(until_done=True)


def test_status_reads_summaries_and_a_listing_reads_pages(board, call, exchanges):
    board.add_all({"name": f"t{i}", "what": LARGE, "after": ["t0"] * (i > 6)} for i in range(10))
    board.fail(board.claim("t0", holder="w"), f"first\n{LARGE}\nlast", again=False)
    board.claim("t1", holder="w")
    exchanges.clear()
    status = json.loads(call("fleet", "status", "--json").out)
    assert (status["ready"], status["work"][0]["name"]) == (["t2", "t3", "t4", "t5", "t6"], "t1")
    assert (
        status["stuck"]
        == board.status()["stuck"]
        == [{"name": "t0", "state": "failed", "reason": "first: last", "blocks": 3}]
    )
    assert max(size for _, size in exchanges) < len(LARGE)
    assert [task["what"] for task in board.tasks().tasks] == [LARGE] * 10
    assert max(size for _, size in exchanges) < 1.1 * PAGE_BYTES


@pytest.mark.nightly
def test_locks_come_in_pages(board, exchanges):
    padding = "\0" * 190  # six bytes each in JSON
    held = [board.lock(f"{-i}{padding}", holder=padding) for i in range(250)]
    assert [lock["token"] for lock in board.locks()] == [claim.token for claim in held]
    assert [body["type"] for body, _ in exchanges].count("locks") == 2
    for claim in held:
        board.release(claim)


def test_results_come_in_pages_and_keep_their_order(board, exchanges):
    results = {f"t{40 - i}": LARGE if i % 10 == 0 else i for i in range(40)}
    finished(board, results)
    exchanges.clear()
    assert list(board.dependency_results("last").items()) == list(results.items())
    assert len(exchanges) == 2


@pytest.mark.parametrize("holder", ["worker", "agent"])
def test_a_lease_is_renewed_while_the_results_are_read(board, exchanges, monkeypatch, holder):
    finished(board, {"first": 1})
    read = Fleet.dependency_results

    def slow(self, name):
        exchanges.clear()
        until(lambda: any(body["type"] == "renew" for body, _ in exchanges))
        return read(self, name)

    monkeypatch.setattr(Fleet, "dependency_results", slow)
    if holder == "worker":
        assert work(lease_s=3)["done"] == 2
        assert json.loads(Path("results.json").read_text()) == {"first": 1}
    else:
        monkeypatch.setattr("fleet.agent.LeaseRenewer", lambda fleet: LeaseRenewer(fleet, 0.3))
        agent = Agent()
        assert agent.claim()["results"] == {"first": 1}
        agent.close()


@pytest.mark.nightly
@pytest.mark.parametrize("slow_read", [1, 2], ids=["before the command", "after it"])
def test_a_worker_renews_its_lease_while_it_reads_its_task(board, exchanges, monkeypatch, slow_read):
    board.add("t")
    send, reads = AsyncFleet._send, count(1)

    async def slow(self, kind, wait_s=0.0, /, **fields):
        if kind == "task" and next(reads) == slow_read:
            exchanges.clear()
            until(lambda: any(body["type"] == "renew" for body, _ in exchanges))
        return await send(self, kind, wait_s, **fields)

    monkeypatch.setattr(AsyncFleet, "_send", slow)
    assert work(lease_s=3)["done"] == 1
    assert next(reads) > slow_read


@pytest.mark.parametrize("holder", ["worker", "agent"])
def test_a_task_that_times_out_before_its_claim_is_confirmed_fails(board, monkeypatch, holder):
    board.add("t", timeout_s=0.001, max_tries=2)
    renew, renewals = Fleet.renew, iter(range(10))

    def late(self, claim, **lease):
        assert next(renewals) < 9, "the task neither starts nor fails"
        until(lambda: board.task("t")["state"] != "claimed")
        return renew(self, claim, **lease)

    monkeypatch.setattr(Fleet, "renew", late)
    if holder == "worker":
        work()
    else:
        agent = Agent()
        while board.task("t")["state"] == "ready":
            with pytest.raises(Refused) as caught:
                agent.claim()
            assert caught.value.code == PRECONDITION_FAILED
        agent.close()
    assert (board.task("t")["state"], board.task("t")["tries"]) == ("failed", 2)


def test_a_client_names_the_upgrade_if_a_node_knows_no_pages(board, monkeypatch):
    finished(board, {"b": 1, "a": 2})
    send = AsyncFleet._send

    async def earlier(self, kind, wait_s=0.0, /, **fields):
        unknown = {"later": True} if fields.keys() & {"paged", "results_after"} else {}
        return await send(self, kind, wait_s, **fields, **unknown)

    monkeypatch.setattr(AsyncFleet, "_send", earlier)
    for read in (board.tasks, lambda: board.dependency_results("last")):
        with pytest.raises(Refused, match=r"upgrade the fleet to 0\.9\.0"):
            read()


def test_validators_take_new_reads_only_in_a_request_that_the_last_release_accepts():
    chain, read = Validators(), {"type": "tasks", "paged": True, "brief": True}
    chain.call({"type": "add", "name": "t", "what": LARGE})
    chain.call({"type": "revoke", "name": "b"})
    assert not is_valid(chain, command(chain.signed(read, AGENT)))
    assert len(chain.call({"type": "outdated", "read": read}, AGENT)["tasks"][0]["what"]) < 1000
    operator = chain.signed(read).body["by"]
    for key, enclosed in (
        (OTHER, read | {"by": operator}),
        (AGENT, {"type": "put", "key": "k", "value": 1}),
        (AGENT, {"type": "task"}),
        (AGENT, {"type": []}),
        (AGENT, 1),
    ):
        assert chain.call({"type": "outdated", "read": enclosed}, key)["type"] == "outdated_ok"


@pytest.fixture
def net():
    """Return a Raft node that has revoked alice's key."""
    net = Net(RAFT).found("a").run(1000)
    requests = {"enable": {}, "issue": {"name": "alice", "key": ALICE}, "revoke": {"name": "alice"}}
    for number, (kind, fields) in enumerate(requests.items(), 1):
        assert net.ask("a", (f"key:{OPERATOR}:", number), type=kind, **fields)["type"] == f"{kind}_ok"
    return net


def logged_bytes(net):
    return len(msgspec.msgpack.encode(net.disks["a"].records))


@pytest.mark.parametrize("prefix", ["", f"key:{ALICE}:", f"key:{OPERATOR}:"])
def test_a_session_has_a_short_name(net, prefix):
    assert net.ask("a", (prefix + LARGE, 1), type="put", key="k", value=1)["code"] == MALFORMED
    assert logged_bytes(net) < len(LARGE)


def test_a_revoked_key_stops_adding_entries_and_sessions(net, monkeypatch):
    monkeypatch.setattr(member, "COUNTED_MAX", 3)
    before = len(net.cores["a"].sessions)
    for number in range(10):
        assert (
            "revoked" in net.ask("a", (f"key:{ALICE}:{number}", 1), type="put", key="k", value=LARGE)["text"]
        )
    assert len(net.cores["a"].sessions) == before + 3
    assert logged_bytes(net) < len(LARGE)


def test_a_new_leader_logs_nothing_large_before_it_can_check_keys(net):
    net.slow["a"] = 100
    net.start("a")
    while net.cores["a"].role != "leader":
        net.run(1)
    assert net.ask("a", (f"key:{ALICE}:", 1), type="put", key="k", value=LARGE)["type"] == "error"
    assert logged_bytes(net) < len(LARGE)
