"""An earlier release of the board, by default the first, unpacked from the repository's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

COMMIT = "c7ec365"
ENTRY_POINTS = "[splitbrain.systems]\nfleet = fleet.system:SYSTEM\nnotes = fleet.notes:SYSTEM\n"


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
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    return {"PYTHONPATH": str(tree), "PYTHONSAFEPATH": "1", "PYTHONDONTWRITEBYTECODE": ""}
