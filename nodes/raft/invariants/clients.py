"""Invariants of forwarded requests, sessions, the time by which both expire, and responses (thesis 6.2 to 6.4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes import kernel
from nodes.kernel import Send
from nodes.raft import changes
from nodes.raft.config import MS
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Cluster, Node, Reign, is_alone, remember
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Entry, Forward
from nodes.raft.service import TRANSFER

UNSERVED = (kernel.TIMEOUT, kernel.NOT_SUPPORTED, kernel.TEMPORARILY_UNAVAILABLE, kernel.MALFORMED_REQUEST)
"""the error codes that do not come from the state machine"""


def appended(node: Node, reign: Reign, entries: Sequence[Entry]) -> None:
    core = node.core
    for entry in entries:
        time, at_ns = reign.stamp
        passed = (core.now_ns - at_ns) // MS
        if not time <= entry.time <= time + passed + 1:
            why = (
                f"{core.id} moved the log's timestamp from {time} ms to {entry.time} ms, although the "
                f"elapsed time was {passed} ms"
            )
            raise ViolationError("TimeFlows", why)
        reign.stamp = entry.time, core.now_ns
        if entry.body is not None:
            node.started.add((entry.client, entry.msg_id))


def sent_forward(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    core, key = node.core, (m.client, m.client_msg_id)
    if not m.since or (key in node.arrivals and (m.term, m.since) not in node.arrivals[key]):
        why = (
            f"{core.id} forwarded request {m.client}:{m.client_msg_id} with a missing or incorrect arrival "
            "time (measured by the leader's clock)"
        )
        raise ViolationError("CopiesExpire", why)
    if _has_effect(core, m.body):
        node.started.add(key)


def accepted_copy(core: Raft, m: Forward) -> None:
    entry = core.log[core.log.last_index]
    # The client may retry for half of a session, and each of its attempts may be forwarded.
    most = max(core.config.session_ms // 2, 2 * core.config.heartbeat_ms)
    late = m.term < core.term or entry.time - m.since > most
    if late and m.term and m.since and (entry.client, entry.msg_id) == (m.client, m.client_msg_id):
        why = (
            f"{core.id} appended request {entry.identity} after it had expired (forwarded in term "
            f"{m.term} at {m.since} ms, appended in term {core.term} at {entry.time} ms)"
        )
        raise ViolationError("CopiesExpire", why)


def arrived(
    cluster: Cluster, reign: Reign, client: str, msg_id: int, body: dict[str, Any], origin: str | None
) -> None:
    remember(reign.routes, (client, msg_id), set()).add(origin)
    remember(reign.requests, (client, msg_id), []).append((body, reign.round, cluster.commit))


def sent_forwarded(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    answered(node, m.client, m.client_msg_id, m.reply, send.to)


def answered(node: Node, client: str, msg_id: int, reply: dict[str, Any], origin: str | None) -> None:
    core, reign, key = node.core, node.reign, (client, msg_id)
    copies = reign.requests.get(key) if reign is not None else None
    if reply.get("code") == kernel.TEMPORARILY_UNAVAILABLE and (
        key in node.started or (origin and copies and _has_effect(core, copies[0][0]))
    ):
        why = (
            f"{core.id} reported that request {client}:{msg_id} had failed, although the request had "
            "been appended or forwarded"
        )
        raise ViolationError("RefusalIsFinal", why)
    node.started.discard(key)
    if reign is not None and key in reign.routes:
        reign.routes[key].discard(origin)
    if reign is None or not copies:
        return
    body, last_round, commit = copies[0]
    copies.pop()  # copies can be served in any order, so each counts from the first arrival
    if not copies:
        del reign.requests[client, msg_id]
    if reply.get("code") in UNSERVED or body["type"] == TRANSFER:
        return
    if not core._is_read(body):
        session = core.sessions.get(client)
        before = min(commit, node.commit)  # a new leader may be behind the cluster
        if session is None:  # later entries of the same commit may have ended the session
            is_recorded = before < core.log.last_index and _age_ms(core, before + 1) > core.config.session_ms
        else:
            is_recorded = session[0] > msg_id or (session[0] == msg_id and session[1] == reply)
        if not is_recorded:
            why = (
                f"{core.id} responded to request {client}:{msg_id} without having that response in the "
                "client's session"
            )
            raise ViolationError("SessionKept", why)
        reign.served.append(key)
        return
    if core.commit < commit:
        raise ViolationError(
            "ReadConfirmed",
            f"{core.id} served the read {client}:{msg_id} at index {core.commit}, although index {commit} "
            "had already been committed",
        )
    if is_alone(core, core.members) or is_alone(core, node.members):
        return
    reign.confirm(core, core.members)
    if core.members is not node.members:
        reign.confirm(core, node.members)
    if reign.confirmed <= last_round and core.now_ns >= reign.lease_end_ns(core):
        why = (
            f"{core.id} served the read {client}:{msg_id} without a valid lease, although no majority had "
            "confirmed its leadership since the read arrived"
        )
        raise ViolationError("ReadConfirmed", why)


def _age_ms(core: Raft, index: int) -> int:
    """Return how much log time has passed since the entry at ``index``; an upper bound if it was compacted."""
    return core.sessions.now - (core.log[index].time if index > core.log.start else 0)


def _has_effect(core: Raft, body: dict[str, Any]) -> bool:
    """Return whether a request is a write or a transfer. A membership change is neither: it can commit an error."""
    return body["type"] == TRANSFER or not (body["type"] in changes.FIELDS or core._is_read(body))
