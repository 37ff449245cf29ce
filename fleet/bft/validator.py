"""Tendermint for the board: blocks have a time, requests may wait, and proofs of equivocation are kept.

An idle chain decides an empty block whenever a lease or backoff ends.

Each validator keeps a waiting request out of its mempool until the request can succeed or its wait is over. A
Byzantine proposer can end the wait early, which clients handle like any timeout. ``turn`` changes nothing and tells
nothing, so it is answered without consensus.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from fleet.bft import clock
from fleet.bft.config import BoardConfig
from fleet.bft.ledger import EXPIRED, BoardLedger, for_board, is_small
from nodes import kernel
from nodes.bft.core import RESTING, SILENT_TICKS, Tendermint
from nodes.bft.messages import Batch, BftRecord, Command, Stamp, size_of
from nodes.bft.pool import FULL, POOL_MAX
from nodes.bft.rules import MS
from nodes.kernel import Effect, Record, Reply, Request, SetTimer

EVIDENCE = "evidence"
WAKE = "wake"
"""the timer for the end of a lease or of a wait"""
SHARE_MAX = 256
"""how many requests of one agent may be queued, and how many may wait. All keys without rights have one share"""
SHARE_BYTES = 16 << 20
"""once an agent's queued requests have this size, it may add only small ones"""
TURN_MS = 250
"""how long a client that got its turn has to acquire, before the next one gets a turn too"""
BEHIND_MAX = 100
"""a validator is unavailable while f+1 peers are more than this many heights ahead"""


class Conflict(Record, frozen=True, tag="conflict"):
    """A log record of two signed statements that prove their author Byzantine, as in the trace event ``conflict``."""

    proof: dict[str, Any]


class Waiting(NamedTuple):
    request: Request
    until_ns: int


class Validator(Tendermint):
    """A correct validator of a board. Its ``Member`` sets ``operator`` before the start."""

    config: BoardConfig
    ledger: BoardLedger
    operator = ""

    def __init__(self, node_id: str, node_ids: tuple[str, ...], config: BoardConfig) -> None:
        super().__init__(node_id, node_ids, config)
        self.proofs_of_lies: dict[str, Conflict] = {}
        """the first proof against each validator"""
        self._waiting: dict[tuple[str, int], Waiting] = {}
        self._served_ns = 0
        """when this validator last decided, or had nothing to decide"""

    def _new_ledger(self) -> BoardLedger:
        return BoardLedger(self.config, self.members, self.operator)

    @property
    def unavailable(self) -> str:
        """Why this validator cannot serve; "" if it can."""
        heard = sum(not self._is_silent(member) for member in self.members)
        if heard < self._quorum():
            return f"{self.id} hears {heard} of the {self._quorum()} validators of a quorum"
        heights = sorted(self.reached.values(), reverse=True)
        if len(heights) > self.liars_max and (behind := heights[self.liars_max] - self.height) > BEHIND_MAX:
            return f"{self.id} is {behind} blocks behind"
        stalled_ms = (self._now.monotonic_ns - self._served_ns) // MS
        if stalled_ms > SILENT_TICKS * self.config.status_ms + self._transfer_ms():
            return f"{self.id} has decided nothing for {stalled_ms // 1000} s; check the validators' disks and clocks"
        return ""

    def _take(self, event: kernel.Event) -> bool:
        if type(event) is kernel.Timer and event.name in (WAKE, "status"):
            if not self._has_work():
                self._served_ns = self._now.monotonic_ns
            self._wake()
        return super()._take(event)

    def _go_on(self, replies: list[Reply]) -> None:
        self._served_ns = self._now.monotonic_ns
        super()._go_on(replies + self.pool.dismiss(self._lasting_objection))
        self._wake()

    def _objection(self, command: Command) -> dict[str, Any] | None:
        return self._lasting_objection(command) or (None if self._has_room(command) else FULL)

    def _lasting_objection(self, command: Command) -> dict[str, Any] | None:
        """Return the error for a request that must neither enter the mempool nor stay in it after a block.

        A proposal with a large request of a revoked key would get no votes. With expired requests, a Byzantine
        validator could fill an agent's share. Peers accept neither kind, so an idle board would never decide them.
        """
        if self.ledger.has_expired(command.body, self._clock_ms):
            return EXPIRED
        return self.ledger.objection(command)

    def _has_room(self, command: Command) -> bool:
        """Return whether the sender of a request may have it in the mempool, beside its others."""
        if self.pool.bytes >= SHARE_BYTES and not is_small(command):
            own = (other for other in self.pool if other.body["by"] == command.body["by"])
            if self.pool.bytes_of(own) >= SHARE_BYTES:
                return False
        return self._is_in_share(command.body, [other.body for other in self.pool])

    def _is_in_share(self, body: dict[str, Any], others: list[dict[str, Any]]) -> bool:
        if len(others) < SHARE_MAX or body["by"] == self.operator:
            return True
        return [*map(self.ledger.agent, others)].count(self.ledger.agent(body)) < SHARE_MAX

    def _next_batch(self) -> Batch:
        """Reject nothing for overload. Instead take the newest requests at every other height.

        Otherwise each request would wait until its client has given up, and the board would serve nobody.
        """
        is_overloaded = len(self.pool) > self._waiting_max()
        newest = is_overloaded and self.ledger.height % 2 == 1
        batch = self.pool.next(self.config.batch_max, newest=newest, room=self._batch_bytes())
        # After the clocks were set back, an empty block must record that before a large one can be timely.
        is_set_back = self.ledger.clock.set_back_ms(self._stamp(batch), self.config) > 0
        return () if is_set_back and self._sending_ms(size_of(batch)) else batch

    # --- block time -----------------------------------------------------------------------------------------

    @property
    def _clock_ms(self) -> int:
        return self._now.wall_ns // MS

    def _stamp(self, batch: Batch = ()) -> tuple[int, int]:
        return clock.stamp(self._clock_ms, self.round, self.config, self._sending_ms(size_of(batch)))

    def _is_timely(self, time: Stamp, size: int) -> bool:
        """Allow twice this validator's own estimate of the transfer, since the proposer has measured other links."""
        if time is None:
            return False
        transfer_ms = 0 if self.ledger.clock.set_back_ms(time, self.config) else 2 * self._sending_ms(size)
        return clock.is_timely(time, self._clock_ms, self.round, self.config, transfer_ms)

    def _sending_ms(self, size: int) -> int:
        return self.transfers.ticks(size, self.round) * self.config.status_ms

    def _has_work(self) -> bool:
        return super()._has_work() or self.ledger.is_due(self._clock_ms)

    # --- requests that wait ---------------------------------------------------------------------------------

    def _on_request(self, event: Request) -> None:
        body, identity = event.body, (event.client, event.msg_id)
        if body.get("type") == EVIDENCE:
            proofs = [conflict.proof for conflict in self.proofs_of_lies.values()]
            reply = {"height": self.ledger.height, "time": self.ledger.clock.wall, EVIDENCE: proofs}
            self._out.append(Reply(*identity, {"type": f"{EVIDENCE}_ok", **reply}))
        elif objection := self._objection_of_board(event):
            self._out.append(Reply(*identity, objection))
        elif body.get("wait_ms") and self._may_wait(body):
            self._waiting.setdefault(identity, Waiting(event, self._now.monotonic_ns + body["wait_ms"] * MS))
            self._wake()
        else:
            super()._on_request(event)

    def _objection_of_board(self, event: Request) -> dict[str, Any] | None:
        """Return the board's objection to an agent's new request, if it has one. That needs no consensus."""
        ledger, body = self.ledger, event.body
        if body.get("type") != "cancel" or ledger.sessions.has_seen(event.client, event.msg_id):
            return None
        return ledger.machine.objection(body) if ledger.agent(body) and not ledger.refuse(body) else None

    def _may_wait(self, body: dict[str, Any]) -> bool:
        others = [waiting.request.body for waiting in self._waiting.values()]
        has_room = len(others) < POOL_MAX and self.ledger.agent(body) and self._is_in_share(body, others)
        return bool(has_room) and self.ledger.machine.refuse(for_board(body)) is None

    def _wake(self) -> None:
        """Release the requests that need not wait any longer, and set the timer for the next reason to act."""
        gave_turn = self._release_waiting()
        delays_ns = [waiting.until_ns - self._now.monotonic_ns for waiting in self._waiting.values()]
        if gave_turn and self._waiting:
            delays_ns.append(TURN_MS * MS)  # its client may be dead
        ledger = self.ledger
        if (due := ledger.machine.due) is not None and not ledger.is_due(self._clock_ms):
            delays_ns.append((due - ledger.clock.passed(self._clock_ms, self.config)) * MS)
        # Each tick comes here too, so later times need no timer yet.
        if delays_ns and (delay_ns := min(delays_ns)) < RESTING * self.config.status_ms * MS:
            self._out.append(SetTimer(WAKE, delay_ns + MS, delay_ns + MS))

    def _release_waiting(self) -> bool:
        """Release the requests that can succeed or whose wait is over. Return whether a client got its turn."""
        ledger, now_ns = self.ledger, self._now.monotonic_ns
        gave_turn = False
        ahead: list[str | None] = []
        # Requests arrive in another order at each validator, and a client needs f+1 of them to choose it.
        for identity in sorted(
            self._waiting, key=lambda key: (self._waiting[key].request.body.get("expires", 0), key)
        ):
            request, until_ns = self._waiting[identity]
            body, is_over = for_board(request.body), ledger.sessions.has_seen(*identity)
            if not is_over and now_ns < until_ns:
                if not ledger.machine.can_serve(body, ahead):
                    continue
                ahead += [body.get("name")] * (body["type"] != "since")
            del self._waiting[identity]
            if body["type"] == "turn" and not is_over:
                self._out.append(Reply(*identity, {"type": "turn_ok"}))
                gave_turn = True
            else:
                super()._on_request(request)
        return gave_turn

    # --- proofs of equivocation -----------------------------------------------------------------------------

    def keep(self, proofs: Iterable[dict[str, Any]]) -> list[Effect]:
        """Store the first proof against each validator."""
        self._out = []
        for proof in proofs:
            if proof["by"] not in self.proofs_of_lies:
                conflict = self.proofs_of_lies[proof["by"]] = Conflict(proof)
                self._persist((conflict,))
        return self._out

    def _on_start(self, recovered: tuple[Any, ...]) -> None:
        self.proofs_of_lies = {record.proof["by"]: record for record in recovered if type(record) is Conflict}
        self._served_ns = self._now.monotonic_ns
        super()._on_start(recovered)

    def _compact(self, summary: tuple[BftRecord, ...]) -> None:
        conflicts: Any = self.proofs_of_lies.values()
        super()._compact((*summary, *conflicts))
