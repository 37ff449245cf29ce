"""A board of the last release is upgraded one node at a time, while workers of both releases are busy."""

from __future__ import annotations

import json
import os
import subprocess
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import pytest

from fleet import backup as backups
from fleet import offline
from fleet.client import Fleet
from fleet.local import Local
from fleet.overview import fetch_health
from nodes.daemon import end
from tests.fleet.export_files import content
from tests.fleet.processes import COMMAND, ROOT, until

pytestmark = [pytest.mark.external, pytest.mark.needs("git"), pytest.mark.nightly]

LAST = "5ff703be"  # 0.9.0
LANES = 4


@pytest.fixture
def local(call, tmp_path, monkeypatch):
    del call  # it changes to the directory
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    yield Local(tmp_path)
    Local(tmp_path).stop()


@pytest.fixture
def release(tmp_path):
    """Return the environment in which ``COMMAND`` is that of the last release."""
    command = ["git", "archive", LAST, ":!tests", ":!docs", ":!benchmarks"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {LAST}")
    (tree := tmp_path / "release").mkdir()
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(tree), "PYTHONSAFEPATH": "1", "PYTHONDONTWRITEBYTECODE": ""}


def run(release, *words):
    return subprocess.check_output([*COMMAND, *words], env=os.environ | release, text=True)


def start_worker(stack, environment, name, *options):
    command = ["sh", "-c", 'echo "$FLEET_TASK $(cat "$FLEET_RESULTS")" >> runs; printf %s "$FLEET_TASK"']
    log = stack.enter_context(Path(f"{name}.log").open("w"))  # noqa: SIM115  the stack closes it
    words = [*COMMAND, "work", "--name", name, *options, "--", *command]
    worker = stack.enter_context(subprocess.Popen(words, env=os.environ | environment, stderr=log))
    stack.callback(stop_worker, worker, is_released=environment["PYTHONPATH"] != str(ROOT))
    return worker


def stop_worker(worker, *, is_released):
    """A released worker loses a signal that arrives while it forks, and then ignores all others."""
    worker.terminate()
    try:
        worker.wait(60)
    except subprocess.TimeoutExpired:
        worker.kill()
        assert is_released, "a worker ignored SIGTERM"


def await_progress(fleet):
    """Write large notes, so that nodes take snapshots, and wait until the workers have finished more tasks."""

    def done():
        return fleet.brief_tasks(limit=1)["counts"]["done"]

    for _ in range(6):
        fleet.put("large", "x" * 1_000_000)
    before = done()
    until(lambda: done() >= before + 10)
    assert len(fleet.tasks("claimed").tasks) <= LANES


def check_runs(fleet):
    """Check that each done task ran once, and got the result of its dependency."""
    done = fleet.tasks("done").tasks
    runs = [line.partition(" ") for line in Path("runs").read_text().splitlines()]
    assert set(Counter(name for name, _, _ in runs).values()) == {1}
    given = {name: json.loads(results) for name, _, results in runs}
    for task in done:
        assert (task["result"], given[task["name"]]) == (task["name"], {name: name for name in task["after"]})
    assert {task["finished_by"] for task in done} == {"alice", "bob"}


@pytest.mark.parametrize("options", [("--members", "3"), ("--strategy", "bft")], ids=["raft", "bft"])
def test_a_busy_board_is_upgraded_one_node_at_a_time(local, release, call, options):
    run(release, "up", *options)
    if "bft" not in options:
        run(release, "encryption", "optional")  # its nodes then send that setting over every link
    run(release, "agents", "enable")
    for name in ("alice", "bob"):
        run(release, "agents", "issue", name, f"{name}.json")
    plan = [{"name": f"t{i}", "after": [f"t{i - LANES}"] if i >= LANES else []} for i in range(5000)]
    Path("plan.json").write_text(json.dumps(plan))
    run(release, "add", "--file", "plan.json")
    present = {"PYTHONPATH": str(ROOT)}
    with Fleet(patience_s=120) as fleet, ExitStack() as stack:
        workers = [
            start_worker(stack, release, "old", "--identity", "alice.json"),
            start_worker(stack, present, "new", "--identity", "bob.json"),
        ]
        await_progress(fleet)
        for name, process in local.processes.items():
            assert release["PYTHONPATH"].encode() in Path(f"/proc/{process.pid}/environ").read_bytes()
            end([process])
            await_progress(fleet)
            assert call("fleet", "up").code == 0, name
            await_progress(fleet)
            assert all(each.up for each in local.processes.values())
        assert [worker.poll() for worker in workers] == [None] * 2
        check_runs(fleet)  # before a stopped worker releases its task
    until(lambda: len({page["revision"] for page in fetch_health(local.saved_members).values()}) == 1)
    export = run(release, "export")
    assert json.loads(export)["encryption"] == "required"
    assert "unencrypted connections: rejected" in run(release, "status")
    assert not any('"link_refused"' in path.read_text() for path in local.root.glob("*/stderr.log"))
    local.stop()
    for name, process in local.processes.items():
        backup = offline.read(local.root / name, process).backup
        assert content(backups.encode(backup)) == content(export), name
