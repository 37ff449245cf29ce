"""Sends a register's client a few requests in turn, whose right results are known.

A trial seldom shows these mistakes, because nearly all its comparisons match, and most of its keys have a value.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from checkers.history import Op
from checkers.linearizability.engine_choice import NAME as LINEARIZABILITY
from harness.hunting.preparing.lost_connection import send
from harness.live.cluster import LiveCluster
from harness.planning.plan import Plan
from harness.systems.port import PRECONDITION_FAILED, RefusedError
from harness.systems.user_client import REJECTED

PROBE_S = 5.0
MATCHES = 3
"""how often a matching comparison is tried, because a store may reject one on any conflict"""


async def wrong_result(planned: Plan, cluster: LiveCluster, history: Sequence[Op]) -> str:
    """Probe an unused key on a node that accepts writes. Return "" unless a result is wrong."""
    node = next((op.node for op in reversed(history) if (op.type, op.f) == ("ok", "write")), None)
    if planned.workload.name != "register" or LINEARIZABILITY not in planned.checkers or node is None:
        return ""
    key = 1 + max((op.key for op in history if type(op.key) is int), default=0)
    has_cas = any(op.f == "cas" for op in history)
    with suppress(TimeoutError):
        async with asyncio.timeout(PROBE_S):
            return await _probe(cluster, node, key, has_cas=has_cas)
    return ""


async def _probe(cluster: LiveCluster, node: str, key: int, *, has_cas: bool) -> str:
    async def ask(kind: str, fields: dict[str, int]) -> dict[str, Any] | Exception:
        return await send(cluster, node, {"type": kind, "key": key, **fields})

    missing = await ask("read", {})
    if isinstance(missing, dict) and missing.get("value") is not None:
        return (
            f"`read` returned {missing['value']!r} for a key that nobody wrote; return None for a missing key, use "
            "the request's `key`, and keep data in `place.folder`, so that no earlier run leaves any"
        )
    if isinstance(missing, RefusedError) and str(missing).endswith(REJECTED):
        return "`read` returned False for a missing key, which means that it was rejected; return None"
    if not has_cas or not isinstance(await ask("write", {"value": 1}), dict):
        return ""
    if isinstance(await ask("cas", {"from": 2, "to": 3}), dict):
        return (
            "`cas` from 2 to 3 reported success although the key had the value 1; return False if the comparison "
            "fails, because None and True both mean success"
        )
    for _ in range(MATCHES):
        if not isinstance(await ask("write", {"value": 1}), dict):
            return ""
        result = await ask("cas", {"from": 1, "to": 3})
        if not (isinstance(result, RefusedError) and result.code == PRECONDITION_FAILED):
            return ""
    return (
        "`cas` from 1 to 3 returned False although the key had the value 1; compare values of the same type, and "
        "return True if the server has set the new value"
    )
