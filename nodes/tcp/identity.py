"""Links on which a member proves its own identity, for protocols that tolerate Byzantine members.

The cluster's secret lets any member dial under any name, and derive the key of any link that it can see. So both ends
add an X25519 share (RFC 7748) to the handshake of seal.py, the dialler signs the handshake with its own key, and the
link's key also depends on the shared X25519 secret. Only the dialler signs, because only it sends messages.
"""

from __future__ import annotations


class Exchange:
    """One end of an X25519 key exchange. ``share`` is what the other end needs."""

    def __init__(self) -> None:
        from cryptography.hazmat.primitives.asymmetric import x25519  # noqa: PLC0415  only nodes that sign have it

        self._public = x25519.X25519PublicKey.from_public_bytes
        self._private = x25519.X25519PrivateKey.generate()
        self.share = self._private.public_key().public_bytes_raw()

    def secret(self, share: bytes) -> bytes:
        """Return the secret that both ends get. Raises ValueError if the other end's share is invalid."""
        return self._private.exchange(self._public(share))
