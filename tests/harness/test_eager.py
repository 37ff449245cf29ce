"""A coroutine without a task ends, fails and is cancelled as one with a task is."""

from __future__ import annotations

import asyncio
from contextvars import ContextVar

import pytest

from harness.eager import Eager, Handover

NAME: ContextVar[str] = ContextVar("name", default="outer")


def test_it_starts_and_continues_without_a_turn_of_the_loop():
    async def main():
        seen = []
        handover = Handover()

        async def work():
            NAME.set("inner")
            seen.append(await handover)
            return NAME.get()

        eager = Eager(asyncio.get_running_loop(), work(), seen.append)
        assert (eager.done(), NAME.get()) == (False, "outer")
        handover.give(1)
        assert (seen, eager.result()) == ([1, eager], "inner")
        handover.give(2)
        await asyncio.sleep(0)
        assert seen == [1, eager]

    asyncio.run(main())


def test_it_awaits_other_futures_and_passes_an_error_on():
    async def work():
        await asyncio.sleep(0)
        await asyncio.sleep(0.001)
        raise KeyError(await asyncio.to_thread(int, "7"))

    async def main():
        await Eager(asyncio.get_running_loop(), work())

    with pytest.raises(KeyError, match="7"):
        asyncio.run(main())


@pytest.mark.parametrize("wait", [Handover, lambda: asyncio.sleep(0), lambda: asyncio.sleep(60)])
def test_cancelling_its_waiter_ends_it(wait):
    ended = []

    async def work():
        try:
            while True:
                await wait()
        finally:
            ended.append(True)

    async def main():
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01):
                await Eager(asyncio.get_running_loop(), work())
        assert ended

    asyncio.run(main())
