"""An identity's key file, which is all that a client needs on a board with identities."""

# ruff: noqa: PTH111, PTH118  pathlib is slow to import

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from hashlib import blake2b
from typing import Any, NamedTuple

from fleet.errors import MALFORMED, Refused

FORMAT = 1
OPERATOR = "operator"
SEED_BYTES = 32


class Identity(NamedTuple):
    """The content of a key file. Only ``name`` and ``seed`` outlast the board's key and addresses."""

    name: str
    seed: bytes
    """the identity's own secret, which no node knows; under ``bft`` its Ed25519 private key"""
    secret: bytes = b""
    """admits this one identity to the nodes' client ports"""
    addresses: tuple[str, ...] = ()
    chain: str = ""
    validators: Mapping[str, Any] = {}
    """under ``bft``: the public key and client address of each, by name"""

    def __repr__(self) -> str:
        return f"<Identity {self.name}>"

    @property
    def credential(self) -> bytes:
        """What a client shows to a node, inside TLS. It does not reveal the seed."""
        return blake2b(self.seed, digest_size=32, person=b"splitbrain-cred").digest()

    @property
    def fingerprint(self) -> str:
        """The name by which client ports know the credential (nodes/tcp/guarded.py). Raft uses it as the key's id."""
        return blake2b(self.credential, digest_size=32).hexdigest()

    def admitted_by(self, fleet_key: bytes) -> Identity:
        """Return this identity with the ``secret`` for the fleet that has this shared key."""
        key = blake2b(fleet_key, person=b"splitbrain-link").digest()
        return self._replace(secret=blake2b(self.fingerprint.encode(), key=key, person=b"identity").digest())

    def encode(self) -> bytes:
        fields = {"format": FORMAT, **self._asdict(), "seed": self.seed.hex(), "secret": self.secret.hex()}
        fields["named_only"] = self.name == OPERATOR  # or workers of 0.9.0 would use this key unasked
        return json.dumps({name: value for name, value in fields.items() if value}, indent=2).encode() + b"\n"


def decode(data: bytes, path: str) -> Identity:
    """Parse a key file. Raises Refused, with a message that shows nothing of the content."""
    try:
        fields = json.loads(data)
        if (number := int(fields["format"])) != FORMAT:
            raise Refused(MALFORMED, f"{path} is in format {number}; this version reads format {FORMAT}")
        seed, secret = bytes.fromhex(fields["seed"]), bytes.fromhex(fields["secret"])
        chain, listed = str(fields.get("chain", "")), dict(fields.get("validators", {}))
        validators = {name: {"key": str(v["key"]), "client": str(v["client"])} for name, v in listed.items()}
        addresses = tuple(map(str, fields["addresses"]))
        if len(seed) == SEED_BYTES and len(secret) == blake2b.MAX_KEY_SIZE and addresses:
            return Identity(str(fields["name"]), seed, secret, addresses, chain, validators)
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError):
        pass
    raise Refused(MALFORMED, f"{path}: expected a key file from `splitbrain fleet agents`")


def operator_path(fleet_key: bytes) -> str:
    """Return where this user keeps the operator's key file for the fleet with this shared key."""
    config = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    board = blake2b(fleet_key.strip(), digest_size=8, person=b"splitbrain-board").hexdigest()
    return os.path.join(config, "splitbrain", f"operator-{board}.json")


def holder_name(agent: str, holder: str) -> str:
    """Return the name under which the board lists a holder. That of an agent begins with the agent's own."""
    return holder if agent in ("", OPERATOR, holder.partition("/")[0]) else f"{agent}/{holder}"
