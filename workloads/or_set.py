"""A set whose elements can be removed (or-set): an add wins over a remove that had not seen it.

Clients remove elements that a node showed them, at that same node. So the remove has certainly seen the add, and the
element must eventually disappear. Some removed elements are added again.

``or-sets`` spreads the elements over several named sets, which stay small and are often empty. Its reads tell a set
that does not exist (None) from an empty one: nodes may answer either, but must all give the same answer in the end.
Emptying a set also removes the evidence of a lost or repeated update. So every other set is *lasting*: an element is
removed from it at most once, and only every other one is added again.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.history import Op
from workloads.g_set import GSetClient
from workloads.generators import PENDING, Context, Emission, Gen, concat, each_thread, invocation, one
from workloads.grow_only import read_once
from workloads.options import Option, resolve
from workloads.port import Call, CallError, Workload
from workloads.probes import Send, Step, fixed, new_value, of_registers, request
from workloads.register import KEY_DOES_NOT_EXIST
from workloads.replies import Elements, field, ok

OPTIONS = (
    Option(
        "read_percent", 15, 0, 100, "percentage of operations that are reads; each read returns the whole set"
    ),
    Option("remove_percent", 35, 0, 100, "percentage of operations that remove an element"),
    Option(
        "again_percent",
        10,
        0,
        100,
        "percentage of operations that re-add a removed element; the rest add new elements",
    ),
)
NAMED = "or-sets"
NAMED_OPTIONS = (
    Option("sets", 6, 1, 1000, "number of sets"),
    Option("read_percent", 10, 0, 100, "percentage of operations that are reads; each read returns one set"),
    Option(
        "remove_percent",
        65,
        0,
        100,
        "percentage of operations that remove an element, if one is available",
    ),
    Option(
        "again_percent",
        10,
        0,
        100,
        "percentage of operations that re-add a removed element; the rest add new elements",
    ),
)
REMEMBERED = 32
"""how many elements of each node, and how many removed ones, the generator remembers to choose from"""


class RemovedElement(msgspec.Struct, frozen=True):
    """An element that has been removed at least once. ``gone`` is False if it was added again since.

    ``node`` handled its last add or remove. The next remove goes to the same node, so that it observes that add.
    """

    element: Any
    node: str
    gone: bool


class Mix(msgspec.Struct, frozen=True):
    """Generates adds, removes and reads on ``sets`` named sets (0: one unnamed). ``last_seen``: elements by node."""

    read_percent: int
    remove_percent: int
    again_percent: int
    last_seen: tuple[tuple[str, tuple[Any, ...]], ...] = ()
    removed: tuple[RemovedElement, ...] = ()
    next_element: int = 0
    sets: int = 0

    def _key(self, element: Any) -> int | None:
        """Return the set that an element belongs to."""
        return element % self.sets if self.sets and type(element) is int else None

    def _is_lasting(self, key: int | None) -> bool:
        return key is not None and key % 2 == 1

    def _is_kept(self, add: Op) -> bool:
        """Return whether the element of ``add`` is to stay until the final reads."""
        return self._is_lasting(add.key) and any(m.element == add.value for m in self.removed)

    def _may_return(self, element: Any) -> bool:
        return not self._is_lasting(self._key(element)) or element // self.sets % 2 == 0

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        stream = ctx.stream
        kind = stream.below(100)
        if kind < self.read_percent:
            return invocation(ctx, "read", stream.below(self.sets) if self.sets else None), self
        kind -= self.read_percent
        full = [(node, elements) for node, elements in self.last_seen if elements]
        if kind < self.remove_percent and full:
            node, elements = stream.choice(full)
            element = stream.choice(elements)
            node = next((m.node for m in self.removed if m.element == element), node)
            return invocation(ctx, "remove", self._key(element), element, node), self
        is_again = self.remove_percent <= kind < self.remove_percent + self.again_percent
        if is_again and (gone := [m.element for m in self.removed if m.gone and self._may_return(m.element)]):
            lasting = [element for element in gone if self._is_lasting(self._key(element))]
            # A repeated remove shows only if the element is back by then.
            element = lasting[-1] if lasting and stream.below(3) else stream.choice(gone)
            return invocation(ctx, "add", self._key(element), element), self
        element = self.next_element
        following = msgspec.structs.replace(self, next_element=element + 1)
        return invocation(ctx, "add", self._key(element), element), following

    def update(self, _ctx: Context, op: Op) -> Gen:
        if op.type != "ok" or op.node is None or (op.f == "read" and self._is_lasting(op.key)):
            return self
        known, removed = dict(self.last_seen), self.removed
        before = known.get(op.node, ())
        if op.f == "read":
            now = (*(element for element in before if self._key(element) != op.key), *(op.value or ()))
        elif op.f == "add":
            now = before if self._is_kept(op) else (*before, op.value)
        else:
            now = tuple(element for element in before if element != op.value)
        known[op.node] = now[-REMEMBERED:]
        if op.f == "remove" or (op.f == "add" and any(m.element == op.value for m in removed)):
            others = tuple(m for m in removed if m.element != op.value)
            removed = (*others, RemovedElement(op.value, op.node, op.f == "remove"))[-REMEMBERED:]
        return msgspec.structs.replace(self, last_seen=tuple(known.items()), removed=removed)


class OrSetClient(GSetClient):
    """Sends g-set's requests, and ``remove``."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f != "remove":
            return await super().invoke(op, node, call)
        await call(node, {"type": "remove", "element": op.value})
        return ok(op, node, op.value)


class OrSetsClient:
    """Sends or-set's requests with a ``key``. A set that does not exist reads as None."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f != "read":
            await call(node, {"type": op.f, "key": op.key, "element": op.value})
            return ok(op, node, op.value)
        try:
            reply = await call(node, {"type": "read", "key": op.key})
        except CallError as e:
            if e.code != KEY_DOES_NOT_EXIST:
                raise
            return ok(op, node, None)
        return ok(op, node, field(reply, "value", Elements) or [])


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("or-set", OPTIONS, options)
    return Mix(o["read_percent"], o["remove_percent"], o["again_percent"])


def final(options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve("or-set", OPTIONS, options)
    return read_once()


def _add_and_remove(key: int | None) -> Step:
    async def attempt(send: Send, number: int) -> None:
        await send("add", key, number)
        await send("remove", key, number)

    return Step("remove", attempt)


WORKLOAD = Workload(
    name="or-set",
    doc="A set in which an add wins over a concurrent remove. Finds updates that are lost, undone or applied "
    "twice.",
    protocol="`add` (element) and `remove` (element) change the set, and `read` returns a list in `value`.",
    client=OrSetClient,
    generator=generator,
    final=final,
    probe=fixed(request("read"), new_value("add"), _add_and_remove(None)),
    reads=frozenset({"read"}),
    checkers=("crdt", "convergence", "stats", "availability", "progress"),
    requests=("add", "remove", "read"),
    checker_options={"crdt": "or-set"},
    options=OPTIONS,
)


def named_generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase of ``or-sets``, which never ends."""
    o = resolve(NAMED, NAMED_OPTIONS, options)
    return Mix(o["read_percent"], o["remove_percent"], o["again_percent"], sets=o["sets"])


def named_final(options: dict[str, Any]) -> Gen:
    """Read every set on every thread."""
    sets = resolve(NAMED, NAMED_OPTIONS, options)["sets"]
    return each_thread(concat(*(one("read", key) for key in range(sets))))


NAMED_WORKLOAD = Workload(
    name=NAMED,
    doc="Like `or-set`, with several small sets. Finds updates that are lost, undone or applied twice.",
    protocol="As in `or-set`, but `add`, `remove` and `read` also carry `key`. Reading an absent set may "
    "return error 20. `or-sets` is not a request, but a protocol must list it to declare its support.",
    client=OrSetsClient,
    generator=named_generator,
    final=named_final,
    probe=of_registers("read", "add", remove=_add_and_remove),
    reads=frozenset({"read"}),
    checkers=WORKLOAD.checkers,
    requests=(*WORKLOAD.requests, NAMED),
    checker_options={"crdt": "or-set", "null_is_empty": False},
    options=NAMED_OPTIONS,
)
