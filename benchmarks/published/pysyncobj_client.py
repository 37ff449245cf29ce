"""PySyncObj, a Raft library, with a journal and snapshots on disk, behind a small threaded server."""

import json
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

port = 9000
RAFT_PORT = 9001
__splitbrain__ = {"workloads": ["register", "g-set"]}


def command(place: Any) -> list[str]:
    peers = [address for address in place.addresses.values() if address != place.address]
    return ["python3", __file__, place.address, str(place.folder), *peers]


def serve(address: str, folder: str, *peers: str) -> None:
    from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, SyncObjException, replicated

    class Store(SyncObjConsumer):
        def __init__(self) -> None:
            super().__init__()
            self.registers: dict[int, int] = {}
            self.elements: set[int] = set()

        @replicated
        def apply(self, op: dict[str, Any]) -> Any:
            """Reads also go through the log, because a node's own copy may be stale."""
            match op:
                case {"type": "add", "element": element}:
                    self.elements.add(element)
                case {"type": "write", "key": key, "value": value}:
                    self.registers[key] = value
                case {"type": "cas", "key": key, "from": old, "to": new}:
                    if self.registers.get(key) != old:
                        return False
                    self.registers[key] = new
                case {"type": "read", "key": key}:
                    return self.registers.get(key)
                case {"type": "read"}:
                    return list(self.elements)
            return None

    store = Store()
    own = f"{address}:{RAFT_PORT}"
    conf = SyncObjConf(bindAddress=own, journalFile=f"{folder}/journal", fullDumpFile=f"{folder}/dump")
    raft = SyncObj(own, [f"{peer}:{RAFT_PORT}" for peer in peers], conf, [store])

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status = raft.getStatus()
            ready = raft.isReady() and status["leader"] is not None
            self.reply(200, {"ready": ready, "leads": status["leader"] == status["self"]})

        def do_POST(self) -> None:
            op = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                self.reply(200, {"result": store.apply(op, sync=True, timeout=3)})
            except SyncObjException as error:
                self.reply(503, {"error": error.errorCode})

        def reply(self, status: int, fields: dict[str, Any]) -> None:
            body = json.dumps(fields).encode()
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    ThreadingTCPServer.allow_reuse_address = ThreadingTCPServer.daemon_threads = True
    ThreadingTCPServer.request_queue_size = 128
    ThreadingTCPServer((address, port), Handler).serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
else:
    from splitbrain.adapters import HttpClient

    def ready(host: str, port: int) -> bool:
        return bool(HttpClient(host, port).get("/")["ready"])

    def leads(host: str, port: int) -> bool:
        return bool(HttpClient(host, port).get("/")["leads"])

    class Client(HttpClient):
        def invoke(self, op: dict[str, Any]) -> Any:
            return self.post("/", op)["result"]
