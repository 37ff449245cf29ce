"""Makes the two versions of a real system."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace as with_fields
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.real.changed_lines.python_marks import Marks
from harness.gating.real.changed_lines.source_lines import changed_lines, language_of
from harness.gating.real.versions.stack_files import stack_files
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.real.versions.used_files import Evidence
from harness.gating.versions.builds import (
    NO_BUILD,
    Build,
    Builder,
    Order,
    Sources,
    are_same_images,
    files_below,
    id_of_image,
    link_variables,
)
from harness.gating.versions.change import HOST, Change
from harness.gating.versions.changed_files import UNIT_TEST, ChangedFiles
from harness.gating.versions.edits import Edit, edits
from harness.planning import compose_upgrades, versions
from harness.planning.build_command import IMAGE_VARIABLE
from harness.planning.project import build_in
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.planning.system_registry import declared_image, node_programs, sources
from harness.storage.provenance import own_files, program_files
from nemeses.types.upgrade import NEW, OLD

COMPILED = (".c", ".h", ".cc", ".cpp", ".cxx", ".hpp", ".go", ".rs", ".java", ".kt", ".scala", ".cs", ".zig")
"""Files with these suffixes affect a node only through what a build makes of them."""
RUNTIME = "runtime"
"""A change to Splitbrain's own host for protocols is tested under this name."""


class TwoVersions:
    """Builds the ``files`` of the base ``commit`` and of the working tree."""

    def __init__(self, change: Change, commit: str, files: ChangedFiles, note: Callable[[str], None]) -> None:
        self._change = change
        self._commit = commit
        self._files = files
        self._note = note
        self.all_builds: list[tuple[Order, Build]] = []
        """These builds were made for all subjects so far."""

    def subject(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject:
        """Build both versions of a system with the shell ``command``, if there is one. Raises UsageError."""
        if versions.is_stack(spec):
            return self._stack_subject(spec, command, choices)
        if command is None:
            self._check_that_no_build_is_needed(spec)
        base_builder, change_builder = self._builders(command, makes_image=spec.traits.has_containers)
        lent_files = self._files_lent_to_base(spec)
        earlier_builds = len(self.all_builds)
        old_build = self._build(base_builder, "the base", self._files.old | lent_files)
        new_build = self._build(change_builder, "the change", self._files.new)

        test_files = self._names_in_repository(_named_test_files(spec))
        changed_code = [name for name in self._files.expected_to_be_read if name not in test_files]
        python_edits = self._python_edits(changed_code)
        marks = Marks([edit for edits_of_file in python_edits.values() for edit in edits_of_file])
        marked_build = self._build_with_marks(change_builder, marks)
        compiled_lines = self._compiled_lines(changed_code)
        unmeasured = [
            name for name in changed_code if name not in python_edits and name not in compiled_lines
        ]

        has_same_images = bool(old_build.image) and are_same_images(old_build.image, new_build.image)
        evidence = Evidence(
            root=self._change.root,
            files=self._files,
            builds={OLD: [old_build], NEW: [new_build, marked_build] if marked_build else [new_build]},
            command=command,
            borrowed=[name for name, file in lent_files.items() if file == self._files.new[name]],
            tests=test_files,
            has_containers=change_builder.makes_image,
            has_same_images=has_same_images,
        )
        return Subject(
            spec=replace(spec, version=new_build.version, build=command),
            base=None if has_same_images else old_build.version,
            choices=choices,
            marks=marks,
            marked_version=marked_build.version if marked_build else None,
            unmeasured=unmeasured,
            watch=LineBreakpoints(compiled_lines, marked_build or new_build),
            evidence=evidence,
            builds=self.all_builds[earlier_builds:],
        )

    def runtime(self, spec: RunSpec, choices: Choices) -> Subject:
        """Return a built-in protocol as real nodes. Both versions are copies, so neither has compiled modules."""
        builder = Builder(self._change.root, None, self._note)
        marks = Marks(self._change.edits(self._change.files_of(HOST)))
        earlier_builds = len(self.all_builds)
        new_build = self._build(builder, "the change", self._files.new)
        real_spec = replace(spec, name=RUNTIME, env="process", transport="tcp", version=new_build.version)
        marked_build = self._build_with_marks(builder, marks)
        return Subject(
            spec=real_spec,
            base=self._commit,
            choices=choices,
            marks=marks,
            marked_version=marked_build.version if marked_build else None,
            is_runtime=True,
            builds=self.all_builds[earlier_builds:],
        )

    def _stack_subject(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject:
        """Return the two versions of a Compose stack.

        Compose builds its images itself, so the versions are copied only for a ``command`` that must run first.
        """
        root = self._change.root
        names = self._names_in_repository([spec.system])
        if not names:
            raise UsageError(f"gate: --system: {spec.system} is no source file of {root}")
        compose_name, original_file = names[0], spec.system
        if command is None:
            base = self._commit
            new_build = Build(root)
        else:
            old_build, new_build = self._build_stack(command)
            old_compose_file = Path(old_build.version, compose_name)
            new_compose_file = Path(new_build.version, compose_name)
            link_variables(Path(spec.system), new_compose_file)
            base = str(old_compose_file.parent)
            spec = replace(spec, system=str(new_compose_file))

        subject = with_ready_base(spec, base, choices)
        subject.original_file = original_file
        project, _, _ = sources(spec)
        assert project is not None
        stack = stack_files(project, self._files, new_build)
        subject.evidence = Evidence(
            root=root,
            files=self._files,
            builds={OLD: [Build(self._change.tree, read=new_build.read)], NEW: []},
            command=command,
            has_containers=stack.uses_repository or bool(new_build.read),
            has_same_images=subject.base is None,
            stack=stack,
        )
        return subject

    def _build_stack(self, command: str) -> tuple[Build, Build]:
        """Run the command in a copy of the base and in one of the change. Raises UsageError if it makes no file."""
        base_builder, change_builder = self._builders(command)
        old_build = self._build(base_builder, "the base", self._files.old)
        new_build = self._build(change_builder, "the change", self._files.new)
        if not new_build.products and command != NO_BUILD:
            raise UsageError(
                f"gate: --build: {command!r} made no file in {new_build.version}; expected its results there"
            )
        return old_build, new_build

    def _builders(self, command: str | None, *, makes_image: bool = False) -> tuple[Builder, Builder]:
        """Return the builders of the base and of the change."""
        root = self._change.root
        builder = Builder(root, command, self._note, makes_image, commit=versions.commit_of(root, "HEAD"))
        base_command = build_in(self._change.old(Path.cwd()), command)
        base_builder = with_fields(builder, command=base_command, commit=self._commit)
        return base_builder, with_fields(builder, changed=frozenset(self._files.changed))

    def _build(
        self, builder: Builder, name: str, sources: Sources, edited: Mapping[str, bytes] = {}
    ) -> Build:
        """Build a version, and keep the order with which another machine can repeat that."""
        sources = {**self._files.listed_ignored, **sources}
        build = builder.build(name, sources, edited)
        portable_builder = with_fields(builder, note=print)
        self.all_builds.append((Order(portable_builder, name, sources, edited), build))
        return build

    def _build_with_marks(self, builder: Builder, marks: Marks) -> Build | None:
        """Build the change with marks on its changed lines. Return None if no line has a mark."""
        root = self._change.root
        edited = {Path(file).relative_to(root).as_posix(): text for file, text in marks.sources.items()}
        if not edited:
            return None
        return self._build(builder, "the change with marked lines", self._files.new, edited)

    def _check_that_no_build_is_needed(self, spec: RunSpec) -> None:
        if spec.traits.has_containers:
            raise UsageError(
                f"gate: --build: expected a command such as 'docker build -t ${IMAGE_VARIABLE} .'"
            )
        for name in self._files.changed:
            if name.endswith(COMPILED) and not UNIT_TEST.search(name):
                raise UsageError(
                    f"gate: --build: expected a command that compiles the changed {name}, or `{NO_BUILD}` for none"
                )

    def _files_lent_to_base(self, spec: RunSpec) -> dict[str, Path]:
        """Return the files of a new test, which the base gets from the working tree.

        For a module that the change has renamed, the base gets its own under the new name.
        """
        test_files = self._names_in_repository([*own_files(spec), *program_files(spec), *spec.args])
        return {name: self._file_before_renaming(name) for name in test_files if name not in self._files.old}

    def _file_before_renaming(self, name: str) -> Path:
        """Return the base's file if the change has renamed it to ``name``, and otherwise the working tree's."""
        file = self._files.new[name]
        former = versions.former_file(self._change.root, self._change.tree, file)
        return former if former.is_file() else file

    def _names_in_repository(self, files: Iterable[str]) -> list[str]:
        """Return the names of those of these files that belong to the repository."""
        paths = {Path(file).resolve() for file in files}
        return [name for name, path in self._files.new.items() if path in paths]

    def _compiled_lines(self, names: Iterable[str]) -> dict[str, list[int]]:
        """Return the changed lines of those files whose language has line tables."""
        lines_by_file = {}
        for name in names:
            file = self._change.root / name
            language = language_of(name)
            if language and file.is_file():
                lines_by_file[name] = changed_lines(language, self._change.before(file), file.read_bytes())
        return lines_by_file

    def _python_edits(self, names: Iterable[str]) -> dict[str, list[Edit]]:
        """Return the edits of those files that are Python, and that can be read and parsed."""
        edits_by_file = {}
        for name in names:
            if name.endswith(".py"):
                file = self._change.root / name
                with suppress(SyntaxError, ValueError, OSError):
                    edits_by_file[name] = edits(str(file), self._change.before(file), file.read_bytes())
        return edits_by_file


def with_ready_base(spec: RunSpec, base: str, choices: Choices) -> Subject:
    """Return a subject that needs no build. Raises UsageError.

    The ``base`` is a directory, an image or a stack's commit. The new version is what a run would use anyway.
    """
    project, _, _ = sources(spec)
    if project is not None:
        upgrade = compose_upgrades.differences(project, base)
        return Subject(spec, base if upgrade.changes else None, choices, shared=upgrade.shared)
    if not spec.traits.has_containers:
        _check_that_base_is_another_version(Path(base), node_programs(spec))
        return Subject(spec, base, choices)
    image = IMAGE.of(spec) or declared_image(spec)
    if image == base:
        raise UsageError(f"gate: --base: {base} is the image under test; expected an earlier one")
    if image and not id_of_image(image):
        raise UsageError(f"gate: the image under test, {image}, is missing; build or pull it")
    if image and are_same_images(image, base):
        return Subject(spec, None, choices)
    return Subject(spec, base, choices)


def _check_that_base_is_another_version(base: Path, programs: Iterable[str]) -> None:
    """Raise UsageError if the directory ``base`` has the very ``programs`` and files that are under test."""
    tested_programs = {Path(program).name: shutil.which(program) or program for program in programs}
    comparable_files = []
    for name, file in files_below(base).items():
        # The counterpart of a file is the program with its name, or else the same path in the current directory.
        old = file.resolve()
        new = Path(tested_programs.get(file.name, name)).resolve()
        if old.is_file() and new.is_file():
            comparable_files.append((old, new))
    has_same_files = bool(comparable_files) and all(old == new for old, new in comparable_files)
    if base == Path.cwd() or has_same_files:
        raise UsageError(f"gate: --base: {base} has the version under test; expected an earlier one")


def _named_test_files(spec: RunSpec) -> list[str]:
    """Return the client file and the files of the workload and the checks."""
    client = spec.options.get("compose", {}).get("client") or ""
    references = (spec.system, client, spec.workload, *spec.checkers, *spec.functions)
    files = [reference.partition(":")[0] for reference in references]
    return [file for file in files if file.endswith(".py")]
