"""dqlite 1.11.1 on libraft 0.15.0, as Debian 12 has them, embedded in the node of node.go.

As root, these commands install the packages, build the node and hunt:

    sh benchmarks/projects/dqlite/build.sh
    splitbrain hunt --system benchmarks/projects/dqlite/client.py --minutes 30

The node with the ID 1 starts as a cluster of its own, and the others wait until they are added. A new member is a
stand-by until it is promoted to a voter. A removed one keeps its ID and its data.
"""

import json
import socket
from contextlib import closing
from pathlib import Path
from typing import Any

from splitbrain import Membership
from splitbrain.adapters import Place, RefusedError, SqlClient, sql_dialect

NODE = Path(__file__).resolve().parent / "bin/sqlnode"

port = 9000


def command(place: Place) -> list[str]:
    """Return the command that starts a node."""
    return [str(NODE), str(place.folder), place.address, str(id_of(place.name))]


def id_of(name: str) -> int:
    """Return a node's ID in dqlite, which counts from 1."""
    return int(name.removeprefix("n")) + 1


class DqliteError(OSError):
    """An error of dqlite or its driver. The outcome is unknown, unless SQLite's result code says otherwise."""

    def __init__(self, text: str, code: int | None) -> None:
        super().__init__(text)
        self.sqlite_errorcode = code


class Connection:
    """A connection to a node. It is its own cursor, and has as much of DB-API as `SqlClient` uses."""

    def __init__(self, host: str, port: int) -> None:
        with socket.create_connection((host, port), timeout=6) as connection:
            self.stream = connection.makefile("rw")  # The stream keeps the socket open.
        self.rowcount = -1
        self.rows: list[Any] = []

    def call(self, kind: str, **fields: Any) -> dict[str, Any]:
        """Send a request and return the reply. Raise ValueError if the node hangs up."""
        print(json.dumps({"type": kind, **fields}), file=self.stream, flush=True)
        reply: dict[str, Any] = json.loads(self.stream.readline())
        if "rejected" in reply:
            raise RefusedError(11, reply["rejected"])
        if "error" in reply:
            raise DqliteError(reply["error"], reply.get("code"))
        return reply

    def cursor(self) -> "Connection":
        """Return the cursor."""
        return self

    def execute(self, statement: str) -> None:
        """Run a statement in this connection's session."""
        reply = self.call("sql", sql=statement)
        self.rowcount = reply.get("changed", -1)
        self.rows = reply.get("rows", [])

    def fetchall(self) -> list[Any]:
        """Return the rows of the last statement."""
        return self.rows

    def close(self) -> None:
        """Hang up, which rolls an open transaction back."""
        self.stream.close()


class Operator(Connection):
    """Changes the cluster through one node. Each change may be repeated."""

    def roles(self) -> dict[str, str]:
        """Return each member's role, as this node sees it."""
        return {f"n{int(number) - 1}": role for number, role in self.call("status")["roles"].items()}

    def add(self, name: str, host: str) -> None:
        """Add a node as a stand-by, which replicates the log but has no vote."""
        if name not in self.roles():
            self.call("add", id=id_of(name), host=host, role="stand-by")

    def assign(self, name: str, role: str) -> None:
        """Give a member a role."""
        if self.roles().get(name) != role:
            self.call("assign", id=id_of(name), role=role)

    def hand_over(self, name: str) -> bool:
        """Transfer the leadership to the next voter if this member has it. Return whether that was done."""
        others = [other for other, role in self.roles().items() if role == "voter" and other != name]
        if not others or self.call("status")["leader"] != id_of(name):
            return False
        successor = min(others, key=lambda other: (other < name, other))
        self.call("transfer", id=id_of(successor))
        return True

    def remove(self, name: str) -> None:
        """Remove a member. To cover both usual ways, one with an even ID first gives up leading and voting."""
        if name not in self.roles():
            return
        if id_of(name) % 2 == 0:
            self.hand_over(name)
            self.assign(name, "spare")
        self.call("remove", id=id_of(name))


def setup(members: dict[str, tuple[str, int]]) -> None:
    """Make all first members voters."""
    with closing(Operator(*members["n0"])) as operator:
        for name, (host, _) in members.items():
            operator.add(name, host)
            operator.assign(name, "voter")


def _status(host: str, port: int) -> dict[str, Any]:
    with closing(Connection(host, port)) as connection:
        return connection.call("status")


def ready(host: str, port: int) -> bool:
    """Return whether the node knows a leader."""
    return bool(_status(host, port)["leader"])


def leads(host: str, port: int) -> bool:
    """Return whether the node considers itself the leader."""
    return bool(_status(host, port)["leads"])


class Client(SqlClient):
    """Serves the SQL workloads and the membership requests."""

    # A busy timeout would block dqlite's only thread, and the reply to a statement already counts its changes.
    dialect = sql_dialect("sqlite", tuning=[], count_changes=None)
    addresses: dict[str, str]

    def connect(self, host: str, port: int) -> Connection:
        """Connect to a node."""
        self.endpoint = host, port
        return Connection(host, port)

    def invoke(self, op: dict[str, Any]) -> Any:
        """Run an operation of a workload, or a membership request."""
        if op["type"] not in ("members", "add_member", "promote_member", "remove_member"):
            return super().invoke(op)
        with closing(Operator(*self.endpoint)) as operator:
            match op:
                case {"type": "add_member", "member": name}:
                    return operator.add(name, self.addresses[name])
                case {"type": "promote_member", "member": name}:
                    return operator.assign(name, "voter")
                case {"type": "remove_member", "member": name}:
                    return operator.remove(name)
            states = {
                name: "voter" if role == "voter" else "learner" for name, role in operator.roles().items()
            }
            return {"members": {name: {"state": state} for name, state in states.items()}}

    def transfer_leadership(self) -> bool:
        """Hand the leadership over if this node has it, as an operator does before a planned stop."""
        with closing(Operator(*self.endpoint)) as operator:
            status = operator.call("status")
            return bool(status["leads"]) and operator.hand_over(f"n{status['leader'] - 1}")


__splitbrain__ = {
    "version": "dqlite 1.11.1, libraft 0.15.0",
    "may_fail": lambda nodes: (nodes - 1) // 2,
    "recovery_s": 2,
    "membership": Membership(replace="", promote="promote_member"),
    # The dialect's checkpoints are left out, because dqlite manages the write-ahead log itself.
    "maintenance": {
        "transfer-leadership": Client.transfer_leadership,
        "analyze": lambda client: client.execute("ANALYZE"),
        "reindex": lambda client: client.execute("REINDEX"),
    },
}
