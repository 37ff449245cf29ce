"""A member of a PySyncObj cluster: serves its replicated dict as JSON lines over TCP. Run as a file.

It imports nothing of the project, as its interpreter has PySyncObj and may have nothing else.
"""

from __future__ import annotations

import json
import socketserver
import sys
import threading
import time
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.batteries import ReplDict

REFUSED = {
    FAIL_REASON.QUEUE_FULL: "queue full",
    FAIL_REASON.MISSING_LEADER: "no leader",
    FAIL_REASON.NOT_LEADER: "not the leader",
    FAIL_REASON.REQUEST_DENIED: "denied",
}
"""Failure reasons that guarantee that the command was not logged. After any other, the outcome is unknown."""
ANSWER_S = 10.0
LEADER = 2
"""the library's number for the state of a leader"""


class Dict(ReplDict):  # type: ignore[misc]  # the library has no types
    """PySyncObj's replicated dict, extended to execute a whole request atomically as one Raft log entry."""

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, request: str) -> dict[str, Any]:
        body = json.loads(request)
        kind = body["type"]
        if kind == "txn":
            done: list[list[Any]] = []
            staged: dict[Any, Any] = {}
            for f, key, value in body["txn"]:
                now = staged.get(key, self.rawData().get(f"list:{key}"))
                if f != "r":
                    staged[key] = [*(now or []), value] if f == "append" else value
                done.append([f, key, now if f == "r" else value])
            self.rawData().update({f"list:{key}": value for key, value in staged.items()})
            return {"txn": done}
        key = json.dumps(body["key"])
        if kind == "write":
            self.rawData()[key] = body["value"]
            return {}
        if key not in self.rawData():
            return {"type": "error", "code": 20, "text": "no such key"}
        if kind == "read":
            return {"value": self.rawData()[key]}
        if self.rawData()[key] != body["from"]:
            return {"type": "error", "code": 22, "text": "the current value is not the expected one"}
        self.rawData()[key] = body["to"]
        return {}


class Node:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.data = Dict()
        self.local_reads = settings["local_reads"]
        conf = SyncObjConf(
            bindAddress=settings["self"],  # without network namespaces, all nodes share the wildcard address
            journalFile=settings["journal"],
            # Without this file a snapshot stays in memory, and a restart after a compaction loses the state.
            fullDumpFile=settings["journal"] + ".dump",
            appendEntriesUseBatch=False,
            commandsWaitLeader=False,
            connectionRetryTime=0.5,
            dynamicMembershipChange=False,
        )
        self.sync = SyncObj(settings["self"], settings["others"], conf, consumers=[self.data])

    def answer(self, body: dict[str, Any]) -> dict[str, Any]:
        kind = body["type"]
        if kind == "status":
            status = self.sync.getStatus()
            leads, term = status["state"] == LEADER, status["raft_term"]
            applied = status["last_applied"]
            return {"leads": leads, "term": term, "applied": applied, "wall_ns": time.time_ns()}
        if kind == "read" and self.local_reads:
            return self.local(body)
        return self.ordered(body)

    def local(self, body: dict[str, Any]) -> dict[str, Any]:
        key = json.dumps(body["key"])
        if key not in self.data:
            return {"type": "error", "code": 20, "text": "no such key"}
        return {"value": self.data[key]}

    def ordered(self, body: dict[str, Any]) -> dict[str, Any]:
        """Execute a request through the log. Returns the reply once this member has applied the request."""
        done = threading.Event()
        outcome: list[Any] = []

        def applied(result: Any, reason: int) -> None:
            outcome[:] = [result, reason]
            done.set()

        self.data.execute(json.dumps(body), callback=applied)
        if not done.wait(ANSWER_S):
            return {"type": "error", "code": 0, "text": "not applied in time"}
        result: dict[str, Any] = outcome[0]
        reason = outcome[1]
        if reason == FAIL_REASON.SUCCESS:
            return result
        if reason in REFUSED:
            return {"type": "error", "code": 11, "text": REFUSED[reason]}
        return {"type": "error", "code": 13, "text": f"PySyncObj failure code {reason}"}


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


def main() -> None:
    settings = json.loads(sys.argv[1])
    node = Node(settings)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                reply = node.answer(json.loads(line))
                self.wfile.write(json.dumps(reply).encode() + b"\n")

    with Server((settings["host"], settings["port"]), Handler) as server:
        server.serve_forever()


if __name__ == "__main__":
    main()
