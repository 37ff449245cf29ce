"""Joins machines to a hybrid fleet."""

from __future__ import annotations

import json
from pathlib import Path

HYBRID = ("up", "--strategy", "hybrid")


def described(directory: Path) -> dict[str, str]:
    ((name, addresses),) = json.loads((directory / ".fleet" / "fleet.json").read_text())["members"].items()
    return {"name": name, **addresses}


def join(at, directory: Path, seed: Path, *more: str):
    words = ("--join", described(seed)["client"], "--key-file", str(seed / ".fleet" / "key"))
    return at(directory.name, *HYBRID, *words, *more)
