"""Describes what a guest has taken from its host: the CPU, the variables and the files."""

from __future__ import annotations

import hashlib
import os
import re
import stat
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from harness.planning.run_options import VARIABLES
from harness.planning.spec import RunSpec

FIXED = {"HOME": "/run/home", "LANG": "C.UTF-8", "TZ": "UTC", "USER": "root", "PYTHONDONTWRITEBYTECODE": "1"}
ALWAYS_DECLARED = ("PATH", "PYTHONPATH")
"""Without these, the guest would find other programs and modules than the host."""
SYSTEM_PROGRAMS = ("/usr/sbin", "/sbin")
"""An ordinary user's PATH lacks them, but they have the programs that make networks."""

search_path: list[str] = []
"""The directories from which the guest's harness imports first. A gate sets them for the base's own client."""


def variables(spec: RunSpec) -> dict[str, str]:
    """Return the whole environment of a run in the guest."""
    names = sorted({*ALWAYS_DECLARED, *VARIABLES.of(spec)})
    found = FIXED | {name: os.environ[name] for name in names if name in os.environ}
    directories = (*found.get("PATH", os.defpath).split(os.pathsep), *SYSTEM_PROGRAMS)
    return found | {"PATH": os.pathsep.join(dict.fromkeys(directories))}


@cache
def cpu() -> str:
    """Name the host's CPU. Programs choose their code by its features."""
    described = Path("/proc/cpuinfo").read_text().partition("\n\n")[0]
    fields = dict(re.findall(r"^(.*?)\s*: (.*)$", described, re.MULTILINE))
    return f"{fields.get('model name', 'unknown')} (features {checksum(fields.get('flags', '').encode())})"


def checksum(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def checksums(paths: Iterable[str]) -> dict[str, str]:
    """Return the checksum of each file's content and of each directory's names. A directory ends with a slash."""
    found = {}
    for path in sorted(paths):
        try:
            about = Path(path).stat()
            if stat.S_ISDIR(about.st_mode):
                names = "\0".join(sorted(os.listdir(path)))  # noqa: PTH208
                found[path.rstrip("/") + "/"] = checksum(os.fsencode(names))
            elif stat.S_ISREG(about.st_mode):
                found[path] = file_checksum(path, about.st_ctime_ns)
        except OSError as e:
            found[path] = e.strerror or "unreadable"
    return {os.fsencode(path).decode(errors="replace"): value for path, value in found.items()}


@cache
def file_checksum(path: str, _changed_ns: int) -> str:
    with Path(path).open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:16]
