"""Link faults act on multicast and broadcast packets, for each receiver apart."""

from __future__ import annotations

import asyncio
import json
import socket
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from harness.live.links import multicast
from harness.live.links.namespace_proxy import inside
from harness.live.links.stdio_network import Latency
from harness.live.third_party.namespaces import Machines
from harness.planning.random_streams import Streams
from nemeses.port import LinkRule
from tests.harness.live.clusters import until

GROUP, PORT = "239.6.7.8", 7600
IP_MULTICAST_ALL = 49
LOSS, DUPLICATION = LinkRule(loss_ppm=1_000_000), LinkRule(duplicate_ppm=1_000_000)


class Network:
    """n0 sends datagrams, and n1 and n2 receive them."""

    def __init__(self, made: Machines, stack: ExitStack):
        self.packets = made.packets(Streams(1), Latency())
        self.packets.multicast = multicast.Multicast(made.firewall)
        stack.callback(self.packets.close)
        self.broadcast = made.addresses["n0"].rpartition(".")[0] + ".255"
        self.sockets = {}
        for node, address in made.addresses.items():
            with Path(made.path(node)).open() as space, inside(space.fileno()):
                udp = self.sockets[node] = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            own = socket.inet_aton(address)
            udp.setblocking(False)
            udp.bind(("", PORT))
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            udp.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)  # as Java does
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, own)
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + own)
        self.received = {"n1": [], "n2": []}

    async def send(self, data: bytes, to: str, **expected: int) -> None:
        """Send a datagram, and wait until the receivers have so many copies of it."""
        self.sockets["n0"].sendto(data, (to, PORT))
        await until(lambda: all(self._read(node).count(data) >= n for node, n in expected.items()))

    def _read(self, node: str) -> list[bytes]:
        with suppress(BlockingIOError):
            while True:
                self.received[node].append(self.sockets[node].recv(1 << 16))
        return self.received[node]


def on_network(main) -> None:
    async def whole(made: Machines) -> None:
        with ExitStack() as stack:
            await main(Network(made, stack))

    with Machines(("n0", "n1", "n2"), apart=True) as made:
        asyncio.run(whole(made))


@pytest.mark.parametrize(
    ("rule", "copies", "is_broadcast", "size"),
    [
        (LOSS, 0, False, 10),
        (DUPLICATION, 2, True, 10),
        (LinkRule(delay_us=10_000), 1, False, 20_000),
        pytest.param(DUPLICATION, 2, False, 10, marks=pytest.mark.nightly),
        pytest.param(LOSS, 0, True, 10, marks=pytest.mark.nightly),
    ],
)
@pytest.mark.needs("tun")
def test_a_rule_acts_only_on_its_own_link_and_until_it_is_released(rule, copies, is_broadcast, size):
    async def main(network: Network) -> None:
        packets, to, during = network.packets, network.broadcast if is_broadcast else GROUP, b"x" * size
        handle = packets.shape([("n0", "n1")], rule)
        await packets.settled()
        await network.send(during, to, n1=copies, n2=1)
        await until(lambda: packets.counts()["n0", "n1"].altered > 0)
        packets.release(handle)
        await packets.settled()
        await network.send(b"after", to, n1=1, n2=1)
        assert network.received == {"n1": [*[during] * copies, b"after"], "n2": [during, b"after"]}
        assert not packets.multicast.is_missed

    on_network(main)


@pytest.mark.needs("tun")
def test_multicast_that_a_kernel_cannot_divert_is_reported(monkeypatch):
    async def main(network: Network) -> None:
        handle = network.packets.shape([("n0", "n1")], LOSS)
        await network.packets.settled()
        await network.send(b"passes", GROUP, n1=1)
        network.packets.release(handle)
        await network.packets.settled()
        assert network.packets.multicast.is_missed

    monkeypatch.setattr(multicast, "HAS_NET_RAW", "false")
    on_network(main)


SERVICE = """
import socket, threading
from http.server import BaseHTTPRequestHandler, HTTPServer
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 7600))
udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton("239.6.7.8") + bytes(4))
heard = []
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/":
            udp.sendto(self.path[1:].encode().ljust(5000), ("239.6.7.8", 7600))  # in fragments
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b" ".join(heard))
threading.Thread(target=HTTPServer(("", 8000), Handler).serve_forever).start()
while True:
    heard.append(udp.recv(5000).strip())
"""
CHECKS = """
from urllib.request import urlopen
def get(stack, service, path=""):
    with urlopen(f"http://{stack[service].address(8000)}/{path}", timeout=5) as response:
        return response.read().decode().split()
def announce(stack, n):
    get(stack, "a", n)
def all_heard(stack, calls):
    assert set(get(stack, "b")) >= {str(call.n) for call in calls if call.ok}
drivers, eventually = [announce], [all_heard]
"""


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("variant", "parameter", "code"),
    [("loss", "loss_ppm: 1000000", 1), ("duplication", "duplicate_ppm: 1000000", 0)],
)
@pytest.mark.needs("compose", "apt", "tun")
def test_multicast_between_services_is_lost_or_carried(call, tmp_path, monkeypatch, variant, parameter, code):
    service = {
        "image": "splitbrain-base",
        "init": True,
        "expose": [8000],
        "command": ["python3", "-c", SERVICE],
    }
    fault = f"start_ms: 1000, stop_ms: 3000, family: link, shape: {variant}, target: [a]"
    monkeypatch.chdir(tmp_path)
    Path("compose.yaml").write_text(json.dumps({"services": {"a": service, "b": service}}))
    Path("checks.py").write_text(CHECKS)
    Path("faults.yaml").write_text(f"format: 1\nfaults: [{{{fault}, parameters: {{{parameter}}}}}]")
    run = ("--schedule=faults.yaml", "--time-limit=4", "--option=settling_s=1", "--option=eventually_s=2")
    called = call("test", "--system=compose.yaml", "--checks=checks.py", *run)
    assert called.code == code, called
