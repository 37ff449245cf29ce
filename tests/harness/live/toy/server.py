"""A small cluster on which every fault can take effect. It echoes, keeps a journal, and gossips its member list."""

import json
import os
import signal
import socket
import socketserver
import sys
import threading
import time
from pathlib import Path

PORT = 9000
NAME = os.environ["SPLITBRAIN_NODE"]
PEERS = dict(pair.split("=") for pair in os.environ["SPLITBRAIN_MEMBERS"].split(","))
JOURNAL = Path(os.environ["SPLITBRAIN_DATA"], "journal")

lock = threading.Lock()
ballast: list[bytes] = []
view = {"changed": 0.0, "members": PEERS}


def answer(request: dict) -> dict:
    kind = request["type"]
    if kind == "echo":
        with JOURNAL.open("a") as journal:
            print(request["echo"], file=journal, flush=True)
            os.fsync(journal.fileno())
        ballast.append(b"x" * 30_000)  # so that a memory limit is reached
        return {"echo": request["echo"]}
    if kind == "clock":
        return {"now": time.time()}
    if kind == "add_member":
        view.update(changed=time.time(), members={**view["members"], request["member"]: request["address"]})
    elif kind == "remove_member":
        remaining = {name: host for name, host in view["members"].items() if name != request["member"]}
        view.update(changed=time.time(), members=remaining)
    elif kind == "gossip" and request["view"]["changed"] > view["changed"]:
        view.update(request["view"])
    return {"members": {name: {"state": "voter"} for name in view["members"]}}


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            with lock:
                reply = answer(json.loads(line))
            self.wfile.write(json.dumps(reply).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

    def handle_error(self, *_: object) -> None:
        if not isinstance(sys.exception(), OSError):
            os._exit(1)


def gossip() -> None:
    while True:
        time.sleep(0.05)
        for host in [host for name, host in view["members"].items() if name != NAME]:
            try:
                with socket.create_connection((host, PORT), timeout=0.2) as connection:
                    connection.sendall(json.dumps({"type": "gossip", "view": view}).encode() + b"\n")
                    connection.recv(1000)
            except OSError:
                continue


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    threading.Thread(target=gossip, daemon=True).start()
    Server((sys.argv[1], PORT), Handler).serve_forever()
