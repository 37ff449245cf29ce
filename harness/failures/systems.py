"""Names the system that a failure belongs to, in the same way on every machine and at every commit."""

from __future__ import annotations

import shlex
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.errors import UsageError
from harness.planning.project_root import find_root, repository_around
from harness.planning.random_settings import drawn_settings
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.storage.redaction import Redactor


def project_root() -> Path:
    """Return the directory that has the project's accepted and fixed failures."""
    return find_root() or repository_around(Path.cwd()) or Path.cwd()


def system_of(spec: RunSpec) -> str:
    """Return a run's system with its planted bug, its arguments, and the settings that a hunt does not draw.

    A failure under one setting is no excuse under another. The version and the image are left out, because a
    failure outlives them.
    """
    name = _in_project(spec.bin or spec.system)
    name += f" with {spec.bug}" if spec.bug else ""
    settings = config_of(spec)
    if settings:
        with suppress(UsageError):  # The system's file may be gone.
            system = under_test(spec)
            drawn = drawn_settings(system).union(system.setting_values)
            settings = {setting: value for setting, value in settings.items() if setting not in drawn}
    stated = [*map(_in_project, spec.args), *(f"{one}={settings[one]}" for one in sorted(settings))]
    if not stated:
        return name
    root = f"={project_root()}/"
    stated = [text.replace(root, "=") for text in stated]
    return f"{name} ({Redactor([], keeps_places=True).text(shlex.join(stated))})"


def program_of(system: str) -> str:
    """Return what ``system_of`` does, without the arguments and the settings."""
    return system.partition(" (")[0]


def config_of(spec: RunSpec) -> dict[str, Any]:
    config = spec.options.get("config")
    return config if isinstance(config, dict) else {}


def _in_project(reference: str) -> str:
    """Return a file's path from the project's root, or its name if it is elsewhere. Any other text stays."""
    path = Path(reference)
    with suppress(OSError, ValueError):
        if Path(reference.partition(":")[0]).is_file():
            path, root = path.absolute(), project_root()
            path = path.parent.resolve() / path.name
            return path.relative_to(root).as_posix() if path.is_relative_to(root) else path.name
    return reference
