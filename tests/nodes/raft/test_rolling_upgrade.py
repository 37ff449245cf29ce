"""Rolling upgrades of three Raft processes from earlier releases to this build, while a client writes."""

from __future__ import annotations

import json
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from harness.live.ports import free_ports
from nodes.tcp.seal import RefusedError
from tests.nodes.tcp.processes import PATIENCE_S, Client, Node, Stranger, leader, patient

FIRST, WITH_SNAPSHOTS = "ed555e2", "c7ec365"
ROOT = Path(__file__).parents[3]
SNAPSHOTS = ("--config", '{"log_entries_max": 10}')

pytestmark = [pytest.mark.external, pytest.mark.needs("git")]  # a shallow clone lacks the history


@pytest.fixture
def release(request, tmp_path):
    """Unpack the release's nodes, and return the environment variables that make Python run them."""
    commit = request.param
    archive = subprocess.run(["git", "archive", commit, "nodes"], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {commit}")
    tree = tmp_path / "release"
    # This metadata hides the installed build's entry points, which the release cannot load.
    (tree / "splitbrain-0.dist-info").mkdir(parents=True)
    (tree / "splitbrain-0.dist-info" / "METADATA").write_text("Name: splitbrain\nVersion: 0\n")
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(tree), "PYTHONSAFEPATH": "1"}


class FirstNode(Node):
    """A node of the release that cannot authenticate clients."""

    def connect(self):
        return Stranger(self.ports["client"])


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


@pytest.mark.nightly
@pytest.mark.parametrize("release", [FIRST], indirect=True)
def test_no_write_is_lost_and_snapshots_wait_for_the_last_old_member(tmp_path, release):
    names = ("n0", "n1", "n2")
    book = ",".join(f"{name}=127.0.0.1:{port}" for name, port in zip(names, free_ports(3), strict=True))
    nodes = {name: FirstNode(name, tmp_path, book, **release) for name in names}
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


def wait_for(condition):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def write_until(stop, nodes, acknowledged):
    """Write new keys at each node in turn, also while it is stopping or down."""
    for key in count():
        if stop.wait(0.01):
            return
        node = nodes[f"n{key % 3}"]
        with suppress(OSError, ValueError, RefusedError):
            client = Client(json.loads(node.ports_file.read_text())["client"])
            with client.socket, client.file:
                body = {"type": "write", "key": key, "value": -key, "msg_id": key}
                client.send({"src": "c1", "dest": node.name, "body": body})
                if client.receive()["body"]["type"] == "write_ok":
                    acknowledged.append(key)


@pytest.mark.nightly
@pytest.mark.parametrize("release", [WITH_SNAPSHOTS], indirect=True)
def test_no_write_is_lost_while_old_and_new_nodes_send_each_other_snapshots(tmp_path, release):
    book = ",".join(f"n{i}=127.0.0.1:{port}" for i, port in enumerate(free_ports(3)))
    config = json.dumps({"log_entries_max": 10, "log_bytes_max": 200, "snapshot_piece_bytes": 500})
    nodes, acknowledged, stop = {}, [], threading.Event()

    def start(name, variables):
        trace = tmp_path / f"{name}-{len(acknowledged)}.trace"
        nodes[name] = Node(name, tmp_path, book, "--config", config, "--trace", str(trace), **variables)
        return trace

    def more_writes(number):
        wanted = len(acknowledged) + number
        wait_for(lambda: len(acknowledged) >= wanted)

    def restart(name, how, variables):
        """Keep a node down until it needs a snapshot, and start it on its directory."""
        assert list((tmp_path / name / "data").glob("summary.*"))
        nodes[name].end(how)
        more_writes(30 + len(acknowledged) // 5)  # more bytes of log than the state has
        trace = start(name, variables)
        wait_for(lambda: trace.exists() and '"snapshot"' in trace.read_text())
        more_writes(10)

    with ThreadPoolExecutor(1) as pool:
        try:
            for name in ("n0", "n1", "n2"):
                start(name, release)
            writer = pool.submit(write_until, stop, nodes, acknowledged)
            wait_for(lambda: len({path.parent for path in tmp_path.glob("n?/data/summary.*")}) == 3)
            restart("n0", signal.SIGKILL, {})  # gets its snapshot from an old leader
            restart("n1", signal.SIGTERM, {})
            restart("n2", signal.SIGKILL, release)  # gets its snapshot from a new leader
            nodes["n2"].end()
            start("n2", {})
            more_writes(10)
            stop.set()
            writer.result()
            for node in nodes.values():
                node.end(signal.SIGKILL)
            for name in nodes:
                start(name, {})
            client = leader(list(nodes.values())).connect()
            for key in acknowledged:
                assert patient(client, type="read", key=key)["value"] == -key
        finally:
            stop.set()
            for node in nodes.values():
                node.process.kill()
                node.process.wait()
