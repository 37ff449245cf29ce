"""What a test may assume on every machine, and what it has to declare."""

from __future__ import annotations

import fcntl
import os
import pwd
import shutil
import subprocess
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path

from tests.needs import privileges

RECIPE = Path(__file__).parents[2] / "compose" / "base-image.sh"
SYSTEM_PYTHON = "/usr/bin/python3"
"""the distribution's Python, which is 3.11 on Debian 12"""
ESSENTIAL = (
    "[ awk base64 basename bash cat chmod chown cmp cp cut date dd df diff dirname du echo env expr false find "
    "flock grep gzip head hostname id ldd ln ls mkdir mkfifo mktemp mv nice nohup nproc nsenter od perl printenv "
    "printf prlimit pwd readlink realpath rm rmdir sed seq setpriv setsid sh sha256sum sleep sort stat sync tail "
    "tar tee test timeout touch tr true truncate uname uniq unshare wc xargs yes"
)
"""Programs of Debian's essential packages. Every test sees these, and ``python3``."""


@dataclass(frozen=True)
class Need:
    programs: tuple[str, ...] = ()
    """What the test finds on its PATH. ``a|b`` is the first of these that is installed, under the name ``a``."""
    packages: tuple[str, ...] = ()
    """The Debian packages that continuous integration installs for it."""
    includes: tuple[str, ...] = ()
    hidden: Mapping[str, str | None] = field(default_factory=dict)
    """The variables of tests that do not declare it. None unsets one; ``{}`` is a path that does not exist."""
    privileged: bool = False
    """Whether root keeps its capabilities. Other users can use it too, unless it includes ``root``."""
    own_path: bool = False
    """Whether the programs run with the machine's PATH, because they start many helpers."""
    missing: Callable[[], str] = str
    """Returns what else the machine lacks, or ""."""


def _docker() -> str:
    """Look for an engine, and build the base image on it if that is missing."""
    import docker.errors  # noqa: PLC0415 (slow)

    from harness.live.containers.base import BASE  # noqa: PLC0415

    try:
        with closing(docker.from_env()) as client:
            built = client.images.list(BASE)
    except docker.errors.DockerException, OSError:
        return "no Docker engine responds"
    if built:
        return ""
    if os.geteuid() != 0 or not all(map(shutil.which, ("docker", "mmdebstrap"))):
        return f"there is no image {BASE}, and compose/base-image.sh needs root and mmdebstrap to build it"
    with RECIPE.open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # one worker builds it
        script = f'docker image inspect {BASE} || "$0"'
        done = subprocess.run(["sh", "-c", script, RECIPE], capture_output=True, text=True, check=False)
    return f"compose/base-image.sh failed: {done.stderr[-500:]}" if done.returncode else ""


def _debian_image() -> str:
    import docker  # noqa: PLC0415 (slow)

    with closing(docker.from_env()) as client:
        is_built = client.images.list("splitbrain-debian")
    return "" if is_built else "run `EXTRA=apt compose/base-image.sh splitbrain-debian`"


def _fuse() -> str:
    from harness.live.faults import lazyfs  # noqa: PLC0415

    return lazyfs.missing()


def _guest() -> str:
    from harness.errors import UsageError  # noqa: PLC0415
    from harness.vm import build  # noqa: PLC0415

    try:
        build.cached_kernel()
    except UsageError as e:
        return str(e)
    return ""


def _seccomp() -> str:
    from harness.live.third_party import points  # noqa: PLC0415

    return points.missing()


def _login() -> str:
    shells = [Path(user.pw_shell).name for user in pwd.getpwall() if user.pw_uid == os.getuid()]
    return "this account cannot log in" if {"nologin", "false"}.intersection(shells) else ""


def _older_python() -> str:
    program = "import ensurepip, sys; sys.exit(sys.version_info < (3, 11))"
    if missing := _file(SYSTEM_PYTHON)():
        return missing
    done = subprocess.run([SYSTEM_PYTHON, "-c", program], capture_output=True, check=False)
    return f"{SYSTEM_PYTHON} is older than 3.11, or lacks python3-venv" if done.returncode else ""


def _file(path: str) -> Callable[[], str]:
    return lambda: "" if Path(path).exists() else f"{path} does not exist"


def _module(name: str) -> Callable[[], str]:
    return lambda: "" if find_spec(name) else f"the Python package {name} is not installed"


def _variable(name: str) -> Need:
    return Need(hidden={name: None}, missing=lambda: "" if os.environ.get(name) else f"{name} is not set")


NEEDS = {
    "root": Need(privileged=True, missing=privileges.missing),
    # tools
    "apt": Need(("apt-get", "dpkg"), own_path=True, includes=("root",)),
    "cc": Need(("cc", "objcopy", "addr2line"), ("gcc",), own_path=True),
    "chromium": Need(
        ("chromium|chromium-browser|google-chrome|google-chrome-stable|chrome",), ("chromium",), own_path=True
    ),
    "g++": Need(("g++",), own_path=True, includes=("cc",)),
    "firefox": Need(("firefox-esr",), ("firefox-esr",), own_path=True),
    "git": Need(("git",), ("git",)),
    "go": Need(("go",), own_path=True),
    "node": Need(("node",), ("nodejs",), own_path=True),
    "npm": Need(("npm",), ("npm",), includes=("node",), own_path=True),
    "older-java": _variable("OLDER_JAVA_HOME"),
    "older-python": Need(packages=("python3",), missing=_older_python),
    "openssl": Need(("openssl",), ("openssl",)),
    "ps": Need(("ps", "pgrep", "kill"), ("procps",)),
    "rustc": Need(("rustc",), own_path=True, includes=("cc",)),
    # A child of the test keeps root's permitted capabilities until it executes a program, so its tracer needs them.
    "ptrace": Need(
        privileged=True,
        missing=lambda: "" if os.uname().machine == "x86_64" else "the processor is not x86-64",
    ),
    "ssh": Need(("ssh", "ssh-keygen"), ("openssh-client",)),
    "sshd": Need(("sshd",), ("openssh-server",), includes=("ssh", "ps"), privileged=True, missing=_login),
    "strace": Need(("strace",), ("strace",)),
    # networks, containers and faults
    "ip": Need(("ip", "ss", "tc"), ("iproute2",)),
    "iptables": Need(
        tuple(f"ip{v}tables{job}" for v in ("", "6") for job in ("", "-restore", "-save")), ("iptables",)
    ),
    "namespaces": Need(("mount", "umount"), includes=("root", "ip", "iptables")),
    "tun": Need(includes=("namespaces",), missing=_file("/dev/net/tun")),
    "docker": Need(
        packages=("docker.io", "mmdebstrap"),
        includes=("ip", "iptables"),
        hidden={"DOCKER_HOST": "unix://{}"}
        | dict.fromkeys(("DOCKER_CONTEXT", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")),
        privileged=True,
        missing=_docker,
    ),
    "clocks": Need(includes=("cc",), privileged=True),  # for their tracer, as with ptrace
    "compose": Need(("docker-compose",), includes=("docker",)),
    "debian-image": Need(includes=("docker",), missing=lambda: _docker() or _debian_image()),
    "dockerd": Need(
        ("dockerd", "docker"),
        includes=("docker", "namespaces"),
        missing=_file("/proc/self/ns/time"),
    ),
    "fuse": Need(("fusermount3",), ("fuse3",), privileged=True, missing=_fuse),
    "guest": Need(includes=("ip", "iptables"), missing=_guest),
    "loop": Need(
        ("mkfs.ext4", "mkfs.xfs", "mount", "umount"),
        ("e2fsprogs", "xfsprogs"),
        includes=("root", "fuse"),
        missing=_file("/dev/loop-control"),
    ),
    "seccomp": Need(missing=_seccomp),
    # third-party systems
    "claude-flow": Need(("claude-flow",), own_path=True),
    "etcd": Need(("etcd",), ("etcd-server",)),
    "maelstrom": _variable("MAELSTROM_DIR"),
    "mcp-server-memory": Need(("mcp-server-memory",), own_path=True),
    "mariadb": Need(
        ("mariadbd", "mariadb-install-db"),
        ("mariadb-server-core", "mariadb-client-core"),
        own_path=True,
        missing=_module("pymysql"),
    ),
    "mongodb": Need(("mongod",), includes=("namespaces",), missing=_module("pymongo")),
    "nats": Need(("nats-server",)),
    "patroni": Need(
        ("patroni", "postgres", "pg_basebackup", "pg_rewind"),
        ("postgresql",),
        includes=("etcd", "namespaces"),
        own_path=True,
        missing=_module("psycopg"),
    ),
    "postgresql": Need(("postgres", "initdb"), ("postgresql",), own_path=True, missing=_module("psycopg")),
    "pysyncobj": _variable("SPLITBRAIN_PYSYNCOBJ"),
    "redis": Need(("redis-server",), ("redis-server",)),
    "zookeeper": Need(
        ("java",), ("default-jre-headless", "zookeeper"), missing=_file("/usr/share/java/zookeeper.jar")
    ),
}


def expand(names: Iterable[str]) -> frozenset[str]:
    """Return the names with all that they include. Raises KeyError for an unknown one."""
    return frozenset(found for name in names for found in (name, *expand(NEEDS[name].includes)))
