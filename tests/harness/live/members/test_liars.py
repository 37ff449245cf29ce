"""Programs of others that the harness misquotes, and the project's nodes that lie when they are asked to."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import msgspec
import pytest

from harness.live.members.liars import Interceptor
from harness.live.runtime import line
from harness.planning.random_streams import Streams
from nemeses.port import Lie
from tests.harness.live.clusters import live


class Around:
    """A lying program with all its input and output, in which the program itself says nothing."""

    def __init__(self) -> None:
        self.heard: list[bytes] = []
        self.sent: list[tuple[str, Any]] = []
        self.replies: list[tuple[str, Any]] = []
        self.traced: list[str] = []
        self.program = Interceptor(
            "n0",
            ("n0", "n1", "n2"),
            Streams(1).stream("lies", "n0"),
            write=self.heard.append,
            send=lambda to, data: self.sent.append((to, msgspec.json.decode(data)["body"])),
            reply=lambda client, body: self.replies.append((client, body)),
            trace=lambda kind, _: self.traced.append(kind),
        )


def play(act: Coroutine[Any, Any, None]) -> None:
    asyncio.run(act)


def test_members_and_clients_are_told_other_values() -> None:
    async def act() -> None:
        around = Around()
        await around.program.tell(Lie("equivocate", ("n1",)))
        for to in ("n1", "n2"):
            around.program.say(to, {"type": "spread", "message": 4, "msg_id": 9})
        assert around.sent == [
            ("n1", {"type": "spread", "message": -5, "msg_id": 9}),
            ("n2", {"type": "spread", "message": 4, "msg_id": 9}),
        ]
        assert (around.program.way, around.program.lies) == ("equivocate", 1)
        await around.program.tell(Lie())
        assert around.traced == ["lying", "altered", "honest"]

    play(act())


def test_a_request_may_get_an_answer_that_the_program_never_gave() -> None:
    async def act() -> None:
        around = Around()
        await around.program.tell(Lie("replay"))
        request = {"type": "read", "msg_id": 1}
        around.program.hear(line("c1", "n0", request))
        around.program.say("c1", {"type": "read_ok", "messages": [], "in_reply_to": 1})
        around.program.hear(line("c2", "n0", {**request, "msg_id": 7}))
        assert around.replies == [
            ("c1", {"type": "read_ok", "messages": [], "in_reply_to": 1}),
            ("c2", {"type": "read_ok", "messages": [], "in_reply_to": 7}),
        ]
        assert around.heard == [line("c1", "n0", request)]

    play(act())


@pytest.mark.nightly
def test_a_node_lies_when_it_is_asked_to_and_after_a_restart(tmp_path: Path) -> None:
    async def main(cluster: Any) -> None:
        await cluster.lie("n0", Lie("withhold", ("n1",)))
        await cluster.kill("n0")
        await cluster.start("n0")
        assert (await cluster.observe())["n0"].lying == "withhold"
        await cluster.lie("n0", Lie())
        assert (await cluster.observe())["n0"].lying == ""

    live(main, tmp_path / "run", nodes=2)
