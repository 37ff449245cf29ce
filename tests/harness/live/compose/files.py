"""Reads and rewrites Compose files."""

from __future__ import annotations

from pathlib import Path
from textwrap import dedent
from typing import Any

from harness.live.compose import rewrite
from harness.systems.compose import project, safety
from harness.systems.compose.project import Project


def read(folder: Path, text: str, **option: Any) -> Project:
    (folder / "compose.yaml").write_text(dedent(text).lstrip())
    settings = project.settings_of(option)
    return project.read(project.files_of(str(folder / "compose.yaml"), settings), settings)


def rewritten(found: Project) -> dict[str, Any]:
    safety.check(found)
    run = rewrite.Private("run", {}, "pod-image", "token", Path("/nodes"), pod_platform="linux/arm64")
    return rewrite.rewrite(found, rewrite.replicas_of(found, {}), run)


def with_settings(found: Project, **option: Any) -> Project:
    return Project(found.files, project.settings_of(option), found.model)
