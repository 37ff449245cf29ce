"""A replicated key-value node on PySyncObj, which reads and answers one JSON object per line.

Reads go through the log, like writes. The data survive a killed process, but not a power loss:
PySyncObj does not sync its files. It does not store its term or its vote either.
"""

import argparse
import json
import logging
import socketserver
from contextlib import suppress
from pathlib import Path
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjException, replicated

CLIENT_PORT = 9000
RAFT_PORT = 9001
COMMIT_TIMEOUT_S = 2
NEVER_LOGGED = {FAIL_REASON.QUEUE_FULL, FAIL_REASON.MISSING_LEADER, FAIL_REASON.NOT_LEADER}

Message = dict[str, Any]


class Store(SyncObj):
    """Registers that support read, write and compare-and-set."""

    def __init__(self, folder: Path, address: str, peers: list[str]) -> None:
        config = SyncObjConf(
            journalFile=str(folder / "journal"),
            fullDumpFile=str(folder / "snapshot"),
            autoTickPeriod=0.02,
            appendEntriesPeriod=0.04,
            raftMinTimeout=0.25,
            raftMaxTimeout=0.5,
            leaderFallbackTimeout=0.6,
            connectionTimeout=1,
            connectionRetryTime=0.1,
            commandsWaitLeader=False,
            logCompactionMinEntries=40,
            logCompactionBatchSize=256,  # A snapshot travels in several pieces.
            useFork=False,
        )
        super().__init__(f"{address}:{RAFT_PORT}", [f"{peer}:{RAFT_PORT}" for peer in peers], config)

    @replicated
    def execute(self, request: Message) -> Message:
        """Apply a committed request, and return its reply."""
        # Not set in __init__, where it could overwrite a snapshot that the tick thread has just loaded.
        registers = vars(self).setdefault("registers", {})
        key = request["key"]
        if request["type"] == "read":
            return {"outcome": "ok", "value": registers.get(key)}
        if request["type"] == "write":
            registers[key] = request["value"]
        elif registers.get(key) == request["from"]:
            registers[key] = request["to"]
        else:
            return {"outcome": "mismatch"}
        return {"outcome": "ok"}

    def answer(self, request: Message) -> Message:
        """Report this node's status, or replicate a request and wait for its result."""
        if request["type"] == "status":
            return {"leads": self._isLeader(), "knows_leader": self._getLeader() is not None}
        try:
            return self.execute(request, sync=True, timeout=COMMIT_TIMEOUT_S)
        except SyncObjException as error:
            outcome = "rejected" if error.errorCode in NEVER_LOGGED else "unknown"
            return {"outcome": outcome, "error": f"PySyncObj error {error.errorCode}"}


class Server(socketserver.ThreadingTCPServer):
    """Serves a store, with one thread for each client."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: str, store: Store) -> None:
        super().__init__((address, CLIENT_PORT), Connection)
        self.store = store


class Connection(socketserver.StreamRequestHandler):
    """One client's connection."""

    server: Server

    def handle(self) -> None:
        """Answer requests until the client hangs up."""
        with suppress(ConnectionError):
            for line in self.rfile:
                reply = self.server.store.answer(json.loads(line))
                self.wfile.write(json.dumps(reply).encode() + b"\n")


def main() -> None:
    """Run a node until it is killed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="the data directory")
    parser.add_argument("address", help="this node's IP address")
    parser.add_argument("members", nargs="+", help="the IP addresses of all nodes")
    args = parser.parse_args()
    logging.basicConfig(level=logging.INFO)
    peers = [member for member in args.members if member != args.address]
    Server(args.address, Store(args.folder, args.address, peers)).serve_forever()


if __name__ == "__main__":
    main()
