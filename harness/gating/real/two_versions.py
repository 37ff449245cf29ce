"""Finds out whether a change affects a real system, and makes its two versions."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating import acceptance
from harness.gating.change import HOST, PROSE, Change
from harness.gating.edits import Edit, edits
from harness.gating.real.builds import IMAGE_VARIABLE, Build, Builder, digest, files_below, id_of_image
from harness.gating.real.marks import Marks
from harness.gating.real.subject import Choices, Subject
from harness.planning import compose_upgrades, versions
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.planning.system_registry import declared_image, is_embedded, node_programs, sources
from harness.storage.provenance import own_files, program_files

COMPILED = (".c", ".h", ".cc", ".cpp", ".cxx", ".hpp", ".go", ".rs", ".java", ".kt", ".scala", ".cs", ".zig")
"""files that affect a node only through what a build makes of them"""
NEVER_RUN = (acceptance.FILE, ".github/", ".gitlab-ci.yml", ".gitignore")
UNIT_TEST = re.compile(r"(^|/)(tests?/|test_[^/]*$|conftest\.py$)|_test\.py$")
RUNTIME = "runtime"
NO_BUILD = "true"
"""the build command of a system whose nodes compile their sources themselves, or do not use them"""


class TwoVersions:
    """The files of the base ``commit`` and of the working tree, without the gate's own ``outputs``."""

    def __init__(
        self, change: Change, commit: str, outputs: Collection[Path], note: Callable[[str], None]
    ) -> None:
        self._change = change
        self._commit = commit
        self._note = note
        self._old = files_below(change.tree)
        self._new = _working_files(change.root, [*outputs, versions.cache_directory()])
        names = sorted(self._old.keys() | self._new.keys())
        relevant = (name for name in names if not (name.endswith(PROSE) or name.startswith(NEVER_RUN)))
        self._changed = list(filter(self._differs, relevant))

    def subject(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject | None:
        """Build both versions of a system; None if the change does not affect it. Raises UsageError."""
        if not self._changed:
            return None
        if versions.is_stack(spec):
            return self._stack(spec, command, choices)
        if command is None:
            self._check_that_no_build_is_needed(spec)
        builder = Builder(self._change.root, command, self._note, makes_image=spec.env == "docker")
        old = builder.build("the base", self._old | self._lent(spec))
        new = builder.build("the change", self._new)
        compiled = [name for name in self._changed if name.endswith(COMPILED)]
        if compiled:
            _check_products(new, command)
        programs = old.programs()
        is_all_built = builder.makes_image or (programs and compiled == self._changed)
        if is_all_built and new.products == old.products:
            return None
        own = self._names(_named_tests(spec))
        code = [name for name in self._changed if name not in own and not UNIT_TEST.search(name)]
        marks = Marks([edit for name in code for edit in self._edits(name) or ()])
        unmeasured = [name for name in code if self._edits(name) is None]
        spec = replace(spec, version=new.version)
        return Subject(
            spec, old.version, choices, marks, self._marked(builder, marks), unmeasured, programs=programs
        )

    def runtime(self, spec: RunSpec, choices: Choices) -> Subject:
        """Return a built-in protocol as real nodes. Both versions are copies, so neither has compiled modules."""
        builder = Builder(self._change.root, None, self._note)
        marks = Marks(self._change.edits(self._change.files_of(HOST)))
        new = builder.build("the change", self._new)
        real = replace(spec, name=RUNTIME, env="process", transport="tcp", version=new.version)
        return Subject(real, self._commit, choices, marks, self._marked(builder, marks), is_runtime=True)

    def edited_tests(self, spec: RunSpec) -> list[Path]:
        """Return the changed files of the client and the checks, with the modules beside them that they import.

        Also return the new files that the base borrows, because a mistake in one looks like a failure of the base.
        """
        names = self._names([*_named_tests(spec), *own_files(spec)])
        edited = [name for name in names if name in self._old]
        borrowed = [name for name, file in self._lent(spec).items() if file == self._new[name]]
        return [self._change.root / name for name in self._changed if name in edited or name in borrowed]

    def _stack(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject | None:
        """Compose builds its images itself, so the versions are copied only for a command that must run first."""
        base = self._commit
        names = self._names([spec.system])
        if not names:
            raise UsageError(f"gate: --system: {spec.system} is no source file of {self._change.root}")
        if command is not None:
            builder = Builder(self._change.root, command, self._note)
            old = Path(builder.build("the base", self._old).version, names[0])
            built = builder.build("the change", self._new)
            _check_products(built, command)
            new = Path(built.version, names[0])
            if (variables := Path(spec.system).absolute().with_name(".env")).is_file():
                with suppress(FileExistsError):
                    new.with_name(".env").symlink_to(variables)
            base, spec = str(old.parent), replace(spec, system=str(new))
        return None if _is_same(spec, base) else Subject(spec, base, choices)

    def _check_that_no_build_is_needed(self, spec: RunSpec) -> None:
        if spec.env == "docker":
            raise UsageError(
                f"gate: --build: expected a command such as 'docker build -t ${IMAGE_VARIABLE} .'"
            )
        for name in self._changed:
            if name.endswith(COMPILED):
                raise UsageError(
                    f"gate: --build: expected a command that compiles the changed {name}, or `{NO_BUILD}` for none"
                )

    def _lent(self, spec: RunSpec) -> dict[str, Path]:
        """Return the files that the base gets from the working tree: a new test's, and a client that nodes run.

        For a module that the change has renamed, the base gets its own under the new name.
        """
        of_test = self._names([*own_files(spec), *program_files(spec), *spec.args])
        lent = {name: self._before_renaming(name) for name in of_test if name not in self._old}
        if is_embedded(spec):
            lent |= {name: self._new[name] for name in self._names([spec.system])}
        return lent

    def _before_renaming(self, name: str) -> Path:
        file = self._new[name]
        former = versions.former_file(self._change.root, self._change.tree, file)
        return former if former.is_file() else file

    def _marked(self, builder: Builder, marks: Marks) -> str | None:
        root = self._change.root
        edited = {Path(file).relative_to(root).as_posix(): text for file, text in marks.sources.items()}
        return builder.build("the change with marked lines", self._new, edited).version if edited else None

    def _names(self, files: Iterable[str]) -> list[str]:
        """Return the paths in the repository of those of these files that belong to it."""
        paths = {Path(file).resolve() for file in files}
        return [name for name, path in self._new.items() if path in paths]

    def _differs(self, name: str) -> bool:
        if name not in self._old or name not in self._new:
            return True
        old, new = self._old[name], self._new[name]
        if digest(old) == digest(new):
            return False
        return self._edits(name) != [] or _interpreter(old) != _interpreter(new)

    def _edits(self, name: str) -> list[Edit] | None:
        """Return the edits to a Python file; None for any other."""
        file = self._change.root / name
        with suppress(SyntaxError, ValueError, OSError):
            if name.endswith(".py"):
                return edits(str(file), self._change.before(file), file.read_bytes())
        return None


def _interpreter(script: Path) -> bytes:
    """Return the ``#!`` line of an executable script, which is more than a comment."""
    first = script.read_bytes().partition(b"\n")[0] if os.access(script, os.X_OK) else b""
    return first if first.startswith(b"#!") else b""


def _check_products(build: Build, command: str | None) -> None:
    """Raise UsageError for a command such as ``go install``, whose second result replaces the first."""
    if not build.products and command != NO_BUILD:
        raise UsageError(
            f"gate: --build: {command!r} made no file in {build.version}, so both versions would run the same; "
            "expected it to write its results there"
        )


def with_ready_base(spec: RunSpec, base: str, choices: Choices) -> Subject | None:
    """Compare what a run would use anyway with a directory or an image; None if both are the same."""
    return None if _is_same(spec, base) else Subject(spec, base, choices)


def _is_same(spec: RunSpec, base: str) -> bool:
    project, _, _ = sources(spec)
    if project is not None:
        return not compose_upgrades.differences(project, base).changes
    if spec.env == "docker":
        image = IMAGE.of(spec) or declared_image(spec)
        if image == base:
            raise UsageError(f"gate: --base: {base} is the image under test; expected an earlier one")
        if image and not id_of_image(image):
            raise UsageError(f"gate: the image under test, {image}, is missing; build or pull it")
        return bool(image) and id_of_image(image) == id_of_image(base)
    return _has_same_files(Path(base), node_programs(spec))


def _has_same_files(base: Path, programs: Iterable[str]) -> bool:
    """Compare a directory with the ``programs`` under test, and its other files with the project's."""
    tested = {Path(program).name: shutil.which(program) or program for program in programs}
    files = files_below(base).items()
    pairs = [(old.resolve(), Path(tested.get(old.name, name)).resolve()) for name, old in files]
    comparable = [(old, new) for old, new in pairs if old.is_file() and new.is_file()]
    if base == Path.cwd() or (comparable and all(old == new for old, new in comparable)):
        raise UsageError(f"gate: --base: {base} has the version under test; expected an earlier one")
    return bool(pairs) and comparable == pairs and all(digest(old) == digest(new) for old, new in pairs)


def _named_tests(spec: RunSpec) -> list[str]:
    """Return the client file and the files of the workload and the checks."""
    client = spec.options.get("compose", {}).get("client") or ""
    references = (spec.system, client, spec.workload, *spec.checkers, *spec.functions)
    return [file for file in (one.partition(":")[0] for one in references) if file.endswith(".py")]


def _working_files(root: Path, outputs: Collection[Path]) -> dict[str, Path]:
    """Return the files that git tracks, and those that it would add unless tests have generated them."""
    is_generated = cache(lambda directory: compose_upgrades.is_generated_directory(root / directory))
    tracked = versions.git(root, "ls-files", "-z", "--recurse-submodules").split("\0")
    added = [
        name
        for name in versions.git(root, "ls-files", "-z", "--others", "--exclude-standard").split("\0")
        if not any(map((root / name).is_relative_to, outputs))
        if not any(map(is_generated, reversed(Path(name).parents[:-1])))
    ]
    paths = {name: root / name for name in (*tracked, *added) if not name.endswith(".pyc")}
    return {name: path for name, path in paths.items() if path.is_symlink() or path.is_file()}
