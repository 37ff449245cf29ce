"""Link faults on real transports end when they are released."""

import asyncio

from harness.live.links.stdio_network import Latency, Network
from harness.planning.random_streams import Streams
from nemeses.port import LinkRule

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
