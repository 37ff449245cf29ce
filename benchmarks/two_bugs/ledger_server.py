"""A set of numbers with a log and a snapshot. The variable BUGS turns its bugs on.

`shallow`: the operation `verify` aborts the server.
`deep`: a snapshot empties the log just before it replaces the old snapshot.
"""

import json
import os
import socketserver
import sys
import threading
from pathlib import Path

BUGS = os.environ.get("BUGS", "")
SNAPSHOT_EVERY = 60
os.chdir(os.environ["SPLITBRAIN_DATA"])
SNAPSHOT, LOG = Path("snapshot"), Path("log")
turn = threading.Lock()


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def write(path, mode, text):
    with path.open(mode) as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def take_snapshot():
    draft = Path("snapshot.tmp")
    write(draft, "w", json.dumps(list(elements)))
    if "deep" in BUGS:
        LOG.write_text("")
    draft.replace(SNAPSHOT)
    sync(".")
    write(LOG, "w", "")


def respond(word, argument):
    if word == "add":
        write(LOG, "a", f"{argument}\n")
        elements.add(int(argument))
        if len(elements) % SNAPSHOT_EVERY == 0:
            take_snapshot()
    if word == "verify" and "shallow" in BUGS:
        print("Assertion failed: checksum == expected (ledger.c: verify: 7)", file=sys.stderr, flush=True)
        os.abort()
    return list(elements) if word == "read" else None


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with turn:
                response = respond(*json.loads(line))
            self.wfile.write(json.dumps(response).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


elements = set(json.loads(SNAPSHOT.read_text())) if SNAPSHOT.exists() else set()
LOG.touch()
*records, torn = LOG.read_text().split("\n")
elements.update(map(int, records))
os.truncate(LOG, LOG.stat().st_size - len(torn))
sync(".")
Server((sys.argv[1], 9000), Handler).serve_forever()
