"""Runs built-in nodes on other versions. Each imports the whole tree of its version, including log and transport."""

from __future__ import annotations

import os
import tomllib
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error, one_line
from harness.live.members.program import Build
from harness.live.processes.process import PACKAGES, PYTHONPATH
from harness.planning.spec import VERSION_FIELDS, RunSpec
from harness.planning.system_registry import upgraded_from
from harness.planning.upgrades import old_settings
from harness.planning.versions import label, root_of, source_of, tree_of
from nemeses.types.upgrade import NEW, OLD
from nodes.systems import GROUP, SYSTEMS


def is_built_in(spec: RunSpec) -> bool:
    """Return whether the run's protocol is part of Splitbrain, so that each version of it has its own host."""
    if spec.bin is not None or spec.system not in SYSTEMS:
        return False
    return any(source_of(spec).is_relative_to(Path(PACKAGES, name).resolve()) for name in ("nodes", "fleet"))


def check_versions(spec: RunSpec) -> None:
    """Raise UsageError if the run names a version that cannot run as processes."""
    for field in VERSION_FIELDS:
        if (version := getattr(spec, field)) is not None:
            with as_usage_error(UsageError, f"{field}: "):
                _tree(spec, version)


def builds_of(spec: RunSpec, folder: Path) -> dict[str, Build]:
    """Return what nodes run in the ``NEW`` version and in any ``OLD`` one. ``folder`` is the run's."""
    scratch = folder.absolute() / "versions"
    builds = {NEW: Build(spec, _python_path(spec, spec.version, scratch / NEW))}
    if (old := upgraded_from(spec)) is not None:
        bug, config = old_settings(spec, old)
        known = replace(spec, bug=bug, options={**spec.options, "config": config})
        builds[OLD] = Build(known, _python_path(spec, spec.upgrade_from, scratch / OLD))
    return builds


def _tree(spec: RunSpec, version: str) -> Path:
    if not is_built_in(spec):
        raise UsageError(
            f"only a built-in protocol can run another version as processes; set `env` to `sim` for {spec.system}"
        )
    tree = tree_of(root_of(source_of(spec)), version)
    if not (tree / "nodes" / "__main__.py").is_file():
        raise UsageError(f"{label(version)} has no file nodes/__main__.py, which starts a node")
    return tree


def _python_path(spec: RunSpec, version: str | None, scratch: Path) -> str:
    """Return the PYTHONPATH with which ``python -m nodes`` runs a version; None is the working tree.

    ``scratch`` receives that version's entry points. They hide the installed ones, which may name modules that the
    version lacks. Raises UsageError.
    """
    if version is None:
        return PYTHONPATH
    tree = _tree(spec, version)
    project = tree / "pyproject.toml"
    try:
        settings = tomllib.loads(project.read_text("utf-8"))
    except FileNotFoundError:
        return os.pathsep.join((str(tree), PYTHONPATH))
    except (OSError, ValueError) as e:
        raise UsageError(one_line(f"{project}: {e}")) from e
    points = settings.get("project", {}).get("entry-points", {}).get(GROUP, {})
    lines = [f"[{GROUP}]", *(f"{name} = {value}" for name, value in points.items())]
    metadata = scratch / "splitbrain-0.dist-info"
    metadata.mkdir(parents=True, exist_ok=True)
    (metadata / "METADATA").write_text("Name: splitbrain\nVersion: 0\n")
    (metadata / "entry_points.txt").write_text("\n".join(lines), "utf-8")
    return os.pathsep.join((str(scratch), str(tree), PYTHONPATH))
