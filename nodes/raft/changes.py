"""Membership changes on the leader: one voter at a time, with a log entry for each step (Raft thesis, chapter 4).

1. Add the new member as a learner. If it fails to catch up, remove it and return an error.
2. Promote the learner to a voter.
3. Remove the old member. A leader that removes itself then transfers leadership.

``add_member`` runs steps 1 and 2, ``remove_member`` runs step 3, and ``replace_member`` runs all three. Each step
must commit before the next one starts or the client is answered.
"""

from __future__ import annotations

from typing import Any, TypeGuard

from msgspec.structs import replace

from nodes import kernel
from nodes.kv import unwritable
from nodes.raft.catch_up import CatchUp
from nodes.raft.configurations import Change, Configuration
from nodes.raft.elections import Elections
from nodes.raft.member import MS
from nodes.raft.service import MEMBERS, TRANSFER

ADD, REMOVE, REPLACE = "add_member", "remove_member", "replace_member"
FIELDS: dict[str, tuple[str, ...]] = {ADD: ("member",), REMOVE: ("member",), REPLACE: ("member", "by")}
OWN = (TRANSFER, MEMBERS, *FIELDS)
"""types of the requests that Raft itself serves, not its state machine"""
NAME_MAX = 300
"""the most characters in a member's name or address"""


class Changes(Elections):
    """The layer of a Raft node that adds, removes and replaces cluster members while it is the leader."""

    def _refuse(self, body: dict[str, Any]) -> dict[str, Any] | None:
        """Return an error reply for an invalid request, else None."""
        kind = body.get("type")
        if kind not in OWN:
            return self.machine.refuse(body)
        if why := unwritable(body):
            return kernel.error(kernel.MALFORMED_REQUEST, f"{kind}: {why}")
        if kind not in FIELDS:
            return None
        wrong = [name for name in FIELDS[kind] if not _is_name(body.get(name))]
        if wrong:
            text = f"{kind}: expected {' and '.join(wrong)} to be a name"
        elif "address" in body and not _is_address(body["address"]):
            text = f"{kind}: expected address to be HOST:PORT, got {body['address']!r}"
        else:
            return None
        return kernel.error(kernel.MALFORMED_REQUEST, text)

    def _change_members(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        """Start the membership change that a client requested, or reply with an error."""
        at, members = self.configurations.at(self.log.last_index)
        last = members.change if members.under_way or at > self.commit else None
        if self._is_duplicate(client, msg_id):
            self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)
        elif last is not None and (last.client, last.msg_id) == (client, msg_id):
            self.pending[client, msg_id] = origin
        elif why := self._not_now(at, members):
            self._decline(client, msg_id, why, origin)
        elif (refusal := self._invalid_change(body, members)) is not None:
            self._answer(client, msg_id, refusal, origin)
        else:
            self.pending[client, msg_id] = origin
            kind, member = body["type"], body["member"]
            if kind == REMOVE:
                self._remove(members, Change(client, msg_id, kind, leaves=member))
                return
            joins, leaves = (member, "") if kind == ADD else (body["by"], member)
            address = body.get("address") or self.book.get(joins, "")
            change = Change(client, msg_id, kind, joins, leaves)
            self._propose(Configuration(members.voters, {joins: address}, change))

    def _not_now(self, at: int, members: Configuration) -> str:
        """Return why a membership change cannot start right now, or "" if it can."""
        if self.edition < 1:
            return "members of an earlier release are there still"
        if self.successor:
            return f"{self.id} hands over to {self.successor}"
        if members.under_way or at > self.commit:
            return "another change of members is under way"
        return "" if self._may_change_members() else f"{self.id} has only begun to lead"

    def _invalid_change(self, body: dict[str, Any], members: Configuration) -> dict[str, Any] | None:
        """Return an error if the membership change is invalid, such as removing a non-member; else None."""
        kind, member = body["type"], body["member"]
        joins = "" if kind == REMOVE else member if kind == ADD else body["by"]
        if kind != ADD and member not in members:
            why = f"{member} is no member"
        elif joins in members:
            why = f"{joins} is a member already"
        elif kind == REMOVE and len(members.voters) == 1:
            why = f"{member} is the last member"
        elif joins and self.book and not (body.get("address") or joins in self.book):
            why = f"expected the address of {joins}: {self.id} does not know it"
        else:
            return None
        return kernel.error(kernel.PRECONDITION_FAILED, why)

    def _propose(self, members: Configuration) -> None:
        """Append a membership configuration to the log and switch to it.

        The entry is sent before switching, so that a removed member still learns of its removal.
        """
        self._append_own(members=members)
        self._save_own()
        self.configurations.add(self.log.last_index, members)
        self._reconfigure()

    def _go_on_with_members(self) -> None:
        """Advance the membership change in progress once its previous step is committed.

        An earlier leader may have begun the change.
        """
        at, members = self.configurations.at(self.log.last_index)
        if at > self.commit or not self._may_change_members():
            return
        change = members.under_way
        if change is None:
            if self.id not in members.voters:
                self._leave_as_leader()
        elif self.successor:
            return
        elif change.joins not in members.learners:
            self._remove(members, change)
        elif (caught_up := self._has_caught_up(at, change.joins)) is not None:
            if caught_up:
                self._promote(members, change)
            else:
                text = f"{change.joins} did not catch up in time, and was taken out again"
                undone = replace(change, reply=kernel.error(kernel.TEMPORARILY_UNAVAILABLE, text))
                self._propose(Configuration(members.voters, {}, undone))

    def _has_caught_up(self, at: int, name: str) -> bool | None:
        if self.catch_up is None or self.catch_up.at != at:
            self.catch_up = CatchUp(at, self.log.last_index, self.now_ns)
        arrived = self.sent[name].bytes if name in self.sent else 0
        has = (self.match[name], arrived)
        return self.catch_up.judge(has, self.log.last_index, self.now_ns, self.config.election_ms_max * MS)

    def _promote(self, members: Configuration, change: Change) -> None:
        if not change.leaves:
            change = replace(change, reply={"type": f"{change.kind}_ok"})
        self._propose(Configuration({**members.voters, **members.learners}, {}, change))

    def _remove(self, members: Configuration, change: Change) -> None:
        voters = {name: address for name, address in members.voters.items() if name != change.leaves}
        self._propose(Configuration(voters, {}, replace(change, reply={"type": f"{change.kind}_ok"})))

    def _leave_as_leader(self) -> None:
        """Transfer leadership and step down, now that this leader's own removal is committed (thesis 4.2.2)."""
        if not self.successor:
            self._hand_over()
        if self.take_over_sent:
            self._follow(self.term, None)


def _is_name(value: object) -> TypeGuard[str]:
    return isinstance(value, str) and 0 < len(value) <= NAME_MAX and value.isprintable()


def _is_address(value: object) -> bool:
    host, _, port = value.rpartition(":") if _is_name(value) else ("", "", "")
    return bool(host) and port.isdecimal() and 0 < int(port) < 1 << 16
