"""Verification of the Ed25519 signatures (RFC 8032) in a BFT cluster. Keys and signatures are hex strings."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

import msgspec

from checkers.byzantine.statement import TEXT, Statement, line
from checkers.formatting import canonical


class NoCryptographyError(ValueError):
    """Signatures cannot be verified on this machine."""


class Chain(msgspec.Struct):
    """The name and public keys of a BFT cluster, which every member receives at startup."""

    chain: str
    keys: dict[str, str]
    """member -> its public key"""
    clients: str = ""
    """the public key that all clients share"""

    @property
    def may_lie(self) -> int:
        """The number of Byzantine nodes that the cluster tolerates."""
        return (len(self.keys) - 1) // 3

    @property
    def quorum(self) -> int:
        """The smallest size of a group such that any two groups of this size share at least one honest member."""
        return len(self.keys) * 2 // 3 + 1

    def signed(self, said: Statement) -> bool:
        """Return whether the statement is well-formed, and signed by the member ``said.by``."""
        key, text = self.keys.get(said.by), line(self.chain, said)
        # signed texts write "nil" for a missing value, so no real value may be called that
        if key is None or said.value == "nil" or not TEXT.fullmatch(text):
            return False
        return is_signed(key, text, said.signature)

    def is_signed_request(self, client: str, msg_id: int, body: dict[str, Any], signature: str) -> bool:
        request = canonical([client, msg_id, body]).decode()
        return is_signed(self.clients, f"splitbrain-bft/1 {self.chain} request {request}", signature)


@lru_cache(maxsize=1 << 14)
def is_signed(key: str, text: str, signature: str) -> bool:
    """Verify an Ed25519 signature of ``text``. Return False if the key or signature is malformed."""
    try:
        from cryptography.exceptions import InvalidSignature  # noqa: PLC0415 (only signed chains need it)
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey  # noqa: PLC0415
    except ImportError as e:
        raise NoCryptographyError("verifying signatures requires the cryptography package") from e
    try:
        Ed25519PublicKey.from_public_bytes(bytes.fromhex(key)).verify(bytes.fromhex(signature), text.encode())
    except ValueError, InvalidSignature:
        return False
    return True
