"""The files that ``splitbrain init`` writes, by path. They run as they are, without root."""

SERVICE = '''\
"""A small HTTP key-value store to test. The primary accepts writes; a backup copies them every 100 ms."""

import json
import os
import sys
import threading
import time
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

BACKUP_READS = True  # the backup serves reads from its own copy

address, primary, folder = sys.argv[1:]
journal = open(f"{folder}/journal", "a+")
journal.seek(0)
stored = journal.read()
whole = stored[: stored.rfind("\\n") + 1]  # a crash may tear the last line, which was not acknowledged yet
journal.truncate(len(whole))
os.fsync(journal.fileno())
os.fsync(os.open(folder, os.O_RDONLY))  # make the journal's directory entry durable
data = dict(map(json.loads, whole.splitlines()))
lock = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # buffer the response, so that it is sent in one packet

    def do_GET(self):
        if self.path == "/":
            self.answer(200, dict(data))
        elif address == primary or BACKUP_READS:
            self.answer(200, data.get(self.path))
        else:
            self.answer(421, "ask the primary")

    def do_PUT(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if address != primary:
            return self.answer(421, "ask the primary")
        with lock:
            if "from" in body and data.get(self.path) != body["from"]:
                return self.answer(409, "another value")
            value = body["to"] if "to" in body else body["value"]
            print(json.dumps([self.path, value]), file=journal, flush=True)
            os.fsync(journal.fileno())
            data[self.path] = value
        self.answer(200, None)

    def answer(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def copy():
    while address != primary:
        time.sleep(0.1)
        try:
            with urlopen(f"http://{primary}:8080/", timeout=1) as everything:
                data.update(json.load(everything))
        except (OSError, HTTPException):
            pass  # the primary is down


threading.Thread(target=copy, daemon=True).start()
ThreadingHTTPServer.allow_reuse_address = True
ThreadingHTTPServer((address, 8080), Handler).serve_forever()
'''

CLIENT = '''\
"""Tells Splitbrain how to start a node of the service and how to send it requests."""

import sys
from pathlib import Path

from splitbrain import Promises
from splitbrain.adapters import HttpClient

port = 8080
programs = [sys.executable]  # a run checks that these exist
__splitbrain__ = {"promises": Promises(followers_reject=True)}  # the backup rejects writes


def command(place):
    service = Path(__file__).with_name("service.py")
    return [sys.executable, service, place.address, place.addresses["n0"], place.folder]


class Client(HttpClient):
    def invoke(self, op):
        # Status 4xx means that the request had no effect. After 5xx or a timeout its outcome is unknown.
        path = f"/{op['key']}"
        return self.get(path) if op["type"] == "read" else self.put(path, op)
'''

CAMPAIGN = """\
# Five runs of a two-node service with kill faults; each history must be linearizable.
name: service
defaults:
  system: splitbrain/client.py
  env: process
  nodes: 2
  workload: register
  nemesis: [kill]
  rate: 100
  interval: 3
  time_limit: 6
  quiet: 1
seeds: {start: 1, count: 5}
baseline: false
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.05}  # requests to the backup or to a killed node fail
"""

WORKLOAD = '''\
"""Clients claim names. Each name can be claimed only once, and keeps its owner."""

requests = {"cas", "read"}  # request types that the client must support
reads = {"read"}  # request types that do not change state


def request(number, random):
    name = (number + random.below(20)) // 10  # several clients compete for each name
    if random.below(2):
        return {"type": "read", "key": name}
    return {"type": "cas", "key": name, "from": None, "to": number}


def check(operations):
    taken = {}
    for take in operations:
        if take.f == "cas" and take.type == "ok":
            first = taken.setdefault(take.key, take)
            if first is not take:
                yield "taken-twice", [first, take], f"name {take.key} was given to two clients"
    for read in operations:
        take = taken.get(read.key)
        if read.f == "read" and read.type == "ok" and take and take.end < read.begin:
            if read.answer != take.asked["to"]:
                yield "forgotten", [take, read], f"name {read.key} was taken, and later read as {read.answer}"
'''

FILES = {
    "splitbrain/service.py": SERVICE,
    "splitbrain/client.py": CLIENT,
    "splitbrain/campaign.yaml": CAMPAIGN,
}
OWN_WORKLOAD = {"splitbrain/workload.py": WORKLOAD}

PROTOCOL = '''\
"""The first node keeps all data, and the others forward requests to it. It has one bug."""

from typing import Any

from msgspec import Struct

from splitbrain import KeyValue, Message, Persist, Receive, Record, Reply, Request, Roles, Send, Start
from splitbrain import Sessions, System, builder


class Ask(Message, frozen=True, tag="ask"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Answer(Message, frozen=True, tag="answer"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Write(Record, frozen=True, tag="write"):
    client: str
    msg_id: int
    body: dict[str, Any]


class Config(Struct, forbid_unknown_fields=True):
    """This protocol has no settings."""


class Member:
    def __init__(self, node_id, node_ids, config):
        self.id, self.primary = node_id, node_ids[0]
        self.data, self.sessions, self.writes = KeyValue(), Sessions(), 0

    def handle(self, event, now):
        match event:
            case Start(recovered):
                for record in recovered:
                    self.sessions.note(record.client, record.msg_id, self.data.apply(record.body))
            case Request(client, msg_id, body) if self.id == self.primary:
                effects, answer = self.serve(client, msg_id, body)
                return [*effects, Reply(client, msg_id, answer, after=self.writes or None)]
            case Request(client, msg_id, body):
                return [Send(self.primary, Ask(client, msg_id, body))]
            case Receive(member, Ask(client, msg_id, body)):
                effects, answer = self.serve(client, msg_id, body)
                return [*effects, Send(member, Answer(client, msg_id, answer), after=self.writes or None)]
            case Receive(_, Answer(client, msg_id, body)):
                return [Reply(client, msg_id, body)]
        return []

    def serve(self, client, msg_id, body):
        if refusal := self.data.refuse(body):
            return [], refusal
        if self.data.is_read(body):
            return [], self.data.read(body)
        if self.sessions.has_seen(client, msg_id):  # the network may duplicate a message
            return [], self.sessions.reply(client, msg_id)
        self.writes += 1
        self.sessions.note(client, msg_id, self.data.apply(body))
        write = Persist(self.writes, (Write(client, msg_id, body),), sync=False)  # the bug: it needs sync=True
        return [write], self.sessions.reply(client, msg_id)


SYSTEM = System(
    name="primary",
    build=builder("primary", Member, Config, {}),
    messages=Ask | Answer,
    records=Write,
    requests=frozenset({"read", "write", "cas"}),
    roles=Roles(leader=None, names=("member",)),
    may_fail=lambda members: 0,
    recovery_s=lambda config: 0.1,  # service resumes as soon as the primary restarts
)
'''

DECLARATIONS = """\
    invariants=(  # the simulator checks these after every step
        never_decreases("last request", lambda core: {client: last[0] for client, last in core.sessions.items()}),
        agreed("roles", lambda core: {"primary": core.primary}),
        durable("sessions", lambda core: core.sessions),
        bounded("sessions", lambda core: core.sessions, 100_000),
    ),
)
"""
DECLARED_PROTOCOL = (
    PROTOCOL.replace(
        "System, builder", "System, agreed, bounded, builder, durable, never_decreases"
    ).removesuffix(")\n")
    + DECLARATIONS
)

GATE = '''\
"""Tests for protocol.py. They fail until its bug is fixed."""

from pathlib import Path

import pytest

import splitbrain

SYSTEM = Path(__file__).with_name("protocol.py")  # or the System object, if you import it


def only_the_primary_writes(cores):
    return all(core.writes == 0 for core in cores.values() if core.id != core.primary)


@pytest.mark.splitbrain(seeds=3)
def test_partitions(seed):
    splitbrain.run(SYSTEM, nemesis=["partition"], nodes=3, seed=seed).assert_valid()


def test_hunt():
    splitbrain.hunt(SYSTEM, runs=500, invariants=[only_the_primary_writes]).assert_valid()
'''

OWN_PROTOCOL = {
    "splitbrain/protocol.py": DECLARED_PROTOCOL,
    "splitbrain/test_protocol.py": GATE,
}
