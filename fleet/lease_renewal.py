"""Background renewal of the leases on locks and tasks that a process holds."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from fleet.client import LEASE_S, Claim, Fleet
from fleet.errors import PRECONDITION_FAILED, UNREACHABLE, Refused, Unknown


class LeaseRenewer:
    """A set of claims (leases on locks or tasks) that a background thread renews until ``close`` is called.

    ``get`` still returns a claim after its lease has expired, so that the task's result can be submitted; the fleet
    rejects that result and records it as late.
    """

    def __init__(self, fleet: Fleet, lease_s: float = LEASE_S) -> None:
        self._fleet = fleet
        self._lease_s = lease_s
        self._held: dict[tuple[str, bool], Claim] = {}
        """by name, and whether the claim is on a task"""
        self._lost: set[int] = set()
        self._endings: dict[int, Callable[[], object]] = {}
        """token -> the request that is sent in place of its renewals"""
        self._closed = threading.Event()
        threading.Thread(target=self._renew_loop, name="renewer", daemon=True).start()

    def keep(self, claim: Claim) -> None:
        self._held[_key(claim)] = claim

    def end_later(self, claim: Claim, send: Callable[[], object]) -> None:
        """Instead of renewing a claim, call ``send``, which ends it, until the fleet responds."""
        self._endings[claim.token] = send
        self._held.setdefault(_key(claim), claim)

    def is_ending(self, claim: Claim) -> bool:
        return claim.token in self._endings

    def get(self, name: str, *, task: bool = False) -> Claim | None:
        """Return the claim on the lock or, if there is none or with ``task``, on the task of this name."""
        return self._held.get((name, task)) or self._held.get((name, True))

    def drop(self, claim: Claim) -> None:
        """Stop renewing a claim, without releasing it."""
        if self._held.get(_key(claim)) == claim:
            del self._held[_key(claim)]

    @property
    def held(self) -> list[Claim]:
        """The claims that are not known to have expired."""
        return [claim for claim in list(self._held.values()) if claim.token not in self._lost]

    def close(self) -> None:
        """Stop the renewal thread, and end or release all claims."""
        self._closed.set()
        for claim in self.held:
            with suppress(Refused, Unknown):
                self._endings[claim.token]() if self.is_ending(claim) else self._fleet.release(claim)

    def _renew_loop(self) -> None:
        while not self._closed.wait(self._lease_s / 3):
            for claim in self.held:
                send = self._endings.get(claim.token)
                try:
                    if send:
                        send()
                        self._lost.add(claim.token)
                    else:
                        self._fleet.renew(claim, lease_s=self._lease_s)
                except Refused as e:
                    is_over = e.code == PRECONDITION_FAILED or "denied" in e.body  # as after a revocation
                    if is_over or (send and e.code != UNREACHABLE):
                        self._lost.add(claim.token)
                except Unknown:
                    pass  # retried in the next iteration


@contextmanager
def renewing(fleet: Fleet, claim: Claim, lease_s: float) -> Iterator[None]:
    """Renew a claim for the duration of the block. It is still held afterwards."""
    renewer = LeaseRenewer(fleet, lease_s)
    renewer.keep(claim)
    try:
        yield
    finally:
        renewer.drop(claim)
        renewer.close()


def _key(claim: Claim) -> tuple[str, bool]:
    return claim.name, claim.what is not None
