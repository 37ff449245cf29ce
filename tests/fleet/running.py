"""A fleet that runs: its members as processes, and the folder by which clients find it."""

from __future__ import annotations

import json
from contextlib import contextmanager

from tests.nodes.tcp.processes import Node
from tests.ports import free_ports

KEY = "secret"


@contextmanager
def running(folder, size=1, *extra):
    """Run a fleet whose ``.fleet`` is in this folder. Yields its members."""
    ports = {f"n{i}": port for i, port in enumerate(free_ports(size))}
    book = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())
    nodes = [Node(name, folder, book, *extra, system="fleet", SPLITBRAIN_KEY=KEY) for name in ports]
    try:
        inner = folder / ".fleet"
        inner.mkdir()
        (inner / "key").write_text(KEY + "\n")
        members = {node.name: {"client": f"127.0.0.1:{node.ports['client']}"} for node in nodes}
        (inner / "fleet.json").write_text(json.dumps({"format": 1, "members": members}))
        yield nodes
    finally:
        for node in nodes:
            node.process.kill()
            node.process.wait()
