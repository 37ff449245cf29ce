"""A partition does not count if data that were written after the cut arrive."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack

import pytest

from harness.live.faults.leaks import Connection, arrived, connections
from harness.live.links.linkfaults import LinkFaults
from harness.live.links.namespace_proxy import inside
from harness.live.links.wires import Wires
from harness.live.third_party.namespaces import Machines
from harness.planning.random_streams import Streams
from nemeses.fault import Fault
from nemeses.port import LinkCount
from nemeses.types import partition
from tests.nemeses.fake import FakePort

LISTING = """\
ESTAB 0      {queued}     [::ffff:10.0.0.1]:4000 [::ffff:10.0.0.2]:7100
\t cubic wscale:7,7 rto:204 bytes_sent:900 bytes_acked:{acked} segs_out:9
SYN-SENT 0   1     10.0.0.1:4001 10.0.0.3:7100
\t cubic rto:1000 segs_out:1
"""
OPEN = Connection("[::ffff:10.0.0.1]:4000", "10.0.0.2", 7100)


def listed(queued: int, acked: int):
    return connections(LISTING.format(queued=queued, acked=acked))


def test_bytes_that_were_written_before_the_cut_prove_nothing():
    assert not arrived(listed(50, 100), listed(20, 150))
    assert arrived(listed(50, 100), listed(0, 170)) == {OPEN: 20}


def test_a_new_connection_must_carry_data():
    assert not arrived({}, listed(20, 1))
    assert arrived({}, listed(0, 21)) == {OPEN: 20}


@pytest.mark.parametrize("is_rewritten", [False, True])
@pytest.mark.needs("namespaces")
def test_data_from_another_source_address_leak(is_rewritten):
    async def main(made: Machines, stack: ExitStack) -> LinkCount:
        def socket_of(node):
            with open(made.path(node)) as space, inside(space.fileno()):  # noqa: PTH123
                return stack.enter_context(socket.socket())

        await made.firewall.open()
        server, client = socket_of("n1"), socket_of("n0")
        server.bind(("", 7))
        server.listen()
        if is_rewritten:
            other = made.addresses["n0"] + "00"
            await made.firewall.run(f"ip address add {other}/24 dev eth0", ["n0"])
            client.bind((other, 0))
        client.connect((made.addresses["n1"], 7))
        client.sendall(b"before")

        links = LinkFaults(Wires(Streams(1)), made.firewall, None)
        handle = await links.cut([("n0", "n1")])
        client.sendall(b"during")
        await asyncio.sleep(0.3)  # an acknowledgement may be delayed
        await links.refresh()
        await links.release(handle)
        return links.counts()["n0", "n1"]

    with Machines(("n0", "n1"), apart=True) as made, ExitStack() as stack:
        count = asyncio.run(main(made, stack))
    assert (count.leaked, count.refused > 0) == ((len(b"during"), False) if is_rewritten else (0, True))


@pytest.mark.parametrize(("leaked", "takes_effect"), [(0, True), (12, False)])
def test_a_leak_refutes_the_partition(leaked, takes_effect):
    port = FakePort(2)
    counts = {("n0", "n1"): LinkCount(leaked=5), ("n1", "n0"): LinkCount()}
    port.links = lambda: counts

    async def inject():
        fault = Fault(start_ms=0, stop_ms=1, family="partition", shape="explicit", target=("n0",))
        async with partition.applied(fault, port, Streams(1).stream("test")) as effect:
            counts["n1", "n0"].refused += 9
            counts["n0", "n1"].leaked += leaked
        return effect.evidence

    evidence = asyncio.run(inject())
    assert evidence["bit"] == takes_effect
    assert evidence.get("leaked") == (None if takes_effect else {"n0>n1": 12})
