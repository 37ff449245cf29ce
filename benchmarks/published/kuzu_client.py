"""Kuzu, an embedded graph database, behind a small threaded server."""

import json
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from threading import Lock
from typing import Any

port = 9000
__splitbrain__ = {"workloads": ["register", "g-set"]}


def command(place: Any) -> list[str]:
    return ["python3", __file__, place.address, str(place.folder)]


def serve(address: str, folder: str) -> None:
    import kuzu

    database = kuzu.Database(f"{folder}/graph.kuzu", buffer_pool_size=256 << 20)
    connection = kuzu.Connection(database)
    connection.execute("CREATE NODE TABLE IF NOT EXISTS Register (id INT64 PRIMARY KEY, value INT64)")
    connection.execute("CREATE NODE TABLE IF NOT EXISTS Element (id INT64 PRIMARY KEY)")
    lock = Lock()  # Kuzu allows one write transaction at a time

    def query(text: str, **parameters: int) -> list[int]:
        with lock, connection.execute(text, parameters) as rows:
            return [row[0] for row in rows]

    def apply(op: dict[str, Any]) -> Any:
        match op:
            case {"type": "add", "element": element}:
                query("CREATE (:Element {id: $id})", id=element)
            case {"type": "write", "key": key, "value": value}:
                query("MERGE (r:Register {id: $id}) SET r.value = $new", id=key, new=value)
            case {"type": "cas", "key": key, "from": old, "to": new}:
                swap = "MATCH (r:Register {id: $id}) WHERE r.value = $old SET r.value = $new RETURN r.id"
                return bool(query(swap, id=key, old=old, new=new))
            case {"type": "read", "key": key}:
                return next(iter(query("MATCH (r:Register {id: $id}) RETURN r.value", id=key)), None)
            case {"type": "read"}:
                return query("MATCH (e:Element) RETURN e.id")
        return None

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            result = apply(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            body = json.dumps({"result": result}).encode()
            self.send_response_only(200)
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

    class Client(HttpClient):
        def invoke(self, op: dict[str, Any]) -> Any:
            return self.post("/", op)["result"]
