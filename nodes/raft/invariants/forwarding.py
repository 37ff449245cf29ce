"""Invariants of the requests that a follower forwards to its leader (thesis 6.2)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import CRASH, TIMEOUT, Receive, Reply, Request, Send
from nodes.kv import KeyValue
from nodes.raft.config import LARGE_BYTES, MS
from nodes.raft.invariants import clients, large_messages
from nodes.raft.invariants.observed import Node, Reign, Relayed, held_ms, is_read
from nodes.raft.invariants.violation import ViolationError, departs
from nodes.raft.messages import Forwarded
from nodes.raft.service import TRANSFER, size_of


def sent_forward(node: Node, send: Send, events: Sequence[Any]) -> None:
    m: Any = send.message
    core, key = node.core, (m.client, m.client_msg_id)
    if not m.since or (key in node.arrivals and (m.term, m.since) not in node.arrivals[key]):
        why = (
            f"{core.id} forwarded request {m.client}:{m.client_msg_id} with a missing or incorrect arrival "
            "time (measured by the leader's clock)"
        )
        departs("CopiesExpire", why)
    if clients.has_effect(core, m.body):
        node.started.add(key)
    request, size = node.relayed.get(key), size_of(m.body)
    if request is None:
        node.relayed[key] = Relayed(m.body, core.now_ns, core.now_ns, core.now_ns)
    else:
        is_unasked = len(events) == 1 and type(events[0]) is not Request
        if is_unasked and core.now_ns - request.sent_ns < core.config.transfer_ms(size) * MS // 2:
            departs(
                "FlowLimited",
                f"{core.id} repeated the large request {key[0]}:{key[1]} before it could have arrived",
            )
        request.sent_ns = core.now_ns
    if size > LARGE_BYTES:
        large_messages.sends(node, send, size)


def got_forwarded(node: Node, src: str, m: Forwarded, effects: Sequence[Any], alone: bool) -> None:
    """Check that a follower passes its leader's result on."""
    if (
        alone
        and src == node.leader
        and (m.client, m.client_msg_id) in node.relayed
        and m.reply.get("code") not in clients.UNSERVED
        and Reply(m.client, m.client_msg_id, m.reply) not in effects
    ):
        departs(
            "WorkFinished",
            f"{node.core.id} did not pass on the response to request {m.client}:{m.client_msg_id}",
        )


def replied(node: Node, ended: Reign | None, reply: Reply, event: Any) -> None:
    """Check what a node that does not lead responds on its own: only a leader or a session knows an outcome.

    ``ended`` is its leadership, if it has stepped down in this step.
    """
    core, key, code = node.core, (reply.client, reply.msg_id), reply.body.get("code")
    is_relayed = type(event) is Receive and type(event.message) is Forwarded
    if is_relayed or type(core.machine) is not KeyValue or core.sessions.has_seen(*key):
        return
    if ended is not None:
        if (
            key not in ended.requests or core.id not in core.members
        ):  # a removed leader serves until it leaves
            return
        body = ended.requests[key][0][0]
        is_known = _may_give_up(node, body, code)
    elif type(event) is Request:
        is_known = code is not None or event.body.get("type") == TRANSFER
    elif request := node.relayed.get(key):
        is_known = _may_give_up(node, request.body, code)
        is_early = 2 * (core.now_ns - request.first_ns) < core.config.forward_ms * MS
        is_same_leader = (core.term, core.leader) == (node.term, node.leader)
        if is_early and is_same_leader and code is not None and event is not None:
            departs(
                "RefusalHasReason", f"{core.id} gave up request {key[0]}:{key[1]} while it could repeat it"
            )
    else:
        return
    if not is_known:
        raise ViolationError(
            "ReadConfirmed" if code is None else "RefusalIsFinal",
            f"{core.id} did not lead, but reported an outcome of request {key[0]}:{key[1]} that it could not know",
        )


def _may_give_up(node: Node, body: dict[str, Any], code: int | None) -> bool:
    return code in (TIMEOUT, CRASH) or (code is not None and is_read(node.core, body))


def follows_up(node: Node, effects: Sequence[Any]) -> None:
    """At a heartbeat, check that a request without a response is repeated while it is valid, and then fails."""
    core = node.core
    overdue_ns = core.now_ns - 2 * core.config.election_ms_max * MS
    for key, request in node.relayed.items():
        if request.sent_ns >= overdue_ns:
            continue
        expires_ns = request.arrived_ns + core.config.forward_ms * MS
        must_repeat = core.now_ns < expires_ns and node.busy_ns < overdue_ns
        must_fail = expires_ns + held_ms(core, request.body) * MS < overdue_ns
        if (must_repeat or must_fail) and not clients.is_handled(key, effects):
            departs("WorkFinished", f"{core.id} neither repeated request {key[0]}:{key[1]} nor gave it up")


def leader_changed(node: Node, alone: bool) -> None:
    """Check that no request goes on waiting for a leader that the node no longer follows."""
    core = node.core
    if node.relayed and (core.leader is None or (alone and core.term != node.term)):
        client, msg_id = next(iter(node.relayed))
        departs("WorkFinished", f"{core.id} lost its leader without responding to request {client}:{msg_id}")
