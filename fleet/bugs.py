"""Deliberately broken variants of the board, used to test the checkers. Each disables one safety check."""

from __future__ import annotations

from typing import Any

from fleet.board import Board
from fleet.claims import Claims
from fleet.member import Member
from fleet.records import Claim
from fleet.requests import Renew
from nodes.description import Bug
from nodes.machine import Body
from nodes.raft.core import LEADER, MS
from nodes.raft.messages import Entry
from nodes.raft.service import MEMBERS


class AnyToken(Claims):
    def _is_holder(self, claim: Claim, token: int) -> bool:  # noqa: ARG002
        return True


class LateRenewals(Claims):
    def renew(self, request: Renew) -> Body:
        name, task = request.name, self._graph.tasks.get(request.name)
        leases = self.on_locks if task is None else self.on_tasks
        if name not in leases:
            if task is not None and task.state == "ready":
                self._graph.set(name, task, "claimed")
            leases.hold(name, Claim("", request.token, self.now, self.now))
        return super().renew(request)


def with_claims(claims: type[Claims]) -> type[Member]:
    """Return a type of node whose board has these claims."""

    class Broken(Board):
        claims_type = claims

    class BrokenMember(Member):
        machine_type = Broken

    return BrokenMember


IgnoresTokens, RenewsAfterExpiry = with_claims(AnyToken), with_claims(LateRenewals)


class OwnClock(Member):
    def _time_of(self, entry: Entry) -> int:  # noqa: ARG002
        return self.now_ns // MS


class ReadsFromFollowers(Member):
    def _on_request(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        if self.role is LEADER or self._refuse(body) or body["type"] == MEMBERS or not self._is_read(body):
            super()._on_request(client, msg_id, body, origin)
        else:
            self._answer(client, msg_id, self.machine.read(body), origin)


class AnswersClaimsAlone(Member):
    def _count_stored(self, token: int) -> None:
        super()._count_stored(token)
        expected = _copy(self.machine)
        for index in range(self.commit + 1, self._own_match() + 1):
            entry = self.log[index]
            if entry.body is None or self._is_duplicate(entry.client, entry.msg_id):
                continue
            reply = expected.apply(entry.body)
            if entry.body["type"] == "claim" and reply["type"] != "error":
                for origin in self.pending.pop((entry.client, entry.msg_id), ()):
                    self._answer(entry.client, entry.msg_id, reply, origin)


def _copy(board: Board) -> Board:
    copy = Board()
    copy.figures = board.figures
    for table, its_copy in zip(board.tables, copy.tables, strict=True):
        its_copy.update(table)
    copy.loaded(board.now)
    return copy


class ForgetsClaims(Member):
    def _apply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        super()._apply(client, msg_id, body)
        if body["type"] == "claim":
            self.sessions.remove(client)


DIVERGED = ("state-divergence", "state-divergence")

BUGS: dict[str, Bug] = {
    bug.name: bug
    for bug in (
        Bug("ignores-tokens", 1, "a result is accepted from any worker, regardless of its token",
            IgnoresTokens, (("tasks", "stale-token-accepted"),), "late workers", client_symptom=True),
        Bug("reads-from-followers", 2, "a follower serves reads from its own state, which may be stale",
            ReadsFromFollowers, (("tasks", "reopened"),), "partition", client_symptom=True),
        Bug("own-clock", 3, "each node expires leases by its own clock instead of the time in the log",
            OwnClock, (DIVERGED,), "clock", client_symptom=False),
        Bug("answers-claims-alone", 4, "a leader acknowledges a claim before the claim is committed",
            AnswersClaimsAlone, (("tasks", "two-holders"),), "partition", client_symptom=True),
        Bug("renews-after-expiry", 5, "an expired lease can be renewed",
            RenewsAfterExpiry, (("tasks", "stale-token-accepted"),), "late workers", client_symptom=True),
        Bug("forgets-claims", 6, "a retried claim is given a second task",
            ForgetsClaims, (("tasks", "held-by-nobody"),), "link", client_symptom=True),
    )
}  # fmt: skip
