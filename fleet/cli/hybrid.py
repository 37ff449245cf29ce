"""The parts of ``splitbrain fleet up`` that create and join the node of a hybrid fleet."""

from __future__ import annotations

import re
import secrets
import socket
from collections.abc import Mapping
from typing import Any

from fleet.errors import UNREACHABLE, Refused, Unknown
from fleet.local import Local
from fleet.overview import Topology
from fleet.ports import free_port, host_port, is_free
from fleet.process import HYBRID
from nodes.tcp.settings import address
from splitbrain_io.errors import UsageError

VOTERS = (3, 5)
JOIN_S = 15.0
"""how long a new node may take to receive the fleet's notes"""


def settings(voters: int | None, replace_after_s: float | None) -> dict[str, int]:
    """Return the node's parameters for the options that were given. Raises UsageError."""
    if voters is not None and voters not in VOTERS:
        why = f"{voters} voters tolerate no more failures than {voters - 1}; " if voters % 2 == 0 else ""
        raise UsageError(f"fleet up: --voters {voters}: {why}expected 3 or 5")
    if replace_after_s is not None and not 1 <= replace_after_s <= 86_400:
        raise UsageError(f"fleet up: --replace-after {replace_after_s:g}: expected 1 to 86400 seconds")
    given = {"voters": voters, "replace_after_ms": replace_after_s and round(replace_after_s * 1000)}
    return {name: int(value) for name, value in given.items() if value is not None}


def check_settings(given: dict[str, int], actual: dict[str, Any]) -> None:
    """Raise UsageError if options differ from the settings with which the fleet was created."""
    for name, option, unit in (("voters", "--voters", 1), ("replace_after_ms", "--replace-after", 1000)):
        if name in given and given[name] != actual.get(name, given[name]):
            raise UsageError(
                f"fleet up: {option} {given[name] / unit:g}: the fleet was created with "
                f"{option} {actual[name] / unit:g}"
            )


def listening_address(host: str, port: int) -> str:
    """Return the address for a new node. Raises UsageError or Refused if it cannot listen there."""
    if host in ("0.0.0.0", "::"):  # noqa: S104
        raise UsageError(f"fleet up: --host {host}: expected an address that other machines can connect to")
    if port and not is_free(host, port):
        raise UsageError(f"fleet up: cannot listen on {host}, ports {port} to {port + 2}")
    return host_port(host, port or free_port(host))


def config(given: Mapping[Any, int]) -> dict[str, int]:
    """Add the defaults, so that all machines keep the same settings across releases. Raises UsageError."""
    from fleet.hybrid.config import parse  # noqa: PLC0415  other commands do not need the protocols

    try:
        parsed = parse(given)
    except ValueError as e:
        raise UsageError(f"fleet: {e}") from e
    return {"voters": parsed.voters, "replace_after_ms": parsed.replace_after_ms}


def create(local: Local, where: str, given: dict[str, int]) -> None:
    name = unique_name()
    local.create()
    local.start(name, where, {name: where}, HYBRID, config(given))
    local.await_ready()


def join(local: Local, seed: Topology, secret: str, where: str) -> None:
    """Start a node that joins through ``seed``, and wait until it has the fleet's notes."""
    seed_address = seed.machines[seed.node].address
    if _is_loopback(where) and not _is_loopback(seed_address):
        raise UsageError(
            f"fleet up: --host: other machines cannot reach {where}; use an address that they can reach"
        )
    name = unique_name(*seed.machines)
    local.create(secret)
    local.save_members({seed.node: seed_address}, HYBRID)
    if seed.identities:  # nobody has admitted the first voter of an imported board yet
        with local.client(JOIN_S) as fleet:
            fleet.request("admit", machines=[name, *seed.voters])
    local.start(name, where, {seed.node: seed_address}, HYBRID, seed.settings)
    local.await_ready()
    try:
        with local.client(JOIN_S) as fleet:
            fleet.find_keys(limit=1)
    except (Refused, Unknown) as e:
        raise Refused(
            UNREACHABLE,
            f"--join: no contact with {seed.node} in {JOIN_S:g} s; "
            f"check that this machine can reach {seed_address} and that the other machines can reach {where}",
        ) from e


def _is_loopback(where: str) -> bool:
    host = address(where)[0]
    return host in ("::1", "localhost") or host.startswith("127.")


def unique_name(*taken: str) -> str:
    """Return a name that no node has had. Raft must never mistake a wiped machine for its former self."""
    host = re.sub(r"[^a-z0-9-]", "", socket.gethostname().lower().partition(".")[0])[:24].strip("-") or "node"
    while (name := f"{host}-{secrets.token_hex(3)}") in taken:
        pass
    return name
