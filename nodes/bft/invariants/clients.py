"""Checks that a request waits in the mempool until it is decided, and is rejected under overload only."""

from __future__ import annotations

from collections.abc import Container

from nodes import kernel
from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.observed import Observed, is_board, is_well_formed
from nodes.bft.messages import (
    Command,
    Proposal,
)
from nodes.bft.pool import POOL_BYTES
from nodes.bft.rules import MS
from nodes.bft.transfers import LARGE_BYTES
from nodes.design_choices import departs
from nodes.kernel import (
    Reply,
    Request,
)

MARGIN = 2
"""the factor by which a proposer's estimate of a request's wait may be off"""


class Clients:
    """The duties of one process towards clients."""

    def __init__(self, seen: Observed, signatures: Signatures) -> None:
        self._seen, self._core, self._signatures = seen, seen.core, signatures
        self.arrived: list[Command] = []
        """the authentic requests of this step, from clients and from peers"""
        self.queued: dict[tuple[str, int], Command] = {}
        """the mempool after the last step"""
        self._answered: set[tuple[str, int]] = set()
        """the undecided requests that got a response in this step"""
        self._full_ns: int | None = None
        """when it decided the latest batch, if that was full"""
        self._paces_ns: tuple[int, ...] = ()
        """the shortest and the longest time from one full batch to the next"""
        self._backlogs: tuple[Container[tuple[str, int]], ...] = ()
        """the mempool before each of the last two decisions, as far back as their batches were full"""

    def request(self, event: Request) -> None:
        body = dict(event.body)
        signature = body.pop("signature", None)
        if body.get("wait_ms") or not isinstance(signature, str):  # the board holds waiting requests back
            return
        command = Command(event.client, event.msg_id, body, signature)
        if not command.refused and self._signatures.is_request(command):
            self.arrived.append(command)

    def reply(self, effect: Reply) -> None:
        if self.arrived and effect.body.get("code") != kernel.TIMEOUT:
            self._answered.add((effect.client, effect.msg_id))

    def decide(self, requests: int, now_ns: int) -> None:
        is_full = requests >= self._core.config.batch_max
        if is_full and self._full_ns is not None:
            paces_ns = *self._paces_ns, now_ns - self._full_ns
            self._paces_ns = min(paces_ns), max(paces_ns)
        self._full_ns = now_ns if is_full else None
        self._backlogs = (*self._backlogs[-1:], self.queued) if is_full else ()

    def settle(self) -> None:
        """Check a step that brought requests, or changed the height or the mempool."""
        core, before = self._core, self.queued
        has_moved = core.height != self._seen.height
        if (
            has_moved
            or len(before) != len(core.pool)
            or any((c.client, c.msg_id) not in before for c in self.arrived)
        ):
            self.queued = {
                (key := (c.client, c.msg_id)): before.get(key) or self._admitted(c) for c in core.pool
            }
        has_room = (
            len(before) + len(self.arrived) <= core.config.pool_max and core.pool.bytes < POOL_BYTES // 2
        )
        gone = [before[key] for key in sorted(before.keys() - self.queued.keys())]
        for command in gone + self.arrived if has_room else gone:
            identity = command.client, command.msg_id
            if (
                identity not in self.queued
                and identity not in self._answered
                and (not self._may_drop(command))
            ):
                departs(f"the node dropped the undecided request {command.identity}")
        self.arrived.clear()
        self._answered.clear()

    def _admitted(self, command: Command) -> Command:
        assert command in self.arrived[:1] or (
            not command.refused and self._signatures.is_request(command)
        ), f"the node queued the forged request {command.identity}"
        return command

    def _may_drop(self, command: Command) -> bool:
        core = self._core
        session = core.ledger.sessions.get(command.client)
        return (
            (session is not None and session.last >= command.msg_id)
            or not is_well_formed(core, command)
            or (is_board(core) and core._objection(command) is not None)  # noqa: SLF001
        )

    def propose(self, m: Proposal) -> None:
        """A new value needs a reason, and rejects requests only to honor ``wait_ms``."""
        core, config, pool = self._core, self._core.config, list(self._core.pool)
        if m.time is not None:  # the board has another policy
            return
        if not pool:
            if len(core.speakers) <= self._seen.f:
                departs("the node proposed although there was nothing to decide")
            return
        batches, wait_ns = (len(pool) - 1) // config.batch_max, config.wait_ms * MS
        fastest_ns, slowest_ns = self._paces_ns or (0, 0)
        if any(command.refused for command in m.batch):
            if MARGIN * (batches + 1) * slowest_ns <= wait_ns:
                departs("the node rejected a request without overload")
        elif len(m.batch) == config.batch_max and core.pool.bytes < min(LARGE_BYTES, config.batch_bytes // 2):
            # A rejection would also cancel the client's other requests.
            is_spared = pool[-1] in m.batch or any(c.client == pool[-1].client for c in pool[:-1])
            # Unless the oldest request has waited through two full batches, the times may be outdated.
            knows_pace = len(self._backlogs) == 2 and core.pool.oldest() in self._backlogs[0]
            if not is_spared and knows_pace and batches * fastest_ns > MARGIN * wait_ns:
                departs(f"the node did not reject {pool[-1].identity}, which would wait far beyond `wait_ms`")
