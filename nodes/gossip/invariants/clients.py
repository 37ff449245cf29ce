"""The rules of a node's responses to clients."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import Observed, by_design, require
from nodes.gossip.invariants.specification import TYPES, canonical, is_same_read
from nodes.gossip.messages import (
    Update,
)
from nodes.kernel import (
    KEY_DOES_NOT_EXIST,
    Reply,
)

OF_DATA = ("read", "add", "remove", "write", "broadcast")
NEED_DATA = ("read", "remove", "write")
READ_FIRST = ("lww-register", "mv-register", "or-set", "pn-counter", "messages")
"""a read that names no type returns the first of these that its key holds"""
REQUIRED = {"remove": ("element",), "write": ("key", "value"), "broadcast": ("message",)}
COUNT_MAX = (1 << 63) - 1
PLAIN_DEPTH = 20


class Clients:
    """Compares one node's responses with its log and its view."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core, self._logged = seen, seen.core, seen.logged

    def check_members(self, request: dict[str, Any], reply: Reply) -> None:
        """Check the response to a request that is not about data."""
        seen, members, kind = self._seen, self._core.members, reply.body["type"]
        if kind == "members_ok":
            for name in members.names:
                shown, claim = reply.body["members"].get(name, {}), members.claim(name)
                returned = shown.get("state"), shown.get("incarnation"), shown.get("tags", {})
                if returned != (claim.state, claim.incarnation, dict(claim.tags)):
                    raise AssertionError(f"the response to `members` differed from the node's view of {name}")
        elif kind == "error" and not self._core.membership.left:
            asked, member = request.get("type"), request.get("member")
            if asked in ("members", "leave") or (
                asked == "force_leave" and member in members.names and member != members.me
            ):
                self._check_rejected(request, reply.body["code"])
        elif kind == "leave_ok":
            has_left = self._core.membership.left and members.of(members.me)[1] == "left"
            require(has_left, "the node acknowledged `leave`, but remained a member")
        elif kind == "force_leave_ok":
            member = request["member"]
            is_removed = member in members.names and member != members.me and members.of(member)[1] == "left"
            require(is_removed, "the node acknowledged `force_leave`, but removed no other member")
            is_durable = seen.written <= max(seen.stored, reply.after or 0)
            require(is_durable, "the node responded to `force_leave` before the removal was durable")

    def check_data(
        self, request: dict[str, Any], reply: Reply, records: Sequence[Any], unstored: int
    ) -> None:
        """Check a response in a step that logs ``records``. ``unstored``: the last pending write of updates."""
        kind, key, logged = request["type"], request.get("key"), self._logged
        has_left, must_wait = self._core.membership.left, logged.syncing and kind in NEED_DATA
        if reply.body["type"] == "error" and reply.body["code"] != KEY_DOES_NOT_EXIST:
            by_design(not records, "the node rejected a request, but wrote to its log in the same step")
            if not has_left and not must_wait:
                self._check_rejected(request, reply.body["code"])
            return
        require(not has_left, f"the node served `{kind}` after it had left")
        require(not must_wait, f"the node served `{kind}` before its initial sync")
        require(_is_well_formed(request), f"the node served a malformed `{kind}`")
        require(
            unstored <= (reply.after or 0), f"the node responded to `{kind}` before its updates were durable"
        )
        if kind == "read":
            self._check_read(key, request.get("crdt"), reply.body)
        elif kind == "remove":
            require(
                not logged.slot(("or-set", key, canonical(request["element"]))),
                "the node acknowledged `remove`, but by its log the element was still in the set",
            )
        else:
            self._check_update(request, reply.body, records)

    def _check_update(self, request: dict[str, Any], reply: dict[str, Any], records: Sequence[Any]) -> None:
        updates = [record for record in records if type(record) is Update and _fulfils(record, request)]
        require(updates, f"the node acknowledged `{request['type']}` without logging it")
        update = updates[0]
        require(
            update.f != "count" or abs(update.value) <= COUNT_MAX,
            "update {} exceeded the counter's limit",
            update.dot,
        )
        if request["type"] == "write":
            is_right = [*reply["timestamp"]] == [update.stamp, update.origin]
            require(is_right, "the response to a write did not have the timestamp of update {}", update.dot)

    def _check_rejected(self, request: dict[str, Any], code: int) -> None:
        if self._seen.cluster.is_embedded or not _is_plain(request) or not _is_well_formed(request):
            return
        totals = self._logged.slot(("pn-counter", request.get("key"), self._logged.origin)).values()
        delta = request.get("delta", 0) if request["type"] == "add" else 0
        if abs(delta + sum(total.value for total in totals)) <= COUNT_MAX:
            departs(f"the node rejected a valid `{request['type']}` with error {code}")

    def _check_read(self, key: Any, crdt: str | None, reply: dict[str, Any]) -> None:
        logged = self._logged
        if key is None and crdt is None:
            crdt = "pn-counter" if logged.holds("pn-counter", None) else "or-set"
            _require_logged(
                "the broadcast messages", reply["messages"], logged.read("messages", None), "messages"
            )
        crdt = crdt or next((kind for kind in READ_FIRST if logged.holds(kind, key)), "lww-register")
        if crdt == "lww-register" and not logged.holds(crdt, key):
            require(
                "value" not in reply,
                "a read returned a value for a register that the node's log does not have",
            )
        else:
            what = f"the {crdt}" if key is None else f"the {crdt} at key {key!r}"
            _require_logged(what, reply.get("value"), logged.read(crdt, key), crdt)


def _is_well_formed(request: dict[str, Any]) -> bool:
    kind = request["type"]
    if kind == "add" and (
        ("element" in request) == ("delta" in request) or type(request.get("delta", 0)) is not int
    ):
        return False
    return (
        all(name in request for name in REQUIRED.get(kind, ()))
        and type(request.get("key")) in (str, int, type(None))
        and request.get("crdt") in (None, *(READ_FIRST[:2] if kind == "write" else READ_FIRST))
    )


def _is_plain(value: Any, depth: int = PLAIN_DEPTH) -> bool:
    """Return whether a value is JSON that every node must accept."""
    if type(value) is dict:
        return all(type(name) is str for name in value) and _is_plain([*value, *value.values()], depth)
    if type(value) is list:
        return depth > 0 and all(_is_plain(item, depth - 1) for item in value)
    if type(value) is str:
        return value.encode(errors="ignore").decode() == value
    if type(value) is int:
        return -(1 << 63) <= value < 1 << 64
    return value is None or type(value) in (bool, float)


def _fulfils(update: Update, request: dict[str, Any]) -> bool:
    """Return whether an update has the type, key and value that a request asks for."""
    if request["type"] == "write":
        crdt, value = request.get("crdt") or "lww-register", request["value"]
    elif request["type"] == "broadcast":
        crdt, value = "messages", request["message"]
    elif "element" in request:
        crdt, value = "or-set", request["element"]
    else:
        crdt, value = "pn-counter", update.value  # data.py checks the total
    return canonical((TYPES[update.f], update.key, update.value)) == canonical(
        (crdt, request.get("key"), value)
    )


def _require_logged(what: str, returned: Any, logged: Any, crdt: str) -> None:
    if not is_same_read(returned, logged, crdt):
        raise AssertionError(
            f"a read of {what} returned {returned!r:.100}, but the node's log gives {logged!r:.100}"
        )
