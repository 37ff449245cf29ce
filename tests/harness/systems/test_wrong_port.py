"""A client that connects to its file's ``port`` works, or is told what to correct."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextvars import Context
from pathlib import Path

import pytest

from harness.live.links.client_proxies import HOST
from harness.systems.http_client import HttpClient
from harness.systems.port import UNSERVED, RefusedError, UnusableClientError, blame
from harness.systems.wrong_port import Endpoint, PortCheck

TOY = Path(__file__).parents[1] / "live" / "toy" / "client.py"
OWN_PORT = 5432
REFUSED = ConnectionRefusedError()


@pytest.fixture
def listening() -> Iterator[Endpoint]:
    with socket.create_server((HOST, 0)) as listener:
        yield listener.getsockname()


@pytest.fixture
def refusing() -> Iterator[Endpoint]:
    with socket.socket() as bound:
        bound.bind((HOST, 0))
        yield bound.getsockname()


@pytest.fixture
def own_port_client(tmp_path: Path) -> str:
    text = TOY.read_text().replace("Path(__file__)", f"Path({str(TOY)!r})")
    ignoring = text.replace("def open(self, host, port)", "def open(self, host, _)")
    assert ignoring != text
    (file := tmp_path / "client.py").write_text(ignoring)
    return str(file)


def wrapped(cause: Exception) -> Exception:
    error = RefusedError(UNSERVED, "cannot open")
    error.__cause__ = cause
    return error


@pytest.mark.parametrize(
    ("error", "is_wrong_port"),
    [
        (REFUSED, True),
        (wrapped(REFUSED), True),
        (RuntimeError(f'server at "{HOST}", port {OWN_PORT} failed: Connection refused'), True),
        (RuntimeError(f"status 500: db:{OWN_PORT}: Connection refused"), False),
        (RuntimeError(f"{HOST}:{OWN_PORT}1: Connection refused"), False),
        (wrapped(ConnectionResetError()), False),
    ],
)
def test_only_a_refusal_points_to_the_port(listening, error, is_wrong_port):
    explained = PortCheck(listening, OWN_PORT, [listening]).explain(error)
    assert isinstance(explained, UnusableClientError) if is_wrong_port else explained is error


def test_a_node_that_is_down_explains_a_refusal(listening, refusing):
    assert PortCheck(listening, OWN_PORT, [listening, refusing]).explain(REFUSED) is REFUSED


def test_a_client_that_was_served_has_the_right_port(listening):
    check = PortCheck(listening, OWN_PORT, [listening])
    assert check.explain(None) is None
    assert check.explain(REFUSED) is REFUSED


def test_a_refused_hook_is_blamed_with_a_public_class(refusing):
    with pytest.raises(RefusedError) as raised:
        Context().run(HttpClient(*refusing).get, "/")  # like a hook, it knows of no earlier request
    assert "raised ConnectionError" in blame("leads", raised.value)


@pytest.mark.needs("tun")
def test_replies_are_lost_for_a_client_with_its_own_port(call, tmp_path, own_port_client):
    run = ("--nodes=2", "--nemesis=lose-reply:clients", "--time-limit=2", "--quiet=0.1", "--seed=1")
    called = call("test", "--system", own_port_client, "--store", str(tmp_path / "store"), *run)
    assert called.code == 0, called


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_a_client_with_its_own_port_is_corrected_in_containers(call, tmp_path, own_port_client):
    called = call(
        "test", "--system", own_port_client, "--store", str(tmp_path / "store"), "--env=docker", "--nodes=1"
    )
    assert "`port` (9000)" in called.err, called
    assert "verdict" not in called.out
