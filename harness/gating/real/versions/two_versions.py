"""Makes the two versions of a real system."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace as with_fields
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.real.changed_lines.python_marks import Marks
from harness.gating.real.changed_lines.source_lines import changed_lines, language_of
from harness.gating.real.versions.stack_files import stack_files
from harness.gating.real.versions.subject import Choices, Subject
from harness.gating.real.versions.used_files import UNIT_TEST, Evidence
from harness.gating.versions.builds import (
    IMAGE_VARIABLE,
    NO_BUILD,
    Build,
    Builder,
    Order,
    Sources,
    files_below,
    id_of_image,
)
from harness.gating.versions.change import HOST, Change
from harness.gating.versions.changed_files import ChangedFiles
from harness.gating.versions.edits import Edit, edits
from harness.planning import compose_upgrades, versions
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.planning.system_registry import declared_image, node_programs, sources
from harness.storage.provenance import own_files, program_files
from nemeses.types.upgrade import NEW, OLD

COMPILED = (".c", ".h", ".cc", ".cpp", ".cxx", ".hpp", ".go", ".rs", ".java", ".kt", ".scala", ".cs", ".zig")
"""files that affect a node only through what a build makes of them"""
RUNTIME = "runtime"


class TwoVersions:
    """Builds the ``files`` of the base ``commit`` and of the working tree."""

    def __init__(self, change: Change, commit: str, files: ChangedFiles, note: Callable[[str], None]) -> None:
        self._change = change
        self._commit = commit
        self._files = files
        self._note = note
        self._old, self._new = files.old, files.new
        self._builds: list[tuple[Order, Build]] = []
        """those of the latest subject"""
        self.all_builds: list[tuple[Order, Build]] = []

    def subject(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject:
        """Build both versions of a system. Raises UsageError."""
        if versions.is_stack(spec):
            return self._stack(spec, command, choices)
        if command is None:
            self._check_that_no_build_is_needed(spec)
        of_base, builder = self._builders(command, makes_image=spec.traits.has_containers)
        lent = self._lent(spec)
        self._builds = []
        old = self._build(of_base, "the base", self._old | lent)
        new = self._build(builder, "the change", self._new)
        own = self._names(_named_tests(spec))
        code = [name for name in self._files.changed if name not in own and not UNIT_TEST.search(name)]
        marks = Marks([edit for name in code for edit in self._edits(name) or ()])
        marked = self._marked(builder, marks)
        compiled = self._compiled_lines(code)
        borrowed = [name for name, file in lent.items() if file == self._new[name]]
        builds = {OLD: [old], NEW: [new, marked] if marked else [new]}
        is_same_image = bool(old.image) and id_of_image(old.image) == id_of_image(new.image)
        return Subject(
            replace(spec, version=new.version),
            None if is_same_image else old.version,
            choices,
            marks,
            marked.version if marked else None,
            unmeasured=[name for name in code if self._edits(name) is None and name not in compiled],
            watch=LineBreakpoints(compiled, marked or new),
            evidence=Evidence(
                self._change.root,
                self._files,
                builds,
                command,
                borrowed,
                own,
                builder.makes_image,
                is_same_image,
            ),
            builds=self._builds,
        )

    def runtime(self, spec: RunSpec, choices: Choices) -> Subject:
        """Return a built-in protocol as real nodes. Both versions are copies, so neither has compiled modules."""
        builder = Builder(self._change.root, None, self._note)
        marks = Marks(self._change.edits(self._change.files_of(HOST)))
        self._builds = []
        new = self._build(builder, "the change", self._new)
        real = replace(spec, name=RUNTIME, env="process", transport="tcp", version=new.version)
        marked = self._marked(builder, marks)
        return Subject(
            real,
            self._commit,
            choices,
            marks,
            marked.version if marked else None,
            is_runtime=True,
            builds=self._builds,
        )

    def _build(
        self, builder: Builder, name: str, sources: Sources, edited: Mapping[str, bytes] = {}
    ) -> Build:
        build = builder.build(name, sources, edited)
        self._builds.append((Order(with_fields(builder, note=print), name, sources, edited), build))
        self.all_builds.append(self._builds[-1])
        return build

    def _builders(self, command: str | None, *, makes_image: bool = False) -> tuple[Builder, Builder]:
        """Return the builders of the base and of the change."""
        builder = partial(Builder, self._change.root, command, self._note, makes_image)
        return builder(), builder(frozenset(self._files.changed))

    def _stack(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject:
        """Compose builds its images itself, so the versions are copied only for a command that must run first."""
        base, built = self._commit, Build(self._change.root)
        names = self._names([spec.system])
        if not names:
            raise UsageError(f"gate: --system: {spec.system} is no source file of {self._change.root}")
        if command is not None:
            of_base, builder = self._builders(command)
            self._builds = []
            old = Path(self._build(of_base, "the base", self._old).version, names[0])
            built = self._build(builder, "the change", self._new)
            if not built.products and command != NO_BUILD:
                raise UsageError(
                    f"gate: --build: {command!r} made no file in {built.version}; expected its results there"
                )
            new = Path(built.version, names[0])
            if (variables := Path(spec.system).absolute().with_name(".env")).is_file():
                with suppress(FileExistsError):
                    new.with_name(".env").symlink_to(variables)
            base, spec = str(old.parent), replace(spec, system=str(new))
        subject = with_ready_base(spec, base, choices)
        project, _, _ = sources(spec)
        assert project is not None
        stack = stack_files(project, self._files, built)
        subject.evidence = Evidence(
            self._change.root,
            self._files,
            {OLD: [Build(self._change.tree, read=built.read)], NEW: []},
            command,
            has_containers=stack.uses_repository or bool(built.read),
            has_same_images=subject.base is None,
            stack=stack,
        )
        return subject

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

    def _lent(self, spec: RunSpec) -> dict[str, Path]:
        """Return the files of a new test, which the base gets from the working tree.

        For a module that the change has renamed, the base gets its own under the new name.
        """
        of_test = self._names([*own_files(spec), *program_files(spec), *spec.args])
        return {name: self._before_renaming(name) for name in of_test if name not in self._old}

    def _before_renaming(self, name: str) -> Path:
        file = self._new[name]
        former = versions.former_file(self._change.root, self._change.tree, file)
        return former if former.is_file() else file

    def _marked(self, builder: Builder, marks: Marks) -> Build | None:
        root = self._change.root
        edited = {Path(file).relative_to(root).as_posix(): text for file, text in marks.sources.items()}
        return self._build(builder, "the change with marked lines", self._new, edited) if edited else None

    def _names(self, files: Iterable[str]) -> list[str]:
        """Return the paths in the repository of those of these files that belong to it."""
        paths = {Path(file).resolve() for file in files}
        return [name for name, path in self._new.items() if path in paths]

    def _compiled_lines(self, names: Iterable[str]) -> dict[str, list[int]]:
        """Return the changed lines of those files whose language has line tables."""
        found = {}
        for name in names:
            file = self._change.root / name
            if (language := language_of(name)) and file.is_file():
                found[name] = changed_lines(language, self._change.before(file), file.read_bytes())
        return found

    def _edits(self, name: str) -> list[Edit] | None:
        """Return the edits to a Python file; None for any other."""
        file = self._change.root / name
        with suppress(SyntaxError, ValueError, OSError):
            if name.endswith(".py"):
                return edits(str(file), self._change.before(file), file.read_bytes())
        return None


def with_ready_base(spec: RunSpec, base: str, choices: Choices) -> Subject:
    """Compare what a run would use anyway with a directory, an image or a stack's commit. Raises UsageError."""
    project, _, _ = sources(spec)
    if project is not None:
        upgrade = compose_upgrades.differences(project, base)
        return Subject(spec, base if upgrade.changes else None, choices, shared=upgrade.shared)
    if not spec.traits.has_containers:
        _check_that_it_is_another(Path(base), node_programs(spec))
        return Subject(spec, base, choices)
    image = IMAGE.of(spec) or declared_image(spec)
    if image == base:
        raise UsageError(f"gate: --base: {base} is the image under test; expected an earlier one")
    if image and not id_of_image(image):
        raise UsageError(f"gate: the image under test, {image}, is missing; build or pull it")
    return Subject(spec, None if image and id_of_image(image) == id_of_image(base) else base, choices)


def _check_that_it_is_another(base: Path, programs: Iterable[str]) -> None:
    """Raise UsageError if a directory has the very ``programs`` and files that are under test."""
    tested = {Path(program).name: shutil.which(program) or program for program in programs}
    files = files_below(base).items()
    pairs = [(old.resolve(), Path(tested.get(old.name, name)).resolve()) for name, old in files]
    comparable = [(old, new) for old, new in pairs if old.is_file() and new.is_file()]
    if base == Path.cwd() or (comparable and all(old == new for old, new in comparable)):
        raise UsageError(f"gate: --base: {base} has the version under test; expected an earlier one")


def _named_tests(spec: RunSpec) -> list[str]:
    """Return the client file and the files of the workload and the checks."""
    client = spec.options.get("compose", {}).get("client") or ""
    references = (spec.system, client, spec.workload, *spec.checkers, *spec.functions)
    return [file for file in (one.partition(":")[0] for one in references) if file.endswith(".py")]
