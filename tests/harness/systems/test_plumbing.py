"""What ``splitbrain.adapters`` offers to client files: HTTP requests, configuration files, several programs."""

from __future__ import annotations

import asyncio
import json
import socket
import subprocess
import threading
import tomllib
from collections.abc import Callable, Iterator
from contextlib import suppress
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from checkers.liveness.service import CONFLICTS
from harness.live.third_party.conversation import reply_to
from harness.running.clients.caller import DEFINITE
from harness.systems.port import FAILURES
from harness.systems.user_client import ThreadedClient, run_in_thread
from splitbrain.adapters import HttpClient, HttpError, Place, RefusedError, together, write_config

HOST = "127.0.0.1"


class Echo(BaseHTTPRequestHandler):
    """Answers ``/STATUS`` with that status and the request's body, and ``/0`` not at all."""

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, _, query = self.path.partition("?")
        if status := int(path[1:]):
            self.send_response_only(status)
            self.send_header("Content-Type", self.headers.get("Content-Type", "text/plain"))
            self.send_header("Content-Length", self.headers.get("Claimed", str(len(body + query.encode()))))
            self.end_headers()
            self.wfile.write(body + query.encode())

    do_PUT = do_POST = do_DELETE = do_GET  # noqa: N815


@pytest.fixture(scope="module")
def api() -> Iterator[HttpClient]:
    with ThreadingHTTPServer((HOST, 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield HttpClient(HOST, server.server_port)
        server.shutdown()


def outcome(operation: Callable[[], object]) -> str:
    try:
        asyncio.run(run_in_thread(operation))
    except FAILURES as e:
        return "rejected" if isinstance(e, RefusedError) else "unknown"
    return "ok"


def test_values_are_json_or_text_and_404_is_absence(api: HttpClient) -> None:
    assert [api.put("/200", value) for value in ({"a": [1]}, "7", 0, None)] == [{"a": [1]}, "7", 0, None]
    assert api.post("/201", b"plain text") == "plain text"
    assert api.get("/200?a=b c", params={"d": "&"}) == "a=b%20c&d=%26"
    assert api.get("/404") is None
    with pytest.raises(HttpError) as raised:
        api.delete("/409", {"error": "busy"})
    assert (raised.value.status, raised.value.body) == (409, {"error": "busy"})


def test_a_damaged_response_is_no_value(api: HttpClient) -> None:
    with pytest.raises(json.JSONDecodeError):
        api.put("/200", b"{", headers={"Content-Type": "application/json"})
    with pytest.raises(HTTPException):
        api.put("/200", 1, headers={"Claimed": "2"})


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        *((f"PUT/{status}", "rejected") for status in (307, 404, 409, 429)),
        *((f"PUT/{status}", "unknown") for status in (0, 302, 408, 499, 500, 503)),
        ("PUT/unreachable", "rejected"),
        ("GET/200 PUT/409", "rejected"),
        ("PUT/421 PUT/409", "rejected"),
        ("PUT/200 PUT/409", "unknown"),
        ("PUT/503 PUT/409", "unknown"),
        ("PUT/200 GET/unreachable", "unknown"),
        ("PUT/409 PUT/204", "ok"),
    ],
)
def test_an_operation_is_rejected_only_if_none_of_its_requests_can_have_written(
    api: HttpClient, requests: str, expected: str
) -> None:
    def send(request: str) -> None:
        method, status = request.split("/")
        to = HttpClient(*unused.getsockname()) if status == "unreachable" else api
        to.request(method, f"/{status}")

    def operation() -> None:
        *earlier, last = requests.split()
        for request in earlier:
            with suppress(OSError):
                send(request)
        send(last)

    with socket.socket() as unused:
        unused.bind((HOST, 0))
        assert outcome(operation) == expected


def test_a_write_of_an_earlier_operation_does_not_make_a_rejection_unknown(api: HttpClient) -> None:
    class Client(HttpClient):
        def invoke(self, op: dict[str, Any]) -> None:
            self.put(f"/{op['status']}")

    async def main() -> list[dict[str, Any]]:
        client = ThreadedClient(Client, (api.host, api.port))
        return [await reply_to(client, {"type": "cas", "status": status}) for status in (200, 409)]

    written, rejected = asyncio.run(main())
    assert written["type"] == "cas_ok"
    assert rejected["code"] in DEFINITE


@pytest.mark.parametrize(
    ("name", "parse"), [("a.json", json.loads), ("etc/a.yml", yaml.safe_load), ("a.toml", tomllib.loads)]
)
def test_a_mapping_is_written_in_the_format_of_its_name(
    tmp_path: Path, name: str, parse: Callable[[str], Any]
) -> None:
    content = {"a b": {"peers": [{"on": True, "id": 1}], "text": 'no\n"\U0001f600'}, "rate": 0.5}
    path = write_config(Place("n0", {}, tmp_path, {}), name, {**content, "data": tmp_path})
    assert parse(path.read_text()) == {**content, "data": str(tmp_path)}


def test_text_is_dedented_and_can_be_written_once(tmp_path: Path) -> None:
    place = Place("n0", {}, tmp_path, {})
    write_config(place, "a.conf", "\n    a\n      b\n    ", once=True)
    assert write_config(place, "a.conf", "c", once=True).read_text() == "a\n  b\n"
    assert write_config(place, "a.conf", "c").read_text() == "c"
    with pytest.raises(ValueError, match=r"a\.conf"):
        write_config(place, "a.conf", {})


def test_programs_run_together_with_their_arguments_intact(tmp_path: Path) -> None:
    file = tmp_path / "it's $HOME"
    waits = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.01; done; exit 7', file]
    assert subprocess.run(together(["touch", file], waits), timeout=30, check=False).returncode == 7


def test_a_failing_program_ends_the_node() -> None:
    ran = subprocess.run(together(["false"], ["sleep", 60]), capture_output=True, timeout=30, check=False)
    assert ran.returncode < 0
    assert b"false exited with status 1" in ran.stderr


@pytest.mark.parametrize(
    ("kind", "status", "is_service"),
    [
        ("cas", 412, True),
        ("txn", 409, True),
        ("cas", 429, False),
        ("write", 409, False),
        ("add", 412, False),
        ("read", 409, False),
    ],
)
def test_only_a_request_with_a_precondition_can_conflict(
    api: HttpClient, kind: str, status: int, is_service: bool
) -> None:
    class Client(HttpClient):
        def invoke(self, _: object) -> None:
            self.put(f"/{status}")

    reply = asyncio.run(reply_to(ThreadedClient(Client, (api.host, api.port)), {"type": kind}))
    assert reply["code"] in DEFINITE
    assert (reply["code"] in CONFLICTS) == is_service
