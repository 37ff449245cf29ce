"""The adapter for ZooKeeper 3.8 (Debian: zookeeper), using its native wire protocol.

Writes go through the leader. Each server answers reads from its local data, which may be stale. The ``reads`` setting
selects what the client does before each read:

| reads | before a read | reads are |
|---|---|---|
| ``ordered`` | a quorum write to a dummy znode | linearizable |
| ``sync`` | ``sync`` with the leader, without a quorum check | linearizable, unless there is a newer leader |
| ``local`` | nothing | stale at times |

A server executes a session's requests in order, so a read after the dummy write sees all earlier writes.

When faults hit leaders, version 3.8.0 sometimes diverges permanently:

1. A leader without a quorum logs writes that no other node has. The others elect a different node, but the old leader
   believes that it has won. It takes a snapshot that includes those writes.
2. It follows the real leader and truncates its log (``Truncating log to get in sync with the leader``), but loads
   that snapshot (``Snapshot loaded, highest zxid``).
3. From then on, it returns values that the other nodes never had.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from harness.systems.jute import Code, Session, ZooError, ask_word
from harness.systems.port import (
    KEY_DOES_NOT_EXIST,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    TXN_CONFLICT,
    UNSERVED,
    Adapter,
    Client,
    Event,
    Place,
    RefusedError,
    UnknownError,
    led,
    role,
)
from nodes.description import minority

PORT, PEER_PORT, ELECTION_PORT = 2181, 2888, 3888
READS = ("ordered", "sync", "local")
JARS = "/etc/zookeeper/conf:/usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar"
"""the class path of Debian's package. Without slf4j-simple.jar a member would write no log"""
CONTAINER_COMMAND = 'exec java -cp "$0:$(echo /apache-zookeeper*/lib)/*" "$@"'
"""a shell command that starts Java with the jars of Debian and those of ZooKeeper's own images"""
MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
TICK_MS = 500
SESSION_MS = 10_000
FENCE = "/fence"
REFUSALS: Mapping[int, int] = {Code.NO_NODE: KEY_DOES_NOT_EXIST, Code.BAD_VERSION: TXN_CONFLICT}

CONF = """\
tickTime={tick_ms}
initLimit=5
syncLimit=5
dataDir={folder}
clientPort={port}
clientPortAddress={address}
admin.enableServer=false
4lw.commands.whitelist=srvr
maxClientCnxns=0
{servers}
"""
"""The template of zoo.cfg. ``initLimit`` is the number of ticks for which a new leader waits for followers. It
serves no requests meanwhile, even if the others have elected another leader.
"""


def properties(tick_ms: int) -> list[str]:
    """Return the JVM ``-D`` flags that configure ZooKeeper's logging and scale its election timeouts to ``tick_ms``.

    The defaults ignore the tick: 5 s to connect to a peer, and up to 60 s between election notifications.
    """
    logger = "org.slf4j.simpleLogger"
    values = {
        "zookeeper.cnxTimeout": 2 * tick_ms,
        "zookeeper.fastleader.maxNotificationInterval": 4 * tick_ms,
        f"{logger}.showDateTime": "true",
        f"{logger}.dateTimeFormat": "HH:mm:ss.SSS",
        f"{logger}.log.org.apache.zookeeper.server.NIOServerCnxn": "error",
    }
    return [f"-D{name}={value}" for name, value in values.items()]


def path(key: Any) -> str:
    return f"/k{key}"


class ZooClient:
    """A client with a pool of sessions to one ZooKeeper server. Each session carries one request at a time.

    A failed request closes its session, and opening a session requires a quorum. Reads and writes therefore use
    separate sessions, so that reads can continue on a server that has lost its quorum.
    """

    def __init__(self, place: Place) -> None:
        self.endpoint = place.endpoint(PORT)
        self._reads = place.config.get("reads", READS[0])
        self._idle: dict[str, list[Session]] = {name: [] for name in SERVED}

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        serve = SERVED.get(body["type"])
        if serve is None:
            raise RefusedError(NOT_SUPPORTED, f"{body['type']!r} is not supported")
        idle = self._idle[body["type"]]
        while idle and idle[-1].over:
            idle.pop().abort()
        session = idle.pop() if idle else await Session.open(*self.endpoint, SESSION_MS)
        try:
            reply = await serve(self, session, body)
        except ZooError as e:
            idle.append(session)
            if e.code in REFUSALS:
                raise RefusedError(REFUSALS[e.code], str(e)) from e
            raise UnknownError(str(e)) from e
        except RefusedError:
            idle.append(session)
            raise
        except BaseException:
            session.abort()
            raise
        idle.append(session)
        return reply

    async def read(self, session: Session, body: dict[str, Any]) -> dict[str, Any]:
        key = path(body["key"])
        try:
            if self._reads == "ordered":
                await self._put(session, FENCE, b"")
            elif self._reads == "sync":
                await session.sync(key)
        except ZooError as e:
            raise RefusedError(UNSERVED, f"before the read: {e}") from e
        data, _ = await session.get(key)
        return {"value": msgspec.json.decode(data)}

    async def write(self, session: Session, body: dict[str, Any]) -> dict[str, Any]:
        await self._put(session, path(body["key"]), msgspec.json.encode(body["value"]))
        return {}

    async def cas(self, session: Session, body: dict[str, Any]) -> dict[str, Any]:
        """Read the znode, compare, and write only if its version is unchanged.

        A server's own copy may be stale, so a quorum write precedes the read, whatever the setting ``reads``.
        """
        key = path(body["key"])
        try:
            await self._put(session, FENCE, b"")
        except ZooError as e:
            raise RefusedError(UNSERVED, f"before the comparison: {e}") from e
        data, version = await session.get(key)
        if msgspec.json.decode(data) != body["from"]:
            raise RefusedError(PRECONDITION_FAILED, "the current value is not the expected one")
        await session.set(key, msgspec.json.encode(body["to"]), version)
        return {}

    async def _put(self, session: Session, key: str, data: bytes) -> None:
        """Write a znode, or create it if it does not exist.

        This takes up to three requests. Each of them is sent only if the one before had no effect, so nothing is
        written twice.
        """
        try:
            await session.set(key, data, -1)
        except ZooError as e:
            if e.code != Code.NO_NODE:
                raise
            try:
                await session.create(key, data)
            except ZooError as other:
                if other.code != Code.NODE_EXISTS:
                    raise
                await session.set(key, data, -1)

    async def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop().close()


SERVED = {"read": ZooClient.read, "write": ZooClient.write, "cas": ZooClient.cas}


class ZooKeeper(Adapter):
    name = "zookeeper"
    may_fail = staticmethod(minority)
    requests = frozenset(SERVED)
    programs = ("java",)
    packages = ("zookeeper", "default-jre-headless")
    settings: Mapping[str, str] = {
        "reads": (
            "how reads are served: `ordered` does a quorum write first, `sync` sends a sync request first, "
            "and `local` may return stale data"
        ),
        "tick_ms": "ZooKeeper's tickTime, the base unit of its timeouts (default: 500)",
    }

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        if config.get("reads", READS[0]) not in READS:
            raise ValueError(f"reads: expected {', '.join(READS)}, got {config['reads']!r}")
        if type(config.get("tick_ms", 1)) is not int or config.get("tick_ms", 1) < 1:
            raise ValueError(f"tick_ms: expected a number of milliseconds, got {config['tick_ms']!r}")

    def runs(self, *, inside: bool, image: str) -> None:
        del image
        jar = Path(JARS.rpartition(":")[2])
        if not inside and not jar.exists():
            raise ValueError(f"system: zookeeper needs {jar} from the Debian package zookeeper")

    def command(self, place: Place) -> list[str]:
        members = list(enumerate(place.addresses.items(), 1))
        servers = "\n".join(f"server.{i}={at}:{PEER_PORT}:{ELECTION_PORT}" for i, (_, at) in members)
        folder = place.folder
        conf = folder / "zoo.cfg"
        tick_ms = place.config.get("tick_ms", TICK_MS)
        conf.write_text(
            CONF.format(
                tick_ms=tick_ms,
                folder=folder,
                port=PORT,
                address=place.address,
                servers=servers,
            )
        )
        (folder / "myid").write_text(str(next(i for i, (name, _) in members if name == place.name)))
        small = ("-Xmx192m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")
        rest = [*small, *properties(tick_ms), MAIN, str(conf)]
        if place.contained:
            return ["sh", "-c", CONTAINER_COMMAND, JARS, *rest]
        return [shutil.which("java") or "java", "-cp", JARS, *rest]

    def port(self) -> int:
        return PORT

    def client(self, place: Place) -> Client:
        return ZooClient(place)

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Return the server's role and epoch (the upper 32 bits of its last zxid), from the ``srvr`` command."""
        del place
        assert isinstance(client, ZooClient)
        status = await ask_word(*client.endpoint, "srvr")
        mode, zxid = re.search(r"Mode: (\w+)", status), re.search(r"Zxid: 0x([0-9a-f]+)", status)
        if mode is None or zxid is None:
            return []  # the server is not currently serving requests
        return [role(leads=mode[1] in ("leader", "standalone"), term=int(zxid[1], 16) >> 32)]

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return led(seen)


ADAPTER = ZooKeeper()
