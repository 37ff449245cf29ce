"""The interface of a replicated state machine: Raft applies the entries of its log to one."""

from __future__ import annotations

from typing import Any

from nodes.tables import Table

Body = dict[str, Any]


class Machine:
    """The base class of replicated state machines. Requests and replies are Maelstrom message bodies.

    All state lives in ``tables`` (dictionaries) and ``figures`` (scalars). ``digest`` is a checksum of everything
    applied. ``apply`` and ``pass_time`` must be deterministic, and must not raise for a request that passed
    validation by ``refuse``.
    """

    __slots__ = ("digest", "tables")
    digest: int
    tables: tuple[Table[Any, Any], ...]

    @property
    def figures(self) -> tuple[int | None, ...]:
        raise NotImplementedError

    @figures.setter
    def figures(self, figures: tuple[int | None, ...]) -> None:
        raise NotImplementedError

    @property
    def counts(self) -> dict[str, int]:
        """State-machine-specific metrics for monitoring."""
        return {}

    @property
    def due(self) -> int | None:
        """The cluster time in ms of the next time-driven change, such as a lease expiry; None if there is none."""
        return None

    def refuse(self, body: Body) -> Body | None:
        """Return an error reply for an invalid request, else None."""
        raise NotImplementedError

    def is_read(self, body: Body) -> bool:
        """Return whether the request changes nothing, so that it need not go through the log."""
        raise NotImplementedError

    def read(self, body: Body) -> Body:
        raise NotImplementedError

    def apply(self, body: Body) -> Body:
        raise NotImplementedError

    def pass_time(self, now_ms: int) -> None:
        """Advance the time to a log entry's timestamp, before that entry is applied. Time never goes backwards."""

    def loaded(self, now_ms: int) -> None:
        """Finish loading a snapshot taken at ``now_ms``, after ``figures`` and ``tables`` have been restored."""
