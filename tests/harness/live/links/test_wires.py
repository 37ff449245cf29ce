"""Link faults on real transports end when they are released."""

import asyncio
from contextlib import closing

import pytest

from harness.live.links.stdio_network import Latency, Network
from harness.live.links.tcp_proxies import HANDSHAKE_FRAMES, HOST, LinkProxies
from harness.planning.random_streams import Streams
from nemeses.port import LinkRule
from nodes.tcp.frames import frame
from tests.harness.live.clusters import until

LINK = ("n0", "n1")


def test_queued_frames_arrive_in_order_when_the_last_throttle_ends():
    lines = [letter * 1000 for letter in (b"a", b"b", b"c", b"d")]

    async def scene():
        heard = asyncio.Queue()
        network = Network(Latency(), Streams(1), lambda _, line: heard.put_nowait(line))
        first, second = [network.shape([LINK], LinkRule(rate_bytes_s=1)) for _ in range(2)]
        for line in lines[:-1]:
            network.send(*LINK, line)
        network.release(first)
        await asyncio.sleep(0.01)
        assert heard.empty()
        network.release(second)
        network.shape([LINK], LinkRule(rate_bytes_s=1_000_000))  # it must not inherit the backlog
        network.send(*LINK, lines[-1])
        assert [await asyncio.wait_for(heard.get(), 30) for _ in lines] == lines
        assert network.in_flight == 0

    asyncio.run(scene())


def test_a_short_delay_does_not_wait_for_a_long_one_on_another_link():
    async def scene():
        heard = asyncio.Queue()
        network = Network(Latency(), Streams(1), lambda _, line: heard.put_nowait(line))
        for dst, delay_us in (("n1", 600_000_000), ("n2", 200_000), ("n3", 1_000)):
            network.shape([("n0", dst)], LinkRule(delay_us=delay_us))
        for dst in ("n1", "n3", "n2"):
            network.send("n0", dst, dst.encode())
        assert [await asyncio.wait_for(heard.get(), 30) for _ in range(2)] == [b"n3", b"n2"]
        assert network.in_flight == 1

    asyncio.run(scene())


@pytest.mark.parametrize("delay_us", [0, 200_000])
def test_queued_tcp_frames_arrive_after_the_handshake_when_a_throttle_ends(delay_us):
    handshake = b"".join(frame(b"hello %d" % number) for number in range(HANDSHAKE_FRAMES))
    message = frame(b"x" * 1000)

    async def scene():
        accepted = asyncio.Queue()
        server = await asyncio.start_server(lambda *streams: accepted.put_nowait(streams), HOST, 0)
        with closing(server), closing(LinkProxies(LINK, Streams(1))) as proxies:
            await proxies.open()
            proxies.listens("n1", server.sockets[0].getsockname())
            _, sender = await asyncio.open_connection(*proxies.address_book("n0")["n1"])
            reader, receiver = await accepted.get()
            with closing(sender), closing(receiver):
                proxies.shape([LINK], LinkRule(delay_us=delay_us))
                sender.write(handshake)
                await until(lambda: proxies.in_flight or proxies.counts()[LINK].delivered)
                throttle = proxies.shape([LINK], LinkRule(rate_bytes_s=1))
                sender.write(message)
                await until(lambda: proxies.counts()[LINK].altered)
                proxies.release(throttle)
                assert await reader.readexactly(len(handshake + message)) == handshake + message
                assert proxies.in_flight == 0

    asyncio.run(asyncio.wait_for(scene(), 30))
