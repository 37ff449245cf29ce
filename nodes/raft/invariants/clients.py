"""Invariants of requests, sessions, the time by which both expire, and responses (thesis 6.2 to 6.4)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes import kernel
from nodes.kernel import Reply, Request, Send
from nodes.raft import changes
from nodes.raft.config import LARGE_BYTES, MS
from nodes.raft.core import Raft
from nodes.raft.invariants import large_messages, leases, membership, refusals, versions
from nodes.raft.invariants.observed import Node, Reign, is_alone, is_read, remember, sent
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Entries, Forward, Forwarded
from nodes.raft.service import MEMBERS, TRANSFER, size_of

UNSERVED = (kernel.TIMEOUT, kernel.NOT_SUPPORTED, kernel.TEMPORARILY_UNAVAILABLE, kernel.MALFORMED_REQUEST)
"""the error codes that do not come from the state machine"""


def appended(node: Node, reign: Reign, record: Entries, alone: bool) -> None:
    core = node.core
    if core.lacks_state:
        raise ViolationError("SameState", f"{core.id} appended an entry, although it had no state")
    if alone and record.entries[0].body is not None:
        _may_accept(core, reign, record.first)
    for entry in record.entries:
        time, at_ns = reign.stamp
        passed = (core.now_ns - at_ns) // MS
        least = time if reign.unbinding_round or not node.version else max(time, time + passed - 1)
        if not least <= entry.time <= time + passed + 1:
            why = (
                f"{core.id} moved the log's timestamp from {time} ms to {entry.time} ms, although the "
                f"elapsed time was {passed} ms"
            )
            departs("TimeFlows", why)
        if entry.time and not core.version:
            versions.cluster_uses(node, "a timestamp")
        reign.stamp = entry.time, core.now_ns
        if entry.body is not None:
            node.started.add((entry.client, entry.msg_id))


def _may_accept(core: Raft, reign: Reign, index: int) -> None:
    """Check that a leader had no reason to reject the write that it has appended at ``index``."""
    if reign.successor and core.successor:
        departs("HandOverEnds", f"{core.id} accepted a write during its transfer to {core.successor}")
    if (
        index > core.commit + 1
        and (size := core.log.bytes_between(core.commit, index - 1)) > core.config.waiting_bytes_max
    ):
        departs("FlowLimited", f"{core.id} accepted a write while {size} bytes were uncommitted")


def requested(node: Node, request: Request, effects: Sequence[Any], alone: bool) -> None:
    """Note a client's request, which a node that does not lead must forward or reject."""
    key = request.client, request.msg_id
    if (
        alone
        and node.leader
        and len(effects) == 1
        and type(effects[0]) is Reply
        and "code" in effects[0].body
    ):
        refusals.declined(node, request, effects[0].body)
    if node.reign is not None:
        _arrived(node, node.reign, key, request.body, None)
        if alone and request.body.get("type") == "read" and not is_handled(key, effects):
            leases.read_waits(node.core, node.reign)
        return
    remember(node.arrivals, key, set()).add(node.beat)
    if key in node.relayed:
        node.relayed[key].arrived_ns = node.core.now_ns
    if not is_handled(key, effects):
        departs("WorkFinished", f"{node.core.id} neither forwarded nor rejected request {key[0]}:{key[1]}")


def is_handled(key: tuple[str, int], effects: Sequence[Any]) -> bool:
    """Return whether a step forwards the request (client, msg_id), or responds to it."""
    for e in effects:
        if (
            type(e) is Send
            and type(e.message) is Forward
            and (e.message.client, e.message.client_msg_id) == key
        ):
            return True
        if type(e) is Reply and (e.client, e.msg_id) == key:
            return True
    return False


def got_forward(node: Node, src: str, m: Forward, effects: Sequence[Any], alone: bool) -> None:
    core = node.core
    if node.reign is not None:
        _arrived(node, node.reign, (m.client, m.client_msg_id), m.body, src)
        if alone and core.log.last_index > node.last_index:
            _accepted_copy(core, m)
        elif (
            alone
            and len(effects) == 1
            and (answer := sent(effects, src, Forwarded))
            and "code" in answer.reply
        ):
            refusals.declined(node, m, answer.reply)
    elif alone and core.leader and sent(effects, core.leader, Forward):
        departs(
            "CopiesExpire", f"{core.id} forwarded request {m.client}:{m.client_msg_id} of {src} as a new one"
        )


def _accepted_copy(core: Raft, m: Forward) -> None:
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


def _arrived(
    node: Node, reign: Reign, key: tuple[str, int], body: dict[str, Any], origin: str | None
) -> None:
    remember(reign.routes, key, set()).add(origin)
    remember(reign.requests, key, []).append((body, reign.round, node.cluster.commit))
    if body.get("type") == TRANSFER:
        reign.asked_ns = node.core.now_ns


def sent_forwarded(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    if (
        node.reign is not None
        and len(events) == 1
        and (size := size_of(m.reply)) > LARGE_BYTES
        and send.to in node.members
        and send.to in node.core.members
    ):
        large_messages.sends(node, send, size)
    answered(node, m.client, m.client_msg_id, m.reply, send.to)


def answered(node: Node, client: str, msg_id: int, reply: dict[str, Any], origin: str | None) -> None:
    core, reign, key = node.core, node.reign, (client, msg_id)
    copies = reign.requests.get(key) if reign is not None else None
    if reply.get("code") == kernel.TEMPORARILY_UNAVAILABLE and (
        key in node.started or (origin and copies and has_effect(core, copies[0][0]))
    ):
        why = (
            f"{core.id} reported that request {client}:{msg_id} had failed, although the request had "
            "been appended or forwarded"
        )
        raise ViolationError("RefusalIsFinal", why)
    node.started.discard(key)
    if origin is None:
        node.relayed.pop(key, None)
    if reign is not None and key in reign.routes:
        reign.routes[key].discard(origin)
        reign.owed.pop(key, None)
        if not reign.routes[key]:
            del reign.routes[key]
    if reign is None or not copies:
        return
    body, last_round, commit = copies[0]
    copies.pop()  # copies can be served in any order, so each counts from the first arrival
    if not copies:
        del reign.requests[client, msg_id]
    if reply.get("code") in UNSERVED or body["type"] == TRANSFER:
        return
    if not is_read(core, body):
        session = core.sessions.get(client)
        before = min(commit, node.commit)  # a new leader may be behind the cluster
        if session is None:  # later entries of the same commit may have ended the session
            is_recorded = before < core.log.last_index and _age_ms(core, before + 1) > core.config.session_ms
        else:
            # Once a later request has replaced the response, only the step that executed both still knows it.
            is_recorded = (session[0] > msg_id and core.commit > node.commit) or (
                session[0] == msg_id and session[1] == reply
            )
        if not is_recorded:
            why = (
                f"{core.id} responded to request {client}:{msg_id} without having that response in the "
                "client's session"
            )
            raise ViolationError("SessionKept", why)
        if key in reign.routes:
            reign.served.append(key)
        return
    if body["type"] == MEMBERS and core.commit == node.commit:
        membership.listed(core, reply["members"])
    _read(node, reign, key, last_round, commit)


def served(core: Raft, reign: Reign) -> None:
    """After a step, check that no copy of a write that it responded to is still waiting."""
    while reign.served:
        client, msg_id = reign.served.pop()
        if (client, msg_id) in reign.routes:
            why = (
                f"{core.id} did not send the response to {client}:{msg_id} through every node that "
                "received the request"
            )
            departs("RoutesAnswered", why)


def _read(node: Node, reign: Reign, key: tuple[str, int], last_round: int, commit: int) -> None:
    """Check a read that arrived after the heartbeat round ``last_round``, when the cluster was at ``commit``."""
    core, (client, msg_id) = node.core, key
    commit = max(commit, core.term_start - 1)  # a new leader cannot tell how much of its log is committed
    if core.commit < commit:
        raise ViolationError(
            "ReadConfirmed",
            f"{core.id} served the read {client}:{msg_id} at index {core.commit}, although index {commit} "
            "may already have been committed",
        )
    if reign.confirmed > last_round or is_alone(core, core.members) or is_alone(core, node.members):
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


def has_effect(core: Raft, body: dict[str, Any]) -> bool:
    """Return whether a request is a write or a transfer. A membership change is neither: it can commit an error."""
    return body["type"] == TRANSFER or not (body["type"] in changes.FIELDS or is_read(core, body))
