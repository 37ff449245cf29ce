"""Valkey Cluster with three shards of two nodes: `micromamba install -c conda-forge valkey-server`.

Each write is followed by `WAITAOF 1 1`, so it is acknowledged only once both nodes of its shard have synced it.
The documents of WAITAOF say: "Unless waiting for all members of a cluster to fsync writes to disk, data can
still be lost during a failover or a Valkey restart." Reads may be stale.
"""

import binascii
import contextlib
import secrets
import socket
import time
from typing import Any

from splitbrain import Promises
from splitbrain.adapters import Place, RefusedError

SHARDS = 3
SLOTS = 16384
KEYS = [f"list{number}" for number in range(6)]
REFUSALS = ("CLUSTERDOWN", "LOADING", "TRYAGAIN", "MISCONF", "NOREPLICAS", "READONLY", "MASTERDOWN")

port = 6379
programs = ["valkey-server"]
requests = {"add", "read"}
settings = {
    "wait": "whether each write is followed by WAITAOF 1 1 (default true)",
    "appendfsync": "always (the default), everysec or no",
}
__splitbrain__ = {
    "nodes": 2 * SHARDS,
    "workloads": ["g-set"],
    "maintenance": ["migrate", "fail_over", "rewrite"],
    "promises": Promises(consistency="eventual", unacknowledged_converge=False),
}


def command(place: Place) -> list[str]:
    options = {
        "bind": place.address,
        "bind-source-addr": place.address,
        "protected-mode": "no",
        "dir": place.folder,
        "save": "",
        "appendonly": "yes",
        "appendfsync": place.config.get("appendfsync", "always"),
        "auto-aof-rewrite-min-size": "4kb",
        "repl-backlog-size": "16kb",
        "repl-diskless-sync-delay": 0,
        "repl-ping-replica-period": 1,
        "repl-timeout": 4,
        "shutdown-timeout": 1,
        "cluster-enabled": "yes",
        "cluster-node-timeout": 1000,
        "cluster-replica-validity-factor": 0,
        "cluster-allow-replica-migration": "no",
        "cluster-require-full-coverage": "no",
    }
    return ["valkey-server", *(word for name, value in options.items() for word in (f"--{name}", str(value)))]


class ReplyError(OSError):
    """The server answered with an error."""


class Connection:
    def __init__(self, host: str, port: int) -> None:
        self.host = host
        self.socket = socket.create_connection((host, port), timeout=2)
        self.replies = self.socket.makefile("rb")

    def __call__(self, *words: Any) -> Any:
        parts = "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
        self.socket.sendall(f"*{len(words)}\r\n{parts}".encode())
        return self.reply()

    def reply(self) -> Any:
        line = self.replies.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("the server hung up")
        kind, text = line[0], line[1:-2]
        if kind == "-":
            raise ReplyError(text)
        if kind == "*":
            return [self.reply() for _ in range(int(text))]
        if kind == "$":
            data = self.replies.read(int(text) + 2)
            if len(data) != int(text) + 2:
                raise ConnectionError("the server hung up")
            return data[:-2].decode()
        return int(text) if kind == ":" else text

    def close(self) -> None:
        self.replies.close()
        self.socket.close()


def setup(members: dict[str, tuple[str, int]]) -> None:
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(contextlib.closing(Connection(*member))) for member in members.values()]
        for shard, node in enumerate(nodes[:SHARDS]):
            if "cluster_slots_assigned:0\r" in node("CLUSTER", "INFO"):
                node("CLUSTER", "SET-CONFIG-EPOCH", shard + 1)
                node("CLUSTER", "ADDSLOTSRANGE", shard * SLOTS // SHARDS, (shard + 1) * SLOTS // SHARDS - 1)
        for member in list(members.values())[1:]:
            if member[0] + ":" not in nodes[0]("CLUSTER", "NODES"):
                nodes[0]("CLUSTER", "MEET", *member)
        for primary, replica in zip(nodes[:SHARDS], nodes[SHARDS:], strict=True):
            if replica("ROLE")[0] == "master":
                replica("CLUSTER", "REPLICATE", primary("CLUSTER", "MYID"))
        if any(node("CLUSTER", "NODES").count("slave") != SHARDS for node in nodes):
            raise OSError("not all nodes know the replicas yet")


def ready(host: str, port: int) -> bool:
    with contextlib.closing(Connection(host, port)) as node:
        replication = node("INFO", "replication")
        paired = "state=online" in replication or "master_link_status:up" in replication
        return paired and "cluster_state:ok" in node("CLUSTER", "INFO")


class Client:
    config: dict[str, Any]

    def open(self, host: str, port: int) -> None:
        self.home = Connection(host, port)
        self.others: dict[str, Connection] = {}

    def route(self, *words: Any) -> tuple[Connection, Any]:
        """Send a command to this client's node, and follow its redirects."""
        node = self.home
        for _ in range(5):
            try:
                return node, node(*words)
            except ReplyError as error:
                if str(error).startswith(REFUSALS):
                    raise RefusedError(11, str(error)) from error
                if not str(error).startswith("MOVED"):
                    raise
                address = str(error).split()[2]
            if address not in self.others:
                host, _, number = address.rpartition(":")
                try:
                    self.others[address] = Connection(host, int(number))
                except OSError as error:
                    raise RefusedError(11, f"{address}: {error}") from error
            node = self.others[address]
        raise RefusedError(11, "too many redirects")

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["type"] == "read":
            replies = [self.route("LRANGE", key, 0, -1) for key in KEYS]
            elements = [int(element) for _, listed in replies for element in listed]
            return {"value": elements, "responder": [node.host for node, _ in replies]}
        node, _ = self.route("RPUSH", KEYS[op["element"] % len(KEYS)], op["element"])
        if self.config.get("wait", True) and (synced := node("WAITAOF", 1, 1, 1200)) != [1, 1]:
            raise TimeoutError(f"WAITAOF returned {synced}")
        return {"responder": node.host}

    def migrate(self) -> bool:
        """Move the slot of one key from this node to another primary, with atomic slot migration."""
        slots = [binascii.crc_hqx(key.encode(), 0) % SLOTS for key in KEYS]
        me, ranges = self.home("CLUSTER", "MYID"), self.home("CLUSTER", "SLOTS")
        owned = [range(low, high + 1) for low, high, owner, *_ in ranges if owner[2] == me]
        mine = [slot for slot in slots if any(slot in part for part in owned)]
        targets = sorted({owner[2] for _, _, owner, *_ in ranges} - {me})
        if not mine or not targets:
            return False
        slot = secrets.choice(mine)
        self.home("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", secrets.choice(targets))
        time.sleep(0.3)
        return True

    def fail_over(self) -> None:
        self.home("CLUSTER", "FAILOVER")
        time.sleep(2)

    def rewrite(self) -> None:
        self.home("BGREWRITEAOF")
        time.sleep(0.3)

    def close(self) -> None:
        for node in (self.home, *self.others.values()):
            node.close()
