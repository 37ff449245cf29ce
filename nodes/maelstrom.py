"""A node front end that speaks Maelstrom's JSON-lines protocol.

Each line is a JSON object ``{src, dest, body}``: a protocol message if ``src`` is a member, else a client request.
``init`` recovers the log and starts the protocol, and is acknowledged once the startup writes are durable. The
requests ``splitbrain_clock``, ``splitbrain_disk`` and ``splitbrain_lie`` inject or query faults (nodes/control.py).

| exit status | when |
|---|---|
| 0 | end of input, or SIGTERM |
| 70 | corrupt log, disk error or internal error; the last line on stderr gives the reason |
"""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import Callable
from typing import Any

import msgspec

from nodes.channel import Channel
from nodes.clock import Clock
from nodes.control import Init, set_clock, set_disk, set_lie
from nodes.host import Host
from nodes.kernel import ABORT, MALFORMED_REQUEST, TIMEOUT, Receive, Reply, Request, Send, error, is_msg_id
from nodes.request_limits import NESTED_MAX, is_deeper, rejection
from nodes.startup import CannotOpenError, Settings, open_host
from nodes.tracing import Tracer

FAILED = 70
"""the exit status of a node that cannot go on (EX_SOFTWARE)"""
DRAIN_S = 2.0
"""how long a node may take after SIGTERM to hand over its duties and finish its writes"""
POLL_S = 0.005
MESSAGE_NESTED_MAX = 4 * NESTED_MAX
"""leaves room for a protocol's own levels, and is below the depth at which the log cannot be read"""


class Envelope(msgspec.Struct, gc=False):
    src: str
    dest: str
    body: msgspec.Raw


class Outgoing(msgspec.Struct, gc=False):
    src: str
    dest: str
    body: Any


class MaelstromNode:
    """A Maelstrom node. Output goes to the newest of ``channels``. A fatal error calls ``exit_with(status)``."""

    def __init__(
        self,
        settings: Settings,
        channels: list[Channel],
        log: Callable[[str], None],
        exit_with: Callable[[int], None],
    ) -> None:
        self._settings = settings
        self._channels = channels
        self._log = log
        self._exit_with = exit_with
        self.clock = Clock()
        self.trouble = settings.trouble()
        self.host: Host | None = None
        self._id = ""
        self._nodes: frozenset[str] = frozenset()
        self._envelope = msgspec.json.Decoder(Envelope)
        self._message = msgspec.json.Decoder(settings.messages)
        self._body: msgspec.json.Decoder[dict[str, Any]] = msgspec.json.Decoder(dict[str, Any])
        self._encode = msgspec.json.Encoder().encode
        self._pack = msgspec.msgpack.Encoder().encode
        self.tracer = Tracer(settings.trace, self._flush_soon)

    def line(self, line: bytes) -> None:
        """Handle one line of input."""
        try:
            envelope = self._envelope.decode(line)
            if envelope.src in self._nodes:
                host = self.host
                message = self._read_message(envelope.body)
                if host is not None:
                    host.handle(Receive(envelope.src, message))
                return
            body = self._body.decode(envelope.body)
            if self._settings.joins and self.host is not None and "msg_id" not in body:
                # Client requests always have a msg_id, so this is from a peer that joined after this node started.
                message = self._read_message(envelope.body)
                self._nodes |= {envelope.src}
                self.host.handle(Receive(envelope.src, message))
                return
        except (ValueError, OverflowError, RecursionError) as e:  # msgspec's errors are ValueErrors
            self._malformed(line, e)
            return
        self._client(envelope.src, body, envelope.body)

    def drain(self) -> None:
        """Handle SIGTERM: hand over duties, finish writes, and exit with 0."""
        if self.host is not None:
            self.host.retire()
        self._exit_when_drained(asyncio.get_running_loop().time() + DRAIN_S)

    def _exit_when_drained(self, deadline: float) -> None:
        loop = asyncio.get_running_loop()
        host = self.host
        is_drained = host is None or (host.retired and host.stored == host.issued)
        if is_drained or loop.time() >= deadline:
            self.tracer.flush()
            self._exit_with(0)
        else:
            loop.call_later(POLL_S, self._exit_when_drained, deadline)

    def _read_message(self, raw: msgspec.Raw) -> Any:
        """Decode a peer's message, and check that the log could hold it: JSON allows more than msgpack."""
        message = self._message.decode(raw)
        self._pack(message)
        text = bytes(raw)
        may_be_deep = text.count(b"[") + text.count(b"{") >= MESSAGE_NESTED_MAX
        if may_be_deep and is_deeper(msgspec.json.decode(text), MESSAGE_NESTED_MAX):
            raise ValueError(f"nested more than {MESSAGE_NESTED_MAX} deep")
        return message

    def _client(self, client: str, body: dict[str, Any], raw: msgspec.Raw) -> None:
        kind, msg_id = body.get("type"), body.pop("msg_id", None)
        if "in_reply_to" in body:
            return
        if not is_msg_id(msg_id) or not isinstance(kind, str):
            self._log(f"ignored a request from {client} that has no type or msg_id")
        elif (rejected := rejection(client, body)) is not None:
            self._answer(client, msg_id, rejected)
        elif kind == "init":
            self._init(client, msg_id, raw)
        elif kind == "splitbrain_clock":
            self._clock(client, msg_id, raw)
        elif kind == "splitbrain_disk":
            self._answer(client, msg_id, set_disk(self.trouble, raw, self.host))
        elif kind == "splitbrain_lie":
            self._answer(client, msg_id, set_lie(self._settings, self._id, raw, self.host))
        elif self.host is None:
            code = TIMEOUT if self._settings.asked_together else ABORT
            self._answer(client, msg_id, error(code, "the node has not been initialised"))
        else:
            self.host.handle(Request(client, msg_id, body))

    def _init(self, client: str, msg_id: int, raw: msgspec.Raw) -> None:
        if self.host is not None:
            self._answer(client, msg_id, error(MALFORMED_REQUEST, f"already initialised as {self._id}"))
            return
        try:
            init = msgspec.json.decode(raw, type=Init)
        except msgspec.ValidationError as e:
            self._answer(client, msg_id, error(MALFORMED_REQUEST, f"init: {e}"))
            return
        if init.node_id not in (*init.node_ids, *init.spares) and not self._settings.joins:
            text = f"init: node_id {init.node_id!r} is not among node_ids"
            self._answer(client, msg_id, error(MALFORMED_REQUEST, text))
            return
        self._id = init.node_id
        self._nodes = frozenset((*init.node_ids, *init.spares))
        try:
            self.host, recovered = open_host(
                self._settings,
                init.node_id,
                init.node_ids,
                init.spares,
                self.clock,
                self.trouble,
                send=self._send,
                reply=self._reply,
                trace=self.tracer.note,
                flush_trace=self.tracer.flush,
                failed=self._failed,
            )
        except CannotOpenError as e:
            self._stop(str(e))
            return
        host = self.host
        host.start(recovered)
        host.perform(Reply(client, msg_id, {"type": "init_ok"}, after=host.issued or None))

    def _clock(self, client: str, msg_id: int, raw: msgspec.Raw) -> None:
        answer = set_clock(self.clock, raw, None if self.host is None else self.host.rearm)
        self._answer(client, msg_id, answer)

    def _malformed(self, line: bytes, reason: Exception) -> None:
        """Log a malformed line, and send an error reply if it has a usable client name and ``msg_id``."""
        self._log(f"ignored a malformed line: {reason}: {line[:80]!r}")
        try:
            match msgspec.json.decode(line):
                case {"src": str(src), "body": {"msg_id": int(msg_id)}} if src not in self._nodes:
                    self._answer(src, msg_id, error(MALFORMED_REQUEST, f"malformed request: {reason}"))
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
            pass

    def _answer(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        body["in_reply_to"] = msg_id
        self._write(self._encode(Outgoing(self._id, client, body)) + b"\n")

    def _send(self, effect: Send) -> None:
        line = self._encode(Outgoing(self._id, effect.to, effect.message)) + b"\n"
        assert self.host is not None
        self.host.sent_bytes += len(line)
        self._write(line)

    def _reply(self, effect: Reply) -> None:
        # Pass a copy: ``_answer`` adds ``in_reply_to``, and the original may be cached for retries.
        self._answer(effect.client, effect.msg_id, {**effect.body})

    def _write(self, line: bytes) -> None:
        self._channels[-1].write(line)

    def _flush_soon(self) -> None:
        asyncio.get_running_loop().call_soon(self.tracer.flush)

    def _failed(self, reason: Exception) -> None:
        self._log("".join(traceback.format_exception(reason)).rstrip())
        self._stop(f"{type(reason).__name__}: {reason}")

    def _stop(self, line: str) -> None:
        self.tracer.flush()
        self._log(" ".join(line.split()))
        self._exit_with(FAILED)
