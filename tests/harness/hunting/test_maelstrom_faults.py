"""A hunt cuts the power of a Maelstrom node if, and only if, that node keeps files."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from harness.hunting.preparing import workload_trials
from harness.hunting.preparing.preparation import prepare
from harness.hunting.search_space.space import never_generated
from harness.live.faults import lazyfs
from harness.planning.spec import RunSpec

NODE = f"""#!{sys.executable}
import json, os, sys
from pathlib import Path

file = Path(os.environ["SPLITBRAIN_DATA"], "log")
for line in sys.stdin:
    message = json.loads(line)
    kind = message["body"]["type"]
    if kind == sys.argv[1]:
        with file.open("a") as log:
            log.write(line)
    body = {{"type": kind + "_ok", "echo": message["body"].get("echo"), "in_reply_to": message["body"]["msg_id"]}}
    print(json.dumps({{"src": message["dest"], "dest": message["src"], "body": body}}), flush=True)
"""


@pytest.fixture
def hunt(tmp_path, monkeypatch):
    monkeypatch.setattr(workload_trials, "TRIAL_S", 0.5)
    (node := tmp_path / "node.py").write_text(NODE)
    node.chmod(0o755)

    def space(writes_at, nemesis=(), **fields):
        base = RunSpec(bin=str(node), args=[writes_at], env="process", nodes=1, recovery_s=1.0, **fields)
        return prepare(base, workload=["echo"], nemesis=nemesis).space

    return space


@pytest.fixture
def without_fuse(monkeypatch):
    monkeypatch.setattr(lazyfs, "DEVICE", Path("/nonexistent/fuse"))


@pytest.mark.needs("fuse")
@pytest.mark.parametrize(
    ("writes_at", "nemesis", "loses_power"),
    [("echo", [], True), ("init", [], False), ("never", [], False), ("never", ["kill", "power-loss"], True)],
)
def test_a_node_that_writes_while_it_serves_gets_power_losses(hunt, writes_at, nemesis, loses_power):
    space = hunt(writes_at, nemesis)
    assert space.has("power-loss:all") == loses_power
    assert any("power-loss" in note.names for note in never_generated(space)) != loses_power


@pytest.mark.usefixtures("without_fuse")
@pytest.mark.parametrize(
    ("writes_at", "skipped", "is_missing"),
    [
        ("echo", "pause", True),
        ("never", "pause", False),
        ("echo", "power-loss", False),
        ("echo", "kill", False),
    ],
)
def test_only_a_durable_node_misses_fuse(hunt, writes_at, skipped, is_missing):
    space = hunt(writes_at, promises={"skip_faults": skipped})
    assert ("power-loss" in space.missing) == is_missing
