"""Membership: clients ask every node which members it sees, and in what state.

Occasionally a client asks a node to evict another member, which is still running and therefore rejoins. All other
membership changes are caused by injected faults.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import Context, Gen, Spec, fn
from workloads.grow_only import read_once
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import fixed, request
from workloads.replies import field, ok

OPTIONS = (Option("remove_percent", 1, 0, 100, "percentage of operations that remove a member"),)


class Member(msgspec.Struct):
    """A member in a node's answer to ``members``."""

    state: str


class MembershipClient:
    """Sends ``members`` and ``force_leave``. A read returns the state of each member, ``{"n0": "alive", "n1":
    "dead"}``.

    A suspected member counts as alive: nodes need not agree on suspicions.
    """

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        """Read the node's member list, or evict a member if ``op.f`` is ``force_leave``.

        For an eviction, ``op.value`` is an index into the other members, and the completion holds the evicted name.
        """
        members = field(await call(node, {"type": "members"}), "members", dict[str, Member])
        states = {name: member.state for name, member in members.items()}
        if op.f == "force_leave":
            others = sorted(states.keys() - {node})
            if not others:
                return ok(op, node, None)  # a node that is alone has nobody to evict
            member = others[op.value % len(others)]
            await call(node, {"type": "force_leave", "member": member})
            return ok(op, node, member)
        return ok(
            op, node, {name: "alive" if state == "suspect" else state for name, state in states.items()}
        )


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    percent = resolve("membership", OPTIONS, options)["remove_percent"]

    def spec(ctx: Context) -> Spec:
        if ctx.stream.below(100) < percent:
            return "force_leave", None, ctx.stream.below(1_000)
        return "read", None, None

    return fn(spec)


def final(options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve("membership", OPTIONS, options)
    return read_once()


WORKLOAD = Workload(
    name="membership",
    doc="Asks each node for its view of the cluster. Finds live nodes that are considered dead, and the "
    "reverse.",
    protocol='`members` returns `{"n1": {"state": "alive", "incarnation": 1}}`. `force_leave` (member) evicts '
    "a running node, which should then rejoin.",
    client=MembershipClient,
    generator=generator,
    final=final,
    probe=fixed(request("read")),
    reads=frozenset({"read"}),
    checkers=("membership", "convergence", "stats", "availability", "progress"),
    requests=("members", "force_leave"),
    options=OPTIONS,
    spare={"force_leave": {"remove_percent": 0}},
)
