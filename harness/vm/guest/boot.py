"""The guest's first program: makes the host's files privately writable, and then starts ``init.py``.

It is a script that needs only the standard library. Its argument is the base of the user's site-packages.
"""

import ctypes
import os
import sys
from pathlib import Path

PIVOT_ROOT = 155
MS_BIND, MS_REC = 0x1000, 0x4000
UNLIMITED = "size=100%,nr_inodes=0"
"""A guest then runs out of memory, which is reported, before a node finds its disk full."""

_libc = ctypes.CDLL(None, use_errno=True)


def mount(kind: str, target: str | Path, options: str = "", *, source: str = "none", flags: int = 0) -> None:
    if not os.path.lexists(target):
        Path(target).mkdir()
    if _libc.mount(os.fsencode(source), os.fsencode(target), kind.encode(), flags, options.encode()):
        raise OSError(
            ctypes.get_errno(), f"cannot mount {kind} on {target}: {os.strerror(ctypes.get_errno())}"
        )


def _change_root() -> None:
    """Make an overlay the root. ``chroot`` would not do, because entering a namespace leaves it."""
    mount("tmpfs", "/sys", UNLIMITED)
    os.chdir("/sys")
    for name in ("upper", "work"):
        Path(name).mkdir()
    mount("overlay", "root", "lowerdir=/,upperdir=upper,workdir=work")
    for kind, target in (("proc", "proc"), ("sysfs", "sys"), ("devtmpfs", "dev"), ("devpts", "dev/pts")):
        mount(kind, f"root/{target}")
    mount("tmpfs", "root/dev/shm", UNLIMITED)
    os.chdir("root")
    Path("dev/.host").mkdir(mode=0)
    if _libc.syscall(PIVOT_ROOT, b".", b"dev/.host"):
        raise OSError(ctypes.get_errno(), "cannot change the root")
    os.chdir("/")
    for name, target in (("fd", ""), ("stdin", "/0"), ("stdout", "/1"), ("stderr", "/2")):
        Path("/dev", name).symlink_to(f"/proc/self/fd{target}")


def main() -> None:
    if os.getpid() != 1:
        sys.exit("this program runs only as the first process of a guest")
    _change_root()
    root = str(Path(__file__).parents[3])
    start = f"import sys; sys.path[:0] = {{{root!a}}} - set(sys.path); from harness.vm.guest import init; init.main()"
    variables = {"LANG": "C.UTF-8", "PYTHONUSERBASE": sys.argv[1], "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
    os.execve(sys.executable, [sys.executable, "-PB", "-c", start], variables)  # noqa: S606


if __name__ == "__main__":
    main()
