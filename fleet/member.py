"""A Raft node that replicates the board and supports blocking requests (long polling).

A ``claim`` can wait for a task or lock, and ``since`` for a change. The leader keeps such a request out of the log
until it can succeed or times out. If the leader steps down, the client gets an error and retries.
"""

from __future__ import annotations

from typing import Any

import msgspec

from fleet.board import Board
from fleet.requests import TYPES
from nodes import kernel
from nodes.kernel import Effect, Now
from nodes.raft.core import LEADER, MS, Raft


class Waiting(msgspec.Struct):
    """A request that waits at the leader until it can be served, or until ``until_ns`` by the leader's clock."""

    body: dict[str, Any]
    origins: list[str | None]
    """Where its copies came from. Each gets the response."""
    until_ns: int


class Member(Raft):
    machine_type = Board
    first_edition = 1
    machine: Board

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.waiting: dict[tuple[str, int], Waiting] = {}

    def retire(self, now: Now) -> list[Effect]:
        """Begin a graceful shutdown, failing all blocked requests so that they do not delay it."""
        out: list[Effect] = []
        self._out = out
        self._fail_waiting()
        blocking = [key for key, request in self.forwarded.items() if self._held_ms(request.body)]
        for client, msg_id in blocking:
            del self.forwarded[client, msg_id]
            self._answer(client, msg_id, kernel.error(kernel.TIMEOUT, f"{self.id} stops"), None)
        return out + super().retire(now)

    def _held_ms(self, body: dict[str, Any]) -> int:
        return int(body.get("wait_ms", 0)) if body["type"] in TYPES else 0

    def _knows(self, client: str, msg_id: int) -> bool:
        return (client, msg_id) in self.waiting or super()._knows(client, msg_id)

    def _serve(self, client: str, msg_id: int, body: dict[str, Any], origin: str | None) -> None:
        wait_ms, request = self._held_ms(body), (client, msg_id)
        if not wait_ms or super()._knows(client, msg_id):
            super()._serve(client, msg_id, body, origin)
        elif request not in self.waiting:
            self.waiting[request] = Waiting(body, [origin], self.now_ns + wait_ms * MS)
            self._serve_waiting()
        elif origin not in self.waiting[request].origins:
            self.waiting[request].origins.append(origin)

    def _serve_waiting(self) -> None:
        """Serve, in arrival order, the long-polling requests that can now be answered or have timed out."""
        if self.role is not LEADER or self.successor:
            return
        ahead = self._uncommitted_claims()
        for (client, msg_id), waiting in list(self.waiting.items()):
            timed_out = self.now_ns >= waiting.until_ns
            # A client that has moved on gets an error now. Once its session has expired, nothing would show that.
            if not (
                timed_out or self._is_duplicate(client, msg_id) or self.machine.can_serve(waiting.body, ahead)
            ):
                continue
            body = {**waiting.body, "wait_ms": 0} if timed_out else waiting.body
            del self.waiting[client, msg_id]
            for origin in waiting.origins:
                super()._serve(client, msg_id, body, origin)
            if (client, msg_id) in self.pending:
                ahead.append(body.get("name"))

    def _uncommitted_claims(self) -> list[str | None]:
        """Return the lock or task name of each uncommitted claim in the log (None for "next ready task")."""
        uncommitted = (entry.body for entry in self.log.slice(self.commit + 1))
        return [body.get("name") for body in uncommitted if body is not None and body["type"] == "claim"]

    def _apply(self, client: str, msg_id: int, body: dict[str, Any]) -> None:
        super()._apply(client, msg_id, body)
        waiting = self.waiting.pop((client, msg_id), None)
        if waiting is not None:  # an earlier leader had appended a copy
            for origin in waiting.origins:
                self._answer(client, msg_id, self.sessions.reply(client, msg_id), origin)

    def _commit_to(self, index: int) -> None:
        super()._commit_to(index)
        if self.waiting:
            self._serve_waiting()

    def _tick(self) -> None:
        super()._tick()
        if self.waiting:
            self._serve_waiting()

    def _fail_clients(self) -> None:
        super()._fail_clients()
        self._fail_waiting()

    def _fail_waiting(self) -> None:
        """Reject the long-polling requests that have not reached the Raft log."""
        waiting, self.waiting = self.waiting, {}
        for (client, msg_id), request in waiting.items():
            for origin in request.origins:
                self._decline(client, msg_id, f"{self.id} leads no more", origin)
