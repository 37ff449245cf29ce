"""The step of a Dockerfile that installs Debian packages.

There are two routes. If this machine runs the image's release, its own apt downloads the packages, so the image needs
neither apt nor a network. Otherwise, or if that fails, apt runs inside the image.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any

import docker.errors

from harness.live.containers.engine import labels, one_line

QUIET = (
    "printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d && "
    "mkdir -p /usr/share/man/man1 && export DEBIAN_FRONTEND=noninteractive"
)
"""Keeps packages from starting services or asking questions, and makes a directory that Java's packages need."""
RELEASE = '. /etc/os-release; echo "$ID $VERSION_CODENAME $(dpkg --print-architecture)"'
_DESCRIBE = f'echo "$({RELEASE})"; echo "$(command -v apt-get)"; cat /var/lib/dpkg/status || true'
_PLANNED = re.compile(r"^(Inst|Conf|Remv) (\S+)", re.MULTILINE)
_DPKG = {"Inst": "--unpack --auto-deconfigure", "Conf": "--configure", "Remv": "--remove --force-depends"}


def installation(client: Any, base: str, packages: Sequence[str], context: Path) -> str:
    """Return the lines that add ``packages`` to ``base``, and put the files that they need into ``context``.

    Raises ValueError if neither route is open, and OSError or a Docker error.
    """
    described = client.containers.run(
        base, [_DESCRIBE], entrypoint=["sh", "-c"], remove=True, labels=labels()
    )
    release, apt, status = described.decode(errors="replace").split("\n", 2)
    names = " ".join(packages)
    if not status.strip():
        raise ValueError(f"cannot install {names}, because {base} is not based on Debian")
    try:
        plan = _download(release, status, packages, context)
    except ValueError as e:
        if not apt:
            raise ValueError(f"cannot install {names}: {base} has no apt-get, and {e}") from e
        install = f"apt-get install -y -qq --no-install-recommends {shlex.join(packages)}"
        return f"RUN {QUIET} && apt-get update -qq && {install}"
    commands = dpkg_commands(plan)
    return f"COPY debs/ /debs/\nRUN {' && '.join([QUIET, *commands])} && rm -rf /debs" if commands else ""


def dpkg_commands(plan: str) -> list[str]:
    """Translate the output of ``apt-get --simulate``.

    The order matters: a package's ``Pre-Depends`` must be configured before it is unpacked.
    """
    commands = []
    for action, planned in groupby(_PLANNED.findall(plan), itemgetter(0)):
        names = [f"/debs/{name.partition(':')[0]}_*.deb" if action == "Inst" else name for _, name in planned]
        commands.append(f"dpkg {_DPKG[action]} {' '.join(names)}")
    return commands


def _download(release: str, status: str, packages: Sequence[str], context: Path) -> str:
    """Download what an image with the dpkg ``status`` lacks, and return apt's plan. Raises ValueError."""
    own = subprocess.run(["sh", "-c", RELEASE], capture_output=True, text=True, check=False).stdout.strip()
    if shutil.which("apt-get") is None or own != release:
        raise ValueError(f"this machine has no apt-get for {release}")
    (context / "status").write_text(status, encoding="utf-8")
    (context / "debs" / "partial").mkdir(parents=True)
    command = [
        *("apt-get", "install", "--no-install-recommends", "-y", "-qq"),
        *("-o", f"Dir::State::status={context / 'status'}", "-o", f"Dir::Cache::archives={context / 'debs'}"),
        *("-o", f"Dir::Cache::pkgcache={context / 'cache'}", "-o", "Dir::Cache::srcpkgcache="),
        *("-o", "Debug::NoLocking=1", "-o", "APT::Sandbox::User=root"),
    ]
    try:
        for mode in ("--download-only", "--simulate"):
            done = subprocess.run(
                [*command, mode, "--", *packages],
                capture_output=True,
                text=True,
                check=False,
                env={**os.environ, "LC_ALL": "C"},
            )
            if done.returncode:
                last = (done.stderr.strip().splitlines() or ["no output"])[-1]
                raise ValueError(f"this machine's apt-get says: {last}; try `apt-get update`")
    finally:
        (context / "cache").unlink(missing_ok=True)
    return done.stdout


def reason(error: Exception) -> str:
    """Return why a build failed: its first line that reports an error, or else the engine's message."""
    if not isinstance(error, docker.errors.BuildError):
        return one_line(error)
    output = "".join(step.get("stream", "") for step in error.build_log)
    lines = re.sub(r"\x1b\[\d*m", "", output).splitlines()
    errors = (line for line in lines if re.search(r"^[EW]: |(?<![\w-])error\b", line, re.IGNORECASE))
    return " ".join(next(errors, str(error.msg)).split())[:200]
