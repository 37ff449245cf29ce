"""Builds a version in a copy of its files, so that the working tree stays as it is.

A build is cached by its sources, its commit and tags, its command and the variables that steer it. It is made in its
final place, because programs record their paths, and it is complete once it has ``BUILD_FILE``.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
lazy import fcntl

from harness.errors import UsageError, one_line
from harness.gating.versions import copy_repositories
from harness.live.containers import engine
from harness.live.containers.base import image_contents, image_id
from harness.live.reaper import watched
from harness.live.third_party.versions import BUILD_FILE
from harness.planning import cache
from harness.planning.build_command import IMAGE_VARIABLE, run_build, variables_of
from harness.planning.cache_access import barriers_to, copying, directory_for
from harness.planning.versions import without_repository
from harness.planning.working_build import forget
from splitbrain_io.platforms import require_linux

NO_BUILD = "true"
"""the build command of a system whose nodes compile their sources themselves, or do not use them"""
HAS_IMAGE = ".image"
"""the suffix of a file beside each build that tags an image"""
RECORD_FORMAT = 2
NEWER_S = 0.01

Sources = Mapping[str, Path]
"""the path of each file in the repository -> where it is now"""


class Build(NamedTuple):
    """A copy of a version's files, and what the command has done there. Files have their names in the repository."""

    directory: Path
    image: str = ""
    """the tag of the image that it has made"""
    products: Sequence[str] = ()
    """the files that it has made or changed"""
    read: Sequence[str] = ()
    """the source files that it has read"""
    period: tuple[float, float] = (0.0, 0.0)
    """when it began and ended"""

    @property
    def version(self) -> str:
        return self.image or str(self.directory)


def files_below(directory: Path) -> dict[str, Path]:
    """Return the files and links of a tree, without Python's caches and its repository."""
    entries = (path for path in directory.rglob("*") if not path.is_relative_to(directory / ".git"))
    paths = (path for path in entries if path.is_symlink() or path.is_file())
    return {path.relative_to(directory).as_posix(): path for path in paths if path.suffix != ".pyc"}


def digest(file: Path) -> str:
    """Return what identifies a file as git sees it: a link's target, or the content and whether it is executable."""
    if file.is_symlink():
        return ascii(file.readlink())
    with file.open("rb") as content:
        return f"{hashlib.file_digest(content, 'sha256').hexdigest()}:{file.stat().st_mode & 0o100}"


@dataclass(frozen=True)
class Builder:
    """Runs the shell ``command``, if there is one, in copies of the repository ``root``."""

    root: Path
    command: str | None
    note: Callable[[str], None]
    makes_image: bool = False
    changed: Collection[str] = ()
    """the files that count as newer than the others, as after a checkout"""
    role: str = "gate"
    """Errors begin with this."""
    commit: str = ""
    """The copies are repositories with this commit as their HEAD, if one is given."""

    def build(self, name: str, sources: Sources, edited: Mapping[str, bytes] = {}) -> Build:
        """Build the version ``name``, in which some files may have ``edited`` content. Raises UsageError."""
        inside = Path.cwd().relative_to(self.root)
        try:
            digests = {path: digest(file) for path, file in sorted(sources.items())}
            variables = {} if self.command is None else variables_of(self.command)
            recipe = (RECORD_FORMAT, self.root, self.command, variables, self.makes_image, inside)
            has_history = self.commit not in ("", copy_repositories.NEW_HISTORY)
            tags = copy_repositories.tags_of(self.root) if has_history else ""
            inputs = ascii((recipe, self.commit, tags, digests, sorted(edited.items())))
            builds = directory_for("builds", barriers_to(self.root))
            tree = builds / hashlib.sha256(inputs.encode()).hexdigest()[:20]
            record = tree.with_suffix(".json")
            with locked(tree):
                if not (tree / BUILD_FILE).is_file() or (self.makes_image and not _image_id(tree)):
                    cache.make_room(tree, _remove_image)
                    if self.makes_image:
                        tree.with_suffix(HAS_IMAGE).touch()
                    shutil.rmtree(tree, ignore_errors=True)  # an earlier build has failed
                    with copying(self.root, tree):
                        _copy(sources, edited, tree, self.changed)
                    if self.commit:
                        copy_repositories.add_for_build(tree, self.root, self.commit)
                    _mark_unread(tree, sources)
                    record.write_text(json.dumps(self._executed(name, tree, inside, digests)), "ascii")
                    (tree / BUILD_FILE).write_bytes(os.fsencode(self.root))
            products, read, period = json.loads(record.read_bytes())
        except OSError as e:
            raise UsageError(one_line(f"{self.role}: cannot build {name}: {e}")) from e
        return Build(tree, _tag(tree) if self.makes_image else "", products, read, tuple(period))

    def _executed(self, name: str, tree: Path, inside: Path, sources: Mapping[str, str]) -> list[Any]:
        """Run the command, and return the last three fields of its ``Build``."""
        (tree / inside).mkdir(parents=True, exist_ok=True)
        if self.command is None:
            return [[], [], [0.0, 0.0]]
        self.note(f"building {name}")
        forget()
        began = time.time()
        variables = without_repository(os.environ)
        variables |= {IMAGE_VARIABLE: _tag(tree), "GIT_CEILING_DIRECTORIES": str(tree.parent)}
        error = f"{self.role}: --build: {{problem}} for {name}"
        run_build(self.command, tree.with_suffix(".log"), error, watched, cwd=tree / inside, env=variables)
        period = [began, time.time()]
        read = [path for path in sources if _was_read(tree / path)]
        products = [path for path, file in files_below(tree).items() if digest(file) != sources.get(path)]
        if not all(_was_read(tree / path) for path in sources):  # this file system has not noted the digests
            read = list(sources)
        if self.makes_image and not _image_id(tree):
            raise UsageError(
                f"{self.role}: --build: expected it to tag an image as ${IMAGE_VARIABLE}, but it did not"
            )
        return [products, read, period]


class Order(NamedTuple):
    """The arguments of a build, with which another machine can repeat it."""

    builder: Builder
    name: str
    sources: Sources
    edited: Mapping[str, bytes]

    def execute(self) -> Build:
        return self.builder.build(self.name, self.sources, self.edited)


def _copy(sources: Sources, edited: Mapping[str, bytes], tree: Path, newer: Collection[str]) -> None:
    """Copy the files as new, because a compiler's cache may trust their times."""
    now = time.time()
    for path, file in sources.items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        if path in edited:
            (tree / path).write_bytes(edited[path])
            shutil.copymode(file, tree / path)  # only now, because the file may be read-only
        else:
            shutil.copy(file, tree / path, follow_symlinks=False)
        os.utime(tree / path, (0, now + NEWER_S * (path in newer)), follow_symlinks=False)
    time.sleep(2 * NEWER_S)


def _mark_unread(tree: Path, names: Collection[str]) -> None:
    for name in names:
        os.utime(tree / name, ns=(0, (tree / name).lstat().st_mtime_ns), follow_symlinks=False)


def link_variables(compose_file: Path, copied_compose_file: Path) -> None:
    """Give the copy of a Compose file the ``.env`` beside the original, unless it has its own."""
    variables = compose_file.absolute().with_name(".env")
    if variables.is_file():
        with suppress(FileExistsError):
            copied_compose_file.with_name(".env").symlink_to(variables)


def _was_read(file: Path) -> bool:
    return not os.path.lexists(file) or file.lstat().st_atime_ns != 0


@contextmanager
def locked(tree: Path) -> Iterator[None]:
    """Keep another gate from making the same build meanwhile, and from removing it until this process ends."""
    require_linux("gate: building a version")
    cache.use(tree)
    tree.parent.mkdir(parents=True, exist_ok=True)
    with tree.with_suffix(".lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _tag(tree: Path) -> str:
    return f"splitbrain-gate:{tree.name}"


def _remove_image(tree: Path) -> None:
    """Remove the tag of a build that leaves the cache, unless the engine is away or a container has the image."""
    if tree.with_suffix(HAS_IMAGE).exists():
        with suppress(UsageError), engine.reported(), closing(engine.Engine()) as host:
            host.client.images.remove(_tag(tree))


def _image_id(tree: Path) -> str:
    return id_of_image(_tag(tree))


def are_same_images(one: str, other: str) -> bool:
    """Return whether two images have the same layers and settings. Raises UsageError."""
    with engine.reported(), closing(engine.Engine()) as host:
        return image_contents(host.client, one) == image_contents(host.client, other)


def id_of_image(name: str) -> str:
    """Return the id of an image; empty if the engine lacks it. Raises UsageError."""
    with engine.reported(), closing(engine.Engine()) as host:
        return image_id(host.client, name)
