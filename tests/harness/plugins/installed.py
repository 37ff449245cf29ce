"""Runs a plugin as an installed package."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import msgspec

from checkers.result import Result

ROOT = Path(__file__).parents[3]


def package(folder: Path, **places: str) -> Path:
    """Install a package from others in a folder: ``systems="name = module:object"``, and so for each group."""
    place = folder / "mine-1.dist-info"
    place.mkdir(parents=True)
    (place / "METADATA").write_text("Metadata-Version: 2.1\nName: mine\nVersion: 1\n")
    lines = [line for group, what in places.items() for line in (f"[splitbrain.{group}]", what)]
    (place / "entry_points.txt").write_text("\n".join([*lines, ""]))
    return folder


def as_processes(
    folder: Path, system: str, *flags: str, env: str = "process", **places: str
) -> tuple[int, dict[str, Result]]:
    """Return the command line's exit code, and the results by checker."""
    command = [sys.executable, "-m", "harness.cli", "test", "--system", system, "--env", env, *flags]
    done = subprocess.run(
        [*command, "--store", str(folder / "store")],
        env={**os.environ, "PYTHONPATH": f"{package(folder / 'package', **places)}{os.pathsep}{ROOT}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "Traceback" not in done.stderr, done.stderr
    said = msgspec.json.decode((folder / "store" / "latest" / "results.json").read_bytes())
    return done.returncode, {r.checker: r for r in msgspec.convert(said["results"], list[Result])}
