"""Finds the services that differ between two versions of a Compose project, without building anything.

A service differs if its definition does, or a file that it mounts, or what its image is built from.
"""

from __future__ import annotations

import filecmp
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

lazy from docker.utils.build import PatternMatcher

from harness.systems.compose import builds, dockerfile
from harness.systems.compose.old_version import Trees, mounted, used_files
from harness.systems.compose.project import Project, host_path

ADDED, REMOVED = "added", "removed"
UNUSED_KEYS = frozenset(
    {"container_name", "depends_on", "develop", "expose", "labels", "logging", "ports", "profiles", "scale"}
)
"""the keys of a service that make no difference to its container in a run"""

Listing = Callable[[Path], Iterable[Path]]
"""yields the source files at or below a path of either version"""


class Comparison:
    """Compares the files of two versions, each path once."""

    def __init__(self, trees: Trees, listing: Listing) -> None:
        self._trees = trees
        self._listing = listing
        self.differing = cache(self._differing)
        """returns the files at or below a path of the working tree that were added, removed or edited"""

    def _differing(self, path: Path) -> list[Path]:
        trees = self._trees
        if not path.is_relative_to(trees.new):
            return []
        files = {*self._listing(path), *map(trees.in_new, self._listing(trees.in_old(path)))}
        return sorted(file for file in files if not _is_same(file, trees.in_old(file)))

    def name(self, path: Path) -> str:
        return path.relative_to(self._trees.new).as_posix()


def _is_same(one: Path, other: Path) -> bool:
    """Compare what git records of two files: their content, and whether they are links or executable."""
    try:
        if one.is_symlink() or other.is_symlink():
            return one.readlink() == other.readlink()
        has_same_mode = not (one.stat().st_mode ^ other.stat().st_mode) & stat.S_IXUSR
        return has_same_mode and filecmp.cmp(one, other, shallow=False)
    except OSError:
        return False


def changes(new: Project, in_place: Project, old: Project, files: Comparison) -> dict[str, str]:
    """Map each service that differs to the first difference: a file, a key, ``ADDED`` or ``REMOVED``.

    ``in_place`` is the old version with the working tree's paths, and ``old`` the same with its own.
    """
    new_builds = builds.needed(new)
    old_builds = builds.needed(old)

    def of_build(name: str) -> str:
        if name not in old_builds or new_builds[name].section != in_place.model["services"][name]["build"]:
            return "`build`"
        build = new_builds[name]
        bases = (*build.references.values(), *build.contexts.values())
        return _source_change(build, old_builds[name], files) or _first(map(of_build, bases))

    def of_service(name: str, service: dict[str, Any]) -> str:
        if name not in in_place.services:
            return ADDED
        before = in_place.services[name]
        if key := _changed_key(service, before):
            return f"`{key}`"
        if used_files(new.model, service) != used_files(in_place.model, before):
            return "`configs` or `secrets`"
        paths = (host_path(mapping[key]) for mapping, key in mounted(new.model, service))
        edited = (files.name(file) for path in paths for file in files.differing(path))
        return _first(edited) or _first(of_build(builder) for *_, builder in builds.uses(new, name, service))

    found = {name: of_service(name, service) for name, service in new.services.items()}
    found |= {name: REMOVED for name in old.services if name not in found}
    return {name: what for name, what in found.items() if what}


class Source(NamedTuple):
    """A file or directory of the host, or those files in it whose relative paths ``selects`` accepts."""

    path: Path
    selects: Callable[[str], bool] = bool

    def has(self, file: Path) -> bool:
        return file.is_relative_to(self.path) and self.selects(file.relative_to(self.path).as_posix())


def host_sources(project: Project) -> Iterator[Source]:
    """Yield what a project's services mount, what their Dockerfiles copy, and the files that steer their builds."""
    paths = [
        host_path(mapping[key])
        for service in project.services.values()
        for mapping, key in mounted(project.model, service)
    ]
    for build in builds.needed(project).values():
        section = build.section
        paths += map(host_path, section.get("additional_contexts", {}).values())
        paths += (builds.dockerfile_path(section), *_ignore_files(section))
        context = host_path(section.get("context", ".")).resolve()
        yield from (Source(context, is_copied) for is_copied in _copied(build))
    yield from (Source(path.resolve()) for path in paths)


def _used_text(build: builds.Build, section: dict[str, Any]) -> str:
    return dockerfile.used_text(build.text, builds.arguments_of(section), section.get("target", ""))


def _copied(build: builds.Build) -> list[Callable[[str], bool]]:
    """Return a test for each path that a build copies from its context: whether that brings in a given file."""
    is_ignored = _matcher(_ignored(build.section))

    def test(pattern: str) -> Callable[[str], bool]:
        matches = _matcher([pattern])
        return lambda name: matches(name) and not is_ignored(name)

    return list(map(test, dockerfile.context_paths(_used_text(build, build.section))))


def _first(texts: Iterable[str]) -> str:
    return next(filter(None, texts), "")


def _changed_key(one: dict[str, Any], other: dict[str, Any]) -> str:
    def value(service: dict[str, Any], key: str) -> object:
        if key == "deploy":  # both versions run with the working tree's number of replicas
            return {k: v for k, v in (service.get(key) or {}).items() if v and k != "replicas"}
        return service.get(key)

    keys = sorted(key for key in {*one, *other} - UNUSED_KEYS if not key.startswith("x-"))
    return _first(key for key in keys if value(one, key) != value(other, key))


def _source_change(build: builds.Build, before: builds.Build, files: Comparison) -> str:
    """Return a changed file that a build reads; "" if there is none. The ``build`` sections are the same."""
    section = build.section
    if _used_text(build, section) != _used_text(before, section):
        return builds.dockerfile_path(section).name
    if _ignored(section) != _ignored(before.section):
        return ".dockerignore"
    context = host_path(section.get("context", "."))
    copied = _copied(build)
    for file in files.differing(context):
        name = file.relative_to(context).as_posix()
        if any(is_copied(name) for is_copied in copied):
            return files.name(file)
    others = map(host_path, section.get("additional_contexts", {}).values())
    return _first(files.name(file) for other in others for file in files.differing(other))


def _ignore_files(section: dict[str, Any]) -> tuple[Path, Path]:
    context = host_path(section.get("context", "."))
    return Path(f"{builds.dockerfile_path(section)}.dockerignore"), context / ".dockerignore"


def _ignored(section: dict[str, Any]) -> list[str]:
    """Return the patterns of a build's ``.dockerignore``."""
    for file in _ignore_files(section):
        with suppress(OSError):
            lines = file.read_text("utf-8-sig", errors="replace").splitlines()
            return [line.strip() for line in lines if line.strip() and not line.startswith("#")]
    return []


def _matcher(patterns: Sequence[str]) -> Callable[[str], bool]:
    """Return a test of whether Docker's patterns match a relative path or one of its directories."""
    matcher = PatternMatcher(patterns)
    return lambda name: bool(matcher.matches(name))
