"""Leases: one client at a time holds one, for a renewable time. The system must refuse ``use`` once it is over."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from checkers.history import Op
from checkers.operations import Operation
from workloads.generators import Context, Gen, Spec, each_thread
from workloads.holding import Holder, fields, on_private_keys, owner
from workloads.late_holders import MS, PausingHolder
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import Send, Step
from workloads.replies import field, ok

OPTIONS = (
    Option(
        "keys",
        4,
        1,
        10_000,
        "number of keys that clients compete for; unless it is set, at most one for two clients",
    ),
    Option("ttl_ms", 1000, 1, 3_600_000, "requested lease duration", recoveries=2),
    Option("renew_percent", 30, 0, 100, "percentage of a lease holder's operations that renew the lease"),
    Option(
        "use_percent",
        40,
        0,
        100,
        "percentage of a lease holder's operations that use the lease; the rest release it",
    ),
)


class LeaseClient:
    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        reply = await call(node, {"type": op.f, "key": op.key, "owner": owner(op), **fields(op.value)})
        if op.f != "grant":
            return ok(op, node, op.value)
        given = {"ttl_ms": reply["ttl_ms"]} if reply.get("ttl_ms") is not None else {}
        return ok(op, node, {"lease": field(reply, "lease"), **given})


def _holder(o: dict[str, int], key_of: Any) -> Holder:
    def act(ctx: Context, taken: Op) -> Spec:
        kind, lease = ctx.stream.below(100), {"lease": taken.value["lease"]}
        if kind < o["renew_percent"]:
            return "renew", taken.key, lease
        return "use" if kind < o["renew_percent"] + o["use_percent"] else "release", taken.key, lease

    return Holder(lambda ctx: ("grant", key_of(ctx), {"ttl_ms": o["ttl_ms"]}), act, "release")


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("lease", OPTIONS, options)

    def key_of(ctx: Context) -> int:
        pairs = max(1, len(ctx.processes) // 2)
        return ctx.stream.below(o["keys"] if "keys" in options else min(o["keys"], pairs))

    late_requests = (*(f for f in ("use", "renew") if o[f"{f}_percent"]), "release")
    return each_thread(PausingHolder(_holder(o, key_of), o["ttl_ms"] * MS, late_requests, o["keys"]))


def final(options: dict[str, Any]) -> Gen:
    """Let every thread get and release a lease of its own."""
    return on_private_keys(partial(_holder, resolve("lease", OPTIONS, options)))


def probe(operations: Sequence[Operation]) -> list[Step]:
    """Get and release a new lease. One of the run may rightly be held by a client whose response was lost."""
    grants = (fields(done.invoke.value) for done in operations if done.f == "grant")
    usual_ms = resolve("lease", OPTIONS, {})["ttl_ms"]
    ttl_ms = max([usual_ms, *(grant.get("ttl_ms", 0) for grant in grants)])

    async def get_and_release(send: Send, number: int) -> None:
        granted = await send("grant", -number, {"ttl_ms": ttl_ms})
        await send("release", -number, {"lease": granted["lease"]})

    return [Step("grant", get_and_release)]


WORKLOAD = Workload(
    name="lease",
    doc="Leases that expire unless they are renewed. Finds simultaneous holders and the acceptance of expired "
    "leases.",
    protocol="`grant` (key, owner, ttl_ms) returns an id in `lease`, plus `ttl_ms` if a different duration was "
    "granted. `renew`, `use` and `release` (key, owner, lease) must reject an expired lease, though `release` "
    "may acknowledge one without effect.",
    client=LeaseClient,
    generator=generator,
    final=final,
    probe=probe,
    reads=frozenset(),
    checkers=("leases", "stats", "availability", "progress"),
    requests=("grant", "renew", "release", "use"),
    options=OPTIONS,
    spare={"renew": {"renew_percent": 0}, "use": {"use_percent": 0}},
)
