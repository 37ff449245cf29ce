"""Redis with Sentinel (Debian: redis-server, redis-sentinel): asynchronous replication, every append fsynced.

Each member runs a Redis server and a sentinel. A client asks its member's sentinel for the master's address and sends
requests there; requests that reach a replica fail. As Redis documents, a failover loses writes that the old master
acknowledged but had not replicated. The harness is expected to detect this loss.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec

from harness.systems.launching import together, write_config
from harness.systems.port import (
    KEY_DOES_NOT_EXIST,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    UNSERVED,
    Adapter,
    Client,
    Event,
    Place,
    RefusedError,
    RequestError,
    UnknownError,
    led,
)
from harness.systems.resp import Resp, RespError

PORT, SENTINEL_PORT = 6379, 26379
GROUP = "splitbrain"
USUAL_MS, STARTING_MS = (1000, 2000), (100, 100)
"""how often a sentinel asks servers for their replicas, and how often it announces itself"""
STARTING_PROBES = 10
SET = "set"
APPENDFSYNC = ("always", "everysec", "no")

REFUSALS = ("READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "MISCONF", "EXECABORT", "BUSY")
"""Prefixes of the Redis errors that guarantee that the command had no effect."""

MAINTENANCE = {"rewrite": "BGREWRITEAOF", "snapshot": "BGSAVE"}
"""maintenance operation -> its command"""

CAS = (
    "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0"
)


def text(value: Any) -> str:
    return msgspec.json.encode(value).decode()


class RedisClient:
    needs_no_task = True

    def __init__(self, place: Place) -> None:
        self.sentinel = Resp(*place.endpoint(SENTINEL_PORT))
        self.servers = {at: Resp(*place.endpoint(PORT, name)) for name, at in place.addresses.items()}
        self.own = self.servers[place.address]
        self.names = {at: name for name, at in place.addresses.items()}
        self._probes = 0
        self._periods_ms: tuple[int, int] | None = None
        self.master_epoch: int | None = None
        """the epoch (failover number) in which the sentinels made this server master; None while it is not"""

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        make = COMMANDS.get((body["type"], "key" in body))
        if make is None:
            raise RefusedError(NOT_SUPPORTED, f"{body['type']!r} is not supported")
        master = await self.master()
        try:
            return {**await self._execute(self.servers[master], *make(body)), "responder": master}
        except RequestError as e:
            e.responder = master
            raise

    async def _execute(self, server: Resp, commands: Commands, read: Read) -> dict[str, Any]:
        try:
            # Replicas also answer reads, so include ROLE in the transaction to verify that this is the master.
            replies = await server.atomic([("ROLE",), *commands])
        except RespError as e:
            if str(e).split(" ", 1)[0] in REFUSALS:
                raise RefusedError(UNSERVED, str(e)) from e
            raise UnknownError(str(e)) from e
        if replies[0][0] != b"master":
            raise RefusedError(UNSERVED, "the server is not the master")
        return read(replies[1:])

    async def master(self) -> str:
        """Return the master's address according to this member's sentinel. Raises RefusedError if it names none."""
        try:
            found = await self.sentinel.command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP)
        except (RespError, OSError, EOFError) as e:
            raise RefusedError(UNSERVED, f"sentinel: {e}") from e
        if not found or found[0].decode() not in self.servers:
            raise RefusedError(UNSERVED, "the sentinel does not know of a master")
        return str(found[0].decode())

    async def speed_up_discovery(self, *, is_complete: bool) -> None:
        """Have the sentinel ask servers for their replicas every second instead of every ten (Redis 7).

        Otherwise a sentinel may begin a failover before it knows the replicas, and has to abort it. A new
        cluster is briefly much faster, as it would otherwise take two seconds to form.
        """
        self._probes += 1
        periods_ms = USUAL_MS if is_complete or self._probes > STARTING_PROBES else STARTING_MS
        if periods_ms != self._periods_ms:
            info_ms, publish_ms = periods_ms
            with suppress(RespError):  # Redis 6 and earlier lack this command
                await self.sentinel.command(
                    "SENTINEL", "DEBUG", "INFO-PERIOD", info_ms, "PUBLISH-PERIOD", publish_ms
                )
            self._periods_ms = periods_ms

    async def close(self) -> None:
        for server in (self.sentinel, *self.servers.values()):
            server.close()


Commands = list[tuple[str | int, ...]]
Read = Callable[[list[Any]], dict[str, Any]]


def _nothing(_: list[Any]) -> dict[str, Any]:
    return {}


def _write(body: dict[str, Any]) -> tuple[Commands, Read]:
    return [("SET", text(body["key"]), text(body["value"]))], _nothing


def _read(body: dict[str, Any]) -> tuple[Commands, Read]:
    def read(replies: list[Any]) -> dict[str, Any]:
        if replies[0] is None:
            raise RefusedError(KEY_DOES_NOT_EXIST, "no such key")
        return {"value": msgspec.json.decode(replies[0])}

    return [("GET", text(body["key"]))], read


def _cas(body: dict[str, Any]) -> tuple[Commands, Read]:
    def read(replies: list[Any]) -> dict[str, Any]:
        if not replies[0]:
            raise RefusedError(PRECONDITION_FAILED, "the current value is not the expected one")
        return {}

    return [("EVAL", CAS, 1, text(body["key"]), text(body["from"]), text(body["to"]))], read


def _txn(body: dict[str, Any]) -> tuple[Commands, Read]:
    """Keep each key as the list of its updates, as a read does not say whether it expects a list or a register."""
    micros = body["txn"]

    def read(replies: list[Any]) -> dict[str, Any]:
        done = [
            [f, key, _updated(reply) if f == "r" else value]
            for (f, key, value), reply in zip(micros, replies, strict=True)
        ]
        return {"txn": done}

    commands: Commands = [
        ("LRANGE", f"list:{key}", 0, -1) if f == "r" else ("RPUSH", f"list:{key}", text([f, value]))
        for f, key, value in micros
    ]
    return commands, read


def _updated(updates: list[bytes]) -> Any:
    """Return the value that a key has after these appends or writes."""
    decoded = [msgspec.json.decode(update) for update in updates]
    if decoded and decoded[-1][0] == "w":
        return decoded[-1][1]
    return [value for _, value in decoded] or None


def _add(body: dict[str, Any]) -> tuple[Commands, Read]:
    return [("SADD", SET, text(body["element"]))], _nothing


def _members(_body: dict[str, Any]) -> tuple[Commands, Read]:
    return [("SMEMBERS", SET)], lambda replies: {"value": sorted(msgspec.json.decode(v) for v in replies[0])}


COMMANDS: Mapping[tuple[str, bool], Callable[[dict[str, Any]], tuple[Commands, Read]]] = {
    ("write", True): _write,
    ("read", True): _read,
    ("cas", True): _cas,
    ("txn", False): _txn,
    ("add", False): _add,
    ("read", False): _members,
}
"""(type, whether the request names a key) -> its commands, and the function that reads their replies"""

SERVER_CONF = """\
bind {address}
port {port}
dir "{folder}"
protected-mode no
save ""
appendonly yes
appendfsync {appendfsync}
repl-diskless-sync yes
repl-diskless-sync-delay 0
repl-timeout 5
repl-ping-replica-period 1
{replicaof}
"""
SENTINEL_CONF = """\
bind {address}
port {port}
dir "{folder}"
protected-mode no
sentinel monitor {group} {first} {server_port} {quorum}
sentinel down-after-milliseconds {group} {down_after_ms}
sentinel failover-timeout {group} {failover_ms}
sentinel parallel-syncs {group} 1
"""


def _appendfsync(config: Mapping[str, Any]) -> Any:
    value = config.get("appendfsync", APPENDFSYNC[0])
    return "no" if value is False else value  # YAML reads `no` without quotes as a boolean


class Redis(Adapter):
    name = "redis"
    requests = frozenset({"read", "write", "cas", "txn", "add"})
    programs = ("redis-server",)
    packages = ("redis-server",)
    settings: Mapping[str, str] = {
        "down_after_ms": "how long a server may be unresponsive before a sentinel considers it down (default: 1000)",
        "failover_ms": "the time limit for a failover, which also sets the delay between failovers (default: 3000)",
        "appendfsync": "when acknowledged writes are synced: `always`, `everysec` or `no` (default: `always`)",
    }

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        for key, value in config.items():
            if key == "appendfsync":
                if _appendfsync(config) not in APPENDFSYNC:
                    raise ValueError(f"{key}: expected {', '.join(APPENDFSYNC)}, got {value!r}")
            elif type(value) is not int or value < 1:
                raise ValueError(f"{key}: expected a number of milliseconds, got {value!r}")

    def command(self, place: Place) -> list[str]:
        """Return the command that starts server and sentinel in one process group.

        Both programs rewrite their configuration files while they run, so only the first start writes these files.
        """
        first = next(iter(place.addresses.values()))
        common = {"address": place.address, "folder": place.folder}
        server = SERVER_CONF.format(
            **common,
            port=PORT,
            replicaof="" if place.first else f"replicaof {first} {PORT}",
            appendfsync=_appendfsync(place.config),
        )
        sentinel_conf = SENTINEL_CONF.format(
            **common,
            port=SENTINEL_PORT,
            server_port=PORT,
            group=GROUP,
            first=first,
            quorum=len(place.addresses) // 2 + 1,
            down_after_ms=place.config.get("down_after_ms", 1000),
            failover_ms=place.config.get("failover_ms", 3000),
        )
        return together(
            ["redis-server", write_config(place, "sentinel.conf", sentinel_conf, once=True), "--sentinel"],
            ["redis-server", write_config(place, "server.conf", server, once=True)],
        )

    def port(self) -> int:
        return PORT

    def ports(self) -> tuple[int, ...]:
        return PORT, SENTINEL_PORT

    def client(self, place: Place) -> Client:
        return RedisClient(place)

    async def clock(self, client: Client) -> int | None:
        assert isinstance(client, RedisClient)
        seconds, us = map(int, await client.own.command("TIME"))
        return seconds * 10**9 + us * 1000

    async def probe(self, place: Place, client: Client) -> list[Event]:
        """Return the server's role and epoch, and which server its sentinel takes for the master."""
        assert isinstance(client, RedisClient)
        role_reply = await client.own.command("ROLE")
        words = await client.sentinel.command("SENTINEL", "MASTER", GROUP)
        facts = {k.decode(): v.decode() for k, v in zip(words[::2], words[1::2], strict=True)}
        leads, epoch = role_reply[0] == b"master", int(facts["config-epoch"])
        if leads and facts["ip"] == place.address:
            client.master_epoch = epoch
        # Report a server as leader once its sentinel has named it master, and until the server itself steps down.
        leading = {"role": "leader", "term": client.master_epoch} if client.master_epoch is not None else None
        following = {"role": "candidate" if leads else "follower", "term": epoch}
        if not leads:
            client.master_epoch = leading = None
        others = len(place.addresses) - 1
        sentinels, replicas = (int(facts[f"num-{what}"]) == others for what in ("other-sentinels", "slaves"))
        await client.speed_up_discovery(is_complete=sentinels and replicas)
        return [
            Event("role", leading or following),
            Event("believes", {"master": client.names.get(facts["ip"], facts["ip"])}),
            Event(
                "connected",
                {
                    "sentinels": sentinels,
                    "replicas": replicas,
                    "master": leads or role_reply[3] == b"connected",
                },
            ),
        ]

    async def maintenance_operations(self, client: Client) -> Sequence[str]:
        del client
        return tuple(MAINTENANCE)

    async def maintain(self, client: Client, operation: str) -> None:
        assert isinstance(client, RedisClient)
        try:
            await client.own.command(MAINTENANCE[operation])
        except RespError as e:
            raise RefusedError(UNSERVED, str(e)) from e

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return led(seen) and all(all(e.get("connected", {"": False}).values()) for e in seen.values())


ADAPTER = Redis()
