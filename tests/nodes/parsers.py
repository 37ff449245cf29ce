"""One property for each of a node's four parsers, as a function of arbitrary bytes that raises if it is violated.

``test_parsers.py`` gives them seeded inputs, and ``fuzz.py`` gives them to a coverage-guided fuzzer.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, NamedTuple, TypeVar

import msgspec

from fleet.notes import SYSTEM as NOTES
from fleet.requests import TYPES
from fleet.system import SYSTEM as BOARD
from nodes import kv
from nodes.bft.config import BftConfig
from nodes.bft.member import Member as Validator
from nodes.description import System
from nodes.host import Draws
from nodes.kernel import Event, Now, Persist, Record, Reply, Request, Send, Start, Stored, Timer
from nodes.lines import LineParser
from nodes.maelstrom import MaelstromNode
from nodes.startup import Settings
from nodes.systems import OWN, completed
from nodes.tcp.clients import Connection
from nodes.tcp.frames import FrameError, FrameParser, frame
from nodes.tcp.guarded import GuardedConnection
from nodes.tcp.incoming import InboundLinks
from nodes.tcp.metrics import Metrics
from nodes.tcp.seal import Acceptor, Dialler, RefusedError, derive
from nodes.wal import Wal
from nodes.wal_files import FOLLOWED, FRAME, SECTOR, WalCorruptError, crc32, header
from tests.nodes.crashing_disk import CrashingDisk, State

T = TypeVar("T")

SYSTEMS = (*(point.load() for point in OWN.values()), completed(BOARD), completed(NOTES))
KEY, NONCE = derive(b"secret"), bytes(16)
VALIDATORS = {name: Validator(name, ("n0", "n1", "n2"), BftConfig()) for name in ("n1", "n2")}
NOW = Now(10**12, 10**18)


class Input:
    """Bytes from which a property takes its choices. When they run out, every choice is the first."""

    def __init__(self, data: bytes) -> None:
        self.rest = data

    def take(self, size: int) -> bytes:
        taken, self.rest = self.rest[:size], self.rest[size:]
        return taken

    def number(self, size: int = 1) -> int:
        return int.from_bytes(self.take(size), "little")

    def choice(self, options: Sequence[T]) -> T:
        return options[self.number() % len(options)]

    def piece(self) -> bytes:
        return self.take(self.number())


def cut(data: bytes, size: int) -> Iterator[bytes]:
    return (data[at : at + size] for at in range(0, len(data), size))


def expanded(data: bytes) -> bytes:
    """Let the byte 0xc1, which msgpack does not use, stand for a thousand levels of nesting."""
    return data.replace(b"\xc1", b"\x91" * 1000)


class Socket:
    """A transport that remembers what it was given."""

    def __init__(self) -> None:
        self.written = b""
        self.closed = False

    def write(self, data: bytes) -> None:
        self.written += data

    def close(self) -> None:
        self.closed = True

    abort = close

    def is_closing(self) -> bool:
        return self.closed

    def get_write_buffer_size(self) -> int:
        return 0

    def get_extra_info(self, _: str) -> None:
        return None

    def deliver(self, protocol: Any, data: bytes, size: int) -> None:
        for piece in cut(data, size):
            if not self.closed:
                protocol.data_received(piece)


class Edge:
    """The node as its connections see it. ``arrived`` has what they let through."""

    replays = False

    def __init__(self, system: System = SYSTEMS[0]) -> None:
        self.metrics = Metrics(())
        self.log: Any = self
        self.arrived: list[Any] = []
        self.decode = decoder(system.messages)
        self.identity: Validator | None = None

    def error(self, event: str, **fields: Any) -> None:
        msgspec.json.encode({event: fields})

    warning = error

    def acceptor(self) -> Acceptor:
        return Acceptor(KEY, "c", "n1", None, NONCE, self.identity)

    def received(self, _: str, payload: bytes) -> None:
        self.decode(payload)
        self.arrived.append(payload)

    def request(self, client: str, msg_id: int, body: dict[str, Any], _: Connection) -> None:
        self.arrived.append(Request(client, msg_id, body))

    def connected(self, _: Connection) -> str:
        return "c0"

    def touch(self, _: Connection) -> None: ...
    def hung_up(self, _: Connection) -> None: ...


@cache
def decoder(messages: Any) -> Callable[[bytes], Any]:
    return msgspec.msgpack.Decoder(messages).decode


def hello(dst: str, key: bytes = KEY) -> Dialler:
    return Dialler(key, "c", "n0", dst, NONCE)


async def handshake(data: bytes) -> None:
    """Without the secret nobody gets through either port; with it, no validator does under another's name."""
    given, edge, socket = Input(data), Edge(), Socket()
    port, framed = given.choice(("peer", "guarded", "validator")), given.choice((True, False))
    guarded, size = port == "guarded", given.number() or 1 << 16
    edge.identity = VALIDATORS["n1"] if port == "validator" else None
    acceptor = Acceptor(KEY, "c", "", None, NONCE)
    protocol = GuardedConnection(edge, "n1", acceptor, edge.log) if guarded else InboundLinks(edge)()
    protocol.connection_made(socket)
    bodies = [expanded(given.piece()), expanded(given.rest)]
    if port == "validator":  # n2 dials as n0, and overwrites a part of its proof
        liar = Dialler(KEY, "c", "n0", "n1", NONCE, VALIDATORS["n2"])
        protocol.data_received(frame(liar.hello()))
        proof, _ = liar.prove(socket.written[4:])
        bodies[0] = proof[: len(bodies[0])] + bodies[1] + proof[len(bodies[0]) + len(bodies[1]) :]
    socket.deliver(protocol, b"".join(map(frame, bodies)) if framed else data[3:], size)
    protocol.connection_lost(None)
    assert not protocol.authenticated
    assert not edge.arrived
    for body in bodies:
        with suppress(RefusedError):
            hello("n1").prove(body)
            raise AssertionError("a challenge without the key was believed")


async def frames(data: bytes) -> None:
    """Frames do not depend on how a stream is cut. A link delivers what its peer sealed, once, and nothing else."""
    given = Input(data)
    edge, socket, size = Edge(given.choice(SYSTEMS[:3])), Socket(), given.number() or 1 << 16
    assert parsed(given.rest, size) == parsed(given.rest, 1 << 16)
    link, dialler = InboundLinks(edge)(), hello("n1")
    link.connection_made(socket)
    link.data_received(frame(dialler.hello()))
    proof, sealer = dialler.prove(socket.written[4:])
    stream, sealed = [frame(proof)], []
    while given.rest:
        kind, piece = given.number() % 5, given.piece()
        if kind <= 1:
            sealed.append(expanded(piece))
            stream.append(sealer.seal(sealed[-1]))
        else:
            stream.append((given.choice(stream), frame(piece), piece)[kind - 2])
    socket.deliver(link, b"".join(stream), size)
    link.connection_lost(None)
    assert link.authenticated
    assert all(edge.arrived.count(payload) <= sealed.count(payload) for payload in edge.arrived)


def parsed(stream: bytes, size: int) -> tuple[list[Any], list[Any]]:
    parser, lines = FrameParser(300), LineParser(20)
    found: list[bytes | None] = []
    try:
        for piece in cut(stream, size):
            found += parser.feed(piece)
    except FrameError:
        found.append(None)
    return found, [line for piece in cut(stream, size) for line in lines.feed(piece)]


FIELDS = {
    "confirm": True,
    "key": "k", "value": 1, "from": 1, "to": "k", "amount": 1, "element": 1, "delta": 1, "message": 1, "msg": 1,
    "echo": 1, "txn": [["append", "k", 1], ["r", "k", None]], "offsets": {"k": 0}, "keys": ["k"], "crdt": "or-set",
    "create_if_not_exists": True, "member": "n1", "by": "n2", "address": "h:1", "name": "t", "holder": "h",
    "lease_ms": 1, "token": 1, "revision": 0, "wait_ms": 1, "after": [], "result": 1, "limit": 1, "if_revision": 0,
    "offset_ns": 0, "rate_ppm": 0, "prefix": "", "what": "", "again": True, "state": "ready",
    "tasks": [{"name": "t"}], "not_after": [], "priority": 1, "timeout_ms": 1, "backoff_ms": 1, "max_tries": 1,
    "max_deaths": 1, "retry": False, "reason": "", "dependents": True, "names": [], "states": ["done"],
    "dry_run": False, "place": [0, 1], "lock": False, "copy": "c", "start": 0, "machines": ["n0"],
    "paged": True, "brief": True, "results_after": "", "after_token": 0,
}  # fmt: skip
"""the fields of all requests, each with a plausible value"""
USUAL = {
    **kv.FIELDS,
    "read": ("key", "crdt"),
    "add": ("element", "key"),
    "splitbrain_clock": ("offset_ns", "rate_ppm"),
    **dict.fromkeys(
        ("add_member", "remove_member", "replace_member", "force_leave"), ("member", "by", "address")
    ),
}
"""type of a request -> the fields that it usually has"""
VALUES = (
    *(None, True, 0, -1, 0.5, 1e308, (1 << 63) - 1, 1 << 63, (1 << 64) - 1, 1 << 64, -(1 << 63)),
    *(
        "",
        "\0",
        "n0",
        "mv-register",
        "pn-counter",
        "x" * 400,
        [],
        {},
        [[]],
        [None],
        [["w", 0, 0]],
        [[[], [], []]],
    ),
    *({"k": -1}, {"k": (1 << 64) - 1}, {"": None}),
    *(msgspec.Raw(b"[" * depth + b"]" * depth) for depth in (197, 198, 199, 200, 900, 5000)),
)
CLIENTS = ("c1", "c2", "", "n0", "c 1:\n")


class Member:
    """The only node of a cluster, on a disk that stores at once. It encodes all that a host would."""

    def __init__(self, system: System, disk: CrashingDisk) -> None:
        self.wal = Wal(disk, system.records)
        self.core = system.core("n0", ("n0",), (), None, {})
        self.feed(Start(tuple(self.wal.recover()), Draws(1)))
        if system.roles.leader:
            self.feed(Timer("election"))

    def feed(self, event: Event) -> None:
        events = deque([event])
        while events:
            for effect in self.core.handle(events.popleft(), NOW):
                if isinstance(effect, Persist):
                    self.wal.write(effect.records, effect.compacts)
                    events.append(Stored(effect.token))
                elif isinstance(effect, Send):
                    msgspec.msgpack.encode(effect.message)
                else:
                    msgspec.json.encode(effect.body if isinstance(effect, Reply) else effect)


def request_line(given: Input, system: System, msg_id: int) -> bytes:
    """Take either any bytes, or a request of the system in which some fields are missing, added or odd."""
    changes = given.number() % 4
    if changes == 3:
        return given.piece() + b"\n"
    kind = given.choice((*sorted(system.requests), "splitbrain_clock"))
    of_board = system.name in (BOARD.name, NOTES.name) and kind in TYPES
    usual = TYPES[kind].__struct_fields__ if of_board else USUAL.get(kind, ())
    body = {"type": kind, "msg_id": msg_id, **{name: FIELDS[name] for name in usual}}
    if of_board and kind in ("list", "tasks", "find"):
        body["after"] = "t"
    for _ in range(changes):
        name = given.choice((*usual * 20, *FIELDS))
        body[name] = given.choice((*VALUES, FIELDS[name], msgspec.UNSET))
        if body[name] is msgspec.UNSET:
            del body[name]
    return msgspec.json.encode({"src": given.choice(CLIENTS), "dest": "n0", "body": body}) + b"\n"


async def requests(data: bytes) -> None:
    """No line stops a node, on the client port or on stdin, and the node restarts on what it logged."""
    given, edge, socket, disk = Input(data), Edge(), Socket(), CrashingDisk()
    system = given.choice(SYSTEMS)
    lines = [request_line(given, system, msg_id) for msg_id in range(8) if given.rest]
    connection = Connection(edge, "n0")
    connection.connection_made(socket)
    socket.deliver(connection, b"".join(lines), 1 << 16)
    connection.flush()
    settings = Settings(lambda *_: None, system.messages, system.records, "/dev/null/none", 0)
    stdio = MaelstromNode(settings, [socket], lambda _: None, lambda _: None)
    for line in b"".join(lines).splitlines():
        stdio.line(line)
    member = Member(system, disk)
    for request in edge.arrived:
        body = (
            request.body
            if system.sign is None
            else system.sign({}, request.client, request.msg_id, request.body)
        )
        member.feed(Request(request.client, request.msg_id, body))
    Member(system, disk).feed(Request("c9", 1, {"type": "read"}))


class Value(Record, frozen=True):
    n: int
    extra: Any = None


@cache
def written_log() -> State:
    """Return a synced log with two snapshots, each of which is a copy of the values 0 to 5 so far."""
    wal = Wal(disk := CrashingDisk(), Value)
    wal.recover()
    for n in range(6):
        wal.append([Value(n)])
        if n in (1, 3):
            wal.compact([Value(each) for each in range(n + 1)])
        wal.sync()
        wal.mark_synced()
    wal.sync()
    return disk.state


async def log(data: bytes) -> None:
    """Any directory opens, or is reported as corrupt. Damage to one file loses nothing without an error."""
    given, files = Input(data), {name: found[-1][-1] for name, found in written_log()}
    damaged, forged = set(), False
    while given.rest:
        name, kind = given.choice((*sorted(files), "wal.3", "wal.tmp", "wal.before")), given.number() % 6
        content = files.pop(name, b"")
        at = given.choice((0, SECTOR)) + given.number()
        damaged.add(name)
        if kind == 0:
            piece = given.piece()
            files[name] = content[:at] + piece + content[at + len(piece) :]
        elif kind == 1:
            files[name] = content[:at]
        elif kind == 2:  # a frame with a valid checksum
            payload = expanded(given.piece())
            files[name] = content + FRAME.pack(
                len(payload), crc32(payload, crc32(len(payload).to_bytes(4, "little")))
            )
            files[name] += payload
        elif kind == 3:  # a header with valid checksums
            fields = header(given.number() % 5, at | given.choice((0, FOLLOWED)))
            files[name] = fields + content.ljust(SECTOR, b"\0")[len(fields) :]
        elif kind == 4:
            files[name] = given.choice((content, *files.values()))
        forged |= kind in (2, 3, 4)
    disk = CrashingDisk(tuple((name, ((content,),)) for name, content in files.items()))
    wal = Wal(disk, Value)
    try:
        records = wal.recover()
    except WalCorruptError:
        return
    assert all(isinstance(record, Value) for record in records)
    if len(damaged) <= 1 and not forged:
        assert [record.n for record in records][:6] == list(range(6))
    wal.append([Value(-1)])
    wal.sync()
    wal.mark_synced()
    assert [record.n for record in Wal(disk, Value).recover()] == [*(record.n for record in records), -1]


class Target(NamedTuple):
    check: Callable[[bytes], Any]
    seeds: tuple[bytes, ...]
    """inputs that get far, for mutations to start from"""

    def run(self, loop: asyncio.AbstractEventLoop, data: bytes) -> None:
        loop.run_until_complete(self.check(data))


def piece(data: bytes) -> bytes:
    return bytes([len(data)]) + data


def _handshakes() -> Iterator[bytes]:
    yield from (bytes([2, 0, 0]) + piece(bytes(at)) + b"\xc4" for at in (0, 25, 26, 59, 60, 200))
    other = derive(b"another")
    for guarded, dst in enumerate(("n1", "")):
        dialler = hello(dst, other)
        challenge = Acceptor(other, "c", dst, None, NONCE).challenge(dialler.hello())
        yield bytes([guarded, 0, 0]) + piece(dialler.hello()) + dialler.prove(challenge)[0]
        yield bytes([guarded, 0, 7]) + piece(challenge)


MESSAGES = (
    {
        "type": "forward",
        "client": "c1",
        "client_msg_id": 1,
        "body": {"type": "write", "key": 1, "value": [1.5]},
    },
    {"type": "push_pull", "claims": [["claim", "n1", "left", 0, "n0", []]], "answer": True},
    {"type": "requests", "batch": [["c1", 1, {"type": "write", "key": 1, "value": [1.5]}, "00"]]},
)
LINE = b'{"src":"c1","dest":"n0","body":{"type":"write","msg_id":1,"key":"k","value":[1.5,"\\u00e9",{"a":null}]}}'

TARGETS = {
    "handshake": Target(handshake, tuple(_handshakes())),
    "frames": Target(
        frames,
        tuple(
            bytes([n, 9, 0]) + piece(msgspec.msgpack.encode(m)) + b"\2\0\1" for n, m in enumerate(MESSAGES)
        ),
    ),
    "requests": Target(
        requests,
        tuple(
            bytes([n, 0, kind, 0, 1, kind, kind, 3 * kind, 1]) + (b"" if kind % 4 else b"\3" + piece(LINE))
            for n, system in enumerate(SYSTEMS)
            for kind in range(len(system.requests))
        ),
    ),
    "log": Target(
        log,
        tuple(
            bytes([name, kind, 1, 9]) + piece(msgspec.msgpack.encode([600, Value(7, {"a": "b"})]))
            for name in range(8)
            for kind in range(6)
        ),
    ),
}
