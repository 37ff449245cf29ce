"""The port of faults, in every environment: what each primitive does to nodes, seen from their own side, and undone.

Scenes wait for what they need, by the port's own clock, so that simulation plays them too. What only one environment
promises is tested beside it.
"""

from __future__ import annotations

import io
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers.record import TraceEvent
from harness.planning.environment import Cluster
from harness.planning.plan import looked_up
from harness.planning.spec import SECOND, RunSpec
from nemeses.port import Damage, DiskTrouble, Link, LinkCount, LinkRule, NodeState
from tests.harness.live.clusters import PATIENCE_S, Client
from tests.harness.live.engines import held_engine
from tests.harness.live.ssh_hosts import Hosts

Scene = Callable[[Any], Awaitable[None]]
Play = Callable[..., list[TraceEvent]]

PLACES: dict[str, dict[str, Any]] = {
    "sim": {"env": "sim"},
    "stdio": {"env": "process"},
    "tcp": {"env": "process", "transport": "tcp"},
    "docker": {"env": "docker"},
    "ssh": {"env": "ssh"},
}
NEEDS = {"docker": ["docker"], "ssh": ["namespaces", "sshd"]}
YEAR_NS = 365 * 86_400 * SECOND


def everywhere(*, nightly: tuple[str, ...]) -> pytest.MarkDecorator:
    """Play a scene in every place, but in some only nightly."""
    cases = []
    for name in PLACES:
        marks = [pytest.mark.needs(*NEEDS.get(name, []))]
        if name in nightly:
            marks.append(pytest.mark.nightly)
        cases.append(pytest.param(name, marks=marks))
    return pytest.mark.parametrize("place", cases, indirect=True, scope="module")


@pytest.fixture(scope="module")
def place(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, Any]]:
    """Yield the fields of a specification that say where nodes run."""
    where = PLACES[request.param]
    if request.param == "docker":
        with held_engine(tmp_path_factory):
            yield where
    elif request.param == "ssh":
        hosts = Hosts(tmp_path_factory.mktemp("hosts"), 3)
        yield {**where, "hosts": str(hosts.file)}
        hosts.end()
    else:
        yield where


@pytest.fixture
def play(place: dict[str, Any], tmp_path: Path) -> Play:
    """Play a scene on a started cluster, and return its trace."""

    def act(scene: Scene, nodes: int) -> list[TraceEvent]:
        async def whole(cluster: Cluster) -> None:
            await cluster.start_all()
            await scene(cluster)

        trace = io.BytesIO()
        spec = RunSpec(nodes=nodes, **place)
        subject = looked_up(spec)
        subject.environment.drive(subject, tmp_path / "run", trace, [], lambda *_: None, whole)
        return [msgspec.json.decode(line, type=TraceEvent) for line in trace.getvalue().splitlines()]

    return act


async def soon(cluster: Cluster, holds: Callable[[], Awaitable[bool]]) -> None:
    end = cluster.now() + PATIENCE_S * SECOND
    while not await holds():
        assert cluster.now() < end, "it never happened"
        await cluster.sleep_until(cluster.now() + SECOND // 50)


async def count(cluster: Cluster, link: Link) -> LinkCount:
    await cluster.refresh()
    return cluster.links().get(link, LinkCount())


async def state(cluster: Cluster, node: str) -> NodeState:
    return (await cluster.observe())[node]


@everywhere(nightly=("stdio", "tcp"))
def test_a_cut_refuses_one_direction_until_the_last_one_is_released(play: Play) -> None:
    """There are two members, of which neither can commit alone."""

    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=1)
        first = await cluster.cut([("n0", "n1")])
        second = await cluster.cut([("n0", "n1")])
        await cluster.release(first)
        refused = (await count(cluster, ("n0", "n1"))).refused

        async def refuses() -> bool:
            return (await count(cluster, ("n0", "n1"))).refused > refused + 2

        await soon(cluster, refuses)
        reply = await client.once("n0", 0.3, type="write", key=1, value=2)
        assert reply is None or reply["type"] == "error"
        assert (await count(cluster, ("n1", "n0"))).refused == 0
        await cluster.release(second)
        await client.patient("n1", type="write", key=1, value=3)
        assert (await client.patient("n0", type="read", key=1))["value"] == 3

    play(scene, 2)


@everywhere(nightly=("stdio", "tcp", "docker", "ssh"))
def test_a_node_that_restarts_behind_a_cut_hears_nothing_before_it_heals(play: Play) -> None:
    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=1)
        handle = await cluster.cut(
            [(a, b) for a in cluster.nodes for b in cluster.nodes if a != b and "n2" in (a, b)]
        )
        await cluster.kill("n2")
        await client.patient("n0", type="write", key=1, value=2)
        await cluster.start("n2")

        async def refused() -> bool:
            return (await count(cluster, ("n2", "n0"))).refused + (
                await count(cluster, ("n2", "n1"))
            ).refused > 0

        await soon(cluster, refused)
        reply = await client.once("n2", 0.3, type="read", key=1)
        assert reply is None or reply["type"] == "error"
        await cluster.release(handle)
        assert (await client.patient("n2", type="read", key=1))["value"] == 2

    play(scene, 3)


@everywhere(nightly=("stdio", "tcp", "docker", "ssh"))
def test_a_rule_alters_what_a_link_carries_until_it_is_released(play: Play) -> None:
    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=1)
        handle = await cluster.shape([("n0", "n1")], LinkRule(delay_us=5_000))

        async def altered() -> bool:
            return (await count(cluster, ("n0", "n1"))).altered > 2

        await soon(cluster, altered)
        await cluster.release(handle)
        await client.patient("n0", type="write", key=1, value=2)
        before = await count(cluster, ("n0", "n1"))
        await client.patient("n0", type="write", key=1, value=3)
        assert (await count(cluster, ("n0", "n1"))).altered == before.altered
        assert (await count(cluster, ("n1", "n0"))).altered == 0

    play(scene, 2)


@everywhere(nightly=("tcp", "docker", "ssh"))
def test_kills_pauses_power_losses_and_clocks_are_seen_and_what_was_acknowledged_stays(play: Play) -> None:
    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=5)
        await cluster.set_clock("n1", YEAR_NS, 0)
        for name in cluster.nodes:
            await cluster.kill(name)
        for name, seen in (await cluster.observe()).items():
            assert (seen.up, seen.exit_status, seen.incarnation) == (False, -9, 1), name
        assert await client.once("n0", 0.2, type="read", key=1) is None
        assert cluster.leader() is None
        for name in cluster.nodes:
            await cluster.start(name)
            await cluster.start(name)
        assert (await client.patient("n1", type="read", key=1))["value"] == 5
        seen = await state(cluster, "n1")
        assert (seen.up, seen.incarnation) == (True, 2)
        assert abs(seen.clock_offset_ns - YEAR_NS) < SECOND, "it is the machine's clock that is wrong"
        await cluster.set_clock("n1", 0, 0)
        assert abs((await state(cluster, "n1")).clock_offset_ns) < SECOND
        await cluster.pause("n0")
        assert (await state(cluster, "n0")).paused
        assert await client.once("n0", 0.2, type="read", key=1) is None
        await cluster.resume("n0")
        assert not (await state(cluster, "n0")).paused
        await client.patient("n0", type="write", key=1, value=6)
        for name in cluster.nodes:
            await cluster.power_loss(name)
        assert not (await state(cluster, "n0")).up
        for name in cluster.nodes:
            await cluster.start(name)
        assert (await client.patient("n0", type="read", key=1))["value"] == 6

    events = play(scene, 2)
    assert [e.time for e in events] == sorted(e.time for e in events)
    started = sorted((e.node, e.data["incarnation"]) for e in events if e.kind == "started")
    assert started == [(name, i) for name in ("n0", "n1") for i in (1, 2, 3)]
    acts = ("killed", "paused", "resumed", "power_lost")
    assert [e.kind for e in events if e.node == "n0" and e.kind in acts][:4] == [*acts]


@everywhere(nightly=("tcp", "docker", "ssh"))
def test_a_bad_disk_and_a_share_of_a_processor_are_seen_and_undone(play: Play) -> None:
    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key="x", value=1)
        before = await state(cluster, "n0")
        await cluster.set_disk("n0", DiskTrouble(delay_us=30_000))
        await client.patient("n0", type="write", key="x", value=2)
        seen = await state(cluster, "n0")
        assert seen.disk == "slow"
        assert seen.sync_ns - before.sync_ns >= 30_000_000 * (seen.syncs - before.syncs) / 2 > 0
        await cluster.set_disk("n0", DiskTrouble(refuses="full"))
        await client.once("n0", type="write", key="x", value=3)

        async def down() -> bool:
            return not (await state(cluster, "n0")).up

        await soon(cluster, down)
        assert (await state(cluster, "n0")).refused > 0
        await cluster.set_disk("n0", DiskTrouble())
        await cluster.start("n0")
        await client.patient("n0", type="write", key="x", value=4)
        assert (await state(cluster, "n0")).disk == ""
        assert await cluster.damage("n0", Damage("bit-flip", 700_000)) == 1
        await cluster.start("n0")
        seen = await state(cluster, "n0")
        assert (seen.up, seen.damaged) == (False, 1), "it refuses what it finds"
        await cluster.mend("n0")
        await cluster.start("n0")
        assert (await client.patient("n0", type="read", key="x"))["value"] == 4
        assert (await state(cluster, "n0")).damaged == 0
        await cluster.limit_cpu("n0", 20)

        async def throttled() -> bool:
            await client.patient("n0", type="write", key="x", value=5)
            return (await state(cluster, "n0")).throttled_ns > 0

        await soon(cluster, throttled)
        assert (await state(cluster, "n0")).limits == "cpu"
        await cluster.limit_cpu("n0", 100)
        assert (await state(cluster, "n0")).limits == ""

    play(scene, 1)


@everywhere(nightly=("stdio", "tcp", "docker", "ssh"))
def test_a_disk_that_is_lost_comes_back_empty_for_good(play: Play) -> None:
    async def scene(cluster: Cluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key="x", value="y" * 500)
        assert await cluster.damage("n0", Damage("lost")) > 500
        assert await cluster.damage("n0", Damage("lost")) == 0, "it is down"
        await cluster.start("n0")
        await client.patient("n0", type="write", key="other", value=1)
        reply = await client.once("n0", type="read", key="x")
        assert reply is not None
        assert (reply["type"], reply["code"]) == ("error", 20)
        await cluster.kill("n0")
        await cluster.mend("n0")
        await cluster.start("n0")
        assert (await client.patient("n0", type="read", key="other"))["value"] == 1
        seen = await state(cluster, "n0")
        assert (seen.up, seen.damaged, seen.incarnation) == (True, 0, 3)

    play(scene, 1)
