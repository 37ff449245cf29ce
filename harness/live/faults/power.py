"""Simulates power loss for a built-in node on a remote machine, by running nodes/power.py there."""

from __future__ import annotations

from shlex import quote

from harness.live.remote.port import Remote, RemoteError, checked


def lose_power(remote: Remote, folder: str, packages: str, seed: int) -> int:
    """Discard unsynced data in ``folder`` of a node that is down. Returns the number of lost bytes.

    ``packages`` is the remote directory that contains the Python package ``nodes``. Raises RemoteError.
    """
    done = checked(remote, f"PYTHONPATH={quote(packages)} python3 -P -m nodes.power {quote(folder)} {seed}")
    try:
        return int(done.last_line)
    except ValueError as e:
        raise RemoteError(f"{remote.name}: cannot simulate a power loss in {folder}: {done.last_line}") from e
