"""Gets the pinned Linux source, and inserts our lines into a private copy of it."""

from __future__ import annotations

import hashlib
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path

from harness.errors import UsageError, one_line
from harness.storage.store import file_sha256

VERSION = "7.2.12"
OURS = Path(__file__).with_name("kernel")
UPSTREAM = f"https://cdn.kernel.org/pub/linux/kernel/v7.x/linux-{VERSION}.tar.xz"
DEBIAN_PATH = f"pool/main/l/linux/linux_{VERSION}.orig.tar.xz"
DEBIAN_SHA256 = "f348e721511f17dc41343b147ab0252382a62d3c4633ff88007b025bd99ce71d"
"""Debian's mirrors may use plain HTTP. Their archive is Linux's without its firmware, so it has its own checksum."""
TIMEOUT_S = 60


def download(directory: Path) -> Path:
    """Download the source from this machine's Debian mirror, or else from kernel.org. Raises UsageError."""
    archive = directory / f"linux-{VERSION}.tar.xz"
    for mirror in _debian_mirrors():
        if not _fetch(mirror + DEBIAN_PATH, archive) and file_sha256(archive) == DEBIAN_SHA256:
            return archive
    if error := _fetch(UPSTREAM, archive):
        raise UsageError(
            f"cannot download {UPSTREAM}: {error}; get it in another way and pass it as --source"
        )
    return archive


def _debian_mirrors() -> list[str]:
    if shutil.which("apt-get") is None:
        return []
    command = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    listed = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    return list(dict.fromkeys(uri for uri in listed.split() if uri.startswith(("http:", "https:"))))


def _fetch(url: str, path: Path) -> str:
    """Save a URL as a file. Return why that failed, or "" if it worked."""
    try:
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as response, path.open("wb") as file:  # noqa: S310
            shutil.copyfileobj(response, file)
    except (OSError, HTTPException) as e:
        return one_line(str(e))
    return ""


def prepare(source: Path, tree: Path) -> None:
    """Make ``tree`` a copy of a source archive or directory, with our part added. Raises UsageError."""
    if source.is_dir():
        _check_version(source, source)
        shutil.copytree(source, tree, symlinks=True, ignore=shutil.ignore_patterns(".git"))
    else:
        _unpack(source, tree)
        _check_version(tree, source)
    for target in targets((OURS / "insertions").read_text()):
        insert(target, tree, source)
    own = tree / "arch/um/kernel/replay"
    own.mkdir()
    for path in (OURS / "Kbuild", *OURS.glob("*.c")):
        shutil.copyfile(path, own / path.name)
    for path in OURS.glob("*.h"):
        shutil.copyfile(path, tree / "arch/um/include/shared" / path.name)


def _unpack(archive: Path, tree: Path) -> None:
    if not archive.is_file():
        raise UsageError(f"{archive}: no such file or directory; expected the source of Linux {VERSION}")
    tree.mkdir()
    command = ["tar", "--extract", "--no-same-owner", "--strip-components=1", f"--directory={tree}"]
    done = subprocess.run([*command, f"--file={archive.absolute()}"], capture_output=True, check=False)
    if done.returncode:
        reason = one_line(done.stderr.decode(errors="replace").partition("\n")[0])
        raise UsageError(f"{archive}: cannot unpack it ({reason}); expected linux-{VERSION}.tar.xz")


def _check_version(tree: Path, source: Path) -> None:
    makefile = tree / "Makefile"
    text = makefile.read_text(errors="replace") if makefile.is_file() else ""
    found = ".".join(re.findall(r"^(?:VERSION|PATCHLEVEL|SUBLEVEL) = (\d+)$", text, re.MULTILINE))
    if found != VERSION:
        what = f"this is Linux {found}" if found else "this is not the source of Linux"
        raise UsageError(f"{source}: {what}; expected Linux {VERSION}")


@dataclass
class Target:
    """A file of Linux, the start of its SHA-256, and the lines that follow each of its lines, by number."""

    path: str
    sha256: str
    lines: dict[int, list[str]] = field(default_factory=dict)


def targets(insertions: str) -> Iterator[Target]:
    """Parse the file ``insertions``."""
    for section in insertions.split("\nfile ")[1:]:
        heading, *groups = section.split("\nafter ")
        path, sha256 = heading.split()
        target = Target(path, sha256)
        for group in groups:
            number, *lines = group.splitlines()
            target.lines[int(number)] = [line.removeprefix("+") for line in lines]
        yield target


def insert(target: Target, tree: Path, source: Path) -> None:
    """Insert lines into a file of ``tree``. Raises UsageError if it is not the file that they were written for."""
    path = tree / target.path
    original = path.read_bytes() if path.is_file() else b""
    if not hashlib.sha256(original).hexdigest().startswith(target.sha256):
        raise UsageError(f"{source}: {target.path} was changed; expected the unchanged Linux {VERSION}")
    with path.open("wb") as file:
        for number, line in enumerate(original.splitlines(keepends=True), 1):
            file.write(line)
            file.writelines(f"{new}\n".encode() for new in target.lines.get(number, ()))
