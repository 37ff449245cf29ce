"""A Delta Lake table on a local disk, through delta-rs, behind a small threaded server.

A transaction reads a snapshot of the table and overwrites it. Delta's optimistic concurrency control rejects
conflicts.
"""

import json
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

port = 9000
__splitbrain__ = {"workloads": ["bank", "txn-rw-register"]}


def command(place: Any) -> list[str]:
    return ["python3", __file__, place.address, str(place.folder)]


def apply(rows: dict[int, int], op: dict[str, Any]) -> Any:
    match op:
        case {"type": "write", "key": key, "value": value}:
            rows[key] = value
        case {"type": "transfer", "from": source, "to": target, "amount": amount}:
            if rows[source] < amount:
                return False
            rows[source] -= amount
            rows[target] += amount
        case {"type": "txn", "txn": steps}:
            for step in steps:
                if step[0] == "w":
                    rows[step[1]] = step[2]
                else:
                    step[2] = rows.get(step[1])
            return steps
    return None


def serve(address: str, folder: str) -> None:
    import pyarrow
    from deltalake import DeltaTable, write_deltalake
    from deltalake.exceptions import CommitFailedError

    path = f"{folder}/table"
    schema = pyarrow.schema({"key": pyarrow.int64(), "value": pyarrow.int64()})
    # Overwrites conflict through the files that they remove, so two overwrites of an empty table would both commit.
    write_deltalake(path, pyarrow.table({"key": [-1], "value": [0]}, schema), mode="ignore")

    def transact(op: dict[str, Any]) -> Any:
        table = DeltaTable(path)
        before = {row["key"]: row["value"] for row in table.to_pyarrow_table().to_pylist()}
        rows = dict(before)
        result = apply(rows, op)
        if rows != before:
            data = pyarrow.table({"key": list(rows), "value": list(rows.values())}, schema)
            try:
                write_deltalake(table, data, mode="overwrite")
            except CommitFailedError:
                return False
        return result

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            result = transact(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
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
