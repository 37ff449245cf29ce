"""Membership changes: one voter at a time, with a configuration in the log for each step (Raft thesis, chapter 4).

1. Add the new member as a learner. If it fails to catch up, remove it and return an error.
2. Promote the learner to a voter.
3. Remove the old member. A leader that removes itself then transfers leadership.

``add_member`` runs steps 1 and 2, ``remove_member`` runs step 3, and ``replace_member`` runs all three. Each step
must commit before the next one starts or the client gets its response.

Step 3 of a replacement waits until a majority of the remaining voters respond and keep up with the log, like
etcd's strict reconfiguration check and the health check of HashiCorp's autopilot. A learner can be elected, because
its log may be the only one that a majority accepts.
"""

from __future__ import annotations

from typing import Any, TypeGuard

from msgspec.structs import replace

from nodes import kernel
from nodes.raft.configurations import Change, Configuration

ADD, REMOVE, REPLACE = "add_member", "remove_member", "replace_member"
FIELDS: dict[str, tuple[str, ...]] = {ADD: ("member",), REMOVE: ("member",), REPLACE: ("member", "by")}
NAME_MAX = 300
"""the most characters in a member's name or address"""
ROUNDS_MAX = 10
PATIENCE = 10
"""a new member that gets no part of the log in this many election time-outs is too slow"""


# --- requests -----------------------------------------------------------------------------------------------


def malformed(body: dict[str, Any]) -> str:
    """Return what is wrong with the fields of a request for a change, or ""."""
    wrong = [name for name in FIELDS[body["type"]] if not _is_name(body.get(name))]
    if wrong:
        return f"expected {' and '.join(wrong)} to be a name"
    if "address" in body and not _is_address(body["address"]):
        return f"expected address to be HOST:PORT, got {body['address']!r}"
    return ""


def _is_name(value: object) -> TypeGuard[str]:
    return isinstance(value, str) and 0 < len(value) <= NAME_MAX and value.isprintable()


def _is_address(value: object) -> bool:
    host, _, port = value.rpartition(":") if _is_name(value) else ("", "", "")
    return bool(host) and port.isdecimal() and 0 < int(port) < 1 << 16


def requested(client: str, msg_id: int, body: dict[str, Any]) -> Change:
    """Return the change that a well-formed request asks for."""
    kind, member = body["type"], body["member"]
    joins = "" if kind == REMOVE else member if kind == ADD else body["by"]
    return Change(client, msg_id, kind, joins, "" if kind == ADD else member)


def impossible(change: Change, members: Configuration) -> str:
    """Return why a change does not apply to these members, or ""."""
    if change.leaves and change.leaves not in members:
        return f"{change.leaves} is not a member"
    if change.joins in members:
        return f"{change.joins} is already a member"
    if not change.joins and len(members.voters) == 1:
        return f"{change.leaves} is the last member"
    return ""


# --- steps: each returns the next configuration -------------------------------------------------------------


def reject(members: Configuration, change: Change, why: str) -> Configuration:
    """Return the same members, with an error for the client.

    A rejection is committed like a change. That confirms the configuration on which it rests, and puts it into the
    client's session, so that no later copy of the request is executed.
    """
    reply = kernel.error(kernel.PRECONDITION_FAILED, why)
    return Configuration(members.voters, {}, replace(change, reply=reply))


def add_learner(members: Configuration, change: Change, address: str) -> Configuration:
    return Configuration(members.voters, {change.joins: address}, change)


def drop_learner(members: Configuration, change: Change) -> Configuration:
    text = f"{change.joins} did not catch up in time and was removed"
    return Configuration(
        members.voters, {}, replace(change, reply=kernel.error(kernel.TEMPORARILY_UNAVAILABLE, text))
    )


def promote(members: Configuration, change: Change) -> Configuration:
    return Configuration(
        {**members.voters, **members.learners}, {}, change if change.leaves else _done(change)
    )


def remove(members: Configuration, change: Change) -> Configuration:
    voters = {name: address for name, address in members.voters.items() if name != change.leaves}
    return Configuration(voters, {}, _done(change))


def _done(change: Change) -> Change:
    return replace(change, reply={"type": f"{change.kind}_ok"})


class CatchUp:
    """A tracker of a new member's catch-up progress (Raft thesis 4.2.1).

    Each round replicates the entries that the leader had when the round began. The member has caught up once a round
    completes within an election timeout.
    """

    __slots__ = ("_began_ns", "_had", "_moved_ns", "_rounds", "_target", "at")

    def __init__(self, at: int, target: int, now_ns: int) -> None:
        self.at = at
        """the log index of the configuration that made the new member a learner"""
        self._target = target
        self._began_ns = self._moved_ns = now_ns
        self._had = (0, 0)
        self._rounds = 1

    def judge(
        self, has: tuple[int, int], last_index: int, now_ns: int, election_ns: int, transfer_ns: int = 0
    ) -> bool | None:
        """Return True if the member has caught up, False if it is too slow, and None if it needs more time.

        ``has``: (index of the last entry that the member has, how many bytes of a snapshot it has received).
        ``transfer_ns``: the extra time that the next message may take because of its size.
        """
        if has < self._had:
            self._rounds += 1  # its snapshot starts over, which must not pass for progress without end
        if has != self._had:
            self._had, self._moved_ns = has, now_ns
        if has[0] >= self._target:
            if now_ns - self._began_ns <= election_ns:
                return True
            self._target, self._began_ns = last_index, now_ns
            self._rounds += 1
        if self._rounds > ROUNDS_MAX or now_ns - self._moved_ns > PATIENCE * election_ns + transfer_ns:
            return False
        return None
