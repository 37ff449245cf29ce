"""The client session of a ``bft`` fleet, which trusts no single validator.

It signs each request, sends it to all validators, and accepts a reply once f+1 of them have signed the same. Every
connection has its own task, so a faulty validator holds up nothing. The tasks run in one background thread, which
blocking and asyncio clients share.
"""

from __future__ import annotations

import asyncio
import json
import os
import threading
import time
import weakref
from functools import cache

import msgspec

from fleet.errors import MALFORMED, UNREACHABLE, Refused, Unknown
from fleet.folder import Cluster, parse_address
from fleet.requests import OUTDATED, READS
from fleet.session_rules import (
    BACKOFF_MAX_S,
    EVIDENCE,
    NO_OP,
    REPLY_TIMEOUT_S,
    UNCERTAIN,
    UPLOAD_BYTES_S,
    Body,
)
from fleet.wire import NonBlocking, Wire
from nodes.bft.ed25519 import is_signed, public_key, sign
from nodes.bft.messages import command_bytes, reply_bytes
from nodes.request_limits import NESTED_MAX, is_deeper, rejection

REPEATABLE = READS | {OUTDATED, "members"}
RETRY_S, IDLE_S, CLOCK_SKEW_S = 0.05, 60, 60
LIFETIME_MAX_S = 3000
"""the longest time for which a request is retried. Validators reject one that expires more than an hour ahead"""
EXCESS_BYTES, LINE_MAX = 1 << 16, 64 << 20


@cache
def _background(_pid: int) -> asyncio.AbstractEventLoop:
    """Return the event loop of all sessions of a process."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="quorum", daemon=True).start()
    return loop


def agreed(replies: dict[str, Body], n: int) -> Body | None:
    """Return the reply that f+1 of n validators gave, so that a correct one did; None if there is none yet.

    ``replies`` are verified, and lack their signatures. Correct validators may word an error differently. If 2f+1
    agree on all but its text, it gets a text of the client's own, because any one of theirs may be a liar's.
    """
    f = (n - 1) // 3
    bodies = list(replies.values())
    errors = [
        {**body, "text": f"the board rejected the request with code {body.get('code')}"}
        for body in bodies
        if body.get("type") == "error"
    ]
    for candidates, needed in ((bodies, f + 1), (errors, 2 * f + 1)):
        texts = [json.dumps(body, sort_keys=True) for body in candidates]  # in Python, 1 == True
        for body, text in zip(candidates, texts, strict=True):
            if texts.count(text) >= needed and (body.get("type"), body.get("code")) != ("error", 0):
                return body
    return None


class _Link(NonBlocking):
    """The connection to one validator. It is opened on demand, and closed if the validator breaks the protocol."""

    def __init__(self, session: QuorumSession, name: str, key: str, client: str) -> None:
        super().__init__()
        self.close()
        self._session, self.name, self.key, self._address = session, name, key, parse_address(client)
        self._task: asyncio.Task[None] | None = None
        self._queue: asyncio.Queue[bytes] = asyncio.Queue()
        self._owed = self.received = 0
        """the number of unanswered requests; the bytes that were read since the latest one began"""
        self.trouble = "no response"

    @property
    def is_waiting(self) -> bool:
        return bool(self._owed or self._queue.qsize())

    def send(self, data: bytes) -> None:
        self._queue.put_nowait(data)
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run())

    def forget(self) -> None:
        """Drop the requests that have not been written yet."""
        self.received = 0
        while not self._queue.empty():
            self._queue.get_nowait()

    def stop(self) -> None:
        self.forget()
        if self._task is not None:
            self._task.cancel()

    async def read(self, timeout_s: float) -> bytes:
        """Let the other links run first, and slow down a validator that sends much more than an honest one."""
        await asyncio.sleep(RETRY_S * (self.received > EXCESS_BYTES + 2 * self._session.honest_bytes()))
        data = await super().read(timeout_s)
        self.received += len(data)
        return data

    async def _run(self) -> None:
        wire = Wire(self, self._session.cluster.secret, self._session.cluster.identity)
        try:
            await wire.open(self._session.name, *self._address)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._read_replies(wire))
                while data := await self._queue.get():
                    self._owed, self.trouble, self._session.was_sent = self._owed + 1, "no response", True
                    await wire.write(data)
        except* Exception as errors:  # noqa: BLE001  whatever a validator sends, it only loses its connection
            self.trouble = str(errors.exceptions[0]) or "timed out"
            await asyncio.sleep(RETRY_S)  # or each request would dial a dead validator
        finally:
            self._owed = 0
            self.forget()
            wire.close()

    async def _read_replies(self, wire: Wire) -> None:
        partial = bytearray()
        while True:
            *ends, rest = (await wire.read(IDLE_S)).split(b"\n", self._owed + 1)
            if len(ends) > self._owed or len(partial) > LINE_MAX:
                raise ConnectionError("it sent more than was requested")
            for end in ends:
                self._owed -= 1
                self._session.hear(self, msgspec.json.decode(partial + end)["body"])
                partial.clear()
            partial += rest


class QuorumSession:
    """The counterpart of ``session.Session``. Only ``ask``, ``withdraw`` and ``close`` run in the caller's thread."""

    member = 0

    def __init__(self, cluster: Cluster, seed: bytes, pool: object, *, blocking: bool) -> None:
        self.cluster, self._key, self._blocking = cluster, seed.hex(), blocking
        self.name = cluster.session_prefix + os.urandom(8).hex() + public_key(self._key)[:20]
        self._loop = _background(os.getpid())
        self._links = {name: _Link(self, name, **each) for name, each in cluster.validators.items()}
        weakref.finalize(pool, self._loop.call_soon_threadsafe, self._disconnect)  # if nobody calls close
        self._liars_max = (len(self._links) - 1) // 3
        self._msg_id = self._awaited = 0
        self._deadline = 0.0
        self._replies: dict[str, Body] = {}
        self._outcome: asyncio.Future[Body]
        self.was_sent = self._is_withdrawn = False

    async def ask(self, body: Body, wait_s: float, patience_s: float) -> Body:
        self._is_withdrawn = False
        self._deadline = time.monotonic() + min(max(wait_s + patience_s, 2 * RETRY_S), LIFETIME_MAX_S)
        reply = asyncio.run_coroutine_threadsafe(self._ask(body, wait_s), self._loop)
        try:
            return reply.result() if self._blocking else await asyncio.wrap_future(reply)
        except BaseException as e:
            if not isinstance(e, Refused | Unknown):
                reply.cancel()
                self.close()
            raise

    def withdraw(self) -> None:
        self._is_withdrawn = True
        self._loop.call_soon_threadsafe(self._send_no_op)

    def close(self) -> None:
        if self._loop is _background(os.getpid()):  # a forked child must leave its parent's connections alone
            self.withdraw()
            asyncio.run_coroutine_threadsafe(self._close(), self._loop).result()

    cancel = close

    def _send_no_op(self) -> None:
        if self._is_withdrawn and self._awaited == self._msg_id > 0:
            self._deadline = min(self._deadline, time.monotonic() + REPLY_TIMEOUT_S)
            data = self._signed(NO_OP)
            for link in self._links.values():
                link.send(data)

    async def _close(self) -> None:
        await asyncio.sleep(0.001 * bool(self._awaited))  # for the links to write the withdrawal
        self._disconnect()

    def _disconnect(self) -> None:
        self._deadline = 0.0
        for link in self._links.values():
            link.stop()

    async def _ask(self, body: Body, wait_s: float) -> Body:
        """Repeat a request under new numbers for as long as that is safe."""
        while not self._is_withdrawn:
            reply = await self._exchange(body, wait_s)
            self._awaited = 0
            if reply["type"] != "error":
                return reply
            if not self._is_withdrawn and (reply["code"] != UNREACHABLE or time.monotonic() > self._deadline):
                raise Refused(reply["code"], reply["text"], reply)
            await asyncio.sleep(RETRY_S)
        raise Unknown("the request was withdrawn")

    async def _exchange(self, body: Body, wait_s: float) -> Body:
        """Send a request until enough validators agree. Raises Unknown if one of them might still execute it."""
        data, only_reads = self._signed(body), body["type"] in REPEATABLE
        self._awaited, self._replies, self.was_sent = self._msg_id, {}, False
        self._outcome = self._loop.create_future()
        for link in self._links.values():
            link.forget()
            link.send(data)
        pause_s, connected = RETRY_S, time.monotonic()
        timeout_s = REPLY_TIMEOUT_S + len(data) / UPLOAD_BYTES_S
        while not (await asyncio.wait([self._outcome], timeout=pause_s))[0]:
            now, pause_s = time.monotonic(), min(2 * pause_s, BACKOFF_MAX_S)
            is_overdue, is_over = now > connected + wait_s + timeout_s, now > self._deadline
            lost = {
                n: reply.get("text") for n, reply in self._replies.items() if reply.get("code") in UNCERTAIN
            }
            pending = {n: link for n, link in self._links.items() if n in lost or n not in self._replies}
            is_waiting = any(link.is_waiting for link in pending.values())
            if body["type"] == EVIDENCE and (is_over or is_overdue or not is_waiting):
                return {"type": f"{EVIDENCE}_ok", "validators": self._replies}
            if is_over or (only_reads and len(lost) > self._liars_max):
                why = "; ".join(f"{n}: {lost.get(n, link.trouble)!r:.200}" for n, link in pending.items())
                for link in pending.values():
                    link.forget()  # or one that is still connecting would send it
                if self.was_sent and not only_reads:
                    raise Unknown(f"too few validators agree ({why}); the request may have been executed")
                return {"type": "error", "code": UNREACHABLE, "text": f"the fleet is unavailable ({why})"}
            for link in pending.values():
                if not link.is_waiting:
                    link.send(data)
                elif is_overdue:
                    link.stop()
            if is_overdue:
                timeout_s, connected = 2 * timeout_s, now
        return self._outcome.result()

    def _signed(self, body: Body) -> bytes:
        """Return the line of a request with the next number. Raises Refused if no validator would read it."""
        self._msg_id += 1
        expires = time.time_ns() // 10**6 + int((self._deadline - time.monotonic() + CLOCK_SKEW_S) * 1000)
        body = {**body, "by": public_key(self._key), "expires": expires}
        try:
            body = msgspec.json.decode(json.dumps(body, allow_nan=False))
            body["signature"] = sign(
                self._key, command_bytes(self.cluster.chain, self.name, self._msg_id, body)
            )
        except (TypeError, ValueError, OverflowError, RecursionError) as e:
            raise Refused(MALFORMED, f"not JSON: {e}") from e
        if error := rejection(self.name, body):  # the validators' own rejections would not be signed
            raise Refused(MALFORMED, error["text"])
        return msgspec.json.encode({"src": self.name, "body": body | {"msg_id": self._msg_id}}) + b"\n"

    def hear(self, link: _Link, body: Body) -> None:
        """Count a signed reply to the request in flight. A very deep one could make every comparison fail."""
        if not self._awaited or body.pop("in_reply_to") != self._awaited or is_deeper(body, 2 * NESTED_MAX):
            return
        signature = str(body.pop("signature", ""))
        if not is_signed(
            link.key, signature, reply_bytes(self.cluster.chain, self.name, self._awaited, body)
        ):
            link.trouble = f"unsigned: {body.get('text', 'a reply')}"
            return
        self._replies[link.name] = body
        reply = None if self._outcome.done() else agreed(self._replies, len(self._links))
        if reply and reply["type"] != f"{EVIDENCE}_ok":
            self._outcome.set_result(reply)

    def honest_bytes(self) -> int:
        """Return a number of bytes that at least one honest validator has sent for this request."""
        return sorted(link.received for link in self._links.values())[-1 - self._liars_max]
