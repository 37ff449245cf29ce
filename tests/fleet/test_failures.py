"""The client while members die and freeze, and while its own process doubles: what it acknowledged happened once."""

from __future__ import annotations

import asyncio
import os
import signal
from collections import Counter

import pytest

from fleet.client import AsyncFleet, Fleet
from tests.fleet.running import running
from tests.nodes.tcp.processes import leader


@pytest.fixture
def nodes(tmp_path):
    with running(tmp_path, 3) as nodes:
        yield nodes


@pytest.mark.nightly
@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_each_note_is_written_once_while_the_leader_fails(tmp_path, nodes, fault):
    async def write(fleet, agent, begun):
        revisions = []
        for n in range(20):
            revisions.append(await fleet.put(f"{agent}/{n}", n))
            if n == 5:
                begun.set()
        return revisions

    async def main():
        fleet, begun = AsyncFleet(str(tmp_path), patience_s=60), asyncio.Event()
        writing = [asyncio.create_task(write(fleet, agent, begun)) for agent in range(10)]
        await begun.wait()
        led.process.send_signal(fault)
        revisions = [revision for written in await asyncio.gather(*writing) for revision in written]
        changes = (await fleet.since(0, limit=1000)).changes
        fleet.close()
        return revisions, changes

    led = leader(nodes)
    revisions, changes = asyncio.run(main())
    assert sorted(revisions) == [change["revision"] for change in changes]
    assert Counter(change["name"] for change in changes) == {
        f"{a}/{n}": 1 for a in range(10) for n in range(20)
    }


@pytest.mark.nightly
def test_a_process_and_its_fork_are_two_clients(tmp_path):
    with running(tmp_path), Fleet(str(tmp_path)) as fleet:
        fleet.put("before", 1)
        child = os.fork()
        if not child:
            fleet.put("child", 1)
            os._exit(0)
        fleet.put("parent", 1)
        assert os.waitpid(child, 0)[1] == 0
        fleet.put("after", 1)
        assert set(fleet.keys()) == {"before", "child", "parent", "after"}
