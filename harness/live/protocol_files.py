"""Packs the source of a user's protocol for nodes in containers or on hosts, which have only Splitbrain's own."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.errors import UsageError
from harness.live.processes.versions import is_built_in
from harness.planning.spec import RunSpec
from harness.planning.versions import definition_of, is_installed, source_of
from nodes.systems import SYSTEMS
from splitbrain_loader import instructions, package_of
from splitbrain_loader.installations import is_splitbrain
from splitbrain_loader.names import PACKAGES
from splitbrain_loader.references import split

DIRECTORY = "protocol"
"""the directory that has all files of an archive"""


class ProtocolFiles(NamedTuple):
    """A tar ``archive`` of a protocol, and the ``reference`` that names the protocol in it.

    Both are empty for a built-in protocol.
    """

    archive: bytes = b""
    reference: str = ""

    def spec_at(self, spec: RunSpec, parent: str) -> RunSpec:
        """Return the run as it is to a node for which the archive was unpacked in the directory ``parent``."""
        return replace(spec, system=f"{parent}/{self.reference}") if self.archive else spec


def pack(spec: RunSpec) -> ProtocolFiles:
    """Pack the file of the run's protocol, and the modules of its project that it imports. Raises UsageError."""
    if is_built_in(spec):
        return ProtocolFiles()
    source = source_of(spec)
    root, _ = package_of(source)
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for file in _modules(source):
            try:
                content = file.read_bytes()
            except OSError as e:
                raise UsageError(f"system: cannot copy {file} to the nodes: {e.strerror}") from e
            entry = tarfile.TarInfo(f"{DIRECTORY}/{file.relative_to(root).as_posix()}")
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    reference = f"{DIRECTORY}/{source.relative_to(root).as_posix()}"
    name = definition_of(spec.system)[1] if spec.system in SYSTEMS else split(spec.system)[1]
    return ProtocolFiles(buffer.getvalue(), f"{reference}:{name}" if name else reference)


def _modules(source: Path) -> list[Path]:
    """Return ``source``, its package, and what they import from beside them, directly or not.

    For an installed protocol, what lies beside it are other distributions, which the nodes must have themselves.
    """
    root, package = package_of(source)
    found = dict.fromkeys([source, *(_files_of(root, package[0]) if package else ())])
    if is_installed(source):
        return list(found)
    seen = {"", *PACKAGES} if is_splitbrain(root) else {""}
    unread = list(found)
    while unread:
        names = _imported_by(unread.pop()) - seen
        seen |= names
        for name in sorted(names):
            files = [*_files_of(root, name), *_files_of(source.parent, name)]
            unread += files
            found.update(dict.fromkeys(files))
    return list(found)


def _imported_by(file: Path) -> set[str]:
    """Return the first part of each module name that a file imports."""
    return {step.argval.partition(".")[0] for step in instructions(file) if step.opname == "IMPORT_NAME"}


def _files_of(directory: Path, name: str) -> Iterator[Path]:
    """Yield the source files of the module or package ``name`` in a directory, if it is there."""
    yield from filter(Path.is_file, [directory / f"{name}.py", *sorted((directory / name).rglob("*.py"))])
