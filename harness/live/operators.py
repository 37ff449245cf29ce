"""What a system needs from whoever operates it, beyond starting its nodes."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any

from harness.live.members.member import Member

if TYPE_CHECKING:
    from harness.live.cluster import LiveCluster


class Operator:
    """Steps that a cluster takes at fixed moments of its life. By default each does nothing.

    A cluster may have several operators, and calls them in order. Protocols and ``--bin`` programs need none.
    """

    cluster: LiveCluster
    """set by the cluster"""

    async def prepare(self) -> None:
        """Act before the nodes start. Raises StartError."""

    async def set_up(self) -> None:
        """Act after the nodes have started, and before the run's clock does. Raises StartError."""

    def restart_delay_s(self, member: Member) -> float | None:
        """Return after how many seconds to restart a node that has just crashed; None to leave it down."""
        del member
        return None

    def is_job(self, member: Member) -> bool:
        """Return whether a node that has just exited may have done so because its work is done."""
        del member
        return False

    def admitting(self, node: str, members: Sequence[str]) -> AbstractContextManager[None]:
        """Return the context in which a node restarts to join ``members``."""
        del node, members
        return nullcontext()

    async def installing(self, node: str, version: str) -> None:
        """Act before a node is stopped in order to change its version."""

    async def starting(self, member: Member) -> None:
        """Act before each start of a node, while no other fault can change that node. Raises StartError."""

    def check_address(self, node: str, port: int) -> None:
        """Raise UsageError if a user's code must not be given the address of this port. Any thread may call this."""

    async def await_recovery(self) -> None:
        """Wait for the system to recover by itself, after the last fault is healed."""

    async def repair(self) -> None:
        """Then repair what it cannot."""

    async def close(self) -> None:
        """Act after all nodes have ended for good."""

    def figures(self) -> dict[str, Any]:
        """Return statistics for the run's record, after ``close``."""
        return {}
