"""Link authentication: a challenge-response handshake, then a MAC (*tag*) on each frame.

Both ends hold the cluster key. The *dialler* is the end that opens the connection:

    dialler                                         acceptor
    Hello  version, cluster, src, dst, nonce  ->
                                              <-    Challenge  nonce, tag("acceptor")
    Proof  tag("dialler")                     ->
    sequence u64 | payload | tag(session)     ->    ...

Tags are keyed BLAKE2b (RFC 7693) of 16 bytes. The handshake tags and the session key are derived from the role,
cluster, node names and nonces, so a tag is valid for only one connection and direction. To prevent replays, each
sequence number is accepted once, within a sliding window of ``WINDOW`` frames (as in RFC 4303, 3.4.3). The frames
of a client are parts of one stream, so they are accepted only in order.

If members have keys of their own, ``Challenge`` and ``Proof`` also carry the shares of a key exchange, and ``Proof``
a signature (identity.py).

On peer links only the dialler sends frames. On client connections the acceptor also sends, using a separate key.

Encryption is the job of TLS (tls.py). If the acceptor's certificate is self-signed, each end mixes it into the
cluster key, so the tags do not fit if a relay shows another certificate (channel binding).
"""

from __future__ import annotations

import struct
from hashlib import blake2b
from hmac import compare_digest
from typing import NamedTuple, TypeAlias, TypeVar

import msgspec

from nodes.kernel import Identity
from nodes.sessions import identity_of
from nodes.tcp.frames import FRAME_MAX, LENGTH, UNDECODABLE
from nodes.tcp.identity import Exchange

VERSION = 1
NONCE_BYTES = 16
TAG_BYTES = 16
WINDOW = 1024
"""a frame that arrives this many frames after its turn, or more, is taken for a replay"""
HANDSHAKE_MAX = 4096
"""the longest frame, in bytes, that an end takes before the other one has proved who it is"""
NEEDS_TLS = "start nodes of 0.9.0 with --encrypt, and upgrade earlier nodes and clients to 0.9.0 first"

_SEQUENCE = struct.Struct(">Q")
_OVERHEAD = _SEQUENCE.size + TAG_BYTES
PAYLOAD_MAX = FRAME_MAX - _OVERHEAD
_MASK = (1 << WINDOW) - 1


class Hello(msgspec.Struct, frozen=True, array_like=True, tag="hello"):
    version: int
    cluster: str
    src: str
    dst: str
    nonce: bytes


class Challenge(msgspec.Struct, frozen=True, array_like=True, tag="challenge"):
    nonce: bytes
    tag: bytes
    share: bytes | None = None


class Proof(msgspec.Struct, frozen=True, array_like=True, tag="proof"):
    tag: bytes
    share: bytes | None = None
    signature: bytes | None = None


Step: TypeAlias = Hello | Challenge | Proof

S = TypeVar("S", Hello, Challenge, Proof)

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Step).decode


class RefusedError(Exception):
    """The remote end failed authentication."""


class Channel(NamedTuple):
    """The connection under a handshake, as one end sees it."""

    certificate: bytes = b""
    """the acceptor's self-signed certificate, if the connection is encrypted with one"""
    lacks_tls: bool = False
    """whether the connection is unencrypted although this end requires TLS"""

    def bind(self, key: bytes) -> bytes:
        """Return the key for a handshake on this connection. Raises RefusedError."""
        if self.lacks_tls:
            raise RefusedError(f"this node requires TLS; {NEEDS_TLS}")
        return blake2b(self.certificate, key=key).digest() if self.certificate else key


class _Transcript(msgspec.Struct, frozen=True, array_like=True):
    role: str
    hello: Hello
    nonce: bytes


def _tag(key: bytes, role: str, hello: Hello, nonce: bytes, size: int = TAG_BYTES) -> bytes:
    return blake2b(_encode(_Transcript(role, hello, nonce)), key=key, digest_size=size).digest()


def _signed(hello: Hello, challenge: Challenge, share: bytes) -> bytes:
    """Return the digest that a dialler signs. It names both ends, so no other acceptor can pass the signature on."""
    return blake2b(_encode((hello, challenge, share)), digest_size=32).digest()


def _link_key(key: bytes, exchange: Exchange, share: bytes) -> bytes:
    """Return a key that only the two ends of a signed link know."""
    try:
        return blake2b(exchange.secret(share), key=key).digest()
    except ValueError as e:
        raise RefusedError("invalid public key in the key exchange") from e


def derive(secret: bytes) -> bytes:
    """Derive the key of a cluster from a secret of any length."""
    return blake2b(secret, person=b"splitbrain-link").digest()


class Dialler:
    """The initiating side of the handshake. ``nonce`` must be random and unique to the connection."""

    def __init__(
        self, key: bytes, cluster: str, src: str, dst: str, nonce: bytes, identity: Identity | None = None
    ) -> None:
        self._key = key
        self._identity = identity
        self._hello = Hello(VERSION, cluster, src, dst, nonce)
        self._answers_key: bytes

    def hello(self) -> bytes:
        return _encode(self._hello)

    def prove(self, body: bytes, channel: Channel | None = None) -> tuple[bytes, Sealer]:
        """Verify the peer's challenge. Return the response and a ``Sealer`` for sending. Raises RefusedError."""
        challenge, channel, dst = _step(body, Challenge), channel or Channel(), self._hello.dst or "the node"
        key = channel.bind(self._key)
        if not compare_digest(challenge.tag, _tag(key, "acceptor", self._hello, challenge.nonce)):
            relayed = ", or the connection is intercepted" if channel.certificate else ""
            raise RefusedError(f"wrong key: {dst} does not hold the key of this cluster{relayed}")
        tag = _tag(key, "dialler", self._hello, challenge.nonce)
        proof = Proof(tag)
        self._answers_key = _tag(key, "answers", self._hello, challenge.nonce, 32)
        if self._identity is not None and challenge.share is not None:
            exchange = Exchange()
            key = _link_key(key, exchange, challenge.share)
            signature = self._identity.sign_link(_signed(self._hello, challenge, exchange.share))
            proof = Proof(tag, exchange.share, signature)
        return _without_absent(proof), Sealer(_tag(key, "session", self._hello, challenge.nonce, 32))

    def opener(self) -> Opener:
        """Return an ``Opener`` for the frames that a node sends back to its client. Call this after ``prove``."""
        return Opener(self._answers_key)


class Acceptor:
    """The accepting side of the handshake. ``members`` lists the allowed peer names; None allows anyone with the
    key. With an ``identity``, peers must also sign with their own keys.
    """

    def __init__(
        self,
        key: bytes,
        cluster: str,
        node: str,
        members: frozenset[str] | None,
        nonce: bytes,
        identity: Identity | None = None,
    ) -> None:
        self._key = key
        self._cluster = cluster
        self._node = node
        self._members = members
        self._nonce = nonce
        self._identity = identity
        self._hello: Hello | None = None
        self._challenge: Challenge
        self._exchange: Exchange | None = None

    def challenge(self, body: bytes, channel: Channel | None = None) -> bytes:
        """Answer a Hello. Raises RefusedError."""
        hello, channel = _step(body, Hello), channel or Channel()
        if not self._node and (fingerprint := identity_of(hello.src)):  # only on the client port
            self._key = blake2b(fingerprint.encode(), key=self._key, person=b"identity").digest()
        self._key = channel.bind(self._key)
        if hello.version != VERSION:
            raise RefusedError(
                f"the peer uses protocol version {hello.version}, but this node uses version {VERSION}"
            )
        if hello.cluster != self._cluster:
            raise RefusedError(
                f"the peer belongs to cluster {hello.cluster!r}, but this is cluster {self._cluster!r}"
            )
        if hello.dst != self._node:
            raise RefusedError(f"the peer tried to connect to {hello.dst!r}, but this node is {self._node!r}")
        if hello.src == self._node or not (self._members is None or hello.src in self._members):
            raise RefusedError(f"{hello.src!r} is not a peer in this cluster")
        if len(hello.nonce) != NONCE_BYTES:
            raise RefusedError(f"the nonce has {len(hello.nonce)} bytes, expected {NONCE_BYTES}")
        self._hello = hello
        self._exchange = Exchange() if self._identity is not None else None
        share = self._exchange.share if self._exchange is not None else None
        self._challenge = Challenge(self._nonce, _tag(self._key, "acceptor", hello, self._nonce), share)
        return _without_absent(self._challenge)

    def admit(self, body: bytes, *, replays: bool = False) -> tuple[str, Opener]:
        """Verify the initiator's proof. Return its name and an ``Opener`` for its frames. Raises RefusedError."""
        hello, proof = self._hello, _step(body, Proof)
        assert hello is not None, "received a handshake proof before sending the challenge"
        if not compare_digest(proof.tag, _tag(self._key, "dialler", hello, self._nonce)):
            raise RefusedError(
                f"wrong key: the peer that claims to be {hello.src} does not hold the key of this cluster"
            )
        key = self._identify(hello, proof)
        return hello.src, Opener(_tag(key, "session", hello, self._nonce, 32), replays=replays)

    def _identify(self, hello: Hello, proof: Proof) -> bytes:
        """Check the dialler's signature, if it needs one. Return the key from which the link's is derived."""
        if self._identity is None or self._exchange is None:
            return self._key
        if proof.share is None or proof.signature is None:
            raise RefusedError(
                f"{hello.src} did not sign the handshake; upgrade earlier releases to 0.9.0 first"
            )
        if not self._identity.is_link_of(
            hello.src, proof.signature, _signed(hello, self._challenge, proof.share)
        ):
            raise RefusedError(
                f"wrong signature: the connecting peer does not hold the signing key of {hello.src}"
            )
        return _link_key(self._key, self._exchange, proof.share)

    def sealer(self) -> Sealer:
        """Return a ``Sealer`` for frames sent back to the initiator. Call this after ``admit``."""
        assert self._hello is not None, "cannot send frames before the handshake"
        return Sealer(_tag(self._key, "answers", self._hello, self._nonce, 32))


def _without_absent(step: Challenge | Proof) -> bytes:
    """Encode a step without its absent fields, since clients expect exactly the bytes of the short form."""
    fields = [field for field in msgspec.structs.astuple(step) if field is not None]
    return _encode((step.__struct_config__.tag, *fields))


def _step(body: bytes, kind: type[S]) -> S:
    try:
        step = _decode(body)
    except UNDECODABLE as e:
        raise RefusedError(f"invalid handshake: {body[:40]!r}") from e
    if not isinstance(step, kind):
        raise RefusedError(f"expected {kind.__name__} in the handshake, got {type(step).__name__}")
    return step


class Sealer:
    """An encoder that frames each payload with a length, a sequence number and a MAC."""

    __slots__ = ("_keyed", "sequence")

    def __init__(self, key: bytes) -> None:
        self._keyed = blake2b(key=key, digest_size=TAG_BYTES)
        self.sequence = 0

    def seal(self, payload: bytes) -> bytes:
        self.sequence += 1
        numbered = _SEQUENCE.pack(self.sequence) + payload
        keyed = self._keyed.copy()
        keyed.update(numbered)
        return LENGTH.pack(len(numbered) + TAG_BYTES) + numbered + keyed.digest()


class Opener:
    """A decoder that verifies each frame's MAC and rejects repeated sequence numbers.

    With ``replays``, duplicates are counted but still delivered, so that the harness can test the protocol under
    message duplication.
    """

    __slots__ = ("_keyed", "_newest", "_replays", "_seen", "forged", "replayed")

    def __init__(self, key: bytes, *, replays: bool = False) -> None:
        self._keyed = blake2b(key=key, digest_size=TAG_BYTES)
        self._replays = replays
        self._newest = 0
        self._seen = 0
        """bit i is 1 if the frame with the sequence number ``_newest - i`` has arrived"""
        self.forged = 0
        """number of frames whose tag does not fit: altered on the way, or made without the key"""
        self.replayed = 0
        """number of frames that had arrived before, or are so old (``WINDOW``) that this is not known"""

    def open_next(self, body: bytes) -> bytes | None:
        """Like ``open``, for frames that carry a stream: any frame but the next one yields None."""
        return self.open(body) if body.startswith(_SEQUENCE.pack(self._newest + 1)) else None

    def open(self, body: bytes) -> bytes | None:
        """Verify a frame and return its payload. Forged or replayed frames are counted and yield None."""
        keyed = self._keyed.copy()
        keyed.update(memoryview(body)[:-TAG_BYTES])
        if len(body) < _OVERHEAD or not compare_digest(keyed.digest(), body[-TAG_BYTES:]):
            self.forged += 1
            return None
        (sequence,) = _SEQUENCE.unpack_from(body)
        ahead = sequence - self._newest
        if ahead > 0:
            self._newest = sequence
            self._seen = (self._seen << ahead | 1) & _MASK if ahead < WINDOW else 1
        else:
            bit = 1 << -ahead if ahead > -WINDOW else 0
            if not bit or self._seen & bit:
                self.replayed += 1
                if not self._replays:
                    return None
            self._seen |= bit
        return body[_SEQUENCE.size : -TAG_BYTES]
