"""Tells whether a stored run has tested the user's own project, or software that was merely installed."""

from __future__ import annotations

import os
from pathlib import Path

from harness.storage.launch import read_launches
from harness.storage.run_reader import Run
from harness.systems.compose.builds import BUILT_IMAGES
from nemeses.phrases import mapping

SCRIPTS = (".js", ".mjs", ".cjs", ".ts", ".mts", ".py", ".rb", ".php", ".pl", ".lua", ".exs", ".jar", ".dll")
"""A command runs a file with one of these suffixes. Other arguments may be the settings of an installed server."""
INSTALLED = frozenset({"node_modules", "site-packages", ".venv", "venv"})


def programs(run: Run) -> list[Path]:
    """Return the project's scripts and programs that the nodes' commands name, apart from the test's own files."""
    project = Path(str(run.made_by.get("folder", ""))).absolute()
    commands = [launch.command for launch in read_launches(run.folder).values() if not launch.image]
    words = {word for command in commands for word in command[1:] if word.endswith(SCRIPTS)}
    words.update(command[0] for command in commands if command and "/" in command[0])
    test_files = {os.path.normpath(project / name) for name in mapping(run.made_by.get("files"))}
    paths = map(Path, sorted({os.path.normpath(project / word) for word in words} - test_files))
    inside = (path for path in paths if path.is_relative_to(project) and not path.is_relative_to(run.folder))
    return [path for path in inside if INSTALLED.isdisjoint(path.relative_to(project).parts)]


def needs_sources(run: Run) -> bool:
    """Return whether the nodes ran code of the project that the test's files do not name."""
    return bool(run.spec.get("build") or ("folder" in run.made_by and programs(run)))


def is_own(run: Run) -> bool:
    """Return whether the system is the project's own: its programs, its protocol, or images that it builds."""
    images = (launch.image for launch in read_launches(run.folder).values())
    has_built_images = any(image.startswith(f"{BUILT_IMAGES}:") for image in images)
    return needs_sources(run) or has_built_images or "roles" in run.made_by
