"""Checks that a request waits in the mempool until it is decided, is proposed in its turn, and gets a response."""

from __future__ import annotations

from collections.abc import Container

from nodes import kernel
from nodes.bft.invariants.authenticity import Signatures
from nodes.bft.invariants.observed import Observed, is_board, is_well_formed
from nodes.bft.messages import (
    Command,
    Proposal,
    size_of,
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
        self.queued: dict[tuple[str, int], tuple[Command, int]] = {}
        """the mempool after the last step, with each request's size"""
        self._owed: set[tuple[str, int]] = set()
        self._answered: set[tuple[str, int]] = set()
        """the requests that await a response, and the undecided ones that got one in this step"""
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
        self._owed.add((event.client, event.msg_id))
        command = Command(event.client, event.msg_id, body, signature)
        if not command.refused and self._signatures.is_request(command):
            self.arrived.append(command)

    def reply(self, effect: Reply) -> None:
        identity = effect.client, effect.msg_id
        self._owed.discard(identity)
        if self.arrived and effect.body.get("code") != kernel.TIMEOUT:
            self._answered.add(identity)

    def decide(self, requests: int) -> None:
        now_ns, is_full = self._seen.now_ns, requests >= self._core.config.batch_max
        if is_full and self._full_ns is not None:
            paces_ns = *self._paces_ns, now_ns - self._full_ns
            self._paces_ns = min(paces_ns), max(paces_ns)
        self._full_ns = now_ns if is_full else None
        self._backlogs = (*self._backlogs[-1:], self.queued) if is_full else ()

    def _knows_pace(self) -> bool:
        """Return whether the oldest request has waited through two full batches. Older times may be outdated."""
        return len(self._backlogs) == 2 and self._core.pool.oldest() in self._backlogs[0]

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
        if has_moved:
            if any(map(self._is_decided, core.pool)):
                departs("the node kept a decided request in its mempool")
            size = sum(size for _, size in self.queued.values())
            if core.pool.bytes != size:
                departs(f"the node counted {core.pool.bytes} bytes in a mempool of {size}")
        if len(core.pool) > core.config.pool_max:
            departs("the node's mempool exceeded `pool_max`")
        has_room = (
            len(before) + len(self.arrived) <= core.config.pool_max and core.pool.bytes < POOL_BYTES // 2
        )
        gone = [before[key][0] for key in sorted(before.keys() - self.queued.keys())]
        for command in gone + self.arrived if has_room else gone:
            identity = command.client, command.msg_id
            if (
                identity not in self.queued
                and identity not in self._answered
                and (not self._may_drop(command))
            ):
                departs(f"the node dropped the undecided request {command.identity}")
        if not self.queued.keys() >= self._owed:
            departs("the node neither responded to a request nor kept it queued")
        self.arrived.clear()
        self._answered.clear()

    def _admitted(self, command: Command) -> tuple[Command, int]:
        assert command in self.arrived[:1] or (
            not command.refused and self._signatures.is_request(command)
        ), f"the node queued the forged request {command.identity}"
        if not is_well_formed(self._core, command) or self._is_decided(command):
            departs(f"the node queued the decided or malformed request {command.identity}")
        return command, size_of(command)

    def _is_decided(self, command: Command) -> bool:
        session = self._core.ledger.sessions.get(command.client)
        return session is not None and session.last >= command.msg_id

    def _may_drop(self, command: Command) -> bool:
        core = self._core
        return (
            self._is_decided(command)
            or not is_well_formed(core, command)
            or (is_board(core) and core._objection(command) is not None)  # noqa: SLF001
        )

    def propose(self, m: Proposal) -> None:
        """A new value serves the client that has waited longest, and rejects requests only to honor ``wait_ms``."""
        config, pool = self._core.config, list(self._core.pool)
        if m.time is not None:  # the board has another policy
            return
        if not pool:
            if len(self._core.speakers) <= self._seen.f:
                departs("the node proposed although there was nothing to decide")
            return
        if not any(c.client == pool[0].client and (not c.refused) for c in m.batch):
            departs(f"the node's proposal passed over its oldest request, {pool[0].identity}")
        oldest = {command.client: command.msg_id for command in reversed(pool)}
        for command in m.batch:
            if command.msg_id > oldest.pop(command.client, command.msg_id):
                departs(
                    f"the node proposed {command.identity}, which cancels a request of that client that came before"
                )
        batches, wait_ns = (len(pool) - 1) // config.batch_max, config.wait_ms * MS
        fastest_ns, slowest_ns = self._paces_ns or (0, 0)
        if any(command.refused for command in m.batch):
            if MARGIN * (batches + 1) * slowest_ns <= wait_ns:
                departs("the node rejected a request without overload")
        elif len(m.batch) == config.batch_max and self._core.pool.bytes < min(
            LARGE_BYTES, config.batch_bytes // 2
        ):
            # A rejection would also cancel the client's other requests.
            is_spared = pool[-1] in m.batch or any(c.client == pool[-1].client for c in pool[:-1])
            if not is_spared and self._knows_pace() and (batches * fastest_ns > MARGIN * wait_ns):
                departs(
                    f"the node did not reject request {pool[-1].identity}, which would wait far longer than `wait_ms`"
                )
