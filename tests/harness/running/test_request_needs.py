"""A system with groups must serve the requests whose groups are healthy, in a run and in ``check RUN``."""

from pathlib import Path

import pytest

import splitbrain
from tests.command_line import refused
from tests.harness.planning import shards

BLOCKING = """
def handle(self, event, now, handle=Node.handle):
    '''Forward nothing for 3 s after a request that got no answer.'''
    if isinstance(event, Request):
        if now.monotonic_ns < getattr(self, "blocked_until", 0):
            return []
        if owner(event.body) == "shard0" and 1e9 < now.monotonic_ns < 2e9:
            self.blocked_until = now.monotonic_ns + 3e9
    return handle(self, event, now)

Node.handle = handle
"""


def run(folder: Path, node: str, source: str = ""):
    path = folder / "sharded.py"
    path.write_text(Path(shards.__file__).read_text() + source)
    kill = {"start_ms": 1000, "stop_ms": 6000, "family": "kill", "shape": "explicit", "target": [node]}
    return splitbrain.run(
        str(path), faults=[kill], time_limit=8, rate=40, op_timeout=0.1, seed=1, store=folder / "store"
    )


@pytest.mark.parametrize("node", ["coordinator", "shard0"])
def test_requests_may_block_while_a_node_that_they_need_is_down(tmp_path, node):
    run(tmp_path, node).assert_valid()


def test_a_healthy_shard_must_serve_while_another_is_down(tmp_path, call):
    found = run(tmp_path, "shard0", BLOCKING)
    assert {name for r in found.results for a in r.anomalies for name in a.data["groups"]} == {
        "shard1",
        "shard2",
    }
    again = ("check", str(found.directory), "--checker", "progress")
    assert call(*again).code == 1
    (found.directory / "needs.json").write_text("[]")
    refused(call(*again), "needs.json")
    (found.directory / "needs.json").unlink()
    assert call(*again).code == 0
