"""Generated tests pass only if the system works."""

from __future__ import annotations

import runpy
import socket
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from types import SimpleNamespace

import pytest

from harness.cli import init_compose
from harness.cli.init_templates import PROTOCOL
from harness.planning.spec import RunSpec
from harness.shrinking.regression import regression
from nemeses.fault import Fault

REJECTING = PROTOCOL.replace(
    "        if refusal := self.data.refuse(body):",
    "        if refusal := {'type': 'error', 'code': 11, 'text': 'down'}:",
)


@pytest.mark.nightly_except("2-up", "2-down")
@pytest.mark.parametrize(("protocol", "works"), [(PROTOCOL, True), (REJECTING, False)], ids=["up", "down"])
@pytest.mark.parametrize("repeats", [1, 2])
def test_a_regression_test_requires_a_working_system(tmp_path, protocol, works, repeats):
    (tmp_path / "mine.py").write_text(protocol)
    fault = Fault(start_ms=10, stop_ms=20, family="pause", shape="explicit", target=("n0",))
    spec = RunSpec(system=str(tmp_path / "mine.py"), nodes=1, time_limit=0.05, rate=20, faults=[fault])
    (tmp_path / "generated.py").write_text(regression(spec, "linearizability:nonlinearizable", repeats))
    test = runpy.run_path(str(tmp_path / "generated.py"))["test_mine_nonlinearizable"]
    if works:
        test()
    else:
        with pytest.raises(AssertionError):
            test()


def starter_request(folder: Path, kind: tuple[str, str], port: int) -> None:
    """Send the starter's request to a local port."""
    request = kind[1].format(address=f'"127.0.0.1:{port}"')
    text = init_compose.STARTER.format(name="compose.yaml", module=kind[0], request=request, options="")
    (folder / "starter.py").write_text(text)
    runpy.run_path(str(folder / "starter.py"))["recovered"](SimpleNamespace(), [])


@pytest.mark.parametrize("status", [200, 302, 404, 502])
def test_the_starter_fails_on_an_http_error(tmp_path, status):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.handle_request, daemon=True).start()
        if status < 400:
            starter_request(tmp_path, init_compose.HTTP, server.server_port)
        else:
            with pytest.raises(HTTPException, match=str(status)):
                starter_request(tmp_path, init_compose.HTTP, server.server_port)


def test_the_starter_fails_if_a_server_hangs_up(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        starter_request(tmp_path, init_compose.TCP, server.getsockname()[1])
    ours, theirs = socket.socketpair()
    theirs.close()
    monkeypatch.setattr(socket, "create_connection", lambda *_: ours)
    with pytest.raises(ConnectionError, match="closed"):
        starter_request(tmp_path, init_compose.TCP, 1)


def test_a_run_that_was_minimized_to_one_replica_can_pass(tmp_path):
    spec = RunSpec(system="gossip", workload="g-set", nodes=1, time_limit=0.1, rate=20)
    (tmp_path / "generated.py").write_text(regression(spec, "crdt:phantom"))
    runpy.run_path(str(tmp_path / "generated.py"))["test_gossip_phantom"]()
