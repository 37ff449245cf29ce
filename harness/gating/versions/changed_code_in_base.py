"""Makes sure that the base executes no changed code, so that the gate never compares a change with itself."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator
from contextlib import suppress
from importlib.metadata import distribution, packages_distributions
from importlib.util import find_spec
from pathlib import Path

import splitbrain_loader
from harness.errors import UsageError
from harness.gating.versions.change import DOCUMENTATION_SUFFIXES, Change, imported_names, is_splitbrain_file
from harness.planning import checks, versions
from harness.planning.reach import Reach
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.version_loader import PREFIX


def reject_copies(change: Change, files: Collection[Path]) -> None:
    """Raise UsageError if a protocol's ``files`` import a copy of changed code, as after ``pip install .``."""
    loaded = list(_loaded())
    names = {package for package, _ in loaded}.union(*map(imported_names, files)) - sys.stdlib_module_names
    by_name: dict[str, list[tuple[str, Path]]] = {}
    for package, path in loaded:
        by_name.setdefault(path.name, []).append((package, path))
    for file in change.files:
        if file.suffix in DOCUMENTATION_SUFFIXES or is_splitbrain_file(file):
            continue
        installed = list(_installed_as(change, file, names))
        # A build may give a package another name than its directory has.
        namesakes = by_name.get(file.name, [])
        for package, copy in (*installed, *namesakes):
            if _is_copy(change, file, package, copy, has_name=(package, copy) in installed):
                raise UsageError(
                    f"gate: both versions would use {copy} in place of {file.relative_to(change.root)}; "
                    "install this working tree with `pip install -e`, so that the base can load its own code"
                )


def _is_copy(change: Change, file: Path, package: str, other: Path, *, has_name: bool) -> bool:
    """Return whether ``other`` is a copy of a file. Two of these must hold: it is imported by the same name, it has
    the content of either version, and its package is local.
    """
    if other in change.sources or not other.is_file():
        return False
    has_content = other.read_bytes() in {change.before(file), file.read_bytes()} - {b""}
    if not (has_name or has_content) or other.resolve() in change.sources or is_splitbrain_file(other):
        return False
    return (has_name and has_content) or _is_local(package)


def _loaded() -> Iterator[tuple[str, Path]]:
    """Yield the top-level name and the file of each module that was imported by name, apart from Python's own."""
    for name, module in list(sys.modules.items()):
        package, file = name.partition(".")[0], getattr(module, "__file__", None)
        is_private = name.startswith((PREFIX, splitbrain_loader.PREFIX))
        if isinstance(file, str) and package not in sys.stdlib_module_names and not is_private:
            yield package, Path(file)


def _installed_as(change: Change, file: Path, names: Collection[str]) -> Iterator[tuple[str, Path]]:
    """Yield each of the top-level ``names`` to which a file may belong, and where Python would then find it."""
    for top in (file, *file.parents):
        if top == change.root:
            break
        if top.stem not in names or "." in top.stem or (top.parent / "__init__.py").is_file():
            continue
        with suppress(ImportError, ValueError):
            found = find_spec(top.stem)
            if found and top != file:
                places = found.submodule_search_locations or ()
                yield from ((top.stem, Path(place, file.relative_to(top))) for place in places)
            elif found and found.origin and Path(found.origin).name == file.name:
                yield top.stem, Path(found.origin)


def _is_local(package: str) -> bool:
    """Return whether a package did not come from an index, so that it may be a copy of another commit."""
    owners = packages_distributions().get(package, ())
    return all(distribution(name).read_text("direct_url.json") for name in owners)


def reject_shared(change: Change, base: SystemUnderTest) -> None:
    """Raise UsageError if the base has loaded a changed module of the working tree, as by its path or a link."""
    fields = ("build", "messages", "records", *checks.FIELDS)
    reach = Reach([getattr(base.as_protocol, name) for name in fields])
    loaded = {Path(namespace["__file__"]).resolve() for namespace, _ in reach.sources.values()}
    for edit in change.edits(loaded.intersection(change.files)):
        raise UsageError(
            f"gate: the base loads the working tree's {Path(edit.file).relative_to(change.root)} in place of its "
            "own; import that module by name, or find it from `__file__`"
        )


def generator_inputs(change: Change, files: Collection[Path]) -> list[Path]:
    """Return the changed files from which one of ``files`` seems to be generated, as ``a_pb2.py`` from ``a.proto``.

    Git ignores a generated module, so both versions share it.
    """
    generated = [one for one in files if one not in change.sources and versions.is_ignored(change.root, one)]
    if not generated:
        return []
    texts = {one.stem: one.read_text("utf-8", "replace") for one in generated if one.is_file()}
    return [
        file
        for file in change.files
        if file.suffix not in DOCUMENTATION_SUFFIXES and file not in files
        if any(f"{stem}_".startswith(f"{file.stem}_") or file.name in text for stem, text in texts.items())
    ]
