"""Invariants of errors: a node gives one only for a reason. To a history's checkers, any request may fail.

They apply to the key-value store, because other services have further reasons.
"""

from __future__ import annotations

from typing import Any

from nodes import kernel
from nodes.kv import KeyValue
from nodes.raft import changes
from nodes.raft.core import Raft
from nodes.raft.invariants.observed import Node, Reign, is_read
from nodes.raft.invariants.violation import departs
from nodes.raft.messages import Entry, Forward
from nodes.raft.service import MEMBERS, TRANSFER


def declined(node: Node, request: Any, reply: dict[str, Any]) -> None:
    """Check an error that a node gave in a step whose only event was ``request``, a ``Request`` or ``Forward``."""
    core, body, code = node.core, request.body, reply["code"]
    if type(core.machine) is not KeyValue:
        return
    if code in (kernel.MALFORMED_REQUEST, kernel.NOT_SUPPORTED):
        has_reason = not _is_plain(node, body)
    elif node.reign is None:
        has_reason = core.leader is None or core.leader_ms is None
    else:
        msg_id = request.client_msg_id if type(request) is Forward else request.msg_id
        has_reason = (
            code not in (kernel.TIMEOUT, kernel.TEMPORARILY_UNAVAILABLE)
            or core.sessions.has_seen(request.client, msg_id)
            or _is_late(core, node.reign, request)
            or _may_decline(core, node.reign, body)
        )
    if not has_reason:
        departs(
            "RefusalHasReason",
            f"{core.id} could have served {body['type']}, but responded with error {code}: {reply.get('text')}",
        )


def _is_plain(node: Node, body: dict[str, Any]) -> bool:
    """Return whether a request is for Raft itself, and has only its usual fields, with values of known nodes."""
    kind, nodes = body.get("type"), node.cluster.nodes
    if kind not in (TRANSFER, MEMBERS, *changes.FIELDS):
        return False
    fields = changes.FIELDS.get(body["type"], ())
    addresses = [address for one in nodes.values() for address in one.core.configurations.book.values()]
    return (
        body.keys() - {"type", "address"} == {*fields}
        and all(body[field] in [*nodes] for field in fields)
        and ("address" not in body or body["address"] in addresses)
    )


def _is_late(core: Raft, reign: Reign, request: Any) -> bool:
    return type(request) is Forward and (
        request.term != core.term or reign.time_ms(core) + 1 - request.since >= core.config.session_ms // 4
    )


def _may_decline(core: Raft, reign: Reign, body: dict[str, Any]) -> bool:
    """Return whether a leader may reject a valid request for now."""
    members, last = core.members, core.log.last_index
    if core.lacks_state or core.successor or core.commit < core.term_start or core.id not in members.voters:
        return True
    if body["type"] not in (TRANSFER, *changes.FIELDS):
        return is_read(core, body) or core.commit < last  # a response or the backlog may be too large
    if not core.version or members.under_way or core.commit < core.configurations.latest[0]:
        return True
    able = {name for name in members.voters if reign.keeps_up(core, name)}
    if body["type"] == TRANSFER:
        return not able - {core.id}
    rest = members.voters.keys() - {body["member"]}
    return 2 * len(able & rest) <= len(rest)


def applied(node: Node, entry: Entry) -> None:
    """Check that the store rejects a conditional write, the step's only entry, only if its condition is false."""
    core, body = node.core, entry.body
    if type(core.machine) is not KeyValue or body is None or body["type"] not in ("cas", "delete"):
        return
    code = core.sessions[entry.client][1].get("code")
    if not code or node.figures == core.machine.figures:  # a duplicate changes no digest
        return
    found = core.machine.read({"type": "read", "key": body["key"]})
    if "value" in found:
        is_true = (
            code == kernel.PRECONDITION_FAILED and body["type"] == "cas" and found["value"] != body["from"]
        )
    else:
        is_true = code == kernel.KEY_DOES_NOT_EXIST and not (
            body["type"] == "cas" and body.get("create_if_not_exists")
        )
    if not is_true:
        departs(
            "RefusalHasReason",
            f"{core.id} rejected the {body['type']} {entry.identity} with error {code}, against its own data",
        )
