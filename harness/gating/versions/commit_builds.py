"""Lets a run test a commit of the user's project, which is built outside the working tree, as in a gate."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.versions.builds import Builder, files_below, link_variables
from harness.planning import versions
from harness.planning.build_command import IMAGE_VARIABLE
from harness.planning.project import build_in
from harness.planning.spec import RunSpec
from harness.storage.project_commit import record_build


def at_version(spec: RunSpec, version: str, note: Callable[[str], None]) -> RunSpec:
    """Return the run on this version: a git ref, or a directory or image that is ready. Raises UsageError.

    The client and the checks remain those of the working tree.
    """
    is_stack = versions.is_stack(spec)
    if not (is_stack or spec.bin or versions.is_third_party(spec)):
        return versions.pinned(replace(spec, version=version))
    try:
        root = versions.repository_of(Path.cwd())
        commit = versions.commit_of(root, version)
    except UsageError:
        if is_stack or not (Path(version).is_dir() or spec.traits.has_containers):
            raise
        return versions.pinned(replace(spec, version=version))
    makes_image = spec.traits.has_containers and not is_stack
    if makes_image and not spec.build:
        raise UsageError(
            f"--at: a commit needs a build command, such as 'docker build -t ${IMAGE_VARIABLE} .'"
        )
    tree = versions.tree_of(root, commit)
    command = build_in(tree / Path.cwd().relative_to(root), spec.build)
    builder = Builder(root, command, note, makes_image, role="--at", commit=commit)
    build = builder.build(version, files_below(tree))
    if not is_stack:
        record_build(build.version, root, commit)
        return replace(spec, version=build.version, build=command)
    compose_file = Path(spec.system).resolve()
    if not compose_file.is_relative_to(root):
        raise UsageError(f"--at: {spec.system} is no source file of {root}")
    copy = build.directory / compose_file.relative_to(root)
    link_variables(compose_file, copy)
    record_build(str(copy), root, commit)
    return replace(spec, system=str(copy), build=None, version=None)
