"""The services that Maelstrom offers to nodes, addressed like nodes: lin-kv, seq-kv, lww-kv, lin-tso.

Each service provides only the consistency level in its name, and returns randomly stale results where that level
allows. Keys and values are arbitrary JSON, compared by their canonical encoding.

| type | fields | answer |
|---|---|---|
| `read` | key | `read_ok` value, or error 20 |
| `write` | key, value | `write_ok` |
| `cas` | key, from, to, create_if_not_exists | `cas_ok`, or error 20 (no key) or 22 (value differs from `from`) |
| `ts` | | `ts_ok` ts (lin-tso only) |

As in Maelstrom, an absent field is null, and `lww-kv` ignores ``create_if_not_exists``. Unlike in Maelstrom, an
unknown request gets error 10, and error texts show values as JSON.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, Protocol

import msgspec

from harness.planning.random_streams import Stream, Streams
from nodes.kernel import error

MISSING = object()

_encode = msgspec.json.Encoder(order="sorted").encode


class Store(Protocol):
    """The data of a key-value service, as one client sees them during a request."""

    creates: bool
    """whether a ``cas`` may create a key"""

    def view(self, client: str, *, update: bool) -> None:
        """Begin a request of ``client``: choose whether it sees the store's newest state or an older one."""
        ...

    def get(self, key: bytes) -> Any: ...
    def put(self, key: bytes, value: Any) -> None: ...


class Linear:
    """A linearizable store, implemented as a single copy of the data."""

    creates = True

    def __init__(self) -> None:
        self._values: dict[bytes, Any] = {}

    def view(self, client: str, *, update: bool) -> None: ...

    def get(self, key: bytes) -> Any:
        return self._values.get(key, MISSING)

    def put(self, key: bytes, value: Any) -> None:
        self._values[key] = value


class Sequential:
    """A sequentially consistent store: updates are totally ordered, but reads may be stale.

    A read or a failed ``cas`` may lag by up to ``LAG`` updates, but always reflects everything that the same client
    has already read or written. Updates apply to the latest state.
    """

    creates = True
    LAG = 32

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        self._versions: dict[bytes, deque[tuple[int, Any]]] = {}
        self._end = 0
        self._seen: dict[str, int] = {}
        self._at = 0

    def view(self, client: str, *, update: bool) -> None:
        lag = 0 if update or self._stream.chance(500_000) else self._stream.below(self.LAG + 1)
        self._at = max(self._end + update - lag, self._seen.get(client, 0))
        self._seen[client] = self._at

    def get(self, key: bytes) -> Any:
        for at, value in reversed(self._versions.get(key, ())):
            if at <= self._at:
                return value
        return MISSING

    def put(self, key: bytes, value: Any) -> None:
        self._end = self._at
        versions = self._versions.setdefault(key, deque())
        versions.append((self._at, value))
        # Reads lag by at most ``LAG`` updates, so drop versions that were overwritten at least that long ago.
        while len(versions) > 1 and versions[1][0] <= self._end - self.LAG:
            versions.popleft()


class LastWriteWins:
    """An eventually consistent replicated store in which the write with the highest timestamp wins.

    Timestamps lag by up to ``SKEW`` writes to simulate clock skew. Before each request, two random replicas exchange
    updates; a random replica then serves the request.
    """

    creates = False
    REPLICAS = 5
    SKEW = 8

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        self._replicas: list[dict[bytes, tuple[int, int, Any]]] = [{} for _ in range(self.REPLICAS)]
        self._news: list[list[dict[bytes, None]]] = [
            [{} for _ in range(self.REPLICAS)] for _ in range(self.REPLICAS)
        ]
        self._writes = 0
        self._at = 0

    def view(self, client: str, *, update: bool) -> None:
        del client, update
        self._gossip(self._stream.below(self.REPLICAS), self._stream.below(self.REPLICAS))
        self._at = self._stream.below(self.REPLICAS)

    def get(self, key: bytes) -> Any:
        found = self._replicas[self._at].get(key)
        return MISSING if found is None else found[2]

    def put(self, key: bytes, value: Any) -> None:
        self._writes += 1
        stamp = self._writes - self._stream.below(self.SKEW + 1)
        self._merge(self._at, key, (stamp, self._writes, value))

    def _gossip(self, src: int, dst: int) -> None:
        news, self._news[src][dst] = self._news[src][dst], {}
        for key in news:
            self._merge(dst, key, self._replicas[src][key])

    def _merge(self, at: int, key: bytes, new: tuple[int, int, Any]) -> None:
        old = self._replicas[at].get(key)
        if old is None or old[:2] < new[:2]:
            self._replicas[at][key] = new
            for other in range(self.REPLICAS):
                if other != at:
                    self._news[at][other][key] = None


def _no_key() -> dict[str, Any]:
    """Return error 20 with Maelstrom's exact text, which some node implementations match on."""
    return error(20, "key does not exist")


class KeyValue:
    """A Maelstrom key-value service (``read``, ``write``, ``cas``) backed by a ``Store``."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def __call__(self, client: str, body: dict[str, Any]) -> dict[str, Any]:
        """Handle one request and return the reply body, which may be an error."""
        store, kind, key = self._store, body.get("type"), _encode(body.get("key"))
        if kind not in ("read", "write", "cas"):
            return error(10, f"unknown request {kind!r}; expected one of read, write, cas")
        if kind == "read":
            store.view(client, update=False)
            value = store.get(key)
            return _no_key() if value is MISSING else {"type": "read_ok", "value": value}
        if kind == "cas":
            store.view(client, update=False)
            if refusal := _refusal(store, key, body):
                # A failed cas changes nothing, so like a read it may be answered from a stale state.
                return refusal
        store.view(client, update=True)
        if kind == "cas" and (refusal := _refusal(store, key, body)):
            return refusal
        store.put(key, body.get("to" if kind == "cas" else "value"))
        return {"type": f"{kind}_ok"}


def _refusal(store: Store, key: bytes, body: dict[str, Any]) -> dict[str, Any] | None:
    """Return the error of a ``cas`` that fails in the state that the client sees; None if it succeeds."""
    value = store.get(key)
    if value is MISSING:
        create = body.get("create_if_not_exists")  # in Clojure, 0 and "" are true
        return None if store.creates and create is not None and create is not False else _no_key()
    found, wanted = _encode(value), _encode(body.get("from"))
    return None if found == wanted else error(22, f"current value {found.decode()} is not {wanted.decode()}")


class TimestampOracle:
    """A service that gives out strictly increasing integers, linearizably."""

    def __init__(self) -> None:
        self._last = -1

    def __call__(self, client: str, body: dict[str, Any]) -> dict[str, Any]:
        del client
        if body.get("type") != "ts":
            return error(10, f"unknown request {body.get('type')!r}; expected ts")
        self._last += 1
        return {"type": "ts_ok", "ts": self._last}


Service = Callable[[str, dict[str, Any]], dict[str, Any]]


def services(streams: Streams) -> dict[str, Service]:
    """Create all Maelstrom services, keyed by the name that nodes send to."""
    return {
        "lin-kv": KeyValue(Linear()),
        "seq-kv": KeyValue(Sequential(streams.stream("service", "seq-kv"))),
        "lww-kv": KeyValue(LastWriteWins(streams.stream("service", "lww-kv"))),
        "lin-tso": TimestampOracle(),
    }
