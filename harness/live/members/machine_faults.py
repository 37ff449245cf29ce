"""The faults that a node's machine can have: a bad disk, damaged data, too little processor time or memory."""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from harness.live.faults import disk
from harness.live.members.member import Member
from harness.live.members.throttle import FULL_PERCENT, Throttle
from nemeses.port import Damage, DamagedFile, DiskTrouble, NodeState
from nemeses.types.disk import FULL, FULL_COW, LOST
from workloads.port import CallTimeoutError

LATE_EXIT_S = 2.0
"""A node that ran out of memory just before its limit was lifted may take this long to be seen to exit."""
ERRNOS = {FULL: errno.ENOSPC, FULL_COW: errno.ENOSPC, "read-only": errno.EROFS, "failed-sync": errno.EIO}
"""how the disk fails -> the number of the error with which a node then ends"""


def after_disk_error(refuses: str) -> str:
    """Say why a node is restarted whose disk has failed in this way, and how to prevent that."""
    number = ERRNOS[refuses]
    error = f"{errno.errorcode[number]} ({os.strerror(number)})"
    return f"{error}; to test recovery without a restart, promise `recovers_from_disk_errors`"


class DiskReading(msgspec.Struct):
    """The body of ``splitbrain_disk_ok``: the active disk fault, and disk counters since the process started."""

    refuses: str = ""
    delay_us: int = 0
    refused: int = 0
    syncs: int = 0
    sync_ns: int = 0


Ask = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]
"""sends the node a request; raises CallTimeoutError"""


class Machine:
    """The disk, CPU and memory faults of one node. They stay active across restarts."""

    def __init__(self, member: Member, ask: Ask) -> None:
        self._member = member
        self._ask = ask
        self._trouble = DiskTrouble()
        self._reading = DiskReading()
        self._refused = 0
        """how many operations the disk refused to the node's earlier incarnations, as far as they reported them"""
        self._shown = ""
        """The disk error that the harness has last injected in this incarnation; empty if there was none. In that
        case a disk error that the node reports comes from the real disk."""
        self.outlived = False
        """Whether the previous incarnation ended by a disk fault that had already been healed. This happens if the
        node was paused during the fault, and met the error only when it went on. A memory limit can do the same."""
        self._has_copy = False
        self.has_served = False
        """whether a request to the node has succeeded since its data were last damaged"""
        self._damaged = 0
        self._lost = False
        """whether the fault that damaged the node's data took the whole disk"""
        self._headroom_kb: int | None = None
        self._starved_until = 0.0
        """until this monotonic time, an exit is put down to the memory limit that has just been lifted"""
        self._held = 0
        """the number of the incarnation that is stopped to limit its processor time"""
        self._throttle = Throttle(self._hold, self._release)
        self.waited = 0
        """messages that came while the node was stopped to limit its processor time"""
        self._waited_before = 0
        """the value of ``waited`` when the present limit was set"""
        self._traffic: int | None = None
        """the runner's count of stalled traffic when the present stop began, if it is being measured"""

    @property
    def short(self) -> int:
        """The number of the node's active pauses (``Member.holds``) that are due to CPU throttling: 0 or 1."""
        return int(self._member.holds > 0 and self._held == self._member.incarnation)

    # --- lifecycle ------------------------------------------------------------------------------------------

    def starting(self) -> None:
        self._reading = DiskReading()
        self._shown = ""
        self._member.runner.damager.starting()

    async def started(self) -> None:
        """Reapply the active disk and memory faults after the node has restarted."""
        self._member.runner.damager.started()
        await self._member.runner.set_serving(is_serving=self._member.initialised)
        if self._trouble != DiskTrouble():
            await self._send_disk_fault()
        if self._headroom_kb is not None:
            await self._member.runner.limit_memory(self._headroom_kb)

    def exited(self) -> None:
        """Record whether the node exited because of a disk error, judging by its last log line, or a memory limit."""
        number = ERRNOS.get(self._shown)
        may_be_refused = number is not None and not self._member.killing
        refused = may_be_refused and f"[Errno {number}]" in self._member.channel.last_words()
        self._refused += refused
        was_starved = not self._member.killing and time.monotonic() < self._starved_until
        self.outlived = was_starved or (refused and not self._trouble.refuses)
        self._starved_until = 0.0
        self._reading.refuses, self._reading.delay_us = self._trouble.refuses, self._trouble.delay_us

    async def close(self) -> None:
        self._member.runner.damager.close()
        await self._throttle.set(FULL_PERCENT)
        if (clock := self._member.runner.fake_clock) is not None:
            clock.close()
        if self._has_copy:
            await self._member.runner.on_data(disk.delete_copy_at_start)

    # --- disk -----------------------------------------------------------------------------------------------

    async def set_disk(self, trouble: DiskTrouble) -> None:
        """Set the node's disk fault: immediately if it responds, otherwise at its next start."""
        self._trouble = trouble
        if self._member.initialised:
            await self._send_disk_fault()

    async def _send_disk_fault(self) -> None:
        self._shown = self._trouble.refuses or self._shown
        await self.read({"refuses": self._trouble.refuses, "delay_us": self._trouble.delay_us})

    async def read(self, change: dict[str, Any] | None = None) -> None:
        """Ask the node for its disk's state and counters. ``change``: a new disk fault to send with the request."""
        try:
            reply = await self._ask({"type": "splitbrain_disk", **(change or {})})
            self._reading = msgspec.convert(reply, DiskReading)
        except CallTimeoutError, msgspec.ValidationError:
            return  # the node is dead, paused or too busy

    async def syncs(self) -> int | None:
        """Ask the node how often it has synced its log; None if it does not respond."""
        before = self._reading
        await self.read()
        return None if self._reading is before else self._reading.syncs

    async def begin_trial(self, damage: Damage) -> bool:
        member, runner = self._member, self._member.runner
        async with member.changing:
            if not (member.up and await runner.on_data(runner.damager.needs_trial, damage)):
                return False
            await member.kill()
            await runner.on_data(runner.damager.begin_trial, damage)
            return True

    async def copy_data(self) -> None:
        """Keep the data as the set-up has left them, so that damage can go to what the workload writes."""
        self._has_copy = True
        await self._member.runner.on_data(disk.copy_at_start)

    async def damaged_file(self) -> DamagedFile | None:
        runner = self._member.runner
        async with self._member.changing:
            if runner.damager.damaged is not None:
                await runner.on_data(runner.damager.observe)
            return runner.damager.damaged

    async def damage(self, damage: Damage) -> int:
        member = self._member
        async with member.changing:
            if not member.up:
                return 0
            await member.kill()
            await member.runner.set_serving(is_serving=False)
            self._damaged = await member.runner.damage(damage)
            self._lost = damage.how == LOST
            self.has_served = False
            return self._damaged

    async def mend(self) -> None:
        """Restore the node's damaged data from the backup, unless the node has already run on the damaged data.

        The damage becomes permanent if the node is running, or was killed after a disk wipe. A node that exited by
        itself after a wipe is assumed to have refused to start, so its data are restored.
        """
        runner = self._member.runner
        async with self._member.changing:
            await runner.set_serving(is_serving=self._member.initialised)
            begun = self._lost and (runner.exit_status or 0) < 0
            has_refused = bool(self._member.end) and not self.has_served
            await (runner.keep() if runner.up or begun else runner.mend(has_refused=has_refused))
            self._damaged = 0

    # --- processor and memory -------------------------------------------------------------------------------

    async def limit_cpu(self, percent: int) -> None:
        self._waited_before = self.waited
        await self._throttle.set(percent)

    async def _hold(self) -> bool:
        """Pause the node for CPU throttling, without a trace event. Return False if it is down or still starting."""
        member = self._member
        async with member.changing:
            if not member.up or not member.initialised:
                return False
            member.holds += 1
            self._held = member.incarnation
            if member.holds == 1:
                await member.runner.pause()
                if self.waited == self._waited_before:  # measuring is slow, so stop once there is evidence
                    self._traffic = await member.runner.stalled_traffic(is_paused=True)
            return True

    async def _release(self) -> None:
        member = self._member
        async with member.changing:
            if member.up and self.short:
                await self._count_traffic()
                member.holds -= 1
                if not member.holds:
                    await member.runner.resume()
            self._held = 0
            self._traffic = None

    async def _count_traffic(self) -> None:
        """Count what has reached the stopped node without passing through the harness."""
        if self._traffic is not None:
            runner = self._member.runner
            self.waited += max(0, await runner.stalled_traffic(is_paused=True) - self._traffic)
            await runner.stalled_traffic(is_paused=False)  # the stop is over

    async def limit_memory(self, headroom_kb: int | None) -> None:
        was_limited = self._headroom_kb is not None
        self._headroom_kb = headroom_kb
        await self._member.runner.limit_memory(headroom_kb)
        if was_limited and headroom_kb is None and self._member.up:
            self._starved_until = time.monotonic() + LATE_EXIT_S

    # --- observation ----------------------------------------------------------------------------------------

    def fill(self, observed: NodeState) -> None:
        """Fill in the disk, CPU and memory fields of ``observed``."""
        reading = self._reading
        observed.disk = reading.refuses or ("slow" if reading.delay_us else "")
        observed.refused = self._refused + reading.refused
        observed.syncs, observed.sync_ns = reading.syncs, reading.sync_ns
        observed.damaged = self._damaged
        observed.throttled_ns = self._throttle.stopped_ns
        observed.waited = self.waited
        limited = (("cpu", self._throttle.limited), ("memory", self._headroom_kb is not None))
        observed.limits = ", ".join(name for name, so in limited if so)
