"""Whether containers need link proxies on this machine, and whether and where they can connect to them."""

from __future__ import annotations

import socket
from contextlib import suppress
from functools import partial

from harness.live.containers.engine import HERE, Engine, remove
from harness.live.containers.network import SLEEP, RunNetwork
from harness.live.leftovers import namespace
from harness.live.privileges import is_privileged
from harness.live.remote.container import is_local

NAME = "host.docker.internal"
HOSTS = {NAME: "host-gateway"}
"""what a container needs in its /etc/hosts"""
CONNECT_S = 2
_CONNECT = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), int(sys.argv[3]))"
_open: dict[str | None, bool] = {}
"""an engine's URL -> what ``is_open`` has found"""
_visible: dict[str | None, bool] = {}
"""an engine's URL -> whether this process sees the processes of its containers"""


def can_enter(host: Engine, network: RunNetwork, image: str) -> bool:
    """Return whether this process can enter the networks of containers. Blocks, and tries once for each engine.

    From a PID namespace of its own, as in a CI job's container, it can only if the engine runs in there too.
    """
    if not is_privileged():
        return False
    if host.url not in _visible:
        _visible[host.url] = not namespace() or _is_visible(network, image)
    return _visible[host.url]


def _is_visible(network: RunNetwork, image: str) -> bool:
    box = network.create(next(iter(network.addresses)), image, entrypoint=SLEEP)
    try:
        box.start()
        box.reload()
        return is_local(box)
    finally:
        remove(partial(box.remove, force=True))


def addresses(gateway: str) -> tuple[str, str]:
    """Return the address on which to listen, and the one that containers connect to.

    Both are ``gateway``, the gateway of the Docker network, if that belongs to this machine. Otherwise (Docker
    Desktop) containers reach the loopback through a special name.
    """
    with suppress(OSError), socket.create_server((gateway, 0)):
        return gateway, gateway
    return HERE, NAME


def is_open(host: Engine, network: RunNetwork, image: str) -> bool:
    """Return whether a container's connection arrives here. Blocks, and tries once for each engine.

    It does not if the engine is rootless, or if this machine's firewall drops it.
    """
    if host.url not in _open:
        _open[host.url] = _arrives(network, image)
    return _open[host.url]


def _arrives(network: RunNetwork, image: str) -> bool:
    listen, connect = addresses(network.gateway)
    with socket.create_server((listen, 0)) as server:
        server.settimeout(CONNECT_S)
        command = ["python3", "-IS", "-c", _CONNECT, connect, str(server.getsockname()[1]), str(CONNECT_S)]
        box = network.create(next(iter(network.addresses)), image, entrypoint=command, extra_hosts=HOSTS)
        try:
            box.start()
            if box.wait()["StatusCode"]:
                return False
        finally:
            remove(partial(box.remove, force=True))
        with suppress(TimeoutError), server.accept()[0]:
            return True
    return False
