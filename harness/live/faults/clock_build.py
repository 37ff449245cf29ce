"""Compiles the programs that give a node its clocks, and puts them where it can load them."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path

from harness.errors import UsageError

SHIM, VDSO, TRACER = "libsplitbrain-clock.so", "splitbrain-vdso.so", "splitbrain-clock"
NO_COMPILER = "no C compiler (cc) is installed"
NO_PTRACE = "ptrace is forbidden here, as by a sandbox, a debugger or kernel.yama.ptrace_scope"
HERE = Path(__file__).parent
FLAGS = ("-shared", "-fPIC", "-nostdlib", "-s", "-U_FORTIFY_SOURCE", "-fno-stack-protector")
"""Nothing is linked with a C library, so that it also works in any container."""
STANDALONE = ("-O1", "-ffreestanding", "-fvisibility=hidden", "-Wl,-z,defs,-Bsymbolic")
VDSO_LAYOUT = "-Wl,--hash-style=sysv,--build-id=none,-soname,linux-vdso.so.1"
"""Older Go for arm64 looks up a wrong hash, which finds the function only in this kind of table."""
VDSO_ON_ARM = ("-mno-outline-atomics", "-ffixed-x28")
"""Go's signal handlers expect x28 to keep its value."""
LIBDL = ("-Wl,--no-as-needed", "-l:libdl.so.2")
"""Before glibc 2.34, a program has ``dlsym`` only if libdl is loaded. musl lacks that library."""
SEPARATORS = frozenset(": ")
"""``LD_PRELOAD`` cannot name a path that has one of these"""
OTHER_PLACES = ("/var/tmp", "/dev/shm")  # noqa: S108  it gets a private directory there


def obstacle() -> str:
    """Return why this machine cannot compile the programs, or "" if it can."""
    try:
        compiled()
    except UsageError as e:
        return str(e)
    return ""


def obstacle_for_processes() -> str:
    """Return why processes on this machine cannot get their own clocks, or "" if they can."""
    return obstacle() or _tracing_obstacle()


@cache
def _tracing_obstacle() -> str:
    with ExitStack() as cleanup:
        try:
            directory = install(cleanup)
        except UsageError as e:
            return str(e)
        return NO_PTRACE if subprocess.run([directory / TRACER], check=False).returncode else ""


def _compiler() -> str:
    if (compiler := shutil.which("cc")) is None:
        raise UsageError(NO_COMPILER)
    return compiler


def compiled() -> dict[str, bytes]:
    """Return the compiled files by their names. Raises UsageError."""
    return _compiled_by(_compiler())


def preloadable(source: Path) -> bytes:
    """Compile a library for ``LD_PRELOAD``. Raises UsageError."""
    return _preloadable_by(_compiler(), str(source))


@cache
def _preloadable_by(compiler: str, source: str) -> bytes:
    try:
        return _compile(compiler, source, "-Wl,-z,lazy", *LIBDL)
    except UsageError:
        return _compile(compiler, source, "-Wl,-z,lazy")


@cache
def _compiled_by(compiler: str) -> dict[str, bytes]:
    of_machine = VDSO_ON_ARM if os.uname().machine == "aarch64" else ()
    return {
        SHIM: _preloadable_by(compiler, "clock_shim.c"),
        VDSO: _compile(compiler, "clock_vdso.c", *STANDALONE, *of_machine, VDSO_LAYOUT, "-Tclock_vdso.lds"),
        TRACER: _compile(compiler, "clock_tracer.c", *STANDALONE, "-Wl,-e,_start"),
    }


def _compile(compiler: str, source: str, *flags: str) -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory, "output").absolute()
        command = [str(Path(compiler).absolute()), *FLAGS, "-o", str(output), source, *flags]
        try:
            subprocess.run(command, cwd=HERE, capture_output=True, errors="replace", check=True)
            return output.read_bytes()
        except subprocess.CalledProcessError as e:
            reason = next((line for line in e.stderr.splitlines() if "error" in line), "it gave no reason")
            raise UsageError(f"the C compiler (cc) cannot compile {source}: {reason}") from e
        except OSError as e:
            raise UsageError(f"the C compiler (cc) cannot compile {source}: {e.strerror}") from e


def install(cleanup: ExitStack, *preferred: Path, files: dict[str, bytes] | None = None) -> Path:
    """Write ``files``, or else the clock's, into a new directory that ``cleanup`` removes. Raises UsageError."""
    places = (*preferred, Path(tempfile.gettempdir()), *map(Path, OTHER_PLACES))
    for place in places:
        with suppress(OSError):
            if SEPARATORS.isdisjoint(str(place)) and not os.statvfs(place).f_flag & os.ST_NOEXEC:
                made = tempfile.TemporaryDirectory(prefix="splitbrain-clock-", dir=place)
                return _filled(Path(cleanup.enter_context(made)), files or compiled())
    raise UsageError(
        f"clock faults cannot load a library from {', '.join(map(str, places))}; set TMPDIR to a directory that "
        "is not mounted `noexec`, and has no colon or space in its path"
    )


def _filled(directory: Path, files: dict[str, bytes]) -> Path:
    directory.chmod(0o755)  # the node may run as another user
    for name, content in files.items():
        (directory / name).write_bytes(content)
        (directory / name).chmod(0o755)
    return directory
