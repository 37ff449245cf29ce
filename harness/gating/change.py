"""Finds out what differs between the working tree and the base, and which protocols that can affect."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from harness.errors import UsageError, one_line
from harness.gating.edits import TOP_LEVEL, Edit, edits
from harness.planning import versions
from splitbrain_loader import package_of
from splitbrain_loader.names import ROOT

HOST = ROOT / "nodes" / "__main__.py"
"""the program that runs a protocol as a real node"""
REGISTRY = ROOT / "nodes" / "systems.py"
"""imports every protocol, but is part of none"""
PROSE = (".md", ".rst")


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

    def before(self, file: Path) -> bytes:
        """Return the base's content of a file of the working tree; nothing if it is new."""
        old = self.tree / file.relative_to(self.root)
        return old.read_bytes() if old.is_file() else b""

    def edits(self, files: Iterable[Path]) -> list[Edit]:
        """Return the edits to these files. A file that is no Python source has one, without lines."""
        found = []
        for file in sorted(files):
            before, after = self.before(file), file.read_bytes()
            if before.splitlines() == after.splitlines():
                continue
            if file.suffix != ".py":
                found.append(Edit(str(file), TOP_LEVEL, (), ()))
                continue
            try:
                found += edits(str(file), before, after)
            except (SyntaxError, ValueError) as e:
                raise UsageError(
                    one_line(f"gate: {file}: one of its versions is no valid Python: {e}")
                ) from e
        return found

    def files_of(self, source: Path) -> set[Path]:
        """Return the repository's files on which the protocol in ``source`` depends.

        These are the modules that it imports, directly or not, and the data files that they name. A user's package
        counts as a whole, because it may import its modules by computed names.
        """
        top, package = package_of(source)
        is_ours = top == ROOT and bool(package)
        found = [source]
        if package and not is_ours:
            found += [file for file in _files_below(top / package[0]) if file != source]
        places = (top,) if is_ours else (source.parent, top, self.root, self.root / "src")
        for file in found:  # grows while it is read
            needed = _needs(file, places) if file.suffix == ".py" and file != REGISTRY else ()
            found += [one for one in needed if one not in found and one.is_relative_to(self.root)]
        return set(found)


def _files_below(directory: Path) -> list[Path]:
    files = (file for file in sorted(directory.rglob("*")) if file.is_file() and file.suffix not in PROSE)
    return [file for file in files if "__pycache__" not in file.parts and not file.name.startswith(".")]


@cache
def _needs(file: Path, places: tuple[Path, ...]) -> tuple[Path, ...]:
    """Return the files that a module imports from ``places``, and the data files beside it that it names."""
    try:
        nodes = list(ast.walk(ast.parse(file.read_bytes())))
    except (SyntaxError, ValueError):
        return ()
    found: list[Path] = []
    for node in nodes:
        if isinstance(node, ast.Import):
            found += [one for alias in node.names for place in places for one in _modules(place, alias.name)]
        elif isinstance(node, ast.ImportFrom):
            origins = file.parents[node.level - 1 : node.level] if node.level else places
            names = [f"{node.module or ''}.{alias.name}" for alias in node.names]
            found += [one for name in names for place in origins for one in _modules(place, name)]
    texts = {node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
    names = [text.rpartition("/")[2] for text in texts]
    beside = (one for one in file.parent.iterdir() if one.name in names and one.suffix not in (*PROSE, ".py"))
    return tuple(dict.fromkeys((*found, *filter(Path.is_file, beside))))


def _modules(place: Path, name: str) -> Iterator[Path]:
    """Yield the files that run when the dotted ``name`` is imported from a directory."""
    for part in filter(None, name.split(".")):
        place /= part
        yield from filter(Path.is_file, (place / "__init__.py", place.with_name(f"{part}.py")))
