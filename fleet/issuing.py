"""Creates the key files of the operator and the agents."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from fleet.backup import Backup, SavedKey
from fleet.folder import IDENTITY_VARIABLE
from fleet.keyfile import OPERATOR, SEED_BYTES, Identity, operator_path
from fleet.ports import Addresses
from nodes.files import write_atomically
from splitbrain_io.console import say
from splitbrain_io.errors import UsageError
from splitbrain_io.git_ignore import keep_out_of_git


def key_id(identity: Identity) -> str:
    """Return the id by which the board knows a key."""
    return key_ids(identity)[bool(identity.chain)]


def key_ids(identity: Identity) -> tuple[str, str]:
    """Return the ids of a key on Raft and under ``bft``. An imported board may know it by either."""
    from nodes.bft.ed25519 import public_key  # noqa: PLC0415  slow to import

    return identity.fingerprint, public_key(identity.seed.hex())


def new_operator(fleet_key: bytes, addresses: Iterable[str]) -> Identity:
    """Create the operator's key file where this user's commands find it."""
    seed = secrets.token_bytes(SEED_BYTES)
    identity = Identity(OPERATOR, seed, addresses=tuple(addresses))
    save(identity, fleet_key, Path(operator_path(fleet_key)))
    return identity


def with_new_operator(backup: Backup, fleet_key: bytes, peers: Iterable[str]) -> Backup:
    """Give a restored board another operator's key, since the old one may be lost. The agents keep theirs."""
    os.environ.pop(IDENTITY_VARIABLE, None)  # this command continues with the new key
    operator = SavedKey(key_id(new_operator(fleet_key, (Addresses.of(p).client for p in peers))), OPERATOR)
    say(f"the operator has a new key, {operator_path(fleet_key)}; update agents' files with `agents issue`")
    kept = [replace(key, revoked=True) if key.name == OPERATOR else key for key in backup.keys]
    return replace(backup, keys=[*kept, operator])


def save(identity: Identity, fleet_key: bytes, path: Path) -> None:
    """Write a key file for the fleet that has this shared key."""
    if not fleet_key:
        raise UsageError("fleet agents: this needs the fleet's key; run it next to .fleet")
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    keep_out_of_git(path)
    data = identity.admitted_by(fleet_key.strip()).encode()
    write_atomically(path, data, 0o600, path.with_name(f".{path.name}.partial"))
