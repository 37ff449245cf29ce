"""A real node: a runner, a channel, and what the cluster remembers about it across restarts."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from harness.live.members.channel import Channel
from harness.live.members.listener import Listener
from harness.live.members.runner import Runner

if TYPE_CHECKING:
    from harness.live.members.clock_readings import Reading
    from harness.live.members.liars import ByzantineControl
    from harness.live.members.machine_faults import Machine


def node_folder(run: Path, name: str) -> Path:
    """Create the directory of a node in a run's directory, and return its absolute path."""
    folder = run.absolute() / "nodes" / name
    folder.mkdir(parents=True, exist_ok=True)
    return folder


class Member:
    """One node of a real cluster. ``runner`` says where it runs, and ``channel`` how it is spoken to."""

    machine: Machine
    byzantine: ByzantineControl
    """both are set by the cluster"""

    def __init__(self, runner: Runner, channel: Channel) -> None:
        self.runner = runner
        self.channel = channel
        self.name = runner.name
        self.folder = runner.folder
        self.incarnation = 0
        self.ready = False
        """whether the member takes messages, because it is starting or runs"""
        self.initialised = False
        """whether the member has answered ``init``"""
        self.early: list[bytes] = []
        """messages to the member that came before it had answered ``init``"""
        self.end = ""
        """how the previous incarnation ended, with the last line of its log; empty if the harness ended it"""
        self.changing = asyncio.Lock()
        """held by kill, start, pause and resume, so that overlapping faults do them one at a time"""
        self.killing = False
        """whether the harness is ending the member, so that its exit is not reported as a crash"""
        self.repair: dict[str, str] = {}
        """if the harness is ending the member only to restart it: what the trace says about that"""
        self.must_recover = False
        """whether this incarnation has had a disk error, and the system promises that it needs no restart"""
        self.losing_power = False
        """whether the member ends by a power loss, which discards all data that are not synced"""
        self.lost_bytes = 0
        self.holds = 0
        """the number of pauses in force: the node continues when all are undone, or when it is started again"""
        self.stalled = 0
        self.spoke_ns = 0
        """when the member last sent a message, by CLOCK_MONOTONIC"""
        self.unanswered = 0
        """how many messages the member was given since it last sent one"""
        self.garbage = 0
        self.first_garbage: asyncio.Future[bytes] | None = None
        self.exited = asyncio.Event()
        self.clock = (0, 0)
        self.wall_ppm = 0
        """the drift of a third-party node's wall clock alone, in addition to that in ``clock``"""
        self.set_reading: Reading | None = None
        self.last_state = (0, 0)

    def attach(self, listener: Listener) -> None:
        """Join the runner and the channel, and have both report to the cluster."""
        self.runner.listener = listener._replace(exited=partial(self._exited, listener))
        self.channel.listener = listener
        self.channel.runner = self.runner

    @property
    def up(self) -> bool:
        return self.runner.up

    async def spawn(self) -> None:
        """Start a new incarnation and connect to it. It may have exited by the time this returns.

        Raises StartError, and then the node is down.
        """
        self.incarnation += 1
        self.killing = False
        self.repair = {}
        self.must_recover = False
        self.holds = 0
        self.initialised = False
        self.end = ""
        self.exited = asyncio.Event()
        self.first_garbage = asyncio.get_running_loop().create_future()
        self.machine.starting()
        await self.channel.prepare(self.incarnation)
        await self.runner.start(self.incarnation)
        try:
            if self.up:
                await self.channel.open()
        except Exception:
            await self.kill()
            raise
        self.ready = self.up

    async def kill(self) -> None:
        """Kill the node if it is up, and wait for its exit, which does not count as a crash."""
        if self.up:
            self.killing = True
            await self.runner.kill()

    async def close(self) -> None:
        """Kill the node for good, and release its resources. A step that fails does not prevent the others."""
        self.killing = True
        for step in (self.machine.close, self.kill, self.channel.close, self.runner.close):
            with suppress(Exception):
                await step()

    def gone(self) -> None:
        """Take no more messages, and drop those that are queued."""
        self.ready = False
        self.initialised = False
        self.early.clear()

    def _exited(self, cluster: Listener, name: str) -> None:
        """The last replies must reach their clients before the cluster fails the requests that are left."""
        self.channel.exited()
        self.gone()
        self.holds = 0
        self.exited.set()
        self.machine.exited()
        cluster.exited(name)
