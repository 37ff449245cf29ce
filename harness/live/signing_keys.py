"""The signing keys of one run on a real cluster. Each node gets its own, so that none can sign as another."""

from __future__ import annotations

from pathlib import Path

from harness.planning.subject import Subject
from harness.planning.system_registry import upgraded_from

SIGNING_KEYS = "signing-keys"
"""the name of the key directory in a node's directory"""


def generate(subject: Subject, run: Path) -> dict[str, Path]:
    """Write new keys into the run's directory, and return each node's; none if the system does not sign."""
    system = upgraded_from(subject.spec) or subject.system  # keys outlast an upgrade
    if system is None or system.make_keys is None:
        return {}
    directories = {name: run / "nodes" / name / SIGNING_KEYS for name in subject.spec.node_names()}
    clients = {} if subject.client_keys is None else {"clients": subject.client_keys}
    system.make_keys(directories | clients, subject.spec.options.get("config", {}))
    return directories


def delete_private(run: Path) -> None:
    """Delete the private keys in the run's directory, and keep the public ones."""
    for key in run.glob(f"nodes/*/{SIGNING_KEYS}/*.key"):
        key.unlink()
