"""How the blocking clients of a client file are closed."""

from __future__ import annotations

import asyncio
from pathlib import Path
from threading import Barrier, Event, current_thread
from typing import Any

import pytest

from harness.systems.port import UnknownError
from harness.systems.user_client import THREADS, ThreadedClient
from tests.command_line import Call


def test_clients_close_at_the_same_time() -> None:
    together, closed = Barrier(3, timeout=10), []

    class Client:
        def open(self, *_: Any) -> None: ...
        def invoke(self, _: Any) -> None: ...
        def close(self) -> None:
            closed.append(together.wait())

    async def main() -> None:
        client = ThreadedClient(Client, ("", 0))
        for owner in "abc":
            await client.request({"type": "write", "owner": owner})
        await client.close()

    asyncio.run(main())
    assert len(closed) == 3


def test_a_run_ends_although_its_clients_never_close(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.live.third_party.conversation.CLOSE_S", 0.05)
    released = Event()
    monkeypatch.setattr("sys.released", released, raising=False)
    call("init")
    client = Path("splitbrain/client.py")
    client.write_text(client.read_text().replace("self.http.close()", "sys.released.wait()"))
    flags = ("--env", "process", "--nodes", "1", "--time-limit", "0.3", "--quiet", "0")
    try:
        assert "verdict: " in call("test", "--system", str(client), *flags).out
    finally:
        released.set()


def test_a_client_stays_in_its_own_thread_until_it_is_closed() -> None:
    threads = []

    class Client:
        def note(self, *_: Any) -> None:
            threads.append(current_thread())

        open = invoke = close = note

    async def main() -> None:
        client = ThreadedClient(Client, ("", 0))
        for _ in range(120):
            await client.request({"type": "write"})
        await client.close()

    asyncio.run(main())
    [thread] = set(threads)
    assert len(threads) == 122
    thread.join(10)
    assert not thread.is_alive()


def test_a_client_that_is_busy_at_the_end_closes_after_its_request() -> None:
    began, released, closed = Event(), Event(), Event()

    class Client:
        def open(self, *_: Any) -> None: ...
        def invoke(self, _: Any) -> None:
            began.set()
            released.wait(10)

        def close(self) -> None:
            closed.set()

    async def main() -> None:
        client = ThreadedClient(Client, ("", 0))
        request = asyncio.ensure_future(client.request({"type": "write"}))
        await asyncio.to_thread(began.wait, 10)
        await client.close()
        assert not closed.is_set()
        released.set()
        assert await request == {}

    asyncio.run(main())
    assert closed.wait(10)


def test_a_request_that_outlasts_the_event_loop_leaves_no_thread_or_client() -> None:
    began = Event()
    released = Event()
    closed = Event()
    threads = []

    class Client:
        def open(self, *_: Any) -> None: ...
        def invoke(self, _: Any) -> None:
            threads.append(current_thread())
            began.set()
            released.wait(10)

        def close(self) -> None:
            closed.set()

    async def main() -> None:
        client = ThreadedClient(Client, ("", 0))
        request = asyncio.ensure_future(client.request({"type": "write"}))
        await asyncio.to_thread(began.wait, 10)
        request.cancel()
        await client.close()

    asyncio.run(main())
    released.set()
    assert closed.wait(10)
    threads[0].join(10)
    assert not threads[0].is_alive()


@pytest.mark.parametrize(
    ("raised", "reported"), [(asyncio.CancelledError, UnknownError), (StopIteration, RuntimeError)]
)
def test_exceptions_that_futures_cannot_carry_still_end_their_requests(
    raised: type[BaseException], reported: type[Exception]
) -> None:
    class Client:
        def open(self, *_: Any) -> None: ...
        def close(self) -> None: ...
        def invoke(self, _: Any) -> None:
            raise raised

    async def main() -> None:
        client = ThreadedClient(Client, ("", 0))
        for _ in range(THREADS + 1):
            with pytest.raises(reported, match=raised.__name__):
                await asyncio.wait_for(client.request({"type": "write"}), 10)

    asyncio.run(main())
