"""A node that talks to its peers and clients over TCP.

Events that arrive in one event-loop iteration (a *turn*) go to the protocol as a batch, and the output is flushed
with one write per connection. One disk sync therefore covers a whole batch, and batches grow with the load.
"""

from __future__ import annotations

import asyncio
import os
import signal
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

from nodes.clock import Clock
from nodes.control import set_clock, set_disk, set_lie
from nodes.host import Host
from nodes.kernel import (
    ABORT,
    MALFORMED_REQUEST,
    NOT_SUPPORTED,
    TEMPORARILY_UNAVAILABLE,
    TIMEOUT,
    Event,
    OutdatedError,
    Receive,
    Reply,
    Request,
    Send,
    Trace,
    error,
)
from nodes.machine import Body
from nodes.startup import CannotOpenError, Settings, open_host
from nodes.tcp import tls
from nodes.tcp.clients import Connection
from nodes.tcp.guarded import GuardedConnection
from nodes.tcp.incoming import InboundLinks
from nodes.tcp.listener import CLIENT, METRICS, PEER, Listener, raise_descriptor_limit
from nodes.tcp.log import Log
from nodes.tcp.metrics import Metrics, labelled
from nodes.tcp.outgoing import Outgoing
from nodes.tcp.reading import ReadingProtocol
from nodes.tcp.roster import REQUEST, Exchange, Roster
from nodes.tcp.seal import NONCE_BYTES, Acceptor, Dialler
from nodes.tcp.settings import Address, TcpConfig, address
from nodes.tcp.status import PROMETHEUS, Page, Status, document
from nodes.tracing import Tracer

FAILED = 70
POLL_S = 0.005
WATCH_S = 1.0
FALLBACK_DIALS = 4
"""one in this many dials to a peer that has moved ignores the roster, which may have missed a later move"""
ENCRYPTION, POLICY_NOTICE = "splitbrain_encryption", b"\xc1"
"""0.9.0 can make TLS optional. Its clients ask for that setting, and its nodes pass it on after this byte"""
OWN_REQUESTS = frozenset(
    {"init", "splitbrain_clock", "splitbrain_disk", "splitbrain_lie", ENCRYPTION, REQUEST}
)
"""requests that the node serves without the core"""


class Node:
    """A node reached over TCP. It calls ``exit_with(status)`` once, after a fatal error or a graceful shutdown."""

    def __init__(
        self, config: TcpConfig, settings: Settings, log: Log, exit_with: Callable[[int], None]
    ) -> None:
        self.config = config
        self.log = log
        self.metrics = Metrics(config.peers, settings.roles, settings.gauges)
        self.replays = config.replays
        self.clock = Clock()
        self.trouble = settings.trouble()
        self.tracer = Tracer(settings.trace, self._schedule)
        self._settings = settings
        self._exit_with = exit_with
        self._loop = asyncio.get_running_loop()
        self._decode = msgspec.msgpack.Decoder(settings.messages).decode
        self._encode = msgspec.msgpack.Encoder().encode
        self._inbox: list[Event] = []
        self._scheduled = False
        self._draining = False
        self._under_way: dict[tuple[str, int], list[Connection]] = {}
        """(client, msg_id) of a request that the core has not answered yet -> the connections that wait for it"""
        self._distrusts = False
        """whether holders of the cluster's key may be Byzantine, so that it gives no control over this node"""
        self._names = 0
        self._incarnation = os.urandom(4).hex()
        self._connections: set[Connection] = set()
        self._touched: dict[Connection, None] = {}
        self._inbound = InboundLinks(self)
        self._tls: tls.Encryption | None = None
        self._client_tls: tls.Encryption | None = None
        self._servers: list[Listener] = []
        self._links: dict[str, Outgoing] = {}
        self._directory = settings.directory(config.node)
        self._roster = Roster()
        self._host: Host

    # --- lifecycle ----------------------------------------------------------------------------------------

    async def start(self) -> None:
        """Recover, listen, start the core and dial peers. Raises one-line CannotOpenError, OSError, ValueError."""
        config = self.config
        directory = self._directory
        if config.roster:
            self._roster = Roster.read(directory)
            if self._roster.outdated:
                raise ValueError(f"the data directory is an outdated copy: {self._roster.outdated}")
        self._host, recovered = open_host(
            self._settings,
            config.node,
            config.members,
            config.spares,
            self.clock,
            self.trouble,
            send=self._send,
            reply=self._reply,
            trace=self._trace,
            flush_trace=self.tracer.flush,
            failed=self._failed,
            synced=self.metrics.synced,
        )
        if config.roster:  # first, because whoever sees the ports open reads the roster
            self._roster.begin(config.node, config.addresses[config.node])
            self._roster.save(directory)
        self._distrusts = self._host.identity is not None and not self._settings.power
        if config.encrypt:
            self._tls = self._client_tls = tls.Encryption(None, self.log)
        if config.tls is not None:
            self._tls = tls.Encryption(config.tls, self.log)
        self._listen()
        for peer in config.peers:
            self._link(peer)
        self._host.start(recovered, config.addresses if self._settings.joins else None)
        for link in self._links.values():
            link.open()
        self._loop.add_signal_handler(signal.SIGTERM, self.drain)
        self._watch(directory / "wal")

    def _watch(self, log: Path) -> None:
        """Stop even an idle node once its log is deleted, or is no longer where the node looks for it."""
        try:
            log.stat()
        except FileNotFoundError as e:
            self._failed(e)
        else:
            self._loop.call_later(WATCH_S, self._watch, log)

    def _listen(self) -> None:
        config = self.config
        ports = {
            "peer": self._serve(Listener(PEER, self._peer, self.log), config.peer_port),
            "client": self._serve(Listener(CLIENT, self._client, self.log), config.client_port),
        }
        if config.metrics_port is not None:
            pages = {"/metrics": self._metrics_page, "/healthz": self._health_page}
            metrics = Listener(METRICS, lambda: Status(pages), self.log)
            ports["metrics"] = self._serve(metrics, config.metrics_port)
        if config.ports_file is not None:
            temporary = config.ports_file.with_suffix(".tmp")
            temporary.write_bytes(msgspec.json.encode(ports))
            temporary.replace(config.ports_file)
        self.log.info("listening", bind=config.bind, **ports)

    def _serve(self, listener: Listener, port: int) -> int:
        self._servers.append(listener)
        return listener.open(self.config.bind, port)

    def drain(self) -> None:
        """Handle SIGTERM: accept nothing new, finish requests, hand over duties, flush, and exit with 0."""
        if not self._draining:
            self._draining = True
            self.log.info("draining", under_way=len(self._under_way))
            self._turn()
            self._host.retire()
            self._drainer = self._loop.create_task(self._drain())

    async def _drain(self) -> None:
        for server in self._servers[1:]:  # peers must still reach the first, to confirm the handover
            server.close()
        deadline = self._loop.time() + self.config.drain_s
        while not self._drained() and self._loop.time() < deadline:  # noqa: ASYNC110  many things must be idle
            await asyncio.sleep(POLL_S)
        self.log.info("drained", abandoned=len(self._under_way), made_way=self._host.retired)
        self._roster.stopped, self._roster.handed_over = True, self._host.retired
        self._save_roster()
        self._exit_with(0)

    def _save_roster(self) -> None:
        if self.config.roster:
            with suppress(OSError):  # the log's next write reports a broken disk
                self._roster.save(self._directory)

    def _drained(self) -> bool:
        return (
            self._host.retired
            and not self._under_way
            and not self._inbox
            and self._host.stored == self._host.issued
            and all(link.idle for link in self._links.values())
            and all(connection.idle for connection in self._connections)
        )

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        self.flush()
        for connection in list(self._connections):
            connection.close()
        self._inbound.close()
        for link in list(self._links.values()):
            await link.close()
        await asyncio.sleep(0)  # let the event loop finish closing the transports

    def _failed(self, reason: Exception) -> None:
        if isinstance(reason, OutdatedError):
            self._roster.outdated = str(reason)
            self._save_roster()
        text = "".join(traceback.format_exception(reason)).rstrip()
        self.log.error(
            "failed", reason=f"{type(reason).__name__}: {' '.join(str(reason).split())}", detail=text
        )
        self.tracer.flush()
        self._exit_with(FAILED)

    # --- event batching -----------------------------------------------------------------------------------

    def _schedule(self) -> None:
        if not self._scheduled:
            self._scheduled = True
            self._loop.call_soon(self._turn)

    def _arrived(self, event: Event) -> None:
        self._inbox.append(event)
        self._schedule()

    def _turn(self) -> None:
        if self._inbox:
            events, self._inbox = self._inbox, []
            self.metrics.turns += 1
            self.metrics.events += len(events)
            self._host.handle_all(events)
        # Clear the flag only after handling the events, so that their output does not schedule a redundant flush.
        self._scheduled = False
        self.flush()

    def flush(self) -> None:
        """Write the trace first, then messages and replies."""
        self.tracer.flush()
        for link in self._links.values():
            link.flush()
        if self._touched:
            touched, self._touched = self._touched, {}
            for connection in touched:
                connection.flush()

    # --- peers --------------------------------------------------------------------------------------------

    def _peer(self) -> ReadingProtocol:
        return self._inbound() if self._tls is None else tls.Layer(self._tls, self._inbound())

    def acceptor(self) -> Acceptor:
        c = self.config
        # If membership can change, accept any peer that has the key: it may be a member that we do not know of
        # yet.
        members = None if self._settings.joins else frozenset(c.peers)
        nonce = os.urandom(NONCE_BYTES)
        return Acceptor(c.key, c.cluster, c.node, members, nonce, self._host.identity)

    def _link(self, peer: str) -> Outgoing:
        """Create the outgoing link to a peer.

        A configured address takes precedence over one learned from the cluster, since it may point to a proxy.
        A seed's does not, since the seed may have moved.
        """
        dials = count(1)

        def reached() -> Address:
            if (moved := self._roster.moved_to(peer)) and next(dials) % FALLBACK_DIALS:
                return address(moved)
            known = self.config.peers.get(peer)
            if (known is None or peer in self.config.seeds) and (reported := self._host.address(peer)):
                return address(reported)
            if known is None:
                raise ValueError("the peer's address is unknown")
            return known

        counters, abandoned = self.metrics.link(peer), self._forget if self._settings.joins else None
        link = Outgoing(peer, reached, self._dialler(peer), self._tls, counters, self.log, abandoned)
        self._links[peer] = link
        return link

    def _forget(self, peer: str) -> None:
        """Drop an abandoned link. The next message for the peer opens a new one."""
        del self._links[peer]
        if peer not in self.config.peers and peer not in self._inbound.links:
            del self.metrics.links[peer]

    def _dialler(self, peer: str) -> Callable[[bytes], Dialler]:
        c = self.config
        return lambda nonce: Dialler(c.key, c.cluster, c.node, peer, nonce, self._host.identity)

    def received(self, src: str, payload: bytes) -> None:
        if not (self._roster.unconfirmed or payload.startswith(POLICY_NOTICE)):
            self._arrived(Receive(src, self._decode(payload)))

    def _send(self, effect: Send) -> None:
        if self._roster.unconfirmed:
            return
        payload = self._encode(effect.message)
        self._host.sent_bytes += len(payload)
        link = self._links.get(effect.to)
        if link is None:  # a member that joined later, or a node that was removed and must be told so
            link = self._link(effect.to)
            link.open()
        link.send(payload)
        self._schedule()

    # --- clients ------------------------------------------------------------------------------------------

    def _client(self) -> ReadingProtocol:
        c = self.config
        acceptor = Acceptor(c.key, c.cluster, "", None, os.urandom(NONCE_BYTES))
        connection = GuardedConnection(self, c.node, acceptor, self.log)
        return connection if self._client_tls is None else tls.Layer(self._client_tls, connection)

    def connected(self, connection: Connection) -> str:
        self._connections.add(connection)
        self.metrics.client_connections += 1
        self._names += 1
        return f"c-{self.config.node}-{self._incarnation}-{self._names}"

    def hung_up(self, connection: Connection) -> None:
        self._connections.discard(connection)
        self._touched.pop(connection, None)
        self.metrics.client_connections -= 1
        for request, askers in [each for each in self._under_way.items() if connection in each[1]]:
            askers.remove(connection)
            if not askers:
                del self._under_way[request]

    def touch(self, connection: Connection) -> None:
        self._touched[connection] = None
        self._schedule()

    def request(self, client: str, msg_id: int, body: dict[str, Any], connection: Connection) -> None:
        self.metrics.client_requests += 1
        if self._distrusts and (client, msg_id) in self._under_way:
            self._turn()  # rejects the earlier request if it was forged
        if body["type"] in OWN_REQUESTS:
            if reply := self._own_request(client, msg_id, body, connection):
                connection.answer(client, msg_id, reply)
        elif self._roster.unconfirmed:
            connection.answer(client, msg_id, error(TEMPORARILY_UNAVAILABLE, self._unavailable()))
        elif self._draining:
            code = TIMEOUT if self._settings.asked_together else TEMPORARILY_UNAVAILABLE
            refusal = error(code, f"{self.config.node} is draining")
            connection.answer(client, msg_id, refusal)
        elif self._distrusts and (askers := self._under_way.get((client, msg_id))):
            askers += [connection] * (
                connection not in askers
            )  # a replayed request must not divert the reply
        else:
            self._under_way[client, msg_id] = [connection]
            self._arrived(Request(client, msg_id, body))

    def _reply(self, effect: Reply) -> None:
        for connection in self._under_way.pop((effect.client, effect.msg_id), ()):
            self.metrics.client_replies += 1
            body = effect.body
            if self.config.roster and body["type"] == "members_ok":
                body = {**body, "members": {n: self._relocated(n, m) for n, m in body["members"].items()}}
            connection.answer(effect.client, effect.msg_id, body)

    def _relocated(self, name: str, member: dict[str, Any]) -> dict[str, Any]:
        """Return a member's description with its current address. Raft's log has the one at which it joined."""
        moved = self._roster.moved_to(name)
        return {**member, "address": moved} if moved and "address" in member else member

    def _own_request(self, client: str, msg_id: int, body: Body, connection: Connection) -> Body | None:
        """Serve one of ``OWN_REQUESTS``. Return the reply, unless that comes later or never."""
        kind = body["type"]
        if self._distrusts:
            return error(NOT_SUPPORTED, f"a validator does not serve {kind}")
        if connection.identity and body != {"type": ENCRYPTION}:
            return error(ABORT, f"{kind} needs the cluster's key")
        if kind == "init":
            return self._init(client, msg_id, body, connection)
        if kind == REQUEST:
            return self._exchange(body)
        if kind == ENCRYPTION:
            if self._client_tls is None or body.get("required") is False:
                return error(NOT_SUPPORTED, f"{kind}: a node requires TLS unless it starts with --no-encrypt")
            return {"type": f"{kind}_ok", "required": True, "unencrypted": 0}
        raw = msgspec.Raw(msgspec.json.encode({**body, "msg_id": msg_id}))
        if kind == "splitbrain_clock":
            return set_clock(self.clock, raw, self._host.rearm)
        if kind == "splitbrain_disk":
            return set_disk(self.trouble, raw, self._host)
        return set_lie(self._settings, self.config.node, raw, self._host)

    def _exchange(self, body: Body) -> Body | None:
        """Handle ``splitbrain_roster``: merge another roster into this node's.

        The response has what this node knew before, since a later start would hide that the sender is outdated.
        """
        roster, name = self._roster, self.config.node
        if not self.config.roster:
            return error(NOT_SUPPORTED, f"{REQUEST} requires --roster")
        try:
            other = msgspec.convert(body, Exchange)
        except msgspec.ValidationError as e:
            return error(MALFORMED_REQUEST, f"{REQUEST}: {e}")
        known = {peer: entry for peer, entry in roster.nodes.items() if peer != name}
        changed = roster.merge(name, other.nodes)
        if roster.outdated:
            self._failed(OutdatedError(roster.outdated))
            return None
        if roster.unconfirmed and other.confirms:
            roster.unconfirmed, changed = False, True
            roster.begin(name, self.config.addresses[name])
        if changed:
            self._save_roster()
        fields = {"nodes": msgspec.to_builtins(roster.nodes | known), "unconfirmed": roster.unconfirmed}
        return {"type": f"{REQUEST}_ok", "node": name, **fields}

    def _init(self, client: str, msg_id: int, body: Body, connection: Connection) -> Body | None:
        """Handle Maelstrom's ``init``, whose node ids must match this node's configuration."""
        if body.get("node_id") != self.config.node or not _same(body.get("node_ids"), self.config.members):
            text = f"init: this node is {self.config.node}, in a cluster of {', '.join(self.config.members)}"
            return error(MALFORMED_REQUEST, text)
        # Reply only after the core's startup writes are durable.
        self._under_way[client, msg_id] = [connection]
        self._host.perform(Reply(client, msg_id, {"type": "init_ok"}, after=self._host.issued or None))
        return None

    # --- monitoring ---------------------------------------------------------------------------------------

    def _trace(self, effect: Trace) -> None:
        self.metrics.observe(effect)
        self.tracer.note(effect)
        if effect.kind in self._settings.logged:
            # In the log, ``node`` is the one that writes the line.
            fields = {"subject" if name == "node" else name: value for name, value in effect.data.items()}
            self.log.info(effect.kind, **fields)

    def _metrics_page(self) -> Page:
        text = self.metrics.render(
            requests_under_way=len(self._under_way),
            effects_held=self._host.held,
            tokens_unsynced=self._host.issued - self._host.stored,
            draining=int(self._draining),
            **self._host.counts,
        )
        return 200, PROMETHEUS, (text + labelled(self._host.series)).encode()

    def _unavailable(self) -> str:
        if self._roster.unconfirmed:
            return f"{self.config.node} runs on a copy, and no other machine has confirmed that it is current"
        return self._host.unavailable

    def _health_page(self) -> Page:
        m, why = self.metrics, self._unavailable()
        fields: dict[str, object] = {
            "status": "draining" if self._draining else "unavailable" if why else "ok",
            **({"why": why} if why else {}),
            **({"unconfirmed": True} if self._roster.unconfirmed else {}),
            "node": self.config.node,
            "role": m.role,
            "leads": m.role == self._settings.roles.leader,
            **m.reported,
            "log_bytes": self._host.log_bytes,
            **self._host.counts,
        }
        return document(503 if self._draining or why else 200, fields)


def _same(names: object, members: Sequence[str]) -> bool:
    return isinstance(names, list) and sorted(map(str, names)) == sorted(members)


async def serve(config: TcpConfig, settings: Settings) -> int:
    """Run a TCP node until it shuts down gracefully or fails. Return the exit status."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[int] = loop.create_future()
    log = Log(config.node)

    def exit_with(status: int) -> None:
        if not done.done():
            done.set_result(status)

    def defect(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Stop the node on an unhandled exception, unless it came from a connection, which is then closed."""
        found = context.get("exception")
        text = "".join(traceback.format_exception(found)).rstrip() if found is not None else ""
        fatal = "transport" not in context
        log.error(
            "failed" if fatal else "connection_failed", reason=str(found or context["message"]), detail=text
        )
        if fatal:
            exit_with(FAILED)

    loop.set_exception_handler(defect)
    raise_descriptor_limit()
    node = Node(config, settings, log, exit_with)
    try:
        await node.start()
    except (CannotOpenError, OSError, ValueError) as e:
        log.error("cannot_start", reason=" ".join(str(e).split()))  # noqa: TRY400  no traceback reaches a user
        return FAILED
    status = await done
    await node.close()
    return status
