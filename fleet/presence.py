"""Announces a running agent to a hybrid fleet, so that ``fleet status`` lists it even while it is idle."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress

from fleet.client import LEASE_S, Fleet
from fleet.errors import Refused, Unknown
from fleet.unattended import connect

PATIENCE_S = 0.5


class Presence:
    """A background thread that announces the agent ``name`` until ``close``, or until the fleet proves not hybrid.

    The fleet need not exist yet. ``report`` gets a line whenever this machine is cut off or reconnected.
    """

    def __init__(
        self, name: str, report: Callable[[str], None] | None = None, ttl_s: float = LEASE_S
    ) -> None:
        self.name = name
        self._report = report
        self._ttl_s = ttl_s
        self._is_listed = self._is_cut_off = False
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._run, name="presence", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Remove the agent from the list. If the node does not respond at once, the entry expires instead."""
        self._closed.set()
        if self._is_listed:
            self._thread.join(2 * PATIENCE_S)

    def _run(self) -> None:
        while not self._closed.is_set():
            with suppress(Refused, Unknown, OSError), connect(PATIENCE_S) as fleet:
                self._is_listed = True  # others may see the entry before the response arrives here
                self._is_listed = fleet.present(self.name, ttl_s=self._ttl_s)
                if not self._is_listed:
                    return
                self._check_contact(fleet)
            self._closed.wait(self._ttl_s / 3)
        with suppress(Refused, Unknown, OSError), connect(0) as fleet:
            fleet.present(self.name, ttl_s=0)

    def _check_contact(self, fleet: Fleet) -> None:
        if self._report and (topology := fleet.topology()) and topology["cut_off"] != self._is_cut_off:
            self._is_cut_off = topology["cut_off"]
            self._report(f"waiting: {topology['why']}" if self._is_cut_off else "reconnected to the voters")
