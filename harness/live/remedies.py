"""The steps by which a user can enable the faults that lack root, a package or a declaration."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from importlib.util import find_spec

from harness.live.faults import faketime, lazyfs
from harness.live.links import packets
from harness.live.privileges import is_privileged
from harness.live.third_party import namespaces
from harness.planning.subject import Subject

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
    steps = [] if find_spec("mfusepy") else ["install mfusepy"]
    is_library_missing = not steps and lazyfs.missing_programs()
    if is_library_missing or shutil.which("fusermount3") is None:
        steps.append("install fuse3")
    return steps


def for_clocks(programs: Sequence[str]) -> list[str]:
    """Return no step if one of the programs bypasses clock libraries. An empty name: none is declared."""
    if any(map(faketime.is_bypassed_by, programs)):
        return []
    steps = [] if faketime.is_available() else [COMPILER]
    if not all(map(shutil.which, programs)):
        steps.append("list the nodes' `programs` in the client file")
    return steps or [COMPILER]  # an old libfaketime breaks Python


def for_clocks_in_containers(subject: Subject) -> list[str]:
    assert subject.adapter is not None
    steps = [] if faketime.is_available() else [COMPILER]
    if subject.adapter.tells_clock():
        return steps
    is_users_own = subject.spec.system.partition(":")[0].endswith(".py")
    return [*steps, "add a `clock` hook to the client file"] if is_users_own else []
