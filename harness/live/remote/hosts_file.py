"""Parses the hosts file, which lists the machines available for runs over SSH.

    hosts:
      - {name: n0, host: 10.0.0.11}
      - {name: n1, host: 10.0.0.12, port: 2222, user: admin, address: 192.168.7.12, sudo: true}
    defaults: {user: root, key: ~/.ssh/id_ed25519, known_hosts: ~/.ssh/known_hosts, sudo: false}
    jump: {host: bastion, user: me, key: ~/.ssh/id_ed25519}

Unknown host keys are rejected: each must be listed in ``known_hosts``.
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import msgspec

from harness.errors import UsageError
from harness.user_input import decode
from splitbrain_io.user_files import load_yaml

WHAT = "a hosts file (a list under the key `hosts`)"
Port = Annotated[int, msgspec.Meta(ge=1, le=65535)]


class Access(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """SSH connection parameters. ``key`` and ``known_hosts`` are local paths."""

    host: str
    port: Port = 22
    user: str = "root"
    key: str = ""
    known_hosts: str = "~/.ssh/known_hosts"


class Host(Access, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A host for one node. ``address`` is how other nodes reach it (``host`` if not given); ``folder`` is
    where Splitbrain keeps its files on the host. Unless it is absolute, it is in the user's home directory.

    ``sudo``: scripts run as root, through ``sudo -n``. The node listens on the address ``bind``. Without ``bind`` it
    listens on all IPv6 addresses of the host if ``address`` is an IPv6 address, and otherwise on all IPv4 addresses.
    ``peer_port`` is its port for peers. The harness reaches the node's port for clients through the SSH connection
    or, if ``direct``, by dialling ``address``.
    """

    name: str
    address: str = ""
    bind: str = ""
    peer_port: Port = 7100
    direct: bool = False
    folder: str = "/tmp/splitbrain"  # noqa: S108 (a folder per run is made in it, by a name of its own)
    sudo: bool = False

    @property
    def at(self) -> str:
        """The address that peers dial."""
        return self.address or self.host

    @property
    def listens_on(self) -> str:
        """The address to bind to. The default, all interfaces, is safe because nodes authenticate peers."""
        return self.bind or ("::" if ":" in self.at else "0.0.0.0")  # noqa: S104

    @property
    def dialled_there(self) -> str:
        """The address at which programs on the host itself reach its node."""
        return {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(self.listens_on, self.listens_on)  # noqa: S104


class Hosts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    hosts: list[Host]
    jump: Access | None = None


def read_hosts(path: Path) -> Hosts:
    """Read and validate a hosts file. Raises UsageError."""
    data: Any = load_yaml(path, WHAT)
    if not isinstance(data, dict) or not isinstance(data.get("hosts"), list) or not data["hosts"]:
        raise UsageError(f"{path}: expected {WHAT}")
    defaults = data.pop("defaults", {})
    if not isinstance(defaults, dict):
        raise UsageError(f"{path}: defaults: expected a mapping")
    data["hosts"] = [{**defaults, **h} if isinstance(h, dict) else h for h in data["hosts"]]
    found = decode(data, Hosts, str(path), _fields)
    names = [host.name for host in found.hosts]
    twice = next((name for name in names if names.count(name) > 1), None)
    if twice is not None:
        raise UsageError(f"{path}: hosts: {twice!r} is listed twice")
    for host in found.hosts:
        if host.folder.startswith("~") and host.folder.partition("/")[0] != "~":
            raise UsageError(f"{path}: {host.name}: folder: expected ~/ or no ~, got {host.folder!r}")
    return found


def _fields(place: str) -> tuple[str, ...]:
    if place.startswith("hosts["):
        return Host.__struct_fields__
    return Access.__struct_fields__ if place.startswith("jump") else Hosts.__struct_fields__
