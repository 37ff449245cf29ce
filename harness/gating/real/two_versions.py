"""Finds out whether a change affects a real system, and makes its two versions."""

from __future__ import annotations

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
from harness.gating.real.builds import IMAGE_VARIABLE, Builder, digest, files_below, id_of_image
from harness.gating.real.marks import Marks
from harness.gating.real.subject import Choices, Subject
from harness.live.third_party.versions import Version
from harness.planning import compose_upgrades, versions
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapter, sources
from harness.storage.provenance import own_files, program_files
from harness.systems.embedded import Embedded
from splitbrain_loader import load

COMPILED = (".c", ".h", ".cc", ".cpp", ".hpp", ".go", ".rs", ".java", ".kt", ".scala", ".cs", ".zig")
"""files that affect a node only through what a build makes of them"""
NEVER_RUN = (acceptance.FILE, ".github/", ".gitlab-ci.yml", ".gitignore")
UNIT_TEST = re.compile(r"(^|/)(tests?/|test_[^/]*$|conftest\.py$)|_test\.py$")
RUNTIME = "runtime"


class TwoVersions:
    """The files of the base ``commit`` and of the working tree, without the gate's own ``outputs``."""

    def __init__(
        self, change: Change, commit: str, outputs: Collection[Path], note: Callable[[str], None]
    ) -> None:
        self._change = change
        self._commit = commit
        self._note = note
        self._old = files_below(change.tree)
        self._new = _working_files(change.root, outputs)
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
        tests = self.edited_tests(spec)
        is_all_built = builder.makes_image or all(name.endswith(COMPILED) for name in self._changed)
        if new.products and new.products == old.products and is_all_built and not tests:
            return None
        own = self._names(_named_tests(spec))
        code = [name for name in self._changed if name not in own and not UNIT_TEST.search(name)]
        marks = Marks([edit for name in code for edit in self._edits(name) or ()])
        unmeasured = [name for name in code if self._edits(name) is None]
        spec = replace(spec, version=new.version)
        return Subject(spec, old.version, choices, marks, self._marked(builder, marks), unmeasured)

    def runtime(self, spec: RunSpec, choices: Choices) -> Subject:
        """Return a built-in protocol as real nodes. Both versions are copies, so neither has compiled modules."""
        builder = Builder(self._change.root, None, self._note)
        marks = Marks(self._change.edits(self._change.files_of(HOST)))
        new = builder.build("the change", self._new)
        real = replace(spec, name=RUNTIME, env="process", transport="tcp", version=new.version)
        return Subject(real, self._commit, choices, marks, self._marked(builder, marks), is_runtime=True)

    def edited_tests(self, spec: RunSpec) -> list[Path]:
        """Return the changed files of the client and the checks, with the modules beside them that they import."""
        names = self._names([*_named_tests(spec), *own_files(spec)])
        return [self._change.root / name for name in names if name in self._changed and name in self._old]

    def _stack(self, spec: RunSpec, command: str | None, choices: Choices) -> Subject | None:
        """Compose builds its images itself, so the versions are copied only for a command that must run first."""
        base = self._commit
        names = self._names([spec.system])
        if not names:
            raise UsageError(f"gate: --system: {spec.system} is no source file of {self._change.root}")
        if command is not None:
            builder = Builder(self._change.root, command, self._note)
            old = Path(builder.build("the base", self._old).version, names[0])
            new = Path(builder.build("the change", self._new).version, names[0])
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
                    f"gate: --build: expected a command that compiles the changed {name}, or `true` to skip that"
                )

    def _lent(self, spec: RunSpec) -> dict[str, Path]:
        """Return the files that the base gets from the working tree: a new test's, and a client that nodes run."""
        of_test = self._names([*own_files(spec), *program_files(spec), *spec.args])
        lent = [name for name in of_test if name not in self._old]
        if spec.bin is None and spec.system.endswith(".py"):
            client = load(spec.system).settings.get("Client")
            lent += self._names([spec.system]) if Embedded in getattr(client, "__mro__", ()) else []
        return {name: self._new[name] for name in lent}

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
        return digest(self._old[name]) != digest(self._new[name]) and self._edits(name) != []

    def _edits(self, name: str) -> list[Edit] | None:
        """Return the edits to a Python file; None for any other."""
        file = self._change.root / name
        with suppress(SyntaxError, ValueError, OSError):
            if name.endswith(".py"):
                return edits(str(file), self._change.before(file), file.read_bytes())
        return None


def with_ready_base(spec: RunSpec, base: str, choices: Choices) -> Subject | None:
    """Compare what a run would use anyway with a directory or an image; None if both are the same."""
    return None if _is_same(spec, base) else Subject(spec, base, choices)


def _is_same(spec: RunSpec, base: str) -> bool:
    project, _, _ = sources(spec)
    if project is not None:
        return not compose_upgrades.differences(project, base).changes
    if spec.env == "docker":
        image = IMAGE.of(spec) or str(getattr(adapter(spec), "image", ""))
        return bool(image) and id_of_image(image) == id_of_image(base)
    old = files_below(Path(base))
    if spec.bin is not None and len(old) == 1:
        old = {spec.bin: Path(Version(base).program(spec.bin))}
    new = {name: Path(name if Path(name).exists() else shutil.which(Path(name).name) or name) for name in old}
    is_other_file = all(new[name].is_file() and new[name].resolve() != old[name].resolve() for name in old)
    return bool(old) and is_other_file and all(digest(old[name]) == digest(new[name]) for name in old)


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
