"""Copies a store without its secrets, for CI to upload.

Only text is copied, because nothing else can be redacted. The nodes' data stays behind; a replay does not need it.
"""

from __future__ import annotations

import json
import math
import os
import re
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
import yaml

from harness.errors import UsageError
from harness.storage.fingerprints import Fingerprints
from harness.storage.gate_sources import SOURCES_FILE, File, Sources, blob_id, read_sources
from harness.storage.local_secrets import local_secrets
from harness.storage.marker import foreign_entry, marked_root
from harness.storage.publishing import NOT_TEXT, Publisher, is_scannable, scannable_lines
from harness.storage.redaction import Redactor, is_private_file
from harness.storage.store import DEFAULT_STORE, DROPPED, RUN_FILE, file_sha256
from harness.storage.supplied_secrets import REDACTED_FILE, Redacted
from splitbrain_io.stored_files import FINGERPRINTS_FILE

REJECTED_NAME = re.compile(r'^\.|[":<>|*?\r\n]')
"""hidden files, and the names that GitHub rejects"""
UNREADABLE = "it cannot be read"
NODE_DIRECTORIES = ("data", "limbo", "clock")


class Artifact:
    """A redacted copy of the store in ``root`` and of the files ``others``, of which any may be missing."""

    def __init__(self, root: Path, others: Sequence[Path]) -> None:
        self.foreign = foreign_entry(root) if root.exists() else None
        """what shows that ``root`` is no store. Only the other files are then copied"""
        self.left_out: dict[Path, str] = {}
        """the files that a user may miss, each with the reason"""
        self.copied = 0
        self.changed = 0
        self._others = others
        self._directories = [marked_root(root) or root]  # a store within another has its fingerprints there
        self.store = _place(root, DEFAULT_STORE)
        """the store's place in the copy"""
        self._places = {
            path: self.store / path.relative_to(root) for path in ([] if self.foreign else self._files(root))
        }
        self._places |= {path: _place(path, path.name) for path in others if path.is_file()}
        redactor = Redactor([], is_reversible=True)
        for value, name in local_secrets().items():
            redactor.learn([value], name)
        self._publisher = Publisher(redactor, Fingerprints(self._directories))

    def write(self, output: Path) -> None:
        """Write the copy into a new or empty directory. Raises UsageError and OSError."""
        if output.exists() and (not output.is_dir() or any(output.iterdir())):
            raise UsageError(f"--artifact: {output} exists; expected a new or empty directory")
        output.mkdir(0o700, parents=True, exist_ok=True)
        # Sources come first, so that the secrets which a replay asks for have the lowest numbers.
        paths = sorted(self._places, key=lambda path: path.name not in (SOURCES_FILE, RUN_FILE))
        for path in paths:
            self._study(path)
        for path in paths:
            if (text := self._text(path)) is not None:
                self._copy(path, text, output / self._places[path])

    def add_page(self, target: Path, page: str) -> None:
        """Add an HTML page to the copy that has been written. Raises OSError."""
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(self._publisher.redacted(target.name, page).encode(errors="replace"))

    def _files(self, root: Path) -> Iterator[Path]:
        def note(error: OSError) -> None:
            if not isinstance(error, FileNotFoundError):
                self.left_out[Path(error.filename)] = UNREADABLE

        for directory, directories, files in root.walk(on_error=note):
            self._directories += [directory] if FINGERPRINTS_FILE in files else []
            left_out = (
                ("clusters",) if directory == root else NODE_DIRECTORIES * (directory.parent.name == "nodes")
            )
            directories[:] = sorted(name for name in directories if name not in left_out and _is_wanted(name))
            for path in (directory / name for name in sorted(files) if _is_wanted(name)):
                with suppress(FileNotFoundError):
                    if stat.S_ISREG(path.lstat().st_mode) and not is_private_file(path.name):
                        yield path

    def _text(self, path: Path) -> str | None:
        """Return a file's text, or None if it has none. A log is text whatever bytes a node has written."""
        try:
            data = path.read_bytes()
        except OSError:
            self.left_out[path] = UNREADABLE
            return None
        if path.suffix != ".log" and not is_scannable(data):
            if path in self._others:
                self.left_out[path] = NOT_TEXT
            return None
        text = data.decode(errors="surrogateescape")
        return _unfolded(text) if path.name == RUN_FILE else text

    def _study(self, path: Path) -> None:
        if path.name == SOURCES_FILE and (sources := _sources(path)):
            for name, file in sources.changed.items():
                self._publisher.study(name, file.content.decode(errors="surrogateescape"), is_source=True)
            for recipe in sources.builds:
                self._publisher.study("build.sh", recipe.command or "", is_source=True)
        elif (text := self._text(path)) is not None:
            self._publisher.study(path.name, text)

    def _copy(self, path: Path, text: str, target: Path) -> None:
        if path.name != SOURCES_FILE:
            new = self._publisher.redacted(path.name, text)
        elif sources := _sources(path):
            new = json.dumps(msgspec.to_builtins(self._redacted_sources(sources)))
        else:
            self.left_out[path] = UNREADABLE
            return
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(scannable_lines(new).encode())
        self.copied += 1
        self.changed += new != text
        if path.name == RUN_FILE and not (path.parent / REDACTED_FILE).exists():
            sums = {name: file_sha256(path.parent / name) for name in ("schedule.yaml", *DROPPED)}
            target.with_name(REDACTED_FILE).write_bytes(msgspec.json.encode(Redacted(sums=sums)))

    def _redacted_sources(self, sources: Sources) -> Sources:
        """Remove the secrets from the files that a gate has tested, and from its builds' commands."""
        changed, left_out = {}, []
        for name, file in sources.changed.items():
            if not is_scannable(file.content):
                left_out.append(name)
                self.left_out[Path(name)] = NOT_TEXT
                continue
            text = file.content.decode()
            new = self._publisher.redacted(name, text, is_source=True)
            if new == text:
                changed[name] = file
            else:
                blob = file.blob or blob_id(file.content, sources.base)
                changed[name] = File(new.encode(), file.kind, blob)
        builds = [
            msgspec.structs.replace(
                recipe,
                command=recipe.command
                and self._publisher.redacted("build.sh", recipe.command, is_source=True),
            )
            for recipe in sources.builds
        ]
        if (changed, builds) == (sources.changed, sources.builds):
            return sources
        untracked = [*sources.untracked, *left_out]
        return msgspec.structs.replace(sources, format=2, changed=changed, builds=builds, untracked=untracked)


def _place(path: Path, otherwise: str) -> Path:
    """Return a file's place in the artifact. Within the working directory it keeps it, so that links still work."""
    absolute = Path(os.path.normpath(path.absolute()))
    inside = absolute.relative_to(Path.cwd()) if Path.cwd() in absolute.parents else Path(otherwise)
    return inside if all(map(_is_wanted, inside.parts)) else Path(otherwise)


def _is_wanted(name: str) -> bool:
    return name != "latest" and not REJECTED_NAME.search(name)


def _sources(path: Path) -> Sources | None:
    with suppress(UsageError):
        return read_sources(path.parent)
    return None


def _unfolded(text: str) -> str:
    """Write YAML with each string on one line, where a flag is beside its value."""
    with suppress(yaml.YAMLError, msgspec.MsgspecError, ValueError, RecursionError):
        value = msgspec.yaml.decode(text)
        return yaml.safe_dump(value, width=math.inf, allow_unicode=True, sort_keys=False)
    return text
