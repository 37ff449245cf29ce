"""Finds the edits between the base and the working tree, and the files on which a protocol depends."""

from __future__ import annotations

import ast
import filecmp
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path

from harness.errors import UsageError, one_line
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
PATH_LIKE = re.compile(r"(\.\.?/)*\w[\w./-]{0,200}")
"""A string literal that matches this pattern may be the name of a module or a file."""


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
        tracked_names = versions.git(self.root, "ls-files", "-z", "--recurse-submodules").split("\0")
        files = {self.root / name for name in tracked_names}
        files.update(_files_below(self.root, self.root))  # This adds the untracked files.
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
        """Return the working tree's files, including deleted ones, on which the protocol in ``source`` depends.

        These are the modules that it imports, directly or not, and the lists of requirements that have changed.
        A user's protocol may load code and data in other ways too, so more files count for it.
        """
        import_root, package = package_of(source)
        is_built_in = import_root == ROOT and bool(package)
        if is_built_in:
            files = self._with_dependencies([source], (import_root,), follow_strings=False)
        else:
            files = self._files_of_user_protocol(source)
        if self._is_in_project(source):
            files |= self._changed_requirement_files
        return files

    def _files_of_user_protocol(self, source: Path) -> set[Path]:
        """Return the files on which a user's protocol may depend.

        These are its whole package, the project's modules that this process has loaded, and all modules and data
        files that any of those import or name in a string.
        """
        import_root, package = package_of(source)
        start = [source, *_loaded_module_files()]
        if package:
            start += self._files_of_package(import_root / package[0])
        search_path = [source.parent, import_root, self.root, self.root / "src", Path.cwd()]
        python_path = [Path(entry).resolve() for entry in sys.path]
        search_path += [directory for directory in python_path if self._is_in_project(directory)]
        files = self._with_dependencies(start, tuple(dict.fromkeys(search_path)), follow_strings=True)
        # Leave out data that git ignores, such as machine code. The base lacks it, so it would always look new.
        not_ignored = set(_files_below(self.root, self.root))
        return {file for file in files if file.suffix == ".py" or file in not_ignored or self.before(file)}

    def _files_of_package(self, directory: Path) -> list[Path]:
        """Return the files of a top-level package, and the modules that the change has deleted from it."""
        if not directory.is_relative_to(self.root):  # The repository is only a part of the package.
            directory = self.root
        old_directory = self.tree / directory.relative_to(self.root)
        old_modules = {directory / file.relative_to(old_directory) for file in old_directory.rglob("*.py")}
        old_modules -= versions.absent_files(self.root)
        deleted = [module for module in old_modules if not module.exists()]
        return _files_below(directory, self.root) + deleted

    def _with_dependencies(
        self, files: Iterable[Path], search_path: tuple[Path, ...], *, follow_strings: bool
    ) -> set[Path]:
        """Return those of the files that are in the project, and all that they import from it, directly or not.

        ``follow_strings`` is for a user's code. It adds the files that string literals name, and leaves out
        Splitbrain's own files.
        """
        reached: set[Path] = set()
        pending = list(files)
        while pending:
            file = pending.pop()
            if file in reached or not self._is_in_project(file):
                continue
            if follow_strings and is_splitbrain_file(file):
                continue
            reached.add(file)
            if file.suffix == ".py" and file != REGISTRY:
                pending += _direct_dependencies(file, search_path, follow_strings=follow_strings)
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


def imported_names(file: Path) -> Iterator[str]:
    """Yield the top-level packages and modules that a module imports by absolute name, also inside functions."""
    if file.suffix != ".py":
        return
    for node in _imports_and_constants(file):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield _top_level_name(alias.name)
        elif isinstance(node, ast.ImportFrom) and node.module and node.level == 0:
            yield _top_level_name(node.module)


def _top_level_name(module: str) -> str:
    return module.split(".", maxsplit=1)[0]


def _content(file: Path) -> bytes:
    """Return the content of a file. It is empty if the file does not exist."""
    return file.read_bytes() if file.is_file() else b""


def _loaded_module_files() -> list[Path]:
    """Return the files of all modules that this process has imported."""
    files = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    return [Path(file).resolve() for file in files if isinstance(file, str)]


def _files_below(directory: Path, root: Path) -> list[Path]:
    """Return a directory's tracked and untracked files, except documentation, bytecode and what git ignores."""
    listing = versions.git(
        root, "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", str(directory)
    )
    files = [root / name for name in listing.split("\0") if name]
    return [file for file in files if file.is_file() and file.suffix not in (*DOCUMENTATION_SUFFIXES, ".pyc")]


def _imports_and_constants(file: Path) -> list[ast.AST]:
    """Return the import statements and literals of a module. There are none if it is missing or does not parse."""
    if not file.is_file():
        return []
    return _parse_imports_and_constants(file, file.stat().st_mtime_ns)


@cache
def _parse_imports_and_constants(file: Path, _modified_ns: int) -> list[ast.AST]:
    """Parse a module. The time of its last modification is an argument only so that an edit misses the cache."""
    try:
        nodes = ast.walk(ast.parse(file.read_bytes()))
    except SyntaxError, ValueError:
        return []
    return [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom | ast.Constant)]


def _direct_dependencies(
    file: Path, search_path: tuple[Path, ...], *, follow_strings: bool
) -> Iterator[Path]:
    """Yield the files that a module imports. With ``follow_strings``, also yield those that its strings may name."""
    for node in _imports_and_constants(file):
        match node:
            case ast.Import(names=aliases):
                for alias in aliases:
                    yield from _module_files(alias.name, search_path)
            case ast.ImportFrom(module=module, names=aliases, level=dots):
                directories = search_path if dots == 0 else _relative_import_root(file, dots)
                for alias in aliases:
                    # The imported name may itself be a module.
                    name = f"{module}.{alias.name}" if module else alias.name
                    yield from _module_files(name, directories)
            case ast.Constant(value=str(text)) if follow_strings and PATH_LIKE.fullmatch(text):
                directories = (file.parent, *search_path)
                as_module_name = text.removesuffix(".py").replace("/", ".")
                yield from _module_files(as_module_name, directories)
                for directory in directories:
                    yield from _data_files(directory / text)


def _relative_import_root(file: Path, dots: int) -> tuple[Path, ...]:
    """Return the one directory in which an import with so many leading dots starts, or none if they are too many."""
    if dots > len(file.parents):
        return ()
    return (file.parents[dots - 1],)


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


def _data_files(path: Path) -> Iterator[Path]:
    """Yield the data file at a path. For a directory other than a repository, yield the data files directly in it."""
    is_plain_directory = path.is_dir() and not (path / ".git").exists()
    files = path.iterdir() if is_plain_directory else [path]
    for file in files:
        if file.is_file() and file.suffix not in (*DOCUMENTATION_SUFFIXES, ".py", ".pyc"):
            yield file.resolve()
