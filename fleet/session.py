"""Client sessions, which retry a request until they get a definite reply or time out.

A session numbers its requests and sends one at a time. Retrying is safe because the cluster deduplicates requests by
session and number. A retry can go to any member, because members forward requests to the leader.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from fleet.errors import MALFORMED, NOT_ALLOWED, NOT_SUPPORTED, UNREACHABLE, Refused, Unknown
from fleet.folder import IDENTITY_VARIABLE, Cluster
from fleet.session_rules import (
    BACKOFF_MAX_S,
    BACKOFF_S,
    EVIDENCE,
    NO_OP,
    REPLY_TIMEOUT_S,
    UNCERTAIN,
    UPLOAD_BYTES_S,
    Body,
)
from fleet.wire import Blocking, Transport, Wire

if TYPE_CHECKING:
    from fleet.quorum import QuorumSession

REQUEST_MAX = 8 << 20
"""the longest request that a member reads, in bytes"""


class Session:
    """A client identity with at most one request in flight, which fails over between cluster members."""

    def __init__(self, cluster: Cluster, transport: Transport, first: int) -> None:
        self._cluster = cluster
        self._transport = transport
        self._wire = Wire(transport, cluster.secret, cluster.identity)
        self._name = cluster.session_prefix + os.urandom(8).hex()
        self._msg_id = 0
        self._connected = self._cancelled = self._in_flight = False
        self._received = b""
        self.member = first
        """index of the member that the session asks, in the list of addresses (modulo its length)"""

    async def ask(self, body: Body, wait_s: float, patience_s: float) -> Body:
        """Send a request and return the reply, or raise Refused or Unknown.

        ``wait_s`` is how long the request may block on the server; ``patience_s`` is the additional time for
        retries.
        """
        self._cancelled = False
        self._msg_id += 1
        asked, data = self._msg_id, self._encode(body)
        deadline = time.monotonic() + wait_s + patience_s
        backoff_s = BACKOFF_S
        reply_timeout_s = REPLY_TIMEOUT_S + len(data) / UPLOAD_BYTES_S
        may_have_happened = False
        while True:
            sent, cut_off = False, None
            try:
                if not self._connected:
                    await self._connect()
                sent = True
                await self._wire.write(data)
                self._in_flight = True
                left_s = max(deadline - time.monotonic(), 0.1)
                reply = await self._read_reply(asked, min(wait_s + reply_timeout_s, left_s))
                self._in_flight = False
            except OSError as e:
                self.close()
                may_have_happened |= sent
                last_error = e.strerror or str(e) or type(e).__name__
            except Refused:
                self.close()
                if not may_have_happened:
                    raise
                last_error = "a node rejected the key"
            except BaseException:
                self.cancel()
                raise
            else:
                code = reply.get("code") if reply["type"] == "error" else None
                if code is None:
                    return reply
                last_error = str(reply.get("text", ""))
                if code in UNCERTAIN:
                    may_have_happened = True
                elif code != UNREACHABLE:
                    raise Refused(code, last_error, reply)
                if reply.get("cut_off"):
                    cut_off, deadline = reply, min(deadline, self._outage_deadline(reply, patience_s))
                self.close()
            if self._cancelled:
                raise Unknown("the request was withdrawn")
            if time.monotonic() + backoff_s > deadline:
                break
            self.member += 1
            await self._transport.sleep(backoff_s)
            backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)
            reply_timeout_s *= 2
        if cut_off and may_have_happened:
            raise Unknown(f"the request may have been executed: {last_error}")
        if cut_off:
            raise Refused(UNREACHABLE, last_error, cut_off)
        if may_have_happened:
            raise Unknown(
                f"no response in {wait_s + patience_s:g} s ({last_error}); the request may have been executed"
            )
        text = (
            f"the fleet is unavailable at {self._format_addresses()} ({last_error}); `splitbrain fleet up` "
            "starts this machine's nodes"
        )
        raise Refused(UNREACHABLE, text)

    def cancel(self) -> None:
        """Withdraw the request in flight and close the connection."""
        self.withdraw()
        self.close()

    def withdraw(self) -> None:
        """End the wait of the request in flight. If it was executed meanwhile, ``ask`` still returns its reply.

        This sends a no-op request, which invalidates all earlier requests of the session.
        """
        self._cancelled = True
        if self._in_flight:
            self._in_flight = False
            self._msg_id += 1
            writing = self._wire.write(self._encode(NO_OP))
            with suppress(StopIteration, OSError):
                writing.send(None)
            writing.close()

    def close(self) -> None:
        self._connected = self._in_flight = False
        self._wire.close()

    def _encode(self, body: Body) -> bytes:
        request = {"src": self._name, "dest": "", "body": {**body, "msg_id": self._msg_id}}
        try:
            data = json.dumps(request, separators=(",", ":"), allow_nan=False).encode()
        except (TypeError, ValueError, RecursionError) as e:
            raise Refused(MALFORMED, f"not JSON: {e}") from e
        if len(data) > REQUEST_MAX:
            raise Refused(MALFORMED, f"the request has {len(data):,} bytes; the limit is {REQUEST_MAX:,}")
        return data + b"\n"

    async def _connect(self) -> None:
        addresses = self._cluster.addresses()
        self._received = b""
        await self._wire.open(self._name, *addresses[self.member % len(addresses)])
        self._connected = True

    async def _read_reply(self, msg_id: int, timeout_s: float) -> Body:
        """Read the response to a request. Raises OSError."""
        deadline = time.monotonic() + timeout_s
        while True:
            line, newline, rest = self._received.partition(b"\n")
            if newline:
                self._received = rest
                body = _decode_reply(line)
                if body.get("in_reply_to") in (msg_id, None):
                    return body
                continue
            left = deadline - time.monotonic()
            if left <= 0:
                raise TimeoutError("timed out")
            parts = [self._received]
            while b"\n" not in parts[-1]:
                parts.append(await self._wire.read(max(deadline - time.monotonic(), 0.001)))
            self._received = b"".join(parts)

    def _outage_deadline(self, reply: Body, patience_s: float) -> float:
        """Return when to give up on a hybrid node that is cut off from its leader.

        Unless there is another node to try, patience counts from the start of the outage. So a client waits for an
        election, but fails at once during a long partition.
        """
        elapsed_ms: int = reply.get("cut_off_ms", 0) if len(self._cluster.addresses()) == 1 else 0
        return time.monotonic() + patience_s - elapsed_ms / 1000

    def _format_addresses(self) -> str:
        return ", ".join(f"{host}:{port}" for host, port in self._cluster.addresses())


def _decode_reply(line: bytes) -> Body:
    """Decode a reply line and return its body. Raises OSError if it is malformed."""
    try:
        message = json.loads(line)
        body: Body = message.get("body", message)
        if "type" in body:
            return body
    except (ValueError, AttributeError, TypeError):
        pass
    raise ConnectionError(f"not a fleet node: it sent {line[:40]!r}")


class Sessions:
    """A pool that gives each concurrent request its own session."""

    def __init__(self, cluster: Cluster, connect: Callable[[], Transport], patience_s: float) -> None:
        self._cluster = cluster
        self._connect = connect
        self._patience_s = patience_s
        self._idle: list[Session | QuorumSession] = []
        self._busy: set[Session | QuorumSession] = set()
        self._process = os.getpid()
        self._member = 0

    async def ask(self, body: Body, wait_s: float = 0.0) -> Body:
        if self._cluster.is_observer and body["type"] != EVIDENCE:
            raise Refused(NOT_ALLOWED, f"a bft fleet needs a key file; name it with ${IDENTITY_VARIABLE}")
        # a forked child must not share its parent's sessions: members would take both for one client
        if self._process != os.getpid():
            self._process, self._idle, self._busy = os.getpid(), [], set()
        try:
            session = self._idle.pop()
        except IndexError:
            session = self._new_session()
        self._busy.add(session)
        try:
            return await session.ask(body, wait_s, self._patience_s)
        finally:
            self._member = session.member
            self._busy.discard(session)
            self._idle.append(session)

    def _new_session(self) -> Session | QuorumSession:
        if not (self._cluster.identity and self._cluster.validators):
            return Session(self._cluster, self._connect(), self._member)
        self._cluster.addresses()  # rejects a copy of the fleet's directory
        try:
            # Other strategies need only the standard library.
            from fleet.quorum import QuorumSession  # noqa: PLC0415
        except ImportError as e:
            text = f"a bft fleet's clients need two packages ({e}); run: pip install cryptography msgspec"
            raise Refused(NOT_SUPPORTED, text) from e
        return QuorumSession(
            self._cluster, self._cluster.identity.seed, self, blocking=self._connect is Blocking
        )

    async def sleep(self, seconds: float) -> None:
        transport = self._connect()
        transport.close()
        await transport.sleep(seconds)

    def withdraw(self) -> None:
        for session in list(self._busy):
            session.withdraw()

    def close(self) -> None:
        """Close all connections and cancel the requests in flight."""
        for session in list(self._busy):
            session.cancel()
        while self._idle:
            self._idle.pop().close()
