"""The steps by which a user can enable the faults that lack root, a package or a declaration."""

from __future__ import annotations

import os
import shutil

from harness.live.faults import clock_build, lazyfs
from harness.live.links import packets
from harness.live.privileges import is_privileged
from harness.live.third_party import namespaces

AS_ROOT = "run as root"
NETWORK_PACKAGES = "install iproute2, iptables and util-linux"
COMPILER = "install a C compiler"


def for_namespaces() -> list[str]:
    steps = []
    if not is_privileged():
        steps.append("grant CAP_SYS_ADMIN and CAP_NET_ADMIN" if os.geteuid() == 0 else AS_ROOT)
    path = os.pathsep.join([*os.get_exec_path(), "/usr/sbin", "/sbin"])  # only root's PATH has these
    if not all(shutil.which(program, path=path) for program in namespaces.PROGRAMS):
        steps.append(NETWORK_PACKAGES)
    elif not steps and not namespaces.able():
        steps.append("add /usr/sbin to PATH")
    return steps


def for_tun() -> list[str]:
    return [] if packets.has_tun() else [f"provide {packets.TUN}"]


def for_fuse() -> list[str]:
    if os.access(lazyfs.DEVICE, os.R_OK | os.W_OK):
        return for_fuse_programs()
    needs_root = lazyfs.DEVICE.exists() and os.geteuid() != 0
    return [AS_ROOT if needs_root else f"provide {lazyfs.DEVICE}", *for_fuse_programs()]


def for_fuse_programs() -> list[str]:
    return ["install fuse3"] if lazyfs.missing_programs() else []


def for_clocks() -> list[str]:
    if clock_build.obstacle():
        return [COMPILER]
    why = clock_build.obstacle_for_processes()
    return ["allow ptrace" if why == clock_build.NO_PTRACE else "set TMPDIR"] if why else []
