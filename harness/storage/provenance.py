"""Identifies the build that produced a run: versions and a hash of the sources."""

from __future__ import annotations

import platform
import re
from collections.abc import Mapping
from functools import cache
from hashlib import blake2b
from importlib.metadata import version
from pathlib import Path
from typing import Any

import msgspec

from harness.planning.spec import RunSpec
from harness.storage.store import file_sha256
from nodes.description import LED, Roles
from splitbrain_loader import instructions, modules_beside, names

PACKAGES = tuple(sorted((*names.PACKAGES, "splitbrain", "splitbrain_loader")))
"""the packages whose code can affect a run"""
RELATIVE_FILE = re.compile(r"\w[\w.-]{0,99}(/\w[\w.-]{0,99}){0,9}")


@cache
def made_by() -> dict[str, str]:
    """Return the versions of Splitbrain and Python, and a hash of Splitbrain's source files."""
    root = Path(__file__).resolve().parents[2]
    digest = blake2b(digest_size=12)
    for package in PACKAGES:
        for path in sorted((root / package).rglob("*.py")):
            digest.update(str(path.relative_to(root)).encode() + b"\0" + path.read_bytes() + b"\0")
    return {
        "splitbrain": version("splitbrain"),
        "python": platform.python_version(),
        "sources": digest.hexdigest(),
    }


def own_files(spec: RunSpec) -> list[str]:
    """Return the paths of the user-written Python files that ``spec`` refers to, and of the modules beside them
    that they import.
    """
    judging = spec.options.get("checker")
    model = judging.get("model") if isinstance(judging, dict) else None
    references = (
        spec.system,
        spec.workload,
        *spec.checkers,
        *spec.invariants,
        *spec.histories.values(),
        *spec.disturbances(),
        *([model] if isinstance(model, str) else []),
    )
    paths = dict.fromkeys(name.partition(":")[0] for name in references)
    named = [path for path in paths if path.endswith(".py")]
    beside = [str(file) for path in named for file in modules_beside(Path(path), PACKAGES)]
    return list(dict.fromkeys((*named, *beside)))


def program_files(spec: RunSpec) -> list[str]:
    """Return the files that a real cluster's nodes may run: a ``bin`` with a relative path, and the files beside the
    user's own that these name in a string, such as ``service.py``.
    """
    named = [Path(spec.bin)] if spec.bin and not Path(spec.bin).is_absolute() else []
    for source in map(Path, own_files(spec)):
        texts = {
            step.argval
            for step in instructions(source)
            if step.opname == "LOAD_CONST" and type(step.argval) is str
        }
        named += [source.parent / text for text in sorted(texts) if RELATIVE_FILE.fullmatch(text)]
    return [str(path) for path in named if path.is_file()]


def named_files(spec: RunSpec) -> dict[str, Any]:
    """Return the SHA-256 of each user file that ``spec`` refers to, and the working directory, for ``run.yaml``.

    The roles of a protocol from a file are added, so that nothing must run that file to read the run.
    """
    from nodes.system_file import loaded  # noqa: PLC0415 (imports every system)

    files = {name: file_sha256(Path(name)) for name in own_files(spec)}
    system = loaded(spec.system)
    roles = {} if system is None else {"roles": msgspec.to_builtins(system.roles)}
    return {"folder": str(Path.cwd()), "files": files, **roles} if files or spec.bin or roles else {}


def recorded_roles(made_by: Mapping[str, Any]) -> Roles:
    """Return the roles that ``named_files`` recorded, or else the default ones."""
    try:
        return msgspec.convert(made_by.get("roles", {}), Roles)
    except msgspec.ValidationError:
        return LED
