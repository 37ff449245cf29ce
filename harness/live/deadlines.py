"""Time limits for many requests on one timer. Most requests end in time, and a timer for each would be wasted."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from typing import Any

Expire = Callable[[Any], object]


class Deadlines:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._heap: list[tuple[float, int, asyncio.Future[Any], Expire]] = []
        self._numbers = count()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = math.inf

    def add(self, future: asyncio.Future[Any], seconds: float, expire: Expire) -> None:
        """Call ``expire`` with the future if it is not done after ``seconds``."""
        heap = self._heap
        while heap and heap[0][2].done():
            heappop(heap)
        deadline = time.monotonic() + seconds
        heappush(heap, (deadline, next(self._numbers), future, expire))
        if deadline < self._timer_at:
            self._set_timer(deadline)

    def _set_timer(self, deadline: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = deadline
        self._timer = self._loop.call_later(deadline - time.monotonic(), self._fire)

    def _fire(self) -> None:
        self._timer = None
        self._timer_at = math.inf
        heap = self._heap
        now = time.monotonic()
        while heap and (heap[0][0] <= now or heap[0][2].done()):
            _, _, future, expire = heappop(heap)
            if not future.done():
                expire(future)
        if heap:
            self._set_timer(heap[0][0])
