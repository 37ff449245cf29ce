"""Finds the edits between the base and the working tree, and the files on which a protocol depends."""

from __future__ import annotations

import ast
import filecmp
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, cached_property
from itertools import filterfalse
from pathlib import Path

from harness.errors import UsageError, one_line
from harness.gating.opened_files import loaded_module_files
from harness.gating.versions.edits import TOP_LEVEL, Edit, edits
from harness.planning import requirements, versions
from harness.storage.provenance import PACKAGES
from splitbrain_io.placeholders import is_placeholder
from splitbrain_loader import package_of
from splitbrain_loader.names import ROOT

HOST = ROOT / "nodes" / "__main__.py"
"""This program, the host, runs a protocol as a real node."""
REGISTRY = ROOT / "nodes" / "systems.py"
"""This module imports every built-in protocol. Following its imports would make each depend on all others."""
DOCUMENTATION_SUFFIXES = (".md", ".rst")
"""Files with these suffixes are documentation, which cannot affect a system."""


def common_commit(repository: Path, ref: str) -> str:
    """Return the merge base of ``ref`` and HEAD. Raises UsageError.

    If the gate compared with ``ref`` itself, its later commits would look like changes that the working tree reverts.
    """
    commit = versions.commit_of(repository, ref)
    try:
        return versions.git(repository, "merge-base", commit, "HEAD").strip()
    except UsageError as error:
        is_shallow = versions.git(repository, "rev-parse", "--is-shallow-repository").strip() == "true"
        remedy = " in this shallow clone; run `git fetch --unshallow`" if is_shallow else ""
        raise UsageError(f"gate: --base: {ref} and HEAD have no commit in common{remedy}") from error


@dataclass(frozen=True)
class Change:
    """The difference between the working tree and the base."""

    root: Path
    """This is the top directory of the working tree."""
    tree: Path
    """The files of the base have been exported to this directory."""
    renamed: Mapping[Path, Path] = field(default_factory=dict)
    """This maps a protocol's file to its former path in ``tree``, which differs if the change has renamed it."""

    @cached_property
    def sources(self) -> frozenset[Path]:
        """The files of the working tree and its submodules, except those that git ignores."""
        untracked = (name for name in versions.untracked_files(self.root) if not name.endswith(".pyc"))
        files = (self.root / name for name in (*versions.tracked_files(self.root), *untracked))
        return frozenset(file for file in files if file.is_file() and self._is_in_project(file))

    @cached_property
    def files(self) -> list[Path]:
        """The ``sources`` that are new or have changed."""
        return [file for file in sorted(self.sources) if self._differs(file) and not is_placeholder(file)]

    def _differs(self, file: Path) -> bool:
        old_file = self.old(file)
        return not old_file.is_file() or not filecmp.cmp(old_file, file, shallow=False)

    def old(self, file: Path) -> Path:
        """Return the path that a file of the working tree has in the base. The base may lack that file."""
        if file in self.renamed:
            return self.renamed[file]
        return self.tree / file.relative_to(self.root)

    def before(self, file: Path) -> bytes:
        """Return the content that a file of the working tree has in the base. It is empty for a new file."""
        return _content(self.old(file))

    def edits(self, files: Iterable[Path]) -> list[Edit]:
        """Return the edits to these files. Raises UsageError if a module has a syntax error."""
        return [edit for file in sorted(files) for edit in self._edits_to(file)]

    def _edits_to(self, file: Path) -> list[Edit]:
        """Return the edits to one file. A change to data or to requirements is one edit, without line numbers."""
        before = self.before(file)
        after = _content(file)
        if before.splitlines() == after.splitlines():
            return []
        is_new = not before and file not in self.renamed
        if is_new and versions.is_ignored(self.root, file):
            return []  # It is a generated module, which both versions share.
        is_python = file.suffix == ".py"
        is_requirement = self._has_changed_requirements(file)
        file_edits = []
        if is_requirement or not is_python:
            file_edits.append(Edit(str(file), TOP_LEVEL, changed=(), gaps=(), is_requirement=is_requirement))
        if is_python:
            try:
                file_edits += edits(str(file), before, after)
            except (SyntaxError, ValueError) as error:
                message = f"gate: {file}: one of its versions is no valid Python: {error}"
                raise UsageError(one_line(message)) from error
        return file_edits

    def _has_changed_requirements(self, file: Path) -> bool:
        before = requirements.stated_in(file, self.before(file))
        after = requirements.stated_in(file, _content(file))
        return before != after

    @cached_property
    def _changed_requirement_files(self) -> set[Path]:
        """The files, including deleted ones, whose list of required libraries has changed."""
        files_of_base = {self.root / file.relative_to(self.tree) for file in self.tree.rglob("*")}
        files = (files_of_base | self.sources) - versions.absent_files(self.root)
        return {file for file in files if requirements.is_list(file) and self._has_changed_requirements(file)}

    def files_of(self, source: Path) -> set[Path]:
        """Return the working tree's files, including deleted ones, that the protocol in ``source`` is known to need.

        These are the modules that it imports, directly or not, and the lists of requirements that have changed.
        read_files.py observes what else its runs read.
        """
        import_root, package = package_of(source)
        if import_root == ROOT and package:
            files = self._with_imports([source], (import_root,))
        else:
            search_path = [source.parent, import_root, self.root, self.root / "src", Path.cwd()]
            search_path += self.import_directories()
            loaded = filterfalse(is_splitbrain_file, filter(self._is_in_project, loaded_module_files()))
            imported = self._with_imports([source, *loaded], tuple(dict.fromkeys(search_path)))
            files = set(filterfalse(is_splitbrain_file, imported))
        if self._is_in_project(source):
            files |= self._changed_requirement_files
        return files

    def import_directories(self, modules: Iterable[Path] = ()) -> list[Path]:
        """Return the project's directories in ``sys.path``, and those from which these ``modules`` are imported.

        After an editable installation, the latter need not be in ``sys.path``.
        """
        directories = [Path(entry).resolve() for entry in sys.path if entry]
        directories += sorted({package_of(file)[0] for file in modules if file.suffix == ".py"})
        return list(filter(self._is_in_project, dict.fromkeys(directories)))

    def _with_imports(self, files: Iterable[Path], search_path: tuple[Path, ...]) -> set[Path]:
        """Return those of the modules that are in the project, and all that they import from it, directly or not."""
        reached: set[Path] = set()
        pending = list(files)
        while pending:
            file = pending.pop()
            if file in reached or file.suffix != ".py" or not self._is_in_project(file):
                continue
            reached.add(file)
            if file != REGISTRY:
                pending += _imported_files(file, search_path)
        return reached

    def _is_in_project(self, path: Path) -> bool:
        """Return whether a path is in the working tree, and not in a library that is installed there."""
        return path.is_relative_to(self.root) and not versions.is_installed(path)


def is_splitbrain_file(file: Path) -> bool:
    """Return whether a file is part of the Splitbrain that is running."""
    import_root, package = package_of(file)
    if import_root != ROOT or not package:
        return False
    return package[0] in PACKAGES


def _content(file: Path) -> bytes:
    """Return the content of a file. It is empty if the file does not exist."""
    return file.read_bytes() if file.is_file() else b""


@cache
def _imports(file: Path, _modified_ns: int) -> list[ast.AST]:
    """Return a module's import statements, if it parses. Its time is an argument so that an edit misses the cache."""
    try:
        nodes = ast.walk(ast.parse(file.read_bytes()))
    except SyntaxError, ValueError:
        return []
    return [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]


def _imported_files(file: Path, search_path: tuple[Path, ...]) -> Iterator[Path]:
    """Yield the files that a module imports."""
    for node in _imports(file, file.stat().st_mtime_ns) if file.is_file() else ():
        match node:
            case ast.Import(names=aliases):
                for alias in aliases:
                    yield from _module_files(alias.name, search_path)
            case ast.ImportFrom(module=module, names=aliases, level=dots):
                directories = search_path if dots == 0 else file.parents[dots - 1 : dots]
                for alias in aliases:
                    # The imported name may itself be a module.
                    name = f"{module}.{alias.name}" if module else alias.name
                    yield from _module_files(name, directories)


def _module_files(dotted_name: str, directories: Iterable[Path]) -> Iterator[Path]:
    """Yield the files that run if a module is imported from any of the directories, including its packages' files."""
    parts = [part for part in dotted_name.split(".") if part]
    for directory in directories:
        parent = directory
        for part in parts:
            as_package = parent / part / "__init__.py"
            as_module = parent / f"{part}.py"
            yield from (file for file in (as_package, as_module) if file.is_file())
            parent /= part
