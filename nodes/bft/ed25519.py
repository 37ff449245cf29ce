"""Ed25519 signatures (RFC 8032), with hex-encoded keys and signatures. Requires the ``cryptography`` package."""

from __future__ import annotations

from functools import lru_cache

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

REMEMBERED = 1 << 13
REMEMBERED_BYTES = 1 << 10
"""longest message, in bytes, for which the result of verifying its signature is remembered"""
SIGNATURE_FIGURES = 128

_made_here: set[tuple[str, str, bytes]] = set()
"""(public key, signature, message) for the latest signatures that this process made: it need not verify its own"""


def new_key() -> str:
    return Ed25519PrivateKey.generate().private_bytes_raw().hex()


@lru_cache(maxsize=1024)
def _private(key: str) -> Ed25519PrivateKey:
    return Ed25519PrivateKey.from_private_bytes(bytes.fromhex(key))


@lru_cache(maxsize=1024)
def _public(key: str) -> Ed25519PublicKey:
    return Ed25519PublicKey.from_public_bytes(bytes.fromhex(key))


@lru_cache(maxsize=1024)
def public_key(private: str) -> str:
    """Return the public key of a private one. Raises ValueError for an invalid key."""
    return _private(private).public_key().public_bytes_raw().hex()


def sign(private: str, message: bytes) -> str:
    if len(message) > REMEMBERED_BYTES:
        return _sign.__wrapped__(private, message)
    signature = _sign(private, message)
    if len(_made_here) == REMEMBERED:
        _made_here.clear()
    _made_here.add((public_key(private), signature, message))
    return signature


@lru_cache(maxsize=REMEMBERED)
def _sign(private: str, message: bytes) -> str:
    """Signatures are deterministic, and the simulated runs of one process sign many equal votes."""
    return _private(private).sign(message).hex()


def is_signed(public: str, signature: str, message: bytes) -> bool:
    """Return whether ``signature`` is valid for ``message`` under the key ``public``. Results are cached."""
    if (public, signature, message) in _made_here:
        return True
    if len(signature) != SIGNATURE_FIGURES:
        return False
    verify = _verify if len(message) <= REMEMBERED_BYTES else _verify.__wrapped__
    return verify(public, signature, message)


@lru_cache(maxsize=REMEMBERED)
def _verify(public: str, signature: str, message: bytes) -> bool:
    try:
        _public(public).verify(bytes.fromhex(signature), message)
    except (InvalidSignature, ValueError):
        return False
    return True
