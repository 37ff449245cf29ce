"""Finds out what differs between the working tree and the base, and which protocols that can affect."""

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
"""the program that runs a protocol as a real node"""
REGISTRY = ROOT / "nodes" / "systems.py"
"""imports every protocol, but is part of none"""
PROSE = (".md", ".rst")
PATH = re.compile(r"(\.\.?/)*\w[\w./-]{0,200}")
"""a string that may name a module or a file"""


def common_commit(repository: Path, ref: str) -> str:
    """Return the last commit that ``ref`` and the working tree have in common. Raises UsageError.

    Later commits of ``ref`` would otherwise look like changes that the working tree reverts.
    """
    commit = versions.commit_of(repository, ref)
    try:
        return versions.git(repository, "merge-base", commit, "HEAD").strip()
    except UsageError as e:
        is_shallow = versions.git(repository, "rev-parse", "--is-shallow-repository").strip() == "true"
        remedy = " in this shallow clone; run `git fetch --unshallow`" if is_shallow else ""
        raise UsageError(f"gate: --base: {ref} and HEAD have no commit in common{remedy}") from e


@dataclass(frozen=True)
class Change:
    """The difference between the working tree ``root`` and the exported ``tree`` of the base."""

    root: Path
    tree: Path
    renamed: Mapping[Path, Path] = field(default_factory=dict)
    """the file of a protocol -> the file in ``tree`` that it was before"""

    @cached_property
    def sources(self) -> frozenset[Path]:
        """The files of the working tree and its submodules, except those that git ignores."""
        tracked = versions.git(self.root, "ls-files", "-z", "--recurse-submodules").split("\0")
        files = {*_files_below(self.root, self.root), *(self.root / name for name in tracked)}
        return frozenset(file for file in files if file.is_file() and self._has(file))

    @cached_property
    def files(self) -> list[Path]:
        """The ``sources`` that are new or have changed."""
        pairs = ((self.old(file), file) for file in sorted(self.sources))
        differing = (
            new for old, new in pairs if not (old.is_file() and filecmp.cmp(old, new, shallow=False))
        )
        return [file for file in differing if not is_placeholder(file)]

    @cached_property
    def _requirement_files(self) -> set[Path]:
        """The files, also deleted ones, that list a project's requirements and now list others."""
        earlier = (self.root / file.relative_to(self.tree) for file in self.tree.rglob("*"))
        listing = filter(requirements.is_list, {*self.sources, *earlier} - versions.absent_files(self.root))
        return {file for file in listing if self._has_other_requirements(file)}

    def _has_other_requirements(self, file: Path) -> bool:
        after = file.read_bytes() if file.is_file() else b""
        return requirements.stated_in(file, self.before(file)) != requirements.stated_in(file, after)

    def old(self, file: Path) -> Path:
        """Return the base's counterpart of a file of the working tree, which may not exist."""
        return self.renamed.get(file) or self.tree / file.relative_to(self.root)

    def before(self, file: Path) -> bytes:
        """Return the base's content of a file of the working tree; nothing if it is new."""
        old = self.old(file)
        return old.read_bytes() if old.is_file() else b""

    def edits(self, files: Iterable[Path]) -> list[Edit]:
        """Return the edits to these files. Data and requirements count as one edit without lines."""
        found = []
        for file in sorted(files):
            before, after = self.before(file), file.read_bytes() if file.is_file() else b""
            if before.splitlines() == after.splitlines():
                continue
            if not before and file not in self.renamed and versions.is_ignored(self.root, file):
                continue  # a generated module, which both versions share
            is_requirement = self._has_other_requirements(file)
            if is_requirement or file.suffix != ".py":
                found.append(Edit(str(file), TOP_LEVEL, (), (), is_requirement=is_requirement))
            if file.suffix != ".py":
                continue
            try:
                found += edits(str(file), before, after)
            except (SyntaxError, ValueError) as e:
                raise UsageError(
                    one_line(f"gate: {file}: one of its versions is no valid Python: {e}")
                ) from e
        return found

    def files_of(self, source: Path) -> set[Path]:
        """Return the working tree's files on which the protocol in ``source`` depends, and those that were deleted.

        These are the modules that it imports, directly or not. For a user's protocol they are also its whole package,
        the repository's modules that this process has loaded, and the modules and data files that any of these name.
        Lists of requirements are included if those have changed.
        """
        top, package = package_of(source)
        required = self._requirement_files if self._has(source) else set()
        if top == ROOT and package:
            return required | self._closure([source], (top,), by_name=False)
        loaded = (getattr(module, "__file__", None) for module in list(sys.modules.values()))
        found = [source, *(Path(file).resolve() for file in loaded if isinstance(file, str))]
        if package:
            home = top / package[0] if (top / package[0]).is_relative_to(self.root) else self.root
            found += _files_below(home, self.root)
            old = self.tree / home.relative_to(self.root)
            deleted = {home / file.relative_to(old) for file in old.rglob("*.py")}
            found += [file for file in deleted - versions.absent_files(self.root) if not file.exists()]
        searched = (Path(entry).resolve() for entry in sys.path)
        places = (source.parent, top, self.root, self.root / "src", Path.cwd(), *filter(self._has, searched))
        needed = self._closure(found, tuple(dict.fromkeys(places)), by_name=True)
        # The base has no counterpart of a file that git ignores, such as machine code.
        known = set(_files_below(self.root, self.root))
        return required | {
            file for file in needed if file.suffix == ".py" or file in known or self.before(file)
        }

    def _closure(self, files: Iterable[Path], places: tuple[Path, ...], *, by_name: bool) -> set[Path]:
        """Return the files with all that they need. ``by_name`` includes what strings name, but none of our own."""
        found: set[Path] = set()
        pending = list(files)
        while pending:
            file = pending.pop()
            if file in found or not self._has(file) or (by_name and is_ours(file)):
                continue
            found.add(file)
            if file.suffix == ".py" and file != REGISTRY:
                pending += _needs(file, places, by_name=by_name)
        return found

    def _has(self, path: Path) -> bool:
        return path.is_relative_to(self.root) and not versions.is_installed(path)


def is_ours(file: Path) -> bool:
    """Return whether a file is part of the Splitbrain that is running."""
    top, package = package_of(file)
    return top == ROOT and bool(package) and package[0] in PACKAGES


def _files_below(directory: Path, root: Path) -> list[Path]:
    """Return a directory's files, except prose and those that git ignores."""
    listed = versions.git(
        root, "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", str(directory)
    )
    files = (root / name for name in listed.split("\0") if name)
    return [file for file in files if file.is_file() and file.suffix not in (*PROSE, ".pyc")]


@cache
def _syntax(file: Path, _version: int) -> list[ast.AST]:
    """Return a module's imports and strings."""
    try:
        nodes = ast.walk(ast.parse(file.read_bytes()))
    except (SyntaxError, ValueError):
        return []
    return [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom | ast.Constant)]


def imported_names(file: Path) -> Iterator[str]:
    """Yield the top-level names that a module imports, also inside its functions."""
    for node in _syntax(file, file.stat().st_mtime_ns) if file.suffix == ".py" and file.is_file() else ():
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.module.partition(".")[0]


def _needs(file: Path, places: tuple[Path, ...], *, by_name: bool) -> Iterator[Path]:
    """Yield the files that a module imports from ``places``, and ``by_name`` those that its strings may mean."""
    for node in _syntax(file, file.stat().st_mtime_ns) if file.is_file() else ():
        match node:
            case ast.Import(names=names):
                yield from (one for name in names for place in places for one in _modules(place, name.name))
            case ast.ImportFrom(module=module, names=names, level=level):
                for place in file.parents[level - 1 : level] if level else places:
                    yield from (
                        one for name in names for one in _modules(place, f"{module or ''}.{name.name}")
                    )
            case ast.Constant(value=str(text)) if by_name and PATH.fullmatch(text):
                for place in (file.parent, *places):
                    yield from _modules(place, text.removesuffix(".py").replace("/", "."))
                    yield from _data(place / text)


def _data(path: Path) -> Iterator[Path]:
    """Yield the data file at a path, or those directly in the directory there."""
    files = path.iterdir() if path.is_dir() and not (path / ".git").exists() else [path]
    yield from (
        file.resolve() for file in files if file.is_file() and file.suffix not in (*PROSE, ".py", ".pyc")
    )


def _modules(place: Path, name: str) -> Iterator[Path]:
    """Yield the files that run when the dotted ``name`` is imported from a directory."""
    for part in filter(None, name.split(".")):
        place /= part
        yield from filter(Path.is_file, (place / "__init__.py", place.with_name(f"{part}.py")))
