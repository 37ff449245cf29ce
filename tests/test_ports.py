"""Ports for servers that are about to start."""

from __future__ import annotations

import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests import ports


def test_free_ports_are_distinct_and_no_connection_is_given_one() -> None:
    found = ports.free_ports(50)
    assert len(set(found)) == 50
    first = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    assert max(found) < max(first, 32_768)


def test_ports_on_which_somebody_listens_are_passed_over(monkeypatch: pytest.MonkeyPatch) -> None:
    (start,) = ports.free_ports(1)
    monkeypatch.setattr(ports, "CANDIDATES", range(start, start + 2))
    with ExitStack() as stack:
        stack.enter_context(socket.create_server(("127.0.0.1", start)))
        assert start not in ports.free_ports(2)
