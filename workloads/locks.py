"""Locks and elections: one client at a time holds a lock, or leads under a key.

A lock may come with a fencing token, a number that grows from holder to holder. An elected leader gets a term, which
is such a token. ``use`` and ``lead`` are allowed only for the current holder: the system must refuse an older
token.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import Context, Gen, Spec, each_thread
from workloads.holding import SECOND, Holder, fields, on_private_keys, owner
from workloads.late_holders import FormerHolder
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import Send, Step, fixed
from workloads.replies import field, ok

USES = Option(
    "use_percent",
    40,
    0,
    90,
    "percentage of a lock holder's operations that use the fencing token",
)
STALE = Option(
    "stale_percent",
    80,
    0,
    100,
    "percentage chance that a client that finds a lock taken sends the token that it had released; 0 means never",
)
KEY_S = (
    "seconds before switching to new keys (0 means never). If keys never change, a lost response can "
    "leave a key locked forever"
)


class RequestNames(msgspec.Struct, frozen=True):
    """A lock-like workload's request and field names: ``acquire`` for locks, ``campaign`` for elections."""

    name: str
    acquire: str
    release: str
    use: str
    token: str
    options: tuple[Option, ...]
    tokens: bool
    """whether the system must give each holder a token"""


LOCK = RequestNames(
    "lock",
    "acquire",
    "release",
    "use",
    "token",
    (
        Option("keys", 4, 1, 10_000, "number of locks in use at a time"),
        Option("key_s", 3, 0, 86_400, KEY_S),
        USES,
        STALE,
    ),
    tokens=False,
)
ELECTION = RequestNames(
    "election",
    "campaign",
    "resign",
    "lead",
    "term",
    (
        Option("keys", 1, 1, 10_000, "number of concurrent elections"),
        Option("key_s", 0, 0, 86_400, KEY_S),
        USES,
        STALE,
    ),
    tokens=True,
)


class LockClient:
    """A client that sends a lock's requests with the names in ``names``."""

    def __init__(self, names: RequestNames) -> None:
        self._names = names

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        names = self._names
        body = {"key": op.key, "owner": owner(op)}
        if op.f != "acquire":
            token = fields(op.value).get("token")
            token_field = {} if token is None else {names.token: token}
            await call(
                node, {"type": names.release if op.f == "release" else names.use, **body, **token_field}
            )
            return ok(op, node, op.value)
        reply = await call(node, {"type": names.acquire, **body})
        given = names.tokens or reply.get(names.token) is not None
        return ok(op, node, field(reply, names.token, int) if given else None)


def holder(use_percent: int, key_of: Callable[[Context], int]) -> Holder:
    """Return a client that acquires a lock, uses it, and releases it."""

    def act(ctx: Context, taken: Op) -> Spec:
        token = None if taken.value is None else {"token": taken.value}
        uses = token is not None and ctx.stream.below(100) < use_percent
        return "use" if uses else "release", taken.key, token

    return Holder(lambda ctx: ("acquire", key_of(ctx), None), act, "release")


def generator(names: RequestNames, options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve(names.name, names.options, options)

    def key_of(ctx: Context) -> int:
        age = ctx.time // (o["key_s"] * SECOND) if o["key_s"] else 0
        return age * o["keys"] + ctx.stream.below(o["keys"])

    return each_thread(FormerHolder(holder(o["use_percent"], key_of), o["stale_percent"]))


def final(names: RequestNames, options: dict[str, Any]) -> Gen:
    """Let every thread acquire and release a lock of its own."""
    o = resolve(names.name, names.options, options)
    return on_private_keys(partial(holder, o["use_percent"]))


async def _acquire_and_release(send: Send, number: int) -> None:
    """Use a new lock, because one of the run may rightly be held by a client whose response was lost."""
    token = await send("acquire", -number)
    await send("release", -number, None if token is None else {"token": token})


def workload(
    names: RequestNames, checker_options: dict[str, Any], doc: str = "", protocol: str = ""
) -> Workload:
    """Build a lock-like workload."""
    return Workload(
        name=names.name,
        doc=doc,
        protocol=protocol,
        client=partial(LockClient, names),
        generator=partial(generator, names),
        final=partial(final, names),
        probe=fixed(Step("acquire", _acquire_and_release)),
        reads=frozenset(),
        checkers=("lock", "stats", "availability", "progress"),
        requests=(names.acquire, names.release, names.use),
        checker_options=checker_options,
        options=names.options,
        spare={names.use: {"use_percent": 0}},
    )


WORKLOADS = (
    workload(
        LOCK,
        {},
        "Locks with fencing tokens. Finds simultaneous holders and the acceptance of stale tokens.",
        "`acquire` (key, owner) fails while the lock is held, and may return an increasing `token`. Only the "
        "holder may `release` or `use` (key, owner, token) the lock. Former holders try both; their `release` may "
        "also be acknowledged without effect.",
    ),
    # A partitioned leader may not know that it was replaced. With the option ``leases`` the checker allows such
    # overlapping leaders, and checks only their terms.
    workload(
        ELECTION,
        {"leases": True},
        "Leader election as a service. Finds reused terms and the acceptance of stale ones.",
        "`campaign` (key, owner) returns an increasing `term`, or fails while there is a leader. `resign` and "
        "`lead` (key, owner, term) must reject older terms, though `resign` may acknowledge one "
        "without effect.",
    ),
)
