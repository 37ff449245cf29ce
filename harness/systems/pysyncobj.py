"""The adapter for the PySyncObj library. Each member runs pysyncobj_node.py, with the on-disk journal enabled.

PySyncObj (PyPI: pysyncobj) is not a dependency of this project. Set ``config.python`` or the environment variable
SPLITBRAIN_PYSYNCOBJ to a Python interpreter that has it installed.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from harness.systems.json_lines import LineClient
from harness.systems.port import Adapter, Client, Event, Place, led, role

PORT, PEER_PORT = 7200, 7100
VARIABLE = "SPLITBRAIN_PYSYNCOBJ"
CONTAINER_PATH = "/opt/pysyncobj"
NODE = Path(__file__).with_name("pysyncobj_node.py")


class PySyncObj(Adapter):
    name = "pysyncobj"
    requests = frozenset({"read", "write", "cas", "txn"})
    settings: Mapping[str, str] = {
        "python": f"a Python interpreter that has the library installed (default: the value of {VARIABLE})",
        "local_reads": "if true, reads bypass the log and may be stale",
    }

    def check(self, config: Mapping[str, Any]) -> None:
        super().check(config)
        if type(config.get("local_reads", False)) is not bool:
            raise ValueError(f"local_reads: expected true or false, got {config['local_reads']!r}")
        python = _python(config)
        if not python:
            raise ValueError(
                "pysyncobj: no interpreter given. Specify one with `python` in the config or with the "
                f"variable {VARIABLE}. It must have the library installed."
            )
        if not os.access(python, os.X_OK):
            raise ValueError(f"pysyncobj: {python}: not executable")

    def runs(self, *, inside: bool, image: str) -> None:
        """Accept any environment. No image is required, since one can be built from ``files``."""

    def command(self, place: Place) -> list[str]:
        peers = [f"{at}:{PEER_PORT}" for name, at in place.addresses.items() if name != place.name]
        settings = {
            "self": f"{place.address}:{PEER_PORT}",
            "others": peers,
            "host": place.address,
            "port": PORT,
            "journal": str(place.folder / "journal"),
            "local_reads": place.config.get("local_reads", False),
        }
        argument = msgspec.json.encode(settings).decode()
        if place.contained:  # in the image, pysyncobj is importable from the script's directory
            return ["python3", f"{CONTAINER_PATH}/{NODE.name}", argument]
        return [_python(place.config), "-I", str(NODE), argument]

    def files(self, config: Mapping[str, Any]) -> Mapping[str, Path]:
        """Return the files to copy into the Docker image: the node script and the installed ``pysyncobj`` package."""
        python = Path(_python(config))
        found = sorted(python.parent.parent.glob("lib/python3*/*-packages/pysyncobj"))
        if not found:
            raise ValueError(f"pysyncobj: the library is not installed for {python}")
        return {f"{CONTAINER_PATH}/{NODE.name}": NODE, f"{CONTAINER_PATH}/pysyncobj": found[-1]}

    def port(self) -> int:
        return PORT

    def client(self, place: Place) -> Client:
        return LineClient(*place.endpoint(PORT))

    async def clock(self, client: Client) -> int | None:
        return int((await client.request({"type": "status"}))["wall_ns"])

    async def probe(self, place: Place, client: Client) -> list[Event]:
        del place
        status = await client.request({"type": "status"})
        return [
            role(leads=status["leads"], term=status["term"]),
            Event("apply", {"index": status["applied"]}),
        ]

    def formed(self, seen: Mapping[str, Mapping[str, dict[str, Any]]]) -> bool:
        return led(seen)


def _python(config: Mapping[str, Any]) -> str:
    return str(config.get("python") or os.environ.get(VARIABLE, ""))


ADAPTER = PySyncObj()
