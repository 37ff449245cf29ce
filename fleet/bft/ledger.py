"""Executes the decided requests of a chain on the board, at the time of their block.

Reads are decided too. Their replies stay out of the replicated state, which therefore does not grow with them.

Each agent's request names the time at which it ``expires``, at most ``LIFETIME_MS`` ahead. So a session can be
forgotten after that long, although a Byzantine validator may keep its signed requests for ever.

The state keeps only the latest sessions of *strangers*, whose keys are unknown or revoked. Each validator remembers
the evicted ones by itself, and votes against a replay, which would succeed if the key has been issued since. It
does not know the sessions that were evicted at heights which it skipped by downloading a snapshot.
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from fleet.bft import importing
from fleet.bft.clock import Clock
from fleet.bft.config import BoardConfig
from fleet.board import Board
from fleet.changes import IMPORTED
from fleet.identities import denial
from fleet.requests import OUTDATED, DeniedError, as_consistent, without
from nodes import kernel
from nodes.bft.ledger import FORMAT, Ledger
from nodes.bft.messages import NUMBER_MAX, Batch, BftRecord, Certificate, Checkpoint, Command, Stamp, size_of
from nodes.bft.pool import SMALL_BYTES
from nodes.bft.sessions import FORGOTTEN, LONG_AGO
from nodes.machine import Body

LIFETIME_MS = 3_600_000
STRANGERS_MAX = 1024
"""how many sessions of strangers the state keeps"""
EVICTED_MAX = 16_384
"""while a validator remembers this many evicted sessions, it accepts no request of a stranger"""
UNKNOWN_KEY = kernel.error(kernel.TIMEOUT, "this key is unknown to this validator")
"""Not definite: the key may have been issued in a block that this validator has yet to see."""
EXPIRED = kernel.error(
    kernel.TIMEOUT,
    "the request has expired, or the clocks of the client and the validators differ by minutes",
)
"""Not definite: a copy may have been executed in time."""
ENCLOSED_READS = ("task", "tasks", "locks")
ENCLOSED_ONLY = frozenset({"paged", "brief", "results_after", "after_token"})
"""the fields of reads that are invalid in a block: see ``BoardLedger._enclosed_read``"""


class BoardLedger(Ledger):
    """A chain whose state is a board. ``operator`` is the operator's public key."""

    config: BoardConfig
    machine: Board

    def __init__(self, config: BoardConfig, members: tuple[str, ...], operator: str) -> None:
        super().__init__(config)
        self.format, self.clock, self.machine = FORMAT, Clock(), Board()
        self.machine.start_identities(operator)
        self._expiry: dict[str, int] = {}
        """client -> the Unix time at which its session ends; in that order, unless the clocks were set back"""
        self._strangers: dict[str, None] = {}
        """the sessions that only a key without rights has used, the oldest first"""
        self._evicted: dict[str, tuple[int, int]] = {}
        """client -> its last request in an evicted session, and the Unix time by which that has expired"""
        self._constant: dict[str, Any] = {
            "members": {name: {"state": "voter"} for name in members},
            OUTDATED: [],
        }
        """type of a request that the board does not know -> the ``members`` of its reply"""

    def refuse(self, body: Body) -> Body | None:
        kind = body.get("type")
        if kind == IMPORTED:
            return importing.refuse(for_board(body))
        is_constant = isinstance(kind, str) and kind in self._constant
        if not is_constant and (fields := ENCLOSED_ONLY.intersection(body)):
            return kernel.error(kernel.MALFORMED_REQUEST, f"unknown field `{min(fields)}`")
        return None if is_constant else self.machine.refuse(for_board(body))

    def is_valid(self, batch: Batch, state: str, size_max: int, time: Stamp = None) -> bool:
        return super().is_valid(batch, state, size_max, time) and not any(map(self.objection, batch))

    def may_be_decided(self, batch: Batch, state: str, size_max: int, time: Stamp = None) -> bool:
        """No block rejects a request for overload: a Byzantine proposer could fill each with requests of its own."""
        fair = all(not c.refused and (c.body["by"] in self.machine.identities or is_small(c)) for c in batch)
        return fair and super().may_be_decided(batch, state, size_max, time)

    def objection(self, command: Command) -> Body | None:
        """Return the error for an undecided request that no new block may have; None for any other."""
        body, identities = command.body, self.machine.identities
        if command.client in self._evicted and command.msg_id <= self._evicted[command.client][0]:
            return LONG_AGO
        if self.agent(body) or (is_small(command) and len(self._evicted) < EVICTED_MAX):
            return None
        if body["by"] not in identities:
            return UNKNOWN_KEY
        return DeniedError(denial(identities, body["by"], body["type"])).reply  # a revocation is final

    def has_expired(self, body: Body, clock_ms: int) -> bool:
        """Return whether a request has expired by both the last block and the clock, which may have gone back."""
        return bool(body.get("expires", NUMBER_MAX) < min(self.clock.wall, clock_ms))

    def agent(self, body: Body) -> str:
        """Return the name of a request's signer; "" for a stranger, whose key is unknown or revoked."""
        key = self.machine.identities.get(body["by"])
        return "" if key is None or key.revoked else key.name

    def _is_time(self, time: Stamp) -> bool:
        return time is not None and 0 <= time[0] <= time[1] <= NUMBER_MAX

    def is_due(self, clock_ms: int) -> bool:
        """Return whether a block with this time would end a lease or backoff, or let one run on."""
        due, was_set_back = self.machine.due, clock_ms + self.config.slack_ms < self.clock.wall
        return due is not None and (was_set_back or due <= self.clock.passed(clock_ms, self.config))

    def _begin(self, decided: Certificate) -> None:
        assert decided.time is not None
        clock = self.clock
        clock.advance(decided.time, self.config)
        self.machine.pass_time(clock.passed(clock.wall, self.config))
        self.machine.claims.now = clock.now
        while self._expiry and self._expiry[client := next(iter(self._expiry))] < clock.wall:
            del self._expiry[client], self.sessions[client]
        while self._evicted and self._evicted[client := next(iter(self._evicted))][1] < clock.wall:
            del self._evicted[client]
        while len(self._strangers) > STRANGERS_MAX:
            client = next(iter(self._strangers))
            del self._strangers[client]
            earlier, _ = self._evicted.pop(client, (0, 0))
            self._evicted[client] = max(earlier, self.sessions.pop(client).last), clock.wall + LIFETIME_MS

    def _match_snapshot(self) -> None:
        self.machine.graph.reindex()  # replies show the order of dependents, which a snapshot does not keep

    def summary(self) -> tuple[BftRecord, ...]:
        _, *decisions = super().summary()
        return replace(self.certified[-1], evicted=dict(self._evicted) or None), *decisions

    def load(self, checkpoint: Checkpoint) -> None:
        super().load(checkpoint)
        self._evicted |= checkpoint.evicted or {}

    def _execute(self, command: Command) -> Body:
        client, body, wall = command.client, for_board(command.body), self.clock.wall
        kind, expires = body["type"], command.body.get("expires")
        self._strangers.pop(client, None)
        if self._expiry.pop(client, None) is None and not self.agent(body):
            self._strangers[client] = None
        elif expires is not None:  # only the operator may leave it out
            self._expiry[client] = wall + LIFETIME_MS
        if expires is not None and not wall <= expires <= wall + LIFETIME_MS:
            reply = stored = EXPIRED
        elif kind in self._constant:
            reply = self._enclosed_read(body) or {"type": f"{kind}_ok", "members": self._constant[kind]}
            stored = FORGOTTEN
        elif kind == IMPORTED:
            reply = stored = importing.apply(self.machine, body)
        elif self.machine.is_read(body) and "denied" not in (reply := self.machine.read(body)):
            stored = FORGOTTEN
        else:
            reply = stored = self.machine.apply(body)
        self.sessions.note(client, command.msg_id, stored)
        if reply is not stored:
            self.sessions.remember(client, command.msg_id, reply)
        self._add_to_digest(command, stored)
        return reply

    def _enclosed_read(self, body: Body) -> Body | None:
        """Return the reply to the ``read`` in a request of type ``outdated``; None if it is unknown or forbidden.

        Clients send paged reads this way, because the rules for a valid block are fixed, and reject those fields.
        """
        read = body.get("read")
        if body["type"] != OUTDATED or not isinstance(read, dict) or read.get("type") not in ENCLOSED_READS:
            return None
        read = {**read, "by": body["by"]}
        if not self.agent(read) or self.machine.refuse(read):
            return None
        return self.machine.read(read)

    def _dump(self) -> Any:
        board = self.machine
        board.digest = 0  # the board's own checksum covers error texts
        tables = [list(table.items()) for table in board.tables]
        return board.figures, tables, self.clock, self._expiry, self._strangers

    def _load(self, dumped: Any) -> None:
        figures, tables, clock, self._expiry, self._strangers = dumped
        self.clock, self.machine = msgspec.convert(clock, Clock), Board()
        self.machine.figures = tuple(figures)
        for table, items in zip(self.machine.tables, tables, strict=True):
            table.put(items)
        self.machine.loaded(self.clock.now)


def is_small(command: Command) -> bool:
    """Return whether a request may get into a block although anybody can have made its key."""
    return size_of(command) <= SMALL_BYTES


def for_board(body: Body) -> Body:
    """Return a request as the board expects it."""
    body = without(without(body, "signature"), "expires")
    return as_consistent(body) or body
