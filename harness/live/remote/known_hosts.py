"""Looks up a machine's keys in a ``known_hosts`` file, in all the forms that sshd(8) describes.

paramiko's own lookup supports neither wildcards nor markers such as ``@revoked``, and matches entries without a port
only when connecting to port 22.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import paramiko
from paramiko.hostkeys import HostKeyEntry, HostKeys, InvalidHostKey

PORT = 22
REVOKED, AUTHORITY = "@revoked", "@cert-authority"
HASHED = "|1|"


def keys_of(path: Path, host: str, port: int) -> list[paramiko.PKey]:
    """Return the keys of that machine, without revoked ones. Raises OSError.

    Keys of certificate authorities are left out, as certificates are not supported. Unreadable lines are ignored, as
    by ssh(1).
    """
    entries = list(_entries(path))
    revoked = {key.asbytes() for marker, _, key in entries if marker == REVOKED}
    names = [host] if port == PORT else [f"[{host}]:{port}", host]
    for name in names:
        found = [key for marker, whose, key in entries if not marker and _is_for(whose, name)]
        if found:
            return [key for key in found if key.asbytes() not in revoked]
    return []


def _entries(path: Path) -> Iterator[tuple[str, str, paramiko.PKey]]:
    """Yield (marker such as ``@revoked``, host patterns, key) for each entry of a ``known_hosts`` file."""
    for line in path.read_text(errors="replace").splitlines():
        words = line.split()
        marker = words.pop(0) if words and words[0] in (REVOKED, AUTHORITY) else ""
        if len(words) < 3 or words[0].startswith("#"):
            continue
        try:
            entry = HostKeyEntry.from_line(" ".join(words[:3]))
        except InvalidHostKey, paramiko.SSHException, ValueError:
            continue
        if entry is not None and entry.key is not None:
            yield marker, words[0], entry.key


def _is_for(names: str, host: str) -> bool:
    """Return whether ``host`` matches a pattern in the ``known_hosts`` field ``names``, and no negated one."""
    if names.startswith(HASHED):
        return HostKeys.hash_host(host, names) == names
    patterns = names.split(",")
    denied = any(_matches(pattern[1:], host) for pattern in patterns if pattern.startswith("!"))
    return not denied and any(_matches(pattern, host) for pattern in patterns)


def _matches(pattern: str, host: str) -> bool:
    wanted = re.escape(pattern).replace(r"\*", ".*").replace(r"\?", ".")
    return re.fullmatch(wanted, host, re.IGNORECASE) is not None
