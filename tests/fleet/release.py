"""An earlier release of the board, by default the first, unpacked from the repository's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

COMMIT = "c7ec365"
ENTRY_POINTS = "[splitbrain.systems]\nfleet = fleet.system:SYSTEM\nnotes = fleet.notes:SYSTEM\n"
SYSTEM_CALLS = """
import ctypes, os

def posix_spawn(*arguments, spawn=os.posix_spawn, **keywords):
    try:
        return spawn(*arguments, **keywords)
    except NotImplementedError:
        return spawn(*arguments, **keywords | {"setsid": False, "setpgroup": 0})

os.posix_spawn = posix_spawn
if not hasattr(os, "memfd_create"):
    os.memfd_create = lambda name: ctypes.CDLL(None).memfd_create(name.encode(), 1)
"""
"""Stands in for two features that early releases need, and that conda-forge's builds of Python lack."""


def unpack(tree: Path, commit: str = COMMIT, paths: tuple[str, ...] = ("fleet", "nodes")) -> dict[str, str]:
    """Unpack the release's board, or these paths, and return the environment variables that make Python run it."""
    command = ["git", "archive", commit, *paths]
    archive = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {commit}")
    # This metadata hides the installed build's entry points, which the release cannot load.
    metadata = tree / "splitbrain-0.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Name: splitbrain\nVersion: 0\n")
    (metadata / "entry_points.txt").write_text(ENTRY_POINTS)
    (tree / "sitecustomize.py").write_text(SYSTEM_CALLS)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(tree), "PYTHONSAFEPATH": "1", "PYTHONDONTWRITEBYTECODE": ""}
