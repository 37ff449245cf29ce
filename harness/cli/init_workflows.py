"""Adapts the workflows of ``splitbrain init`` to a project in a subdirectory of its repository."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path

from harness.planning.project_root import repository_around
from harness.storage.store import slug

WORKFLOWS = ".github/workflows/"
ACTION_PATH = re.compile(r"(?<=path: )\S+/known|(?<=-version-file: )\S+")


def with_workflows_at_root(files: Mapping[str, str], directory: Path) -> dict[str, str]:
    """Return the files for ``directory``, with their workflows in the repository's root, where GitHub reads them."""
    project = directory.resolve()
    root = repository_around(project) or project
    inside = project.relative_to(root)
    placed = {}
    for path, content in files.items():
        if inside.parts and path.startswith(WORKFLOWS):
            renamed = f"{path.removesuffix('.yaml')}-{slug(inside.as_posix())}.yaml"
            placed["../" * len(inside.parts) + renamed] = _run_in(content, inside.as_posix())
        else:
            placed[path] = content
    return placed


def _run_in(workflow: str, directory: str) -> str:
    """Make a workflow's commands run in a directory."""
    defaults = f"defaults:\n  run:\n    working-directory: {json.dumps(directory, ensure_ascii=False)}\n"
    workflow = workflow.replace("\njobs:\n", f"\n{defaults}jobs:\n")
    # Unlike commands, actions take their paths from the repository's root. Its other projects have caches too.
    workflow = ACTION_PATH.sub(
        lambda found: json.dumps(f"{directory}/{found[0]}", ensure_ascii=False), workflow
    )
    return workflow.replace("-known-", f"-{slug(directory)}-known-")
