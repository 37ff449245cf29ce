"""Builds the guest's kernel, and finds it in the cache."""

from __future__ import annotations

import hashlib
import os
import platform
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from functools import cache
from pathlib import Path

from harness.errors import UsageError, one_line
from harness.live.reaper import watched
from harness.planning.cache import cache_directory
from harness.running.recording.resource_use import cores
from harness.vm import source
from splitbrain_io.platforms import is_linux

TOOLS = {"gcc": "gcc", "make": "make", "flex": "flex", "bison": "bison", "bc": "bc", "perl": "perl"}
TOOLS |= {"tar": "tar", "xz": "xz-utils"}
"""program -> its package in Debian"""
STAMPS = {
    "KBUILD_BUILD_TIMESTAMP": "2027-01-01",
    "KBUILD_BUILD_USER": "splitbrain",
    "KBUILD_BUILD_HOST": "guest",
    "KBUILD_BUILD_VERSION": "1",
}
"""These keep the date and the machine of a build out of the kernel's version string."""


def require_supported_host() -> None:
    if not is_linux() or platform.machine() != "x86_64":
        here = f"{platform.system()} on {platform.machine()}"
        raise UsageError(f"env: `vm` needs Linux on x86-64, but this is {here}; set `env` to `process`")


@cache
def identity() -> str:
    """Return a name that changes with the version of Linux and with our part of the kernel."""
    digest = hashlib.sha256()
    for path in sorted(source.OURS.iterdir()):
        if path.suffix in (".c", ".h") or path.name in ("Kbuild", "config", "insertions"):
            digest.update(path.read_bytes())
    return f"{source.VERSION}-{digest.hexdigest()[:12]}"


def kernel_path() -> Path:
    """Return where the kernel is, once it is built."""
    return cache_directory() / "kernels" / f"linux-{identity()}"


def cached_kernel() -> Path:
    """Return the kernel. Raises UsageError if it has not been built, or if this host cannot run it."""
    require_supported_host()
    if not kernel_path().is_file():
        raise UsageError("env: `vm` needs its kernel; build it once with: splitbrain vm build --download")
    return kernel_path()


def build(given: Path | None, announce: Callable[[str], None]) -> Path:
    """Build the kernel from a source archive or directory, or else from a download. Raises UsageError."""
    require_supported_host()
    if missing := [tool for tool in TOOLS if shutil.which(tool) is None]:
        packages = " ".join(TOOLS[tool] for tool in missing)
        raise UsageError(f"the kernel's build needs {', '.join(missing)} (Debian: apt install {packages})")
    kernel = kernel_path()
    try:
        kernel.parent.mkdir(parents=True, exist_ok=True)
    except OSError as e:
        raise UsageError(f"{kernel.parent}: {e.strerror}; set XDG_CACHE_HOME to a writable directory") from e
    with tempfile.TemporaryDirectory(prefix="splitbrain-kernel-") as name:
        tree = Path(name, "linux")
        if given is None:
            announce(f"downloading Linux {source.VERSION}")
            given = source.download(Path(name))
        announce(f"unpacking Linux {source.VERSION}")
        source.prepare(given, tree)
        announce("compiling the kernel, which takes about a quarter of an hour on one CPU")
        _compile(tree)
        unfinished = kernel.with_name(f".{kernel.name}-{os.getpid()}")
        shutil.copy(tree / "linux", unfinished)
        unfinished.replace(kernel)
    return kernel


def _compile(tree: Path) -> None:
    wanted = source.OURS / "config"
    shutil.copyfile(wanted, tree / "all.config")
    _make(tree, "KCONFIG_ALLCONFIG=all.config", "allnoconfig")
    options = {line for line in wanted.read_text().splitlines() if line.startswith("CONFIG_")}
    if dropped := sorted(options.difference((tree / ".config").read_text().splitlines())):
        raise UsageError(f"the kernel cannot be built with {dropped[0]} here")
    _make(tree, f"--jobs={int(cores()) + 1}", "linux")


def _make(tree: Path, *arguments: str) -> None:
    variables = {"PATH": os.environ.get("PATH", os.defpath), **STAMPS}
    command = ["make", "--silent", "ARCH=um", *arguments]
    with watched(command, cwd=tree, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as make:
        _, errors = make.communicate()
    if make.returncode:
        lines = errors.decode(errors="replace").splitlines() or ["no message"]
        reason = next((line for line in lines if "error" in line), lines[-1])
        raise UsageError(f"the kernel's build failed: {one_line(reason)}")
