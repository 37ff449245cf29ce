"""Links on which a member proves its own identity, for protocols that tolerate Byzantine members.

The cluster's secret lets any member dial under any name, and derive the key of any link that it can see. So both ends
add an X25519 share (RFC 7748) to the handshake of seal.py, the dialler signs the handshake with its own key, and the
link's key also depends on the shared X25519 secret. Only the dialler signs, because only it sends messages.

Earlier releases ignore the share and send no signature. So that their clusters can be upgraded node by node, a node
that starts on their data directory accepts an unsigned link from each peer until that peer has signed once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from nodes.files import write_atomically

UNSIGNED = "unsigned-peers.json"
"""the file in the data directory that lists the peers that have not signed since the upgrade"""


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


class UnsignedPeers:
    """The peers that may dial without a signature: ``named`` ones, and those not yet upgraded.

    ``earlier`` is whether ``directory`` had a log before this start. Raises OSError or ValueError.
    """

    def __init__(self, directory: Path, peers: Iterable[str], named: Iterable[str], *, earlier: bool) -> None:
        self._path = directory / UNSIGNED
        self._named = frozenset(named)
        if self._path.exists():
            try:
                self._waiting = msgspec.json.decode(self._path.read_bytes(), type=set[str])
            except ValueError as e:
                raise ValueError(f"{self._path}: expected a JSON list of names: {e}") from e
        else:
            self._waiting = set(peers if earlier else ())
            self._save()

    def __contains__(self, peer: object) -> bool:
        return peer in self._waiting or peer in self._named

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(self._waiting | self._named))

    def signed(self, peer: str) -> None:
        """Demand a signature of this peer from now on, unless it is named. Raises OSError."""
        if peer in self._waiting:
            self._waiting.remove(peer)
            self._save()

    def _save(self) -> None:
        write_atomically(self._path, msgspec.json.encode(sorted(self._waiting)) + b"\n")
