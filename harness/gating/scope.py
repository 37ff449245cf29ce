"""Finds the base that the user has named, and the systems that differ from it."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.errors import UsageError
from harness.gating.gate import Affected, affected
from harness.gating.real.versions.subject import Choices, Subject
from harness.gating.real.versions.two_versions import TwoVersions, with_ready_base
from harness.gating.versions.builds import Build, Order, id_of_image
from harness.gating.versions.change import Change, common_commit
from harness.gating.versions.changed_files import ChangedFiles
from harness.live.processes.versions import is_built_in
from harness.planning import versions
from harness.planning.spec import RunSpec
from splitbrain_io.platforms import is_linux


@dataclass
class GateScope:
    """What a gate asks about. ``commit`` is empty if the base is a directory or an image."""

    change: Change
    commit: str = ""
    protocols: list[Affected] = field(default_factory=list)
    subjects: list[Subject] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    """the changed files, if they are the reason why no real system is run"""
    builds: list[tuple[Order, Build]] = field(default_factory=list)

    @property
    def names(self) -> list[str]:
        return [*(one.name for one in self.protocols), *(one.spec.name for one in self.subjects)]


def scope_of(
    base: str,
    specs: Sequence[RunSpec],
    build: str | None,
    choices: Choices,
    outputs: Collection[Path],
    note: Callable[[str], None],
) -> GateScope:
    """Compare the systems with ``base``, and build the real ones. ``outputs`` are no sources. Raises UsageError."""
    simulated = [spec for spec in specs if spec.simulated]
    real = [spec for spec in specs if not spec.simulated]
    for name in versions.REPOSITORY_VARIABLES:  # else git would act on this repository from a node's copy
        os.environ.pop(name, None)
    root = Path.cwd()
    try:
        root = versions.repository_of(root)
        versions.commit_of(root, base)
    except UsageError:
        if simulated or not (ready := _ready(base, real[0])):
            raise
        if build is not None:
            raise UsageError(f"gate: --build needs a commit as the base, but {base} is none") from None
        subjects = [with_ready_base(spec, ready, choices) for spec in real]
        return GateScope(Change(root, Path(os.devnull)), subjects=subjects)
    commit = common_commit(root, base)
    versions.require_submodules(root, commit)
    tree = versions.tree_of(root, commit)
    renamed = {file: versions.former_file(root, tree, file) for file in map(versions.source_of, simulated)}
    change = Change(root, tree, renamed)
    scope = GateScope(change, commit, list(affected(change, simulated)))
    hosted = _on_changed_runtime(scope.protocols)
    if real or hosted:
        files = ChangedFiles(change, outputs)
        both = TwoVersions(change, commit, files, note)
        if files.changed:
            scope.subjects = [both.subject(spec, build, choices) for spec in real]
        elif real:
            scope.skipped = files.skipped
        scope.subjects += [both.runtime(hosted, choices)] if hosted else []
        scope.builds = both.all_builds
    return scope


def _on_changed_runtime(protocols: Sequence[Affected]) -> RunSpec | None:
    """Return the first protocol whose real nodes can test a change to the runtime, which all of them share."""
    changed = (one.spec for one in protocols if one.host_changed and not one.is_new)
    return next(filter(is_built_in, changed), None) if is_linux() else None


def _ready(base: str, spec: RunSpec) -> str:
    """Return the directory or image that ``base`` names; empty if a directory is missing. Raises UsageError."""
    if not spec.traits.has_containers or versions.is_stack(spec):
        return str(Path(base).resolve()) if os.path.isdir(base) else ""  # noqa: PTH112 (never raises)
    if not id_of_image(base):
        raise UsageError(f"gate: --base: {base} is neither a commit nor a local image; fetch or pull it")
    return base
