"""A rolling upgrade of three Raft processes from the first release to this build, while a client writes."""

from __future__ import annotations

import subprocess
from itertools import count
from pathlib import Path

import pytest

from harness.live.ports import free_ports
from tests.nodes.tcp.test_node import Node, patient

RELEASE = "ed555e2"
ROOT = Path(__file__).parents[3]
SNAPSHOTS = ("--config", '{"log_entries_max": 10}')

pytestmark = pytest.mark.external  # needs the repository's history, which a shallow clone lacks


@pytest.fixture
def release(tmp_path):
    """Unpack the release's nodes, and return the environment variables that make Python run them."""
    archive = subprocess.run(["git", "archive", RELEASE, "nodes"], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {RELEASE}")
    tree = tmp_path / "release"
    # This metadata hides the installed build's entry points, which the release cannot load.
    (tree / "splitbrain-0.dist-info").mkdir(parents=True)
    (tree / "splitbrain-0.dist-info" / "METADATA").write_text("Name: splitbrain\nVersion: 0\n")
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(tree), "PYTHONSAFEPATH": "1"}


def ask(node, **body):
    """Repeat a request until it is answered: the release drops what it forwarded to a leader that is gone."""
    for _ in range(30):
        client = node.connect()
        client.socket.settimeout(2)
        try:
            return patient(client, **body)
        except TimeoutError:
            continue
        finally:
            client.file.close()
            client.socket.close()
    raise AssertionError(f"{node.name} does not answer {body}")


def test_no_write_is_lost_and_snapshots_wait_for_the_last_old_member(tmp_path, release):
    names = ("n0", "n1", "n2")
    book = ",".join(f"{name}=127.0.0.1:{port}" for name, port in zip(names, free_ports(3), strict=True))
    nodes = {name: Node(name, tmp_path, book, **release) for name in names}
    keys = count()

    def write():
        for node in [*nodes.values()] * 5:
            key = next(keys)
            assert ask(node, type="write", key=key, value=-key)["type"] == "write_ok"

    def snapshots():
        return {path.parts[-3] for path in tmp_path.glob("n?/data/summary.*")}

    try:
        assert ask(nodes["n0"], type="members")["code"] == 10, "the release does not know this request"
        for name in names:
            write()
            nodes[name].end()
            del nodes[name]
            write()
            assert not snapshots()
            nodes[name] = Node(name, tmp_path, book, *SNAPSHOTS)
        for _ in range(200):
            write()
            if snapshots() == set(names):
                break
        assert snapshots() == set(names)
        for node in nodes.values():
            node.end()
        nodes = {name: Node(name, tmp_path, book, *SNAPSHOTS) for name in names}
        for key in range(next(keys)):
            assert ask(nodes[names[key % 3]], type="read", key=key)["value"] == -key
    finally:
        for node in nodes.values():
            node.process.kill()
            node.process.wait()
