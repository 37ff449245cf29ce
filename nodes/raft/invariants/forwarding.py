"""Invariants of the requests that a follower forwards to its leader (thesis 6.2)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Reply, Send
from nodes.raft.config import LARGE_BYTES, MS
from nodes.raft.invariants import clients, large_messages
from nodes.raft.invariants.observed import Node, Relayed
from nodes.raft.invariants.violation import ViolationError
from nodes.raft.messages import Forwarded
from nodes.raft.service import size_of


def sent_forward(node: Node, send: Send, _: Sequence[Any]) -> None:
    m: Any = send.message
    core, key = node.core, (m.client, m.client_msg_id)
    if not m.since or (key in node.arrivals and (m.term, m.since) not in node.arrivals[key]):
        why = (
            f"{core.id} forwarded request {m.client}:{m.client_msg_id} with a missing or incorrect arrival "
            "time (measured by the leader's clock)"
        )
        raise ViolationError("CopiesExpire", why)
    if clients.has_effect(core, m.body):
        node.started.add(key)
    request = node.relayed.get(key)
    if request is None:
        node.relayed[key] = Relayed(m.body, core.now_ns, core.now_ns)
    else:
        request.sent_ns = core.now_ns
    if size_of(m.body) > LARGE_BYTES:
        large_messages.sends(node, send)


def got_forwarded(node: Node, src: str, m: Forwarded, effects: Sequence[Any], alone: bool) -> None:
    """Check that a follower passes its leader's result on."""
    if (
        alone
        and src == node.leader
        and (m.client, m.client_msg_id) in node.relayed
        and m.reply.get("code") not in clients.UNSERVED
        and Reply(m.client, m.client_msg_id, m.reply) not in effects
    ):
        raise ViolationError(
            "WorkFinished",
            f"{node.core.id} did not pass on the response to request {m.client}:{m.client_msg_id}",
        )


def follows_up(node: Node, effects: Sequence[Any]) -> None:
    """At a heartbeat, check that a request without a response is repeated while it is valid, and then fails."""
    core = node.core
    overdue_ns = core.now_ns - 2 * core.config.election_ms_max * MS
    for key, request in node.relayed.items():
        if request.sent_ns >= overdue_ns:
            continue
        expires_ns = request.arrived_ns + core.config.forward_ms * MS
        must_repeat = core.now_ns < expires_ns and node.busy_ns < overdue_ns
        must_fail = expires_ns + core._held_ms(request.body) * MS < overdue_ns
        if (must_repeat or must_fail) and not clients.is_handled(key, effects):
            raise ViolationError(
                "WorkFinished", f"{core.id} neither repeated request {key[0]}:{key[1]} nor gave it up"
            )


def leader_changed(node: Node, alone: bool) -> None:
    """Check that no request goes on waiting for a leader that the node no longer follows."""
    core = node.core
    if node.relayed and (core.leader is None or (alone and core.term != node.term)):
        client, msg_id = next(iter(node.relayed))
        raise ViolationError(
            "WorkFinished", f"{core.id} lost its leader without responding to request {client}:{msg_id}"
        )
