"""Collects the Python code that a remote machine needs to run nodes.

This comprises the packages ``nodes`` and ``fleet``, their dependencies, and a few harness modules. Dependencies are
copied from the local environment if they are compatible with the target's Python; otherwise pip or uv downloads the
same versions. A bundle is identified by its digest, so it is uploaded only once.
"""

from __future__ import annotations

import importlib.machinery
import importlib.util
import re
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterable
from hashlib import blake2b
from importlib.metadata import EntryPoint, distribution, entry_points, version
from itertools import chain
from pathlib import Path

import fleet
import harness
import nemeses
import nodes
from nodes.description import System
from nodes.liar import GROUP as LIES
from nodes.systems import GROUP as SYSTEMS

PROBE = "import importlib.machinery as m, sys; print(*sys.version_info[:2], m.EXTENSION_SUFFIXES[0])"
"""a program that prints what ``vendor`` must know about a machine's Python"""


LIBRARIES = {"msgspec": "msgspec", "cryptography": "cryptography", "cffi": "_cffi_backend"}
"""distribution -> the module that nodes import. Only members that sign need the last two, which are large"""
SIGNING = frozenset({"cryptography", "cffi"})

_LINUX = re.compile(r"-([a-z0-9_]+)-linux-(gnu|musl)")
_ABI = re.compile(r"\.cpython-(\d+)(t?)")
_WHEELS = {"gnu": "manylinux2014", "musl": "musllinux_1_2"}
"""C library, as Python names it in a platform -> the tag of wheels (binary packages) for it"""
_UV_PLATFORMS = {"gnu": "manylinux2014", "musl": "unknown-linux-musl"}

BESIDE = (
    "harness/planning/random_streams.py",
    *(f"harness/live/links/{name}.py" for name in ("stdio_network", "tcp_proxies", "wires")),
    *(f"harness/live/hosts/{name}.py" for name in ("relay", "supervisor")),
)
"""files that a host needs beside the nodes' own: the supervisor, the relay, and the proxies that a relay runs"""


def sources() -> dict[str, Path]:
    """Return the files to install on a host (destination -> local path), with Byzantine plug-ins and ``nemeses``."""
    roots = {
        m.__name__: Path(str(m.__file__)).absolute().parent.parent for m in (fleet, harness, nemeses, nodes)
    }
    packages = sorted(
        str(path.relative_to(roots[name]))
        for name in ("fleet", "nemeses", "nodes")
        for path in (roots[name] / name).rglob("*.py")
    )
    found = {name: roots[name.partition("/")[0]] / name for name in (*packages, *BESIDE)}
    for name in ("splitbrain", "splitbrain_io", "splitbrain_loader"):  # for plug-ins and ``nemeses``
        found |= {f"{name}/{path.name}": path for path in sorted((roots["nodes"] / name).glob("*.py"))}
    for point in _lies():
        spec = importlib.util.find_spec(point.module)
        if spec is not None and spec.origin is not None:
            found[f"{point.module.replace('.', '/')}.py"] = Path(spec.origin)
    return found


def _lies() -> list[EntryPoint]:
    """Return the entry points of plug-in Byzantine behaviours."""
    return sorted(entry_points(group=LIES), key=lambda point: point.name)


def _registered() -> str:
    """Return an ``entry_points.txt`` that lists the plug-in Byzantine behaviours and Splitbrain's own systems."""
    systems = distribution("splitbrain").entry_points.select(group=SYSTEMS)
    groups = {LIES: _lies(), SYSTEMS: sorted(systems, key=lambda point: point.name)}
    lines = (
        [f"[{group}]", *(f"{p.name} = {p.value}" for p in points), ""] for group, points in groups.items()
    )
    return "\n".join(chain.from_iterable(lines))


def digest(*parts: str) -> str:
    """Compute a digest of the sources, the libraries' versions, and ``parts``."""
    made = blake2b(digest_size=10)
    for part in (*parts, _registered(), *map(version, LIBRARIES)):
        made.update(part.encode() + b"\0")
    for name, source in sources().items():
        made.update(name.encode() + b"\0" + source.read_bytes() + b"\0")
    return made.hexdigest()


def vendor(packages: Path, python: str, suffix: str, libraries: Iterable[str] = tuple(LIBRARIES)) -> None:
    """Copy the node sources and libraries for a target interpreter into ``packages``. Raises OSError or
    ValueError.

    ``python`` is the target's version, such as 3.11, and ``suffix`` its extension-module suffix, such as
    ``.cpython-311-x86_64-linux-gnu.so``.
    """
    for name, file in sources().items():
        target = packages / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target)
    named = packages / "splitbrain_registered-1.dist-info"
    named.mkdir()
    (named / "METADATA").write_text("Metadata-Version: 2.1\nName: splitbrain-registered\nVersion: 1\n")
    (named / "entry_points.txt").write_text(_registered())
    if suffix == importlib.machinery.EXTENSION_SUFFIXES[0]:
        for library in libraries:
            _copy(LIBRARIES[library], packages)
        return
    wanted = [f"{library}=={version(library)}" for library in libraries]
    command = [*_installer(suffix), "--quiet", "--no-deps", "--only-binary", ":all:"]
    command += ["--python-version", python, "--target", str(packages), *wanted]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode:
        last = "".join(done.stderr.strip().splitlines()[-1:]).strip()
        raise ValueError(f"cannot download {', '.join(wanted)} for Python {python} ({suffix}): {last}")


def _installer(suffix: str) -> list[str]:
    """Return a command that installs wheels for the platform of ``suffix``. Raises ValueError.

    An environment that uv made has no pip. Then uv is preferred, because it knows the user's package index. But it
    can download for a free-threaded Python only if it runs on one, and the reverse.
    """
    linux = _LINUX.search(suffix)
    install = ["install", *(["--platform", f"{_WHEELS[linux[2]]}_{linux[1]}"] if linux else [])]
    abi = _ABI.match(suffix)
    install += ["--abi", f"cp{abi[1]}{abi[2]}"] if abi else []
    has_our_threading = bool(abi and abi[2]) == bool(sysconfig.get_config_var("Py_GIL_DISABLED"))
    if importlib.util.find_spec("pip"):
        return [sys.executable, "-m", "pip", *install]
    if has_our_threading and (uv := shutil.which("uv")):
        where = ["--python-platform", f"{linux[1]}-{_UV_PLATFORMS[linux[2]]}"] if linux else []
        return [uv, "pip", "install", "--python", sys.executable, *where]
    for wheel in Path(sysconfig.get_path("stdlib")).glob("ensurepip/_bundled/pip-*.whl"):
        return [sys.executable, str(wheel / "pip"), *install]
    if pip := shutil.which("pip3"):
        return [pip, *install]
    installers = "pip or uv" if has_our_threading else "pip"
    raise ValueError(f"its Python differs from this one; install {installers} to download packages for it")


def libraries_of(system: System) -> tuple[str, ...]:
    """Return the libraries that the nodes of a system import."""
    signs = system.make_keys is not None
    return tuple(library for library in LIBRARIES if signs or library not in SIGNING)


def _copy(module: str, packages: Path) -> None:
    """Copy a locally installed module or package into ``packages``."""
    spec = importlib.util.find_spec(module)
    assert spec is not None
    assert spec.origin is not None
    if spec.submodule_search_locations is None:
        shutil.copy(spec.origin, packages)
    else:
        source = Path(spec.origin).parent
        shutil.copytree(source, packages / module, ignore=shutil.ignore_patterns("__pycache__"))
