"""TLS for a node's connections, with certificates from an authority or with one that the node makes itself.

Nobody verifies a self-signed certificate. Instead, the handshake of seal.py runs inside TLS and binds it to the
cluster's key.

``Layer`` replaces asyncio's TLS, which takes 256 KiB for each connection, costs more per message, and cannot tell a
client without TLS why it is rejected.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, cast

from nodes.files import in_memory
from nodes.tcp.log import Log
from nodes.tcp.reading import ReadingProtocol
from nodes.tcp.seal import Channel
from nodes.tcp.settings import Tls

CLIENT_HELLO = b"\x16"
"""the first byte of a TLS connection; that of an unencrypted one is 0"""
RECORD_MAX = 1 << 14


class Encryption:
    """A node's certificate. Without ``files``, it makes one. Raises OSError or ValueError."""

    def __init__(self, files: Tls | None, log: Log) -> None:
        self.log = log
        self.certificate = b""
        """the self-signed certificate; empty if the node has one from an authority"""
        if files is None:
            self.certificate, self.accepting, self.dialling = _self_signed()
        else:
            self.accepting = files.context(ssl.Purpose.CLIENT_AUTH)
            self.dialling = files.context(ssl.Purpose.SERVER_AUTH)


def _self_signed() -> tuple[bytes, ssl.SSLContext, ssl.SSLContext]:
    """Make a certificate whose key stays in memory. Return it, and the contexts for accepting and for dialling."""
    from cryptography import x509  # noqa: PLC0415  other nodes run without the package
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ec  # noqa: PLC0415

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "splitbrain")])
    always = datetime(2000, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, tzinfo=UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), *always)
    certificate, pem = builder.sign(key, hashes.SHA256()), serialization.Encoding.PEM
    accepting = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    with in_memory(private + certificate.public_bytes(pem)) as path:  # ssl reads only files
        accepting.load_cert_chain(path)
    accepting.minimum_version = ssl.TLSVersion.TLSv1_3
    accepting.num_tickets = 0
    return certificate.public_bytes(serialization.Encoding.DER), accepting, dialling_context()


def dialling_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate, which the handshake of seal.py must then vouch for."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Layer(ReadingProtocol):
    """The protocol of a socket, and the transport of ``inner``.

    It dials ``peer``, or accepts if there is none. Bytes without TLS reach ``inner`` only to be rejected.
    """

    def __init__(self, encryption: Encryption, inner: ReadingProtocol, peer: str = "") -> None:
        self._encryption = encryption
        self._inner = inner
        self._peer = peer
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls: ssl.SSLObject
        self._receive: Callable[[bytes], None] = self._first
        self._early: list[bytes] = []
        """what ``inner`` wrote during the TLS handshake"""
        self._error: ssl.SSLError | None = None
        self.write: Callable[[bytes], None]
        self.encrypted = False

    @property
    def authenticated(self) -> bool:  # type: ignore[override]
        return self._inner.authenticated

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = raw = cast("asyncio.Transport", transport)
        self.write, self.is_closing = raw.write, raw.is_closing
        self.get_write_buffer_size = raw.get_write_buffer_size
        if self._peer:
            self._begin()
        self._inner.connection_made(cast("asyncio.Transport", self))

    def __getattr__(self, name: str) -> Any:
        """Leave a transport's other methods to the socket's. A cut message shows, so closing needs no alert."""
        return getattr(object.__getattribute__(self, "_transport"), name)

    def get_extra_info(self, name: str) -> Any:
        own = self._encryption.certificate
        if name == "peercert" and not own:
            return self._tls.getpeercert()
        if name != "channel" or not own:
            return self._transport.get_extra_info(name)
        if not self.encrypted:
            return Channel(lacks_tls=True)
        return Channel((self._tls.getpeercert(binary_form=True) or b"") if self._peer else own)

    def data_received(self, data: bytes) -> None:
        try:
            self._receive(data)
        except ssl.SSLError as e:
            self._error = e
            if not self._peer:
                self._encryption.log.error("connection_failed", reason=str(e))  # noqa: TRY400
            self._transport.write(self._outgoing.read())  # the alert
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._inner.connection_lost(self._error or exc)
        vars(self).pop("_tls", None)  # the garbage collector does not know how much memory OpenSSL holds

    def pause_writing(self) -> None:
        self._inner.pause_writing()

    def resume_writing(self) -> None:
        self._inner.resume_writing()

    def _first(self, data: bytes) -> None:
        if self._encryption.certificate and not data.startswith(CLIENT_HELLO):
            self._receive = self._inner.data_received
        else:
            self._begin()
        self._receive(data)

    def _begin(self) -> None:
        context = self._encryption.dialling if self._peer else self._encryption.accepting
        name = self._peer if context.check_hostname else None
        self._tls = context.wrap_bio(self._incoming, self._outgoing, not self._peer, name)
        self._receive, self.write = self._handshake, self._early.append
        self._handshake(b"")

    def _handshake(self, data: bytes) -> None:
        self._incoming.write(data)
        with suppress(ssl.SSLWantReadError):
            self._tls.do_handshake()
            self.encrypted = True
        self._transport.write(self._outgoing.read())
        if self.encrypted:
            self._receive, self.write = self._decrypt, self._encrypt
            while self._early:
                self._encrypt(self._early.pop(0))
            self._decrypt(b"")

    def _decrypt(self, data: bytes) -> None:
        self._incoming.write(data)
        records = []
        try:
            while self._incoming.pending:
                if not (record := self._tls.read(RECORD_MAX)):
                    self._transport.close()
                    break
                records.append(record)
        except ssl.SSLWantReadError:
            pass  # the rest of the record is yet to come
        if records:
            self._inner.data_received(b"".join(records))

    def _encrypt(self, data: bytes) -> None:
        if not self.is_closing():
            self._tls.write(data)
            self._transport.write(self._outgoing.read())
