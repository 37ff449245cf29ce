"""Finds the base that the user has named, and the systems that the change can affect."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.gate import AffectedProtocol, affected_protocols
from harness.gating.read_files import unread_files
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.real.versions.two_versions import TwoVersions, with_ready_base
from harness.gating.versions.builds import Build, Order, id_of_image
from harness.gating.versions.change import Change, common_commit, is_splitbrain_file
from harness.gating.versions.changed_files import ChangedFiles
from harness.live.processes.versions import is_built_in
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.planning.working_build import with_build
from splitbrain_io.platforms import is_linux


@dataclass
class GateScope:
    """The change that a gate examines, and the systems that it can affect."""

    change: Change
    commit: str = ""
    """This is the base's commit. It is empty if the base is a directory or an image."""
    protocols: list[AffectedProtocol] = field(default_factory=list)
    """The gate tests these systems in simulation."""
    subjects: list[Subject] = field(default_factory=list)
    """The gate tests these systems on real clusters."""
    skipped: list[str] = field(default_factory=list)
    """If nothing is run because all changed files are exempt, these are the files."""
    unread: list[str] = field(default_factory=list)
    """No user's protocol imports these changed files, and a sample of their runs did not read them."""
    builds: list[tuple[Order, Build]] = field(default_factory=list)
    """Each build of a real system is listed with its ``Order``, the arguments with which it can be repeated."""

    @property
    def names(self) -> list[str]:
        """The names of all affected systems."""
        protocol_names = [protocol.name for protocol in self.protocols]
        subject_names = [subject.spec.name for subject in self.subjects]
        return protocol_names + subject_names


def scope_of(
    base: str,
    specs: Sequence[RunSpec],
    build: str | None,
    choices: Choices,
    outputs: Collection[Path],
    note: Callable[[str], None],
) -> GateScope:
    """Find out which of the systems differ from ``base``, and build both versions of the real ones.

    ``build`` is the command of ``--build``. ``outputs`` are the gate's own files, which are no part of the change.
    ``choices`` has the user's options for real systems. ``note`` shows a line of progress. Raises UsageError.
    """
    simulated = [spec for spec in specs if spec.simulated]
    real = [spec for spec in specs if not spec.simulated]
    # In a git hook, these variables would make git act on this repository even from inside a copy of it.
    for variable in versions.REPOSITORY_VARIABLES:
        os.environ.pop(variable, None)

    root = Path.cwd()
    try:
        root = versions.repository_of(root)
        versions.commit_of(root, base)
    except UsageError:
        # The base is no commit. Only real systems can have a directory or an image in its place.
        if simulated:
            raise
        prebuilt = _prebuilt_base(base, real[0])
        if prebuilt is None:
            raise
        if build is not None:
            real = [_built_in_working_tree(spec, build) for spec in real]
        subjects = [with_ready_base(spec, prebuilt, choices) for spec in real]
        change_without_base_files = Change(root, tree=Path(os.devnull))
        return GateScope(change_without_base_files, subjects=subjects)

    commit = common_commit(root, base)
    change = _change_since(commit, root, simulated)
    scope = GateScope(change, commit, protocols=list(affected_protocols(change, simulated)))
    runtime_spec = _protocol_for_runtime_test(scope.protocols)
    files = ChangedFiles(change, outputs)
    # A real system reports its own unread files, and a built-in protocol needs only what it imports.
    if not real and not all(is_splitbrain_file(versions.source_of(spec)) for spec in simulated):
        scope.unread = unread_files(
            change, files, [edit for protocol in scope.protocols for edit in protocol.edits]
        )
    two_versions = TwoVersions(change, commit, files, note)
    if files.changed:
        scope.subjects = [two_versions.subject(spec, build, choices) for spec in real]
    elif not scope.protocols:
        scope.skipped = files.skipped
    if runtime_spec is not None:
        scope.subjects.append(two_versions.runtime(runtime_spec, choices))
    scope.builds = two_versions.all_builds
    return scope


def _built_in_working_tree(spec: RunSpec, command: str) -> RunSpec:
    """Build the version that is compared with a base which is ready. Raises UsageError."""
    fields = with_build({"build": command, "system": spec.system, "options": spec.options})
    return replace(spec, build=command, options=fields["options"])


def _change_since(commit: str, root: Path, protocols: Sequence[RunSpec]) -> Change:
    """Export the base's commit, and find each protocol's file in it. Raises UsageError."""
    versions.require_submodules(root, commit)
    tree = versions.tree_of(root, commit)
    sources = [versions.source_of(spec) for spec in protocols]
    renamed = {source: versions.former_file(root, tree, source) for source in sources}
    return Change(root, tree, renamed)


def _protocol_for_runtime_test(protocols: Sequence[AffectedProtocol]) -> RunSpec | None:
    """Return a protocol whose real nodes can test a change to Splitbrain's runtime, or None if there is none.

    All built-in protocols share the runtime, so one of them is enough.
    """
    if not is_linux():
        return None
    for protocol in protocols:
        if protocol.host_changed and not protocol.is_new and is_built_in(protocol.spec):
            return protocol.spec
    return None


def _prebuilt_base(base: str, spec: RunSpec) -> str | None:
    """Return the image or directory that ``base`` names, depending on which of them the system needs.

    Return None if the directory does not exist. Raises UsageError if the image does not.
    """
    needs_image = spec.traits.has_containers and not versions.is_stack(spec)
    if needs_image:
        if not id_of_image(base):
            raise UsageError(f"gate: --base: {base} is neither a commit nor a local image; fetch or pull it")
        return base
    if not os.path.isdir(base):  # noqa: PTH112 (Path.is_dir raises an error for some names)
        return None
    return str(Path(base).resolve())
