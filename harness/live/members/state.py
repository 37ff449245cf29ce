"""The per-node state that the harness keeps across restarts."""

from __future__ import annotations

import asyncio

from harness.live.members.clock_readings import Reading
from harness.live.members.liars import ByzantineControl
from harness.live.members.machine_faults import Machine
from harness.live.members.member import Member


class MemberState:
    def __init__(self, member: Member) -> None:
        self.member = member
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
        """whether the harness is killing the member, so that its end is not reported as a crash"""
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
        self.exited: asyncio.Event = asyncio.Event()
        self.clock = (0, 0)
        self.set_reading: Reading | None = None
        self.last_state = (0, 0)
        self.machine: Machine
        self.byzantine: ByzantineControl

    def gone(self) -> None:
        """Mark the process as exited and drop the messages queued for it."""
        self.ready = self.initialised = False
        self.early.clear()
