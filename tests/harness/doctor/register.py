"""A correct client file and its server: registers in a journal. Only n0 serves, and other nodes reject requests."""

import json
import socket
import socketserver
import sys
import threading
from pathlib import Path

port = 9000
__splitbrain__ = {"workloads": ["register"], "nodes": 1, "recovery_s": 0.5}


def command(place):
    return [sys.executable, "-S", __file__, place.name, place.address, port, place.folder]


class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=5).makefile("rw")

    def call(self, op):
        print(json.dumps(op), file=self.lines, flush=True)
        return json.loads(self.lines.readline())

    def invoke(self, op):
        from splitbrain.adapters import RefusedError  # noqa: PLC0415 (the server must start quickly)

        result = self.call(op)
        if result == "follower":
            raise RefusedError(11, "not the leader")
        return result

    def close(self):
        self.lines.close()


def leads(host, port):
    client = Client()
    client.open(host, port)
    try:
        return client.call({"type": "leads"}) is True
    finally:
        client.close()


def respond(op):
    if sys.argv[1] != "n0":
        return "follower"
    if op["type"] == "read":
        return values.get(op["key"])
    if op["type"] == "cas" and values.get(op["key"]) != op["from"]:
        return False
    if op["type"] != "leads":
        values[op["key"]] = op.get("to", op.get("value"))
        print(json.dumps([op["key"], values[op["key"]]]), file=journal, flush=True)
    return True


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                response = json.dumps(respond(json.loads(line)))
            self.wfile.write(f"{response}\n".encode())


if __name__ == "__main__":
    lock = threading.Lock()
    journal = Path(sys.argv[4], "journal").open("a+")  # noqa: SIM115
    journal.seek(0)
    values = dict(map(json.loads, journal))
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
