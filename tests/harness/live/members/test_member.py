"""The order of a node's start and exit, whichever runner and channel it has."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness.live.errors import StartError
from harness.live.members.channel import StdioChannel, TcpChannel
from harness.live.members.listener import Listener
from harness.live.members.member import Member
from harness.live.processes.process import Binary, ProcessRunner


class ExitsWhileStarting(ProcessRunner):
    """Reports its exit before ``start`` returns, as a container may."""

    async def start(self, incarnation: int) -> None:
        await super().start(incarnation)
        await self._ended.wait()


def runner_of(folder: Path, code: str, kind: type[ProcessRunner] = ProcessRunner) -> ProcessRunner:
    return kind("n0", folder, Binary(sys.executable, ["-ISc", code]), Mock(), piped=True)


def listen_to(member: Member) -> list[object]:
    """Return the list that will get the member's lines, and "exit" for each exit."""
    heard: list[object] = []
    member.machine = Mock(close=AsyncMock())
    member.attach(
        Listener(lambda _, line: heard.append(line), lambda _: heard.append("exit"), Mock(), Mock())
    )
    return heard


def test_the_last_lines_of_each_incarnation_come_before_its_exit(tmp_path: Path) -> None:
    async def main() -> list[object]:
        runner = runner_of(tmp_path, "print('last')")
        member = Member(runner, StdioChannel(runner.pipes))
        heard = listen_to(member)
        for _ in range(2):
            await member.spawn()
            await member.exited.wait()
        await member.close()
        return heard

    assert asyncio.run(main()) == [b"last", "exit", b"last", "exit"]


def test_a_node_that_exits_during_its_start_takes_no_messages(tmp_path: Path) -> None:
    async def main() -> None:
        port = Mock()
        member = Member(
            runner_of(tmp_path, "raise SystemExit(3)", ExitsWhileStarting), TcpChannel(port, "secret")
        )
        heard = listen_to(member)
        await member.spawn()
        assert not member.ready
        assert not member.killing
        assert member.runner.exit_status == 3
        await member.close()
        assert heard == ["exit"]
        port.find.assert_not_called()

    asyncio.run(main())


def test_a_node_that_cannot_be_reached_is_killed(tmp_path: Path) -> None:
    async def main() -> None:
        port = Mock(find=AsyncMock(side_effect=StartError("no tunnel")))
        member = Member(runner_of(tmp_path, "input()"), TcpChannel(port, "secret"))
        heard = listen_to(member)
        with pytest.raises(StartError):
            await member.spawn()
        assert member.killing
        assert heard == ["exit"]
        await member.close()

    asyncio.run(main())
