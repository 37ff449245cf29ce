"""A bft fleet of real validators, as its users run it. A directory is a machine, with a home directory of its own."""

from __future__ import annotations

import asyncio
import json
import shutil
import signal
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from fleet.bft.system import SYSTEM
from fleet.client import Claim, Fleet, Refused
from fleet.errors import NOT_ALLOWED, NOT_SUPPORTED
from fleet.folder import IDENTITY_VARIABLE, read_identity
from fleet.local import Local
from fleet.overview import fetch_health, fetch_overview
from fleet.quorum import QuorumSession
from fleet.wire import Blocking, Wire
from nodes.liar import WAYS
from nodes.tcp.settings import address
from tests.command_line import refused
from tests.fleet.bft_machines import LIAR, THIEF, VALIDATORS, machines_in
from tests.fleet.processes import COMMAND, ROOT, until


@pytest.fixture
def machines(tmp_path):
    with machines_in(tmp_path) as made:
        yield made


def steal(key_file, stop):
    """Try to end or change every task that another agent holds, with that agent's own token."""
    with Fleet(identity=key_file, patience_s=120) as fleet:
        while not stop.wait(0.05):
            for task in fleet.tasks("claimed").tasks[:2]:
                if task["claimed_by"] != THIEF:
                    take_over(fleet, Claim(task["name"], task["token"], 0))


def take_over(fleet, claim):
    for attempt in (fleet.done, fleet.fail, fleet.renew, fleet.release, lambda c: fleet.cancel(c.name)):
        with pytest.raises(Refused):
            attempt(claim)


def check_outcome(machines, board, size):
    """Check that each task has one result, from its holder, and that the status names both culprits."""
    changes = board.since(0, limit=10_000).changes
    assert Counter(Counter(c["name"] for c in changes if c.get("state") == "done").values()) == {1: size}
    for task in board.tasks().tasks:
        assert task["result"] == task["claimed_by"] == task["finished_by"]
    status = json.loads(machines.status("operator", "--json"))
    assert (status["byzantine"], list(status["rejected"])) == ([LIAR], [THIEF])
    assert sum(bool(member.get("height")) for member in status["members"]) >= 2
    shown = machines.status("operator")
    assert f"BYZANTINE: {LIAR}" in shown
    assert f"{THIEF}: " in shown
    assert f"proved: {LIAR}" in machines.ok("operator", "verify", ".fleet/evidence.json", command="evidence")


def check_that_the_liars_directory_is_not_enough(machines, board):
    board.add("target")
    folder = machines.root / LIAR / ".fleet"
    attempts = (("cancel", "target"), ("purge",), ("agents", "issue", "eve", "eve.json"))
    for words in attempts:
        refused(machines.run(LIAR, *words), IDENTITY_VARIABLE)
    observer = read_identity(str(folder / "observer.json"))
    requests = {"cancel": {"name": "target"}, "purge": {}, "issue": {"name": "eve", "key": "e" * 64}}
    for seed in (observer.seed, bytes.fromhex((folder / LIAR / "private.key").read_text())):
        forged = observer._replace(name="operator", seed=seed).admitted_by(
            (folder / "key").read_bytes().strip()
        )
        (folder / "forged.json").write_bytes(forged.encode())
        with Fleet(identity=str(folder / "forged.json"), patience_s=120) as fleet:
            for kind, fields in requests.items():
                with pytest.raises(Refused) as caught:
                    fleet.request(kind, **fields)
                assert caught.value.code == NOT_ALLOWED
    operator = json.loads((folder / LIAR / "public.json").read_text())["clients"]
    for kind, fields in requests.items():
        with pytest.raises(Refused, match="not signed"):
            machines.ask("n1", kind, by=operator, **fields)
    seed = board.cluster.identity.seed.hex().encode()
    assert not any(
        seed in path.read_bytes() for path in machines.root.glob("*/.fleet/**/*") if path.is_file()
    )
    assert board.task("target")["state"] == "ready"
    assert board.tasks().counts["done"]
    assert "eve" not in machines.ok("operator", "agents", "list")


def check_that_the_liar_cannot_control_the_others(machines):
    later = {name: {"start": 1 << 52, "address": "127.0.0.1:1", "moved": True} for name in VALIDATORS}
    for kind, fields in (
        ("splitbrain_roster", {"nodes": later}),
        ("splitbrain_clock", {"offset_ns": 10**15}),
        ("splitbrain_encryption", {"required": False}),
        ("splitbrain_lie", {"lie": {"way": "withhold"}}),
    ):
        with pytest.raises(Refused) as caught:
            machines.ask("n1", kind, **fields)
        assert caught.value.code == NOT_SUPPORTED
    assert machines.process("n1").up


def check_that_a_reply_cannot_be_diverted(board):
    """A client waits for a change. Another connection repeats its request, and forges one with its number."""

    async def converse():
        requester = QuorumSession(board.cluster, board.cluster.identity.seed, board, blocking=True)
        requester._deadline = asyncio.get_running_loop().time()
        waiting = requester._signed({"type": "since", "revision": board.put("a", 1), "wait_ms": 60_000})
        probe = requester._signed({"type": "evidence"})
        wires = [Wire(Blocking(), b"", board.cluster.identity) for _ in range(2)]
        for wire, lines in zip(wires, (waiting, waiting + waiting.replace(b"since", b"false")), strict=True):
            await wire.open(requester.name, *address(board.cluster.validators["n1"]["client"]))
            await wire.write(lines + probe)
            assert await read(wire) == "evidence_ok"
        board.put("a", 2)
        assert await read(wires[0]) == "since_ok"
        for wire in wires:
            wire.close()

    async def read(wire):
        data = b""
        while not data.endswith(b"\n"):
            data += await wire.read(60)
        return json.loads(data)["body"]["type"]

    asyncio.run(converse())


def test_a_lying_validator_and_a_thief_are_named_and_change_nothing(machines):
    machines.set_up()
    alice, thief = (Fleet(identity=machines.issue(name), patience_s=120) for name in ("alice", THIEF))
    with machines.operator() as board, alice, thief:
        board.add_all([{"name": "first"}, {"name": "second", "after": ["first"]}])
        machines.lie("equivocate")
        while claim := alice.claim(holder="alice", lease_s=600):
            take_over(thief, claim)
            alice.done(claim, "alice")
        until(lambda: fetch_overview(board, {}).byzantine)
        machines.lie("")
        check_outcome(machines, board, 2)
        assert f"BYZANTINE: {LIAR}" in machines.status("n2")
        check_that_the_liars_directory_is_not_enough(machines, board)
        check_that_the_liar_cannot_control_the_others(machines)
        check_that_a_reply_cannot_be_diverted(board)


@pytest.mark.nightly
def test_six_agents_finish_a_plan_despite_every_lie(machines, monkeypatch):
    size, ways = 100, sorted({*WAYS, *SYSTEM.lies})
    machines.set_up()
    plan = [{"name": f"t{i}", "after": [f"t{j}" for j in (i - 7, i - 10) if j >= 0]} for i in range(size)]
    (machines.root / "plan.json").write_text(json.dumps(plan))
    machines.ok("operator", "add", "--file", "../plan.json")
    key_files = {name: machines.issue(name) for name in ("alice", "bob", "carol", "dave", "erin", THIEF)}
    monkeypatch.chdir(machines.root)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    with ExitStack() as stack:
        board, stop = stack.enter_context(machines.operator()), threading.Event()
        stealing = stack.enter_context(ThreadPoolExecutor()).submit(steal, key_files[THIEF], stop)
        stack.callback(stop.set)
        machines.lie(ways[0])
        workers = []
        for name, key_file in key_files.items():
            monkeypatch.setenv(IDENTITY_VARIABLE, key_file)
            command = [*COMMAND, "work", "--until-done", "--", "sh", "-c", f"sleep 0.5; echo {name}"]
            workers.append(stack.enter_context(subprocess.Popen(command)))
            stack.callback(workers[-1].terminate)
        monkeypatch.delenv(IDENTITY_VARIABLE)
        for number, way in enumerate(ways, 1):
            before, share = machines.lie(way), size * number // len(ways)
            until(lambda: board.tasks("claimed").counts["done"] >= share and machines.lie(None) > before)  # noqa: B023
        assert [worker.wait(120) for worker in workers] == [0] * len(workers)
        stop.set()
        stealing.result()
        assert len({task["finished_by"] for task in board.tasks().tasks}) == len(workers)
        check_outcome(machines, board, size)


def test_a_setup_that_cannot_work_is_refused(machines):
    cards = [*map(machines.card, VALIDATORS)]
    assert machines.ok("n1", "up").count(cards[0]) == 1
    for options, word in (
        ("--strategy bft --members 3", "3f+1"),
        ("--strategy bft --join 127.0.0.1:1", "fixed"),
        (f"--validators {','.join(cards[:3])}", "3f+1"),
        (f"--validators {','.join([*cards[:3], cards[0]])}", "twice"),
        (f"--validators {','.join([*cards[:3], 'n4'])}", "KEY@HOST:PORT"),
        ("--genesis missing.json", "missing.json"),
        ("--genesis ../n1/.fleet/validator.json", "genesis.json"),
    ):
        refused(machines.run("operator", "up", *options.split()), word)
        assert not [*machines.root.glob("operator*/*")]
    machines.ok(
        "operator", "up", "--validators", ",".join([f"{'a' * 64}@{machines.network}.9:7400", *cards[1:]])
    )
    refused(machines.run("n1", "up", "--genesis", "../operator/.fleet/genesis.json"), "card")
    assert machines.run("operator", "status").code == 1
    for words in ("recover", "replace n1", "export --local", "up --strategy raft"):
        refused(machines.run("operator", *words.split()), "bft")


@pytest.mark.nightly
def test_a_validator_with_an_altered_genesis_stays_apart(machines):
    machines.ok("operator", "up", "--validators", ",".join(map(machines.card, VALIDATORS)))
    genesis = json.loads((machines.root / "operator/.fleet/genesis.json").read_text())
    for name in VALIDATORS:
        (machines.root / "given").write_text(
            json.dumps(genesis | ({"operator": "a" * 64} if name == "n1" else {}))
        )
        machines.ok(name, "up", "--genesis", "../given")
    with machines.operator() as board:
        board.put("a", 1)
        assert [each.role for each in fetch_overview(board, {}).members] == ["away", *["validator"] * 3]
    assert "quorum" in machines.run("n2", "down", "--yes").err


@pytest.mark.nightly
def test_one_machine_is_restarted_moved_and_replaced(machines, monkeypatch):
    machines.ok("old", "up", "--strategy", "bft")
    with machines.operator("old") as board:
        board.add_all(
            {"name": f"t{i}", "what": "x" * 10**5, "after": [f"t{i + 1}"] * (i < 29)} for i in range(30)
        )
        board.done(board.claim(holder="me"), "first")
        token = board.claim(holder="me", lease_s=600).token
        board.put("style", "plain")
        pids = {each.pid for each in Local(machines.root / "old").processes.values()}
        machines.ok("old", "up", "--restart")
        assert pids.isdisjoint(each.pid for each in Local(machines.root / "old").processes.values())
        assert board.get("style").value == "plain"
    until(
        lambda: all(
            page["status"] == "ok"
            for page in fetch_health(Local(machines.root / "old").saved_members).values()
        )
    )
    refused(machines.run("old", "up", "--host", "127.0.0.9"), "fixed")
    machines.ok("old", "down")
    shutil.copytree(machines.root / "old", machines.root / "moved")
    shutil.copytree(machines.root / "old.config", machines.root / "moved.config")
    refused(machines.run("moved", "up"), "--moved")
    machines.ok("moved", "up", "--moved")
    machines.ok("moved", "export", "../board.json")
    refused(machines.run("moved", "import", "../board.json"), "not empty")
    refused(machines.run("new", "import", "../board.json"), "fleet up")
    machines.ok("new", "up", "--strategy", "bft")
    for _ in range(2):  # as after an interruption
        assert "30 tasks" in machines.ok("new", "import", "../board.json")
    machines.ok("new", "up", "--restart")
    with machines.operator("new") as board:
        claim = board.claim(holder="me")
        assert (claim.name, claim.tries, board.dependency_results("t28")) == ("t28", 1, {"t29": "first"})
        assert claim.token > token
        assert board.get("style").value == "plain"
    assert "tasks: 28 waiting" in machines.ok("raft", "import", "../board.json", "--strategy", "raft")

    machines.ok("new", "down")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(machines.root / "new.config"))
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    with subprocess.Popen([*COMMAND, "up", "--foreground"], cwd=machines.root / "new") as service:
        try:
            until(lambda: machines.run("new", "status").code == 0)
        finally:
            service.send_signal(signal.SIGTERM)
    assert service.returncode == 0
    assert not any(each.up for each in Local(machines.root / "new").processes.values())
