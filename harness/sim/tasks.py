"""Runs the harness's coroutines in virtual time, implementing harness/runtime.py for the simulator.

A coroutine suspends by yielding a function ``arm``. The scheduler calls ``arm(wake)``, which registers the callback
``wake`` with every event that can end the wait, such as a reply or a timeout. The first call to ``wake`` resumes the
coroutine; later calls are ignored.
"""

from __future__ import annotations

import sys
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from typing import Any

from harness.sim.event_loop import World

EXPIRED = object()


class Wake:
    """A function that resumes a waiting task, but only once."""

    __slots__ = ("_task", "used")

    def __init__(self, task: Task) -> None:
        self._task = task
        self.used = False

    def __call__(self, value: Any, _: Any = None) -> None:
        if not self.used:
            self.used = True
            self._task.step(value)


Arm = Callable[[Wake], None]


@types.coroutine
def wait(arm: Arm) -> Generator[Arm, Any, Any]:
    """Call ``arm(wake)`` and suspend the current task until ``wake(value)`` is called. Return ``value``."""
    return (yield arm)


class Task:
    """A coroutine scheduled in virtual time, analogous to ``asyncio.Task``."""

    __slots__ = ("_coroutine", "done")

    def __init__(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        self._coroutine = coroutine
        self.done = False

    def step(self, value: Any, _: Any = None) -> None:
        """Resume the coroutine with ``value`` until it next suspends. Exceptions propagate and end the simulation."""
        if self.done:
            return
        try:
            arm = self._coroutine.send(value)
        except StopIteration:
            self.done = True
        else:
            arm(Wake(self))

    def close(self) -> None:
        self.done = True
        self._coroutine.close()


class SimMailbox:
    """An unbounded queue with one reader."""

    __slots__ = ("items", "reader")

    def __init__(self) -> None:
        self.items: deque[Any] = deque()
        self.reader: Wake | None = None

    def put(self, item: Any) -> None:
        # If an abort interrupts ``Tasks.close``, the garbage collector closes the tasks. That must resume no other.
        is_closing = isinstance(sys.exception(), GeneratorExit)
        if self.reader is not None and not self.reader.used and not is_closing:
            reader, self.reader = self.reader, None
            reader(item)
        else:
            self.items.append(item)

    def __len__(self) -> int:
        return len(self.items)


class Tasks:
    """A virtual-time scheduler for coroutines, which can sleep or wait for messages."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._tasks: list[Task] = []

    def spawn(self, coroutine: Coroutine[Any, Any, Any]) -> Task:
        """Start a task at the present virtual time, after everything already planned for that time."""
        task = Task(coroutine)
        if len(self._tasks) >= 1024:
            self._tasks = [t for t in self._tasks if not t.done]
        self._tasks.append(task)
        self._world.at(self._world.time, task.step)
        return task

    async def sleep_until(self, time_ns: int) -> None:
        world = self._world
        if time_ns > world.time:
            await wait(lambda wake: world.at(time_ns, wake))

    async def receive(self, mailbox: SimMailbox, deadline_ns: int | None) -> Any:
        if mailbox.items:
            return mailbox.items.popleft()
        world = self._world

        def arm(wake: Wake) -> None:
            mailbox.reader = wake
            if deadline_ns is not None:
                world.at(max(deadline_ns, world.time), wake, EXPIRED)

        item = await wait(arm)
        return None if item is EXPIRED else item

    def close(self) -> None:
        """Close all coroutines, running their ``finally`` blocks. No task can be resumed during this cleanup."""
        for task in self._tasks:
            task.done = True
        for task in self._tasks:
            task.close()
