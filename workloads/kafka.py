"""Message logs (Maelstrom's kafka): send, poll in order, commit. Threads resume at their offsets, so see all."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from checkers.history import Op
from checkers.operations import Operation
from workloads.generators import PENDING, Context, Emission, Gen, concat, each_thread, invocation, one
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import Step, on_keys, request
from workloads.replies import field, ok

OPTIONS = (
    Option("keys", 4, 1, 1_000, "number of logs"),
    Option("poll_percent", 40, 0, 100, "percentage of operations that are polls"),
    Option(
        "commit_percent",
        5,
        0,
        50,
        "percentage of operations that commit offsets. Reads of committed offsets are equally frequent, "
        "and the remaining operations are sends",
    ),
)
Messages = dict[str, list[tuple[int, Any]] | None] | None
"""``msgs`` in the answer to a poll: key -> [(offset, message)]. Programs in Go write null for an empty one"""
POLLS_MAX = 200
"""the most polls that each thread sends in the final phase"""


class Logs(msgspec.Struct, frozen=True):
    """The generator of sends, polls and commits. ``polled[k]`` is the highest offset polled from key k, or -1."""

    polled: tuple[int, ...]
    next_message: int
    poll_percent: int
    commit_percent: int

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        stream, kind = ctx.stream, ctx.stream.below(100)
        key = stream.below(len(self.polled))
        if kind < self.poll_percent:
            return invocation(ctx, "poll", None, _poll(len(self.polled))), self
        if kind < self.poll_percent + self.commit_percent and self.polled[key] >= 0:
            return invocation(ctx, "commit", None, {str(key): self.polled[key]}), self
        if kind < self.poll_percent + 2 * self.commit_percent:
            return invocation(ctx, "committed", None, _names(len(self.polled))), self
        op = invocation(ctx, "send", None, [["send", str(key), self.next_message]])
        return op, msgspec.structs.replace(self, next_message=self.next_message + 1)

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type != "ok" or op.f != "poll":
            return self
        return msgspec.structs.replace(self, polled=_highest_offsets(self.polled, op))


class Drain(msgspec.Struct, frozen=True):
    """Polls until nothing is new, at most ``left`` more times. ``polled``: each key's greatest offset so far."""

    polled: tuple[int, ...]
    left: int
    done: bool = False

    def op(self, ctx: Context) -> Emission:
        if self.done or not self.left:
            return None
        if not ctx.free:
            return PENDING, self
        return invocation(ctx, "poll", None, _poll(len(self.polled))), Drain(self.polled, self.left - 1)

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type != "ok" or op.f != "poll":
            return self
        polled = _highest_offsets(self.polled, op)
        return Drain(polled, self.left, done=polled == self.polled)


def _highest_offsets(polled: tuple[int, ...], op: Op) -> tuple[int, ...]:
    """Return ``polled``, the highest offset seen for each key, updated with the results of the poll ``op``."""
    shown = op.value[0][1]
    return tuple(
        max([offset, *(row[0] for row in shown.get(str(key), ()))]) for key, offset in enumerate(polled)
    )


def _poll(keys: int) -> list[list[Any]]:
    return [["poll", _names(keys)]]


def _names(keys: int) -> list[str]:
    return [str(key) for key in range(keys)]


class KafkaClient:
    """Sends kafka's requests. Each client is a consumer, which knows its position in each log."""

    def __init__(self) -> None:
        self._next_offsets: dict[str, int] = {}

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "send":
            _, key, message = op.value[0]
            offset = field(await call(node, {"type": "send", "key": key, "msg": message}), "offset", int)
            return ok(op, node, [["send", key, [offset, message]]])
        if op.f == "commit":
            await call(node, {"type": "commit_offsets", "offsets": op.value})
            return ok(op, node, op.value)
        if op.f == "committed":
            reply = await call(node, {"type": "list_committed_offsets", "keys": op.value})
            return ok(op, node, field(reply, "offsets", dict[str, int] | None) or {})
        offsets = {key: self._next_offsets.get(key, 0) for key in op.value[0][1]}
        polled = field(await call(node, {"type": "poll", "offsets": offsets}), "msgs", Messages) or {}
        messages = {
            key: [[offset, message] for offset, message in rows or ()] for key, rows in polled.items()
        }
        for key, rows in messages.items():
            self._next_offsets[key] = max(
                [self._next_offsets.get(key, 0), *(offset + 1 for offset, _ in rows)]
            )
        return ok(op, node, [["poll", messages]])


def generator(options: dict[str, Any]) -> Gen:
    """Return the endless main-phase generator of sends, polls and commits. Messages are numbered from 1."""
    o = resolve("kafka", OPTIONS, options)
    return Logs((-1,) * o["keys"], 1, o["poll_percent"], o["commit_percent"])


def final(options: dict[str, Any]) -> Gen:
    """Poll to the end of the logs on every thread, and then read the committed offsets."""
    o = resolve("kafka", OPTIONS, options)
    drain = Drain((-1,) * o["keys"], POLLS_MAX)
    if not o["commit_percent"]:
        return each_thread(drain)
    return each_thread(concat(drain, one("committed", None, _names(o["keys"]))))


def _send_to(key: str) -> Step:
    return Step("send", lambda send, number: send("send", None, [["send", key, number]]))


def _poll_of(key: str) -> Step:
    return request("poll", None, [["poll", [key]]])


def _read_committed(key: str) -> Step:
    return request("committed", None, [key])


def probe(operations: Sequence[Operation]) -> list[Step]:
    """Poll a log and send to it, read its committed offset, and repeat the last commit."""
    sends = [("send", done.invoke.value[0][1], done) for done in operations if done.f == "send"]
    steps = on_keys(sends, {"poll": _poll_of, "send": _send_to, "committed": _read_committed}, default="0")
    commits = [done.invoke for done in operations if done.invoke.f == "commit"]
    return [*steps, *(request("commit", None, op.value) for op in commits[-1:])]


WORKLOAD = Workload(
    name="kafka",
    doc="Logs with committed offsets. Finds lost, duplicated and reordered messages, reused offsets and lost "
    "commits.",
    protocol='`send` (key, msg) returns `offset`. `poll` (offsets) returns `msgs` as `{"0": [[offset, msg]]}`. '
    "`list_committed_offsets` (keys) returns the `offsets` that `commit_offsets` (offsets) stored, or always "
    'those plus one. Keys are strings, and `offsets` looks like `{"0": 17}`.',
    client=KafkaClient,
    generator=generator,
    final=final,
    probe=probe,
    reads=frozenset({"poll", "committed"}),
    checkers=("kafka", "stats", "availability", "progress"),
    requests=("send", "poll", "commit_offsets", "list_committed_offsets"),
    options=OPTIONS,
)
