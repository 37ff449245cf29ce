"""Faults and counters follow the services of a stack while their networks come and go."""

import asyncio

import pytest

from harness.planning.random_streams import Streams
from nemeses.port import LinkRule
from nemeses.types.lose_reply import ReplyLoss
from tests.harness.live.compose.stacks import engine, get, play, rewrite, stack

__all__ = ["engine", "stack"]  # fixtures

pytestmark = [pytest.mark.needs("compose", "apt"), pytest.mark.nightly]

SERVER = {"expose": [8000]}


def test_partitions_and_counts_follow_services_that_swap_their_addresses(stack):
    rewrite(stack, front=SERVER, a=SERVER | {"hostname": "a"}, b=SERVER | {"hostname": "b"})

    async def main(cluster):
        def address(node):
            return cluster.identity(node)[1]

        low, high = sorted("ab", key=address)
        taken = address(low)
        assert await get(cluster, "front", f"get/{low}/8000/") == low
        await cluster.cut([(low, "front")])
        for node in "ab":
            await cluster.kill(node)
        await cluster.start(high)
        assert address(high) == taken
        assert await get(cluster, "front", f"get/{high}/8000/") == high
        assert await cluster.services.attempts("front") == {low: 1, high: 1}
        assert await get(cluster, "front", f"get/{low}/8000/") == "gaierror"
        assert await cluster.services.attempts("front") == {low: 2, high: 1}
        await cluster.start(low)
        assert await get(cluster, "front", f"get/{low}/8000/") == "TimeoutError"
        await cluster.refresh()
        assert [link for link, count in cluster.links().items() if count.refused] == [(low, "front")]
        await cluster.kill("front")

    assert {("front", "a"), ("front", "b")} <= set(play(stack, main).figures()["connections"])


def test_a_service_that_shares_a_network_gets_its_faults_and_waits_for_its_owner(stack):
    tunnel = {"command": ["sleep", "600"], "init": True}
    rewrite(stack, tunnel=tunnel, app={"network_mode": "service:tunnel"}, db=SERVER | {"hostname": "db"})

    async def main(cluster):
        async def query():
            return await get(cluster, "app", "get/db/8000/")

        async def until_served():
            async with asyncio.timeout(60):
                while await query() != "db":  # noqa: ASYNC110
                    await asyncio.sleep(0.2)

        await until_served()
        handle = await cluster.cut([("app", "db"), ("app", "tunnel")])
        assert await query() == "TimeoutError"
        await cluster.refresh()
        assert cluster.links()["app", "db"].refused
        await cluster.release(handle)

        handle = await cluster.shape([("app", "db")], LinkRule(delay_us=1000))
        assert await query() == "db"
        assert cluster.links()["app", "db"].altered
        await cluster.release(handle)

        loss = ReplyLoss([("db", "app")], 1_000_000, Streams(1).stream("test"))
        await cluster.lose_replies(loss)
        assert "ConnectionResetError" in [await query() for _ in range(10)]
        await cluster.deliver_replies(loss)

        assert await cluster.services.dependencies("app") == ["db"]
        for node in ("app", "tunnel"):
            await cluster.kill(node)
        await cluster.start("app")
        assert not cluster.up("app")
        await cluster.start("tunnel")
        await until_served()

    assert not [event for event in play(stack, main).world if event.kind == "panic"]
