"""The ports of a protocol's node that runs as a local process. It reaches its peers through proxies."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import msgspec

from harness.live.links.tcp_proxies import HOST, LinkProxies
from harness.live.members.channel import CLIENT, PORT_NAMES, Dial
from harness.live.members.connection import dialled
from harness.live.members.program import tcp_arguments
from harness.live.signing_keys import SIGNING_KEYS


class LocalPorts:
    """A ``ClientPort``. The node chooses free ports at each start, and writes them to a file."""

    def __init__(self, name: str, folder: Path, proxies: LinkProxies) -> None:
        self._name = name
        self._keys = folder / SIGNING_KEYS
        self._file = folder / "ports.json"
        self._proxies = proxies
        self.ports: dict[str, int] = {}
        """the current incarnation's ports, by use: peer, client, metrics"""

    def arguments(self, incarnation: int) -> list[str]:
        """Return the flags for a start, and delete the file of the previous one."""
        del incarnation
        self._file.unlink(missing_ok=True)
        book = {self._name: (HOST, 0), **self._proxies.address_book(self._name)}
        keys = str(self._keys) if self._keys.exists() else None
        return [
            *tcp_arguments(self._name, book, keys),
            *("--client-port", "0", "--metrics-port", "0", "--ports-file", str(self._file)),
        ]

    async def find(self) -> Dial | None:
        if not self._file.exists():
            return None
        self.ports = msgspec.json.decode(self._file.read_bytes(), type=dict[str, int])
        self._proxies.listens(self._name, (HOST, self.ports["peer"]))
        return self.dialer(CLIENT)

    def dialer(self, port: int) -> Dial | None:
        return partial(dialled, (HOST, self.ports[PORT_NAMES[port]])) if self.ports else None

    def forget(self) -> None:
        self.ports = {}
        self._proxies.gone(self._name)
