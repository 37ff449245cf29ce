"""How long a cluster serves nobody after its leader is gone: three members of ours and of etcd, in turns.

    python benchmarks/failover.py [--times 50] [--etcd PATH] [--commit c7ec365]

Again and again the leader is killed (SIGKILL), or asked to hand over to another member. The time runs from there
until another member has acknowledged a write: all others are asked without a pause. Both clusters go by their default
settings: etcd's election time-out is 1000 ms, ours 150 to 300. ``--commit`` adds the nodes of an earlier commit.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from abc import ABC, abstractmethod
from contextlib import ExitStack, suppress
from pathlib import Path
from threading import Event, Thread
from typing import Any

from benchmarks.earlier import ROOT, checkout
from harness.live.ports import free_ports

NODES = 3
PATIENCE_S = 60.0
"""how long a cluster may take to serve again"""
TRY_S = 0.1
"""how long a member may take to answer one attempt"""


class Cluster(ABC):
    """Members that are killed and restarted. ``clients`` are the ports for their clients."""

    def __init__(self, title: str, folder: Path, source: Path = ROOT) -> None:
        self.title = title
        self.folder = folder / title
        self._source = source
        ports = free_ports(3 * NODES)
        self.peers, self.clients, self.status = ports[:3], ports[3:6], ports[6:]
        self._running = [self._start(number) for number in range(NODES)]

    @abstractmethod
    def command(self, number: int) -> list[str]: ...

    @abstractmethod
    def leader(self) -> int | None:
        """Return the member that all follow, or None while they disagree."""

    @abstractmethod
    def write(self, number: int) -> bool:
        """Return whether the member acknowledged a write."""

    @abstractmethod
    def hand_over(self, leader: int) -> None:
        """Ask the leader to transfer leadership to another member."""

    def _start(self, number: int) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            self.command(number),
            cwd=self._source,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={**os.environ, "SPLITBRAIN_KEY": "benchmark"},
        )

    def kill(self, number: int) -> None:
        self._running[number].kill()
        self._running[number].wait()

    def restart(self, number: int) -> None:
        self._running[number] = self._start(number)

    def end(self) -> None:
        for number in range(NODES):
            self.kill(number)

    def settled(self) -> int:
        """Wait until all members follow one leader, and return its number."""
        until = time.monotonic() + PATIENCE_S
        while time.monotonic() < until:
            if (found := self.leader()) is not None:
                return found
            time.sleep(0.05)
        raise SystemExit(f"{self.title}: nobody led all members within {PATIENCE_S:g} s")


def fetch(url: str, body: dict[str, Any] | None = None) -> dict[str, Any]:
    """Return the JSON that a page answers; empty if nobody answers in time."""
    with suppress(OSError, ValueError):
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(url, data, timeout=10 * TRY_S if body is None else TRY_S) as page:
            found: dict[str, Any] = json.load(page)
            return found
    return {}


class Ours(Cluster):
    _asked = 0

    def command(self, number: int) -> list[str]:
        book = ",".join(f"n{i}=127.0.0.1:{port}" for i, port in enumerate(self.peers))
        place = ["--data", str(self.folder / f"n{number}"), "--client-port", str(self.clients[number])]
        place += ["--metrics-port", str(self.status[number]), "--node", f"n{number}", "--peers", book]
        return [sys.executable, "-m", "nodes", "raft", "--tcp", *place]

    def leader(self) -> int | None:
        found = [fetch(f"http://127.0.0.1:{port}/healthz") for port in self.status]
        roles = [status.get("role") for status in found]
        agreed = len({status.get("term") for status in found}) == 1
        settled = agreed and sorted(map(str, roles)) == ["follower", "follower", "leader"]
        return roles.index("leader") if settled else None

    def write(self, number: int) -> bool:
        return self._ask(number, {"type": "write", "key": "x", "value": 1}) == "write_ok"

    def hand_over(self, leader: int) -> None:
        assert self._ask(leader, {"type": "transfer_leadership"}) == "transfer_leadership_ok"

    def _ask(self, number: int, body: dict[str, Any]) -> str:
        Ours._asked += 1
        line = {"src": f"c{Ours._asked}", "dest": f"n{number}", "body": {**body, "msg_id": 1}}
        with (
            suppress(OSError, ValueError),
            socket.create_connection(("127.0.0.1", self.clients[number]), TRY_S) as connection,
        ):
            connection.sendall(json.dumps(line).encode() + b"\n")
            return str(json.loads(connection.recv(4096))["body"]["type"])
        return ""


class Etcd(Cluster):
    program = "etcd"

    def command(self, number: int) -> list[str]:
        peer, client = f"http://127.0.0.1:{self.peers[number]}", f"http://127.0.0.1:{self.clients[number]}"
        book = ",".join(f"m{i}=http://127.0.0.1:{port}" for i, port in enumerate(self.peers))
        place = ["--name", f"m{number}", "--data-dir", str(self.folder / f"m{number}")]
        place += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
        place += ["--listen-client-urls", client, "--advertise-client-urls", client]
        return [self.program, *place, "--initial-cluster", book, "--initial-cluster-state", "new"]

    def _said(self) -> list[dict[str, Any]]:
        return [fetch(f"http://127.0.0.1:{port}/v3/maintenance/status", {}) for port in self.clients]

    def leader(self) -> int | None:
        said = self._said()
        ids = [status.get("header", {}).get("member_id") for status in said]
        leaders = {status.get("leader") for status in said}
        return ids.index(leaders.pop()) if len(leaders) == 1 and leaders <= {*ids} - {None} else None

    def write(self, number: int) -> bool:
        port = self.clients[number]
        return "header" in fetch(f"http://127.0.0.1:{port}/v3/kv/put", {"key": "eA==", "value": "MQ=="})

    def hand_over(self, leader: int) -> None:
        heir = self._said()[(leader + 1) % NODES]["header"]["member_id"]
        url = f"http://127.0.0.1:{self.clients[leader]}/v3/maintenance/transfer-leadership"
        fetch(url, {"targetID": heir})


def until_served(cluster: Cluster, members: list[int], begun: float) -> float:
    """Return the milliseconds from ``begun`` until one of the members has acknowledged a write."""
    served, times = Event(), []

    def ask(number: int) -> None:
        while not served.is_set() and time.monotonic() < begun + PATIENCE_S:
            if cluster.write(number):
                times.append(time.monotonic())
                served.set()

    threads = [Thread(target=ask, args=(number,)) for number in members]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if not times:
        raise SystemExit(f"{cluster.title}: nobody served for {PATIENCE_S:g} s")
    return 1000 * (min(times) - begun)


def killed(cluster: Cluster) -> float:
    leader = cluster.settled()
    begun = time.monotonic()
    cluster.kill(leader)
    took = until_served(cluster, [n for n in range(NODES) if n != leader], begun)
    cluster.restart(leader)
    return took


def handed_over(cluster: Cluster) -> float:
    """With a leader that answers until it has handed over, the time is that in which no member takes writes."""
    leader = cluster.settled()
    begun = time.monotonic()
    cluster.hand_over(leader)
    took = until_served(cluster, [n for n in range(NODES) if n != leader], begun)
    if cluster.settled() == leader:
        raise SystemExit(f"{cluster.title}: the leader did not hand over")
    return took


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--times", type=int, default=50)
    parser.add_argument("--etcd", default=shutil.which("etcd"), help="the program")
    parser.add_argument("--commit", help="also measure the nodes of this commit")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=".") as name, ExitStack() as stack:
        folder = Path(name).resolve()
        clusters: list[Cluster] = []
        try:
            clusters.append(Ours("splitbrain", folder))
            if given.commit:
                clusters.append(Ours(given.commit, folder, stack.enter_context(checkout(given.commit))))
            if given.etcd:
                Etcd.program = given.etcd
                clusters.append(Etcd("etcd", folder))
            for what, act in (("leader killed", killed), ("leader hands over", handed_over)):
                times: dict[str, list[float]] = {cluster.title: [] for cluster in clusters}
                for _ in range(given.times):
                    for cluster in clusters:
                        times[cluster.title].append(act(cluster))
                for title, took in times.items():
                    took.sort()
                    median, most = took[len(took) // 2], took[-1]
                    print(
                        f"{what}, {len(took)} times: {title}: {median:.0f} ms, {most:.0f} at most", flush=True
                    )
        finally:
            for cluster in clusters:
                cluster.end()


if __name__ == "__main__":
    main()
