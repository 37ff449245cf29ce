"""etcd 3.4 and later, through its JSON gateway (Debian: etcd-server).

Reads are linearizable unless ``serializable`` is selected, in which case a member answers from its local, possibly
stale data. A transaction reads all its keys at one revision, and writes only if none has changed since.
"""

from __future__ import annotations

import shutil
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from harness.systems.http import HttpError
from harness.systems.json_http import Http
from harness.systems.port import (
    KEY_DOES_NOT_EXIST,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    TXN_CONFLICT,
    UNAVAILABLE,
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
from nodes.description import Membership, minority

CLIENT_PORT, PEER_PORT = 2379, 2380
ATTEMPTS = 10

NOT_PROPOSED = ("raft proposal dropped", "too many requests", "request is too large")
"""errors that show that a proposal did not enter Raft's log, so that the write never happens; after any other error
the outcome is unknown (etcd's server/etcdserver/v3_server.go, processInternalRaftRequestOnce)
"""


def code(value: Any) -> str:
    """Encode a key or value as base64 of its JSON form, for etcd's HTTP gateway."""
    return b64encode(msgspec.json.encode(value)).decode()


LEARNER_ERROR = "rpc not supported for learner"
RETRYABLE_ERRORS = (
    "unhealthy cluster",
    "not enough started members",
    "in sync with leader",
    "too many learner members",
)
"""errors of membership changes that may succeed when tried again"""
PERMANENT_ERRORS = ("member not found", "already exists", "can only promote a learner member")


class KeyState(msgspec.Struct):
    """The state of an etcd key as returned by a range request. ``revision`` is 0 if the key does not exist."""

    revision: int
    value: Any


def seen(reply: Mapping[str, Any]) -> KeyState:
    found = reply.get("kvs")
    if not found:
        return KeyState(0, None)
    return KeyState(int(found[0]["mod_revision"]), msgspec.json.decode(b64decode(found[0]["value"])))


class EtcdClient:
    needs_no_task = True

    def __init__(self, place: Place) -> None:
        self._http = Http(*place.endpoint(CLIENT_PORT))
        self._serializable = place.config.get("serializable", False)
        self._peers = {url(at, PEER_PORT): name for name, at in place.addresses.items()}

    async def request(self, body: dict[str, Any]) -> dict[str, Any]:
        match body["type"]:
            case "read":
                found = seen(await self.call("kv/range", self._range(body["key"])))
                if not found.revision:
                    raise RefusedError(KEY_DOES_NOT_EXIST, "no such key")
                return {"value": found.value}
            case "write":
                await self.call("kv/put", {"key": code(body["key"]), "value": code(body["value"])})
                return {}
            case "cas":
                key = code(body["key"])
                was = {"key": key, "target": "VALUE", "result": "EQUAL", "value": code(body["from"])}
                if not await self._put_if([was], [{"key": key, "value": code(body["to"])}]):
                    raise RefusedError(PRECONDITION_FAILED, "the current value is not the expected one")
                return {}
            case "txn":
                return {"txn": await self._txn(body["txn"])}
            case "members":
                return {
                    "members": {
                        name: {"state": state} for name, (_, state) in (await self._members()).items()
                    }
                }
            case "add_member" | "remove_member" | "promote_member" as kind:
                return await self._change(kind, body["member"])
            case other:
                raise RefusedError(NOT_SUPPORTED, f"{other!r} is not supported")

    async def call(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        try:
            return await self._http.post(f"/v3/{path}", body)
        except HttpError as e:
            text = str(e)
            if LEARNER_ERROR in text:
                raise RefusedError(UNAVAILABLE, text) from e
            if any(words in text for words in NOT_PROPOSED):
                raise RefusedError(UNSERVED, text) from e
            raise UnknownError(text) from e

    async def _members(self) -> dict[str, tuple[str, str]]:
        """Return the cluster's members as name -> (etcd member id, "voter" or "learner")."""
        listed = (await self.call("cluster/member/list", {}))["members"]
        return {
            self._peers[member["peerURLs"][0]]: (
                member["ID"],
                "learner" if member.get("isLearner") else "voter",
            )
            for member in listed
        }

    async def _change(self, kind: str, name: str) -> dict[str, Any]:
        """Add a member as a learner, promote it to a voter, or remove a member."""
        if kind == "add_member":
            peer = next(peer for peer, known in self._peers.items() if known == name)
            path, request_body = "add", {"peerURLs": [peer], "isLearner": True}
        else:
            members = await self._members()
            if name not in members:
                raise RefusedError(PRECONDITION_FAILED, f"{name} is not a member")
            path, request_body = kind.removesuffix("_member"), {"ID": members[name][0]}
        try:
            await self.call(f"cluster/member/{path}", request_body)
        except UnknownError as e:
            for code_, words in ((UNAVAILABLE, RETRYABLE_ERRORS), (PRECONDITION_FAILED, PERMANENT_ERRORS)):
                if any(word in str(e) for word in words):
                    raise RefusedError(code_, str(e)) from e
            raise
        return {}

    def _range(self, key: Any) -> dict[str, Any]:
        return {"key": code(key), "serializable": self._serializable}

    async def _put_if(self, compare: list[dict[str, Any]], puts: list[dict[str, Any]]) -> bool:
        """Atomically apply ``puts`` if every condition in ``compare`` holds. Return whether the puts were applied."""
        success = [{"requestPut": put} for put in puts]
        reply = await self.call("kv/txn", {"compare": compare, "success": success})
        return bool(reply.get("succeeded", False))

    async def _txn(self, micros: list[list[Any]]) -> list[list[Any]]:
        keys = list(dict.fromkeys(micro[1] for micro in micros))
        for _ in range(ATTEMPTS):
            try:
                read = await self.call(
                    "kv/txn", {"success": [{"requestRange": self._range(k)} for k in keys]}
                )
            except (UnknownError, OSError, EOFError) as e:  # the transaction has written nothing yet
                raise RefusedError(UNSERVED, f"while reading: {e}") from e
            found = {k: seen(r["response_range"]) for k, r in zip(keys, read["responses"], strict=True)}
            done, after = execute(micros, {k: found[k].value for k in keys})
            if not after:
                return done
            compare = [
                {"key": code(k), "target": "MOD", "result": "EQUAL", "mod_revision": str(found[k].revision)}
                for k in keys
            ]
            if await self._put_if(compare, [{"key": code(k), "value": code(v)} for k, v in after.items()]):
                return done
        raise RefusedError(TXN_CONFLICT, f"the transaction conflicted with others {ATTEMPTS} times")

    async def close(self) -> None:
        self._http.close()


def url(host: str, port: int) -> str:
    return f"http://{host}:{port}"


def execute(micros: list[list[Any]], values: dict[Any, Any]) -> tuple[list[list[Any]], dict[Any, Any]]:
    """Evaluate a transaction without modifying ``values``. Return its completed steps, and the changed values."""
    done: list[list[Any]] = []
    changed: dict[Any, Any] = {}
    for f, key, value in micros:
        now = changed.get(key, values[key])
        if f != "r":
            changed[key] = [*(now or []), value] if f == "append" else value
        done.append([f, key, now if f == "r" else value])
    return done, changed


class Etcd(Adapter):
    name = "etcd"
    may_fail = staticmethod(minority)
    requests = frozenset({"read", "write", "cas", "txn"})
    programs = ("etcd",)
    packages = ("etcd-server",)
    membership = Membership(replace="", promote="promote_member", joins=True)
    settings: Mapping[str, str] = {
        "serializable": "if true, reads are served locally and may be stale",
        "heartbeat_ms": "the leader's heartbeat interval (default: 100)",
        "election_ms": "the election timeout (default: 1000)",
    }

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        if type(config.get("serializable", False)) is not bool:
            raise ValueError(f"serializable: expected true or false, got {config['serializable']!r}")
        for key in ("heartbeat_ms", "election_ms"):
            if type(config.get(key, 1)) is not int or config.get(key, 1) < 1:
                raise ValueError(f"{key}: expected a number of milliseconds, got {config[key]!r}")

    def command(self, place: Place) -> list[str]:
        client, peer = (url(place.address, port) for port in (CLIENT_PORT, PEER_PORT))
        members = place.members or tuple(place.addresses)
        cluster = ",".join(f"{name}={url(place.addresses[name], PEER_PORT)}" for name in members)
        data = place.folder / "etcd"
        if place.joins:
            # The member joins under a new id. Its old data belong to the old id, so they are removed.
            shutil.rmtree(data, ignore_errors=True)
        flags = {
            "name": place.name,
            "data-dir": data,
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": cluster,
            "initial-cluster-state": "existing" if place.joins else "new",
            "heartbeat-interval": place.config.get("heartbeat_ms", 100),
            "election-timeout": place.config.get("election_ms", 1000),
            # This is the default from 3.5 on. Without it, a member with an old log can delay elections at length.
            "pre-vote": "true",
            "logger": "zap",
            "log-outputs": "stderr",
        }
        return ["etcd", *(f"--{flag}={value}" for flag, value in flags.items())]

    def port(self) -> int:
        return CLIENT_PORT

    def client(self, place: Place) -> Client:
        return EtcdClient(place)

    async def probe(self, place: Place, client: Client) -> list[Event]:
        del place
        assert isinstance(client, EtcdClient)
        status = await client.call("maintenance/status", {})
        leads = status.get("leader") == status["header"]["member_id"]
        applied = Event("apply", {"index": int(status.get("raftAppliedIndex", 0))})
        return [role(leads=leads, term=int(status.get("raftTerm", 0))), applied]

    async def maintenance_operations(self, client: Client) -> Sequence[str]:
        del client
        return "compact", "defragment"

    async def maintain(self, client: Client, operation: str) -> None:
        """Discard all revisions but the latest, or rewrite the member's database file."""
        assert isinstance(client, EtcdClient)
        if operation == "compact":
            status = await client.call("maintenance/status", {})
            await client.call("kv/compaction", {"revision": status["header"]["revision"]})
        else:
            await client.call("maintenance/defragment", {})

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return led(seen)


ADAPTER = Etcd()
