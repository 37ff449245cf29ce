"""Builds a version in a copy of its files, so that the working tree stays as it is.

A build is cached by its sources, its command and the variables that steer it. It is made in its final place, because
programs record their paths, and it is complete once it has ``BUILD_FILE``.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import msgspec
import psutil

from harness.errors import UsageError, one_line
from harness.live.containers import engine
from harness.live.containers.base import image_id
from harness.live.third_party.versions import BUILD_FILE
from harness.planning.versions import cache_directory
from splitbrain_io.platforms import require_linux

IMAGE_VARIABLE = "SPLITBRAIN_IMAGE"
"""tells the build command how to tag an image"""
LOG_LINES = 3
BUILD_S = 3600.0
"""a build that takes longer is assumed to hang"""
TOOL_VARIABLE = re.compile(
    r"\w*FLAGS|PATH|CC|CXX|JAVA_HOME|GOTOOLCHAIN|RUSTUP_TOOLCHAIN|(CGO|CMAKE|CARGO)_\w+"
)
"""environment variables that choose a compiler or its options"""
LOADED = (".so", ".jar", ".class", ".dll", ".js", ".mjs", ".pyz", ".wasm")
"""code that runs without being executable"""

Sources = Mapping[str, Path]
"""the path of each file in the repository -> where it is now"""


class Build(NamedTuple):
    version: str
    """its directory or image"""
    products: dict[str, str]
    """a digest of each file that the command has made or changed, or of the image"""

    def programs(self) -> list[str]:
        """Return the paths in the repository of the products that can be run or loaded."""
        files = files_below(Path(self.version))
        made = (name for name in files if ascii(name) in self.products and not files[name].is_symlink())
        return sorted(name for name in made if is_program(files[name]))


def is_program(file: Path) -> bool:
    is_file = os.path.isfile(file)  # noqa: PTH113 (never raises)
    return is_file and (file.suffix in LOADED or os.access(file, os.X_OK))


def files_below(directory: Path) -> dict[str, Path]:
    """Return the files and links of a tree, without Python's caches."""
    paths = (path for path in directory.rglob("*") if path.is_symlink() or path.is_file())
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

    def build(self, name: str, sources: Sources, edited: Mapping[str, bytes] = {}) -> Build:
        """Build the version ``name``, in which some files may have ``edited`` content. Raises UsageError."""
        inside = Path.cwd().relative_to(self.root)
        try:
            digests = {path: digest(file) for path, file in sorted(sources.items())}
            recipe = (self.root, self.command, self._variables(), self.makes_image, inside)
            inputs = ascii((recipe, digests, sorted(edited.items())))
            tree = cache_directory() / "builds" / hashlib.sha256(inputs.encode()).hexdigest()[:20]
            record = tree.with_suffix(".json")
            with _locked(tree):
                if not (tree / BUILD_FILE).is_file() or (self.makes_image and not _image_id(tree)):
                    _copy(sources, edited, tree)
                    record.write_bytes(msgspec.json.encode(self._products(name, tree, inside, digests)))
                    (tree / BUILD_FILE).write_bytes(os.fsencode(self.root))
            products = msgspec.json.decode(record.read_bytes(), type=dict[str, str])
        except OSError as e:
            raise UsageError(one_line(f"gate: cannot build {name}: {e}")) from e
        return Build(_tag(tree) if self.makes_image else str(tree), products)

    def _variables(self) -> dict[str, str]:
        """Return the environment variables that the command names, and those of compilers."""
        if self.command is None:
            return {}
        named = re.findall(r"\$\{?(\w+)", self.command)
        names = (name for name in sorted(os.environ) if name in named or TOOL_VARIABLE.fullmatch(name))
        return {name: os.environ[name] for name in names}

    def _products(self, name: str, tree: Path, inside: Path, sources: Mapping[str, str]) -> dict[str, str]:
        (tree / inside).mkdir(parents=True, exist_ok=True)
        if self.command is None:
            return {}
        self.note(f"building {name}")
        _run(self.command, name, tree, inside)
        if not self.makes_image:
            found = {path: digest(file) for path, file in files_below(tree).items()}
            return {ascii(path): one for path, one in found.items() if one != sources.get(path)}
        if image := _image_id(tree):
            return {IMAGE_VARIABLE: image}
        raise UsageError(f"gate: --build: expected it to tag an image as ${IMAGE_VARIABLE}, but it did not")


def _run(command: str, name: str, tree: Path, inside: Path) -> None:
    log = tree.with_suffix(".log")
    variables = {**os.environ, IMAGE_VARIABLE: _tag(tree), "GIT_CEILING_DIRECTORIES": str(tree.parent)}
    with log.open("wb") as output:
        shell = subprocess.Popen(  # noqa: S602 (the user's own command)
            command,
            shell=True,
            cwd=tree / inside,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    try:
        problem = f"exit status {shell.returncode}" if shell.wait(BUILD_S) else ""
    except subprocess.TimeoutExpired:
        problem = f"no result within {BUILD_S / 60:g} minutes"
    finally:
        _end(shell)
    if problem:
        last = " ".join(log.read_text("utf-8", "replace").splitlines()[-LOG_LINES:]) or "no output"
        raise UsageError(one_line(f"gate: --build: {problem} for {name} ({log}): {last}"))


def _end(shell: subprocess.Popen[bytes]) -> None:
    """Kill a build that is still running, with the processes that it has started."""
    if shell.poll() is None:
        parent = psutil.Process(shell.pid)
        for process in (parent, *parent.children(recursive=True)):
            with suppress(psutil.Error):
                process.kill()
        shell.wait()


def _copy(sources: Sources, edited: Mapping[str, bytes], tree: Path) -> None:
    shutil.rmtree(tree, ignore_errors=True)  # an earlier build has failed
    for path, file in sources.items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(file, tree / path, follow_symlinks=path in edited)
        if path in edited:
            (tree / path).write_bytes(edited[path])


@contextmanager
def _locked(tree: Path) -> Iterator[None]:
    """Keep another gate from making the same build meanwhile."""
    require_linux("gate: building a version")
    import fcntl  # noqa: PLC0415 (Windows lacks it)

    tree.parent.mkdir(parents=True, exist_ok=True)
    with tree.with_suffix(".lock").open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _tag(tree: Path) -> str:
    return f"splitbrain-gate:{tree.name}"


def _image_id(tree: Path) -> str:
    return id_of_image(_tag(tree))


def id_of_image(name: str) -> str:
    """Return the id of an image; empty if the engine lacks it. Raises UsageError."""
    with engine.reported(), closing(engine.Engine()) as host:
        return image_id(host.client, name)
