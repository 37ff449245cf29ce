"""Disk faults for a stopped node whose data folder is on this machine."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from typing import Any, TypeVar

from harness.live.members.runner import Runner
from harness.live.remote.local import LocalRemote
from harness.live.remote.port import Remote
from harness.planning.random_streams import Stream
from nodes.power import lose_power

T = TypeVar("T")


class LocalRunner(Runner):
    """What the runners of processes and containers share: the node's data folder is on this machine."""

    has_local_data = True

    async def lose_power(self, draws: Stream, *, may_tear: bool = True) -> int:
        del may_tear  # only for third-party nodes
        return await asyncio.to_thread(lose_power, self.folder / "data", draws)

    async def on_data(self, act: Callable[..., T], *arguments: Any) -> T:
        return await asyncio.to_thread(self._on_disk, act, *arguments)

    def _on_disk(self, act: Callable[..., T], *arguments: Any) -> T:
        with self._shell() as remote:
            return act(remote, str(self.folder / "data"), *arguments)

    def _shell(self) -> AbstractContextManager[Remote]:
        """Return a shell that may change the node's data."""
        return closing(LocalRemote(self.name))
