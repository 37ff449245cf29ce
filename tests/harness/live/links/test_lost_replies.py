"""Lost replies of third-party nodes that run as processes."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.live.cluster import LiveCluster
from harness.planning.random_streams import Streams
from nemeses.types.lose_reply import CLIENTS, ReplyLoss
from tests.harness.live.clusters import live, until

CLIENT = """
import socket, sys
port = PORT
SERVER = '''
import socketserver, sys
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(100):
            self.request.sendall(sys.argv[1].encode())
socketserver.ThreadingTCPServer((sys.argv[1], PORT), Handler).serve_forever()
'''
def command(place):
    return [sys.executable, "-S", "-c", SERVER, place.address]
def ask(connection):
    connection.sendall(b"address?")
    return connection.recv(100).decode()
def ready(host, port):
    with socket.create_connection((host, port), 5) as connection:
        is_ready = ask(connection) == host
    with open(PROBES, "a") as probes:
        probes.write(".")
    return is_ready
class Client:
    def open(self, host, port):
        self.host, self.connection = host, socket.create_connection((host, port), 5)
    def invoke(self, op):
        return [self.host, ask(self.connection)]
    def close(self):
        self.connection.close()
"""
READ = {"type": "read", "key": 0}


class EveryReply(ReplyLoss):
    def drops(self, exchange, _reply):
        self.lost[">".join(exchange.link)] += exchange.link in self.links
        return exchange.link in self.links


@pytest.mark.parametrize("port", [pytest.param(5672, marks=pytest.mark.nightly), 61616])
@pytest.mark.needs("tun")
def test_a_pooled_connection_to_the_nodes_own_address_loses_a_reply_and_probes_do_not(
    tmp_path: Path, port: int
) -> None:
    probes = tmp_path / "probes"

    async def main(cluster: LiveCluster) -> None:
        host, address = (await cluster.call("c1", "n0", READ, 1, 10**10))["value"]
        assert host == address  # for which a server has its certificate

        loss = EveryReply([("n0", CLIENTS)], 0, Streams(1).stream("test"))
        await cluster.lose_replies(loss)
        probed = probes.stat().st_size
        await until(lambda: probes.stat().st_size > probed + 1)
        assert not loss.lost

        for msg_id in range(2, 100):  # a reply arrives if it coincides with a probe
            reply = await cluster.call("c1", "n0", READ, msg_id, 10**10)
            if reply["type"] == "error":
                break
            await asyncio.sleep(0.01)
        assert "Reset" in reply["text"]
        assert loss.lost == {f"n0>{CLIENTS}": 1}

        await cluster.deliver_replies(loss)
        assert (await cluster.call("c1", "n0", READ, 100, 10**10))["type"] == "read_ok"

    file = tmp_path / "client.py"
    file.write_text(CLIENT.replace("PORT", str(port)).replace("PROBES", repr(str(probes))))
    live(main, tmp_path / "run", system=str(file), nodes=1, nemesis=["lose-reply"])
