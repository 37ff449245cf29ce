"""Destroys the voters of a hybrid fleet in containers, one after another, and checks that it repairs itself.

Each container joins with the address of the previous one only. An agent on each node adds and finishes tasks and
writes notes, while voters are removed with their data: the leader, a follower, the leader, and so on. An agent stops
with its node. ``survive`` raises ``FailedError`` unless all of this holds:

- After each death, every survivor reports the full number of voters again, all of them alive.
- Every acknowledged task exists and finishes exactly once, with the acknowledged result.
- Every note that a survivor acknowledged or held ends up on all survivors.
"""

from __future__ import annotations

import json
import secrets
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any

from fleet.client import Fleet
from fleet.errors import Refused, Unknown
from harness.live.containers import engine
from harness.live.containers.image import ensure
from harness.live.containers.network import FIRST_ADDRESS
from harness.live.containers.node import CLIENT, PEER

PATIENCE_S = 120.0
"""how long each step may take beyond the waiting time for a replacement"""
POLL_S = 0.2
PAUSE_S = 0.25
"""how long an agent works on a task"""
LEASE_S = 5.0


class FailedError(Exception):
    """A guarantee was violated, or a step did not finish."""


class Cluster:
    """The containers that are alive, with a client for each."""

    def __init__(self, host: engine.Engine, key_file: Path, config: dict[str, int]) -> None:
        self.clients: dict[str, Fleet] = {}
        self._docker = host.client
        self._host = host
        self._key_file = key_file
        self._config = config
        self._containers: dict[str, Any] = {}
        self._image = ensure(host.client)
        self._name = f"splitbrain-hybrid-{secrets.token_hex(4)}"
        _, self._prefix = engine.make_network(host.client, self._name, engine.labels())
        self._seed = ""

    def add(self, name: str) -> None:
        """Start a node that knows only the address of the previous one."""
        ip = f"{self._prefix}.{FIRST_ADDRESS + len(self._containers)}"
        own = f"{name}={ip}:{PEER}"
        command = ["fleet.hybrid", "--node", name, "--peers", own]
        command += ["--config", json.dumps(self._config), *(("--join", self._seed) if self._seed else ())]
        container = self._containers[name] = self._docker.containers.run(
            self._image,
            command,
            detach=True,
            name=f"{self._name}-{name}",
            labels=engine.labels(),
            network=self._name,
            networking_config={self._name: self._docker.api.create_endpoint_config(ipv4_address=ip)},
            ports={f"{CLIENT}/tcp": self._host.publish},
            environment={"SPLITBRAIN_KEY": self._key_file.read_text()},
            healthcheck={"test": ["NONE"]},
            cap_drop=["ALL"],
        )
        container.reload()
        port = container.attrs["NetworkSettings"]["Ports"][f"{CLIENT}/tcp"][0]["HostPort"]
        self.clients[name] = Fleet(f"{self._host.address}:{port}", str(self._key_file))
        self._seed = own
        until(f"{name} joins", lambda: self.clients[name].keys() == {})

    def destroy(self, name: str) -> None:
        self._containers[name].remove(force=True, v=True)
        del self.clients[name]

    @property
    def any(self) -> Fleet:
        return next(iter(self.clients.values()))

    def complete(self) -> dict[str, Any] | None:
        """Return the topology, if all nodes agree on a live leader and on a full set of live voters."""
        views = [client.topology() or {} for client in self.clients.values()]
        first = views[0]
        agree = all((view["leader"], view["voters"]) == (first["leader"], first["voters"]) for view in views)
        alive = {first["leader"], *first["voters"]} <= self.clients.keys()
        return first if agree and alive and len(first["voters"]) == self._config["voters"] else None


class Agents:
    """One agent for each node, and a record of what the fleet has acknowledged to them."""

    def __init__(self, cluster: Cluster) -> None:
        self.added: set[str] = set()
        self.results: list[tuple[str, str]] = []
        self.notes: dict[str, set[str]] = {name: set() for name in cluster.clients}
        self.stop = threading.Event()
        self._cluster = cluster

    def work(self, node: str) -> None:
        fleet = self._cluster.clients[node]
        for number in count():
            if self.stop.is_set() or node not in self._cluster.clients:
                return
            name = f"{node}-{number}"
            with suppress(Refused, Unknown):
                fleet.put(name, name)
                self.notes[node].add(name)
                fleet.add(name)
                self.added.add(name)
                self.finish_one(fleet, node, PAUSE_S)

    def finish_one(self, fleet: Fleet, holder: str, work_s: float) -> None:
        if task := fleet.claim(holder=holder, lease_s=LEASE_S):
            time.sleep(work_s)
            result = f"{holder} with token {task.token}"
            fleet.done(task, result)
            self.results.append((task.name, result))


def until(what: str, condition: Callable[[], Any], extra_s: float = 0.0) -> Any:
    deadline, why = time.monotonic() + PATIENCE_S + extra_s, ""
    while time.monotonic() < deadline:
        try:
            if found := condition():
                return found
        except (Refused, Unknown) as e:
            why = f": {e}"
        time.sleep(POLL_S)
    raise FailedError(f"timed out waiting until {what}{why}")


@contextmanager
def working(cluster: Cluster) -> Iterator[Agents]:
    agents = Agents(cluster)
    with ThreadPoolExecutor(len(cluster.clients)) as pool:
        running = [pool.submit(agents.work, node) for node in cluster.clients]
        try:
            yield agents
        finally:
            agents.stop.set()
        for each in running:
            each.result()


def survive(cluster: Cluster, deaths: int, wait_s: float) -> None:
    """Destroy voters under load, and check the tasks and notes afterwards."""
    revision = cluster.any.request("tasks", limit=1)["revision"]
    finished: Counter[str] = Counter()
    held: dict[str, set[str]] = {}

    def follow() -> bool:
        """Count the completions in the board's log, which keeps only recent changes."""
        nonlocal revision
        while changes := (page := cluster.any.since(revision)).changes:
            finished.update(c["name"] for c in changes if c["kind"] == "task" and c["state"] == "done")
            revision = page.revision
        return True

    with working(cluster) as agents:
        for death in range(deaths):
            enough = len(agents.results) + 2 * len(cluster.clients)
            until("tasks are finished", lambda enough=enough: len(agents.results) >= enough)  # type: ignore[misc]
            before = until("there is a leader", cluster.complete)
            role = "follower" if death % 2 else "leader"
            victim = min(
                name for name in before["voters"] if (name == before["leader"]) == (role == "leader")
            )
            cluster.destroy(victim)
            held = {
                name: held.get(name, set()) | set(client.keys()) for name, client in cluster.clients.items()
            }
            until(f"{victim} is replaced", lambda: follow() and cluster.complete(), wait_s)

    def drained() -> bool:
        while (counts := cluster.any.request("tasks", limit=1)["counts"])["ready"]:
            agents.finish_one(cluster.any, "last", 0)
        return not counts["claimed"]

    until("all tasks are finished", drained)
    until("the log is read", follow)
    check_tasks({task["name"]: task for task in cluster.any.tasks().tasks}, agents, finished)
    check_notes(
        cluster, set().union(*(agents.notes[name] | held.get(name, set()) for name in cluster.clients))
    )


def check_tasks(tasks: dict[str, dict[str, Any]], agents: Agents, finished: Counter[str]) -> None:
    for what, names in {
        "acknowledged tasks are missing": agents.added - tasks.keys(),
        "tasks did not finish exactly once": [
            n for n, t in tasks.items() if (t["state"], finished[n]) != ("done", 1)
        ],
        "acknowledged results were lost": [
            n for n, r in agents.results if tasks.get(n, {}).get("result") != r
        ],
    }.items():
        if names:
            raise FailedError(f"{len(names)} {what}, such as {min(names)}")


def check_notes(cluster: Cluster, required: set[str]) -> None:
    def converged() -> bool:
        first, *others = (client.keys() for client in cluster.clients.values())
        return required <= first.keys() and all(other == first for other in others)

    until(
        f"all survivors have the same notes, including the {len(required)} that one of them held", converged
    )
    for node, client in cluster.clients.items():
        if wrong := [key for key in required if client.get(key).value != key]:
            raise FailedError(f"{node} has wrong values for {len(wrong)} notes, such as {min(wrong)}")


@contextmanager
def started(nodes: int, voters: int, replace_after_s: float) -> Iterator[Cluster]:
    """Yield a cluster that has all its voters."""
    wait_ms = int(replace_after_s * 1000)
    config = {"voters": voters, "replace_after_ms": wait_ms, "healthy_after_ms": min(wait_ms, 2000)}
    with closing(engine.Engine()) as host, tempfile.TemporaryDirectory() as directory:
        key_file = Path(directory, "key")
        key_file.write_text(secrets.token_hex(32))
        try:
            cluster = Cluster(host, key_file, config)
            for number in range(nodes):
                cluster.add(f"n{number}")
            until(f"there are {voters} voters", cluster.complete)
            yield cluster
        finally:
            engine.remove_own(host.client)
