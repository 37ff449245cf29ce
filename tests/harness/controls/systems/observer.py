"""Asks a server for its own status throughout a run, and appends the answers to a file beside the server's log.

The observer runs in threads of Splitbrain's process, so that it also works in the guest. It uses connections of its
own, and knows nothing of the faults.
"""

from __future__ import annotations

import http.client
import importlib.util
import json
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from splitbrain.adapters import Place

EXAMPLES = Path(__file__).parents[4] / "examples"
NODE, FILE = "n0", "observed.jsonl"
INTERVAL_S, RETRY_S = 0.25, 0.08
"""A run may end soon after its node has restarted, so a failed attempt is repeated sooner."""
TIMEOUT_S = 20
"""longer than any fault, so that a slow node does not cost the observer its connection"""

Status = dict[str, Any]
"""some of: ``clock`` in seconds, ``sees_peers``, and ``stored``, a number that only writes increase; or ``error``"""


class Probe(Protocol):
    """A connection to one port of a server."""

    def status(self) -> Status: ...

    def close(self) -> None: ...


Probes = Mapping[int, Callable[[str, int], Probe]]
"""port -> what connects to it"""


class Stream:
    """The base of probes that speak a protocol over TCP themselves."""

    def __init__(self, host: str, port: int) -> None:
        with socket.create_connection((host, port), TIMEOUT_S) as connection:
            self.file = connection.makefile("rwb")

    def send(self, data: bytes) -> None:
        self.file.write(data)
        self.file.flush()

    def read(self, size: int) -> bytes:
        data = self.file.read(size)
        if len(data) < size:
            raise EOFError
        return data

    def line(self) -> str:
        data = self.file.readline()
        if not data.endswith(b"\n"):
            raise EOFError
        return data.decode().strip()

    def close(self) -> None:
        self.file.close()


class Web:
    """The base of probes that ask for JSON over HTTP."""

    def __init__(self, host: str, port: int) -> None:
        self.connection = http.client.HTTPConnection(host, port, timeout=TIMEOUT_S)

    def ask(self, method: str, path: str, body: str | None = None) -> tuple[Any, Any]:
        """Return the response's headers and content."""
        self.connection.request(method, path, body)
        response = self.connection.getresponse()
        return response.headers, json.load(response)

    def close(self) -> None:
        self.connection.close()


def example(name: str) -> Any:
    """Load a client file from the examples."""
    spec = importlib.util.spec_from_file_location(f"example_{name}", EXAMPLES / f"{name}.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def observed(client_file: Any, probes: Probes) -> dict[str, Any]:
    """Return the names of a client file, with a ``command`` that also starts the observer."""

    def command(place: Place) -> list[str]:
        observe(place, probes)
        return list(client_file.command(place))

    names = {name: value for name, value in vars(client_file).items() if not name.startswith("_")}
    return {**names, "__splitbrain__": getattr(client_file, "__splitbrain__", {}), "command": command}


def observe(place: Place, probes: Probes) -> None:
    """At the node's first start, begin to ask each port, both on one lasting connection and on new ones."""
    if place.name != NODE or place.starts != 1:
        return
    path = place.folder.parent / FILE
    for port, connect in probes.items():
        for is_lasting in (True, False):
            poller = _Poller(connect, place.endpoint(port), is_lasting=is_lasting)
            threading.Thread(target=poller.run, args=(path, port), daemon=True).start()


class _Poller:
    def __init__(
        self, connect: Callable[[str, int], Probe], endpoint: tuple[str, int], *, is_lasting: bool
    ) -> None:
        self._connect = connect
        self._endpoint = endpoint
        self._is_lasting = is_lasting
        self._source = _source_address(endpoint)
        self._probe: Probe | None = None

    def run(self, path: Path, port: int) -> None:
        """Poll until Splitbrain exits or removes the cluster's network, whose addresses then lead elsewhere."""
        while _source_address(self._endpoint) == self._source:
            status = self._ask()
            attempt = {"time": time.monotonic(), "port": port, "is_lasting": self._is_lasting, **status}
            with path.open("a") as file:
                file.write(json.dumps(attempt) + "\n")
            time.sleep(RETRY_S if "error" in status else INTERVAL_S)

    def _ask(self) -> Status:
        try:
            self._probe = self._probe or self._connect(*self._endpoint)
            status = self._probe.status()
        except Exception as e:  # noqa: BLE001  each driver has its own errors
            status = {"error": repr(e)}
        if self._probe is not None and ("error" in status or not self._is_lasting):
            with suppress(Exception):
                self._probe.close()
            self._probe = None
        return status


def _source_address(endpoint: tuple[str, int]) -> str | None:
    """Return the address from which this machine would reach an endpoint. No packet is sent."""
    with socket.socket(type=socket.SOCK_DGRAM) as route, suppress(OSError):
        route.connect(endpoint)
        return str(route.getsockname()[0])
    return None
