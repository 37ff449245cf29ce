"""``python -m nodes.replica SYSTEM``: like ``python -m nodes``, but derives the node's identity from DNS.

This suits tools such as Docker Compose, which start all replicas with the same configuration. ``SPLITBRAIN_REPLICAS``
is the replica count, and ``SPLITBRAIN_REPLICA_NAMES`` is a host name pattern such as ``node-{}``. Each replica looks
for the name that resolves to its own address: node-1 becomes n0, node-2 becomes n1, and so on.

If the protocol signs messages, each replica generates a key pair. It keeps the private key in the directory
``SPLITBRAIN_SIGNING_KEYS`` and publishes the public key in the shared directory ``SPLITBRAIN_PUBLIC_KEYS``.
"""

from __future__ import annotations

import os
import socket
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from nodes.__main__ import main as run_node

FIND_S = 30
POLL_S = 0.1
BFT_MIN = 4
"""3f + 1 for one faulty node"""

Resolve = Callable[[str], set[str]]


def resolve(name: str) -> set[str]:
    """Return the IP addresses of a host name, or an empty set if it does not resolve."""
    try:
        return {str(info[4][0]) for info in socket.getaddrinfo(name, None, socket.AF_INET)}
    except OSError:
        return set()


def identity(environment: Mapping[str, str], own: set[str], lookup: Resolve) -> dict[str, str] | None:
    """Return this replica's ``SPLITBRAIN_NODE`` and ``SPLITBRAIN_PEERS`` environment variables.

    Return None if no replica's host name resolves to a local IP address (``own``) yet. Raises ValueError for invalid
    settings.
    """
    count, pattern = (
        environment.get("SPLITBRAIN_REPLICAS", ""),
        environment.get("SPLITBRAIN_REPLICA_NAMES", ""),
    )
    if not count.isdecimal() or not int(count) or "{}" not in pattern:
        raise ValueError("expected SPLITBRAIN_REPLICAS=NUMBER and SPLITBRAIN_REPLICA_NAMES=NAME-{}")
    names = {f"n{i}": pattern.replace("{}", str(i + 1)) for i in range(int(count))}
    mine = [node for node, name in names.items() if lookup(name) & own]
    if not mine:
        return None
    port = environment.get("SPLITBRAIN_PEER_PORT", "7100")
    peers = ",".join(f"{node}={name}:{port}" for node, name in names.items())
    return {"SPLITBRAIN_NODE": mine[0], "SPLITBRAIN_PEERS": peers}


def has_keys(environment: Mapping[str, str], found: Mapping[str, str]) -> bool:
    """Exchange public keys with the other replicas. Return True once done, or if signing is off. Raises OSError."""
    shared, own = environment.get("SPLITBRAIN_PUBLIC_KEYS"), environment.get("SPLITBRAIN_SIGNING_KEYS")
    if not shared or not own:
        return True
    from nodes.bft.config import BftConfig  # noqa: PLC0415  few replicas sign
    from nodes.bft.keys import exchange  # noqa: PLC0415

    members = [entry.partition("=")[0] for entry in found["SPLITBRAIN_PEERS"].split(",")]
    return exchange(Path(shared), Path(own), found["SPLITBRAIN_NODE"], members, BftConfig().chain)


def size_warning(system: str, environment: Mapping[str, str]) -> str:
    """Return a warning if a BFT cluster is too small to tolerate a faulty node; else ""."""
    count = int(environment["SPLITBRAIN_REPLICAS"])
    if system != "bft" or count >= BFT_MIN:
        return ""
    return f"warning: a bft cluster of {count} tolerates no faulty node; start a new one with NODES={BFT_MIN} or more"


def main() -> int:
    own = resolve(socket.gethostname())
    try:
        for _ in range(int(FIND_S / POLL_S)):
            found = identity(os.environ, own, resolve)
            if found is not None and has_keys(os.environ, found):
                os.environ.update(found)
                if warning := size_warning("".join(sys.argv[1:2]), os.environ):
                    sys.stderr.write(f"python -m nodes.replica: {warning}\n")
                return run_node()
            time.sleep(POLL_S)
    except (OSError, ValueError) as e:
        sys.stderr.write(f"python -m nodes.replica: {e}\n")
        return 2
    sys.stderr.write(
        "python -m nodes.replica: the signing keys are missing, or none of the replica names resolves to "
        "this machine\n"
    )
    return 2


if __name__ == "__main__":
    status = main()
    sys.stdout.flush()
    os._exit(status)
