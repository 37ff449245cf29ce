"""How the blocking clients of a client file are closed."""

from __future__ import annotations

import asyncio
from pathlib import Path
from threading import Barrier, Event
from typing import Any

import pytest

from harness.systems.user_client import ThreadedClient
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
