"""A TCP node's settings, from flags or environment variables.

For example, ``--client-port`` overrides ``SPLITBRAIN_CLIENT_PORT``. The cluster secret has no flag, because other
users can read a process's command line.
"""

from __future__ import annotations

import argparse
import ssl
from collections.abc import Mapping
from pathlib import Path

import msgspec

from nodes.tcp.seal import derive

Address = tuple[str, int]

PREFIX = "SPLITBRAIN_"
KEY_VARIABLE = PREFIX + "KEY"
CLUSTER = "splitbrain"


class Tls(msgspec.Struct, frozen=True):
    """The PEM files for mutual TLS. A node's certificate must list the node name as a DNS name and be signed by
    ``ca``.

    Verification is strict RFC 5280 (Python's default since 3.13), so ``ca`` must declare certificate-signing
    usage.
    """

    cert: Path
    key: Path
    ca: Path

    def context(self, purpose: ssl.Purpose) -> ssl.SSLContext:
        """Make a context in which both ends must show a certificate. Raises ValueError for invalid files."""
        try:
            made = ssl.create_default_context(purpose, cafile=self.ca)
            made.load_cert_chain(self.cert, self.key)
        except OSError as e:  # includes ssl.SSLError
            raise ValueError(f"--tls-cert, --tls-key or --tls-ca: {e}") from e
        made.minimum_version = ssl.TLSVersion.TLSv1_3
        made.verify_mode = ssl.CERT_REQUIRED
        made.verify_flags |= ssl.VERIFY_X509_STRICT
        return made


class TcpConfig(msgspec.Struct, frozen=True):
    node: str
    peers: dict[str, Address]
    """the address book: name of another node -> the address at which to dial it"""
    bind: str
    peer_port: int
    client_port: int
    metrics_port: int | None
    key: bytes
    cluster: str
    tls: Tls | None
    ports_file: Path | None
    replays: bool
    drain_s: float
    profile: Path | None
    members: tuple[str, ...]
    """the members that the cluster starts with"""
    spares: tuple[str, ...]
    """the nodes in the address book that are not members, and this node if it is not one"""
    own: Address | None
    """the address at which other nodes dial this one; None if this node does not know it"""
    encrypt: bool = True
    """whether the node makes its own certificate: for clients, and for peers unless it has ``tls``"""
    seeds: tuple[str, ...] = ()
    """the peers through which this node joins; their addresses count only until the cluster reports others"""
    roster: bool = False
    """whether the node keeps a roster (roster.py)"""

    @property
    def addresses(self) -> dict[str, str]:
        """The addresses of all nodes, as text."""
        known = {**self.peers, **({self.node: self.own} if self.own else {})}
        return {
            name: f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
            for name, (host, port) in known.items()
        }


def port(text: str) -> int:
    """Parse a port; 0 means any. Raises ValueError."""
    number = int(text)
    if not 0 <= number < 1 << 16:
        raise ValueError(f"expected a port from 0 to 65535, got {text!r}")
    return number


def add_arguments(parser: argparse.ArgumentParser) -> None:
    tcp = parser.add_argument_group("TCP options")
    tcp.add_argument("--tcp", action="store_true", help="talk to peers and serve clients over TCP")
    tcp.add_argument("--node", metavar="NAME", help="this node's name")
    tcp.add_argument("--peers", metavar="n0=HOST:PORT,...", help="peer addresses; may include this node")
    tcp.add_argument(
        "--members",
        metavar="n0,n1,...",
        help="the initial members (default: all nodes); the other nodes are spares",
    )
    tcp.add_argument(
        "--join",
        metavar="n0=HOST:PORT,...",
        help="join a running cluster through these nodes; cannot be combined with --members",
    )
    tcp.add_argument(
        "--bind",
        default="127.0.0.1",
        metavar="HOST",
        help="address to listen on; 0.0.0.0 means all interfaces",
    )
    tcp.add_argument("--peer-port", type=port, help="port for peers; default: this node's port in --peers")
    tcp.add_argument("--client-port", type=port, default=0, help="port for clients; 0 picks a free port")
    # Clients always authenticate. A rolling upgrade from 0.9.0 restarts nodes with this flag.
    tcp.add_argument("--guarded", action="store_true", help=argparse.SUPPRESS)
    tcp.add_argument(
        "--roster",
        action="store_true",
        help="record the starts and addresses of all nodes, as `splitbrain fleet up` reports them",
    )
    tcp.add_argument(
        "--metrics-port",
        type=port,
        help="serve /metrics and /healthz on this port (default: disabled); 0 picks a free port",
    )
    tcp.add_argument(
        "--ports-file",
        type=Path,
        metavar="FILE",
        help="write the node's listening ports to this file",
    )
    tcp.add_argument(
        "--cluster",
        default=CLUSTER,
        metavar="ID",
        help="reject peers and clients with a different cluster ID",
    )
    tcp.add_argument(
        "--key-file",
        type=Path,
        metavar="FILE",
        help=f"file with the cluster's shared secret; alternatively, set {KEY_VARIABLE}",
    )
    tcp.add_argument(
        "--encrypt",
        action=argparse.BooleanOptionalAction,
        help="use TLS (the default); the shared secret vouches for a self-signed certificate",
    )
    tcp.add_argument("--tls-cert", type=Path, metavar="FILE", help="certificate for mutual TLS between peers")
    tcp.add_argument("--tls-key", type=Path, metavar="FILE")
    tcp.add_argument("--tls-ca", type=Path, metavar="FILE")
    tcp.add_argument("--unsigned-peers", help=argparse.SUPPRESS)
    tcp.add_argument(
        "--drain-s", type=float, default=2.0, help="seconds allowed for finishing requests after SIGTERM"
    )
    tcp.add_argument(
        "--replays",
        action="store_true",
        help="for test harnesses: deliver replayed frames as messages; implies --no-encrypt",
    )
    tcp.add_argument(
        "--profile", type=Path, metavar="FILE", help="write a sampling profile (nodes/sampling.py)"
    )


def from_environment(parser: argparse.ArgumentParser, environment: Mapping[str, str]) -> None:
    """Use ``SPLITBRAIN_*`` variables as defaults for the flags. Raises ValueError for an invalid value."""
    for action in parser._actions:  # noqa: SLF001  argparse has no public list of them
        value = environment.get(PREFIX + action.dest.upper())
        if value is None or not action.option_strings or isinstance(action, argparse._HelpAction):  # noqa: SLF001
            continue
        name = PREFIX + action.dest.upper()
        if action.nargs == 0:
            if value not in ("0", "1"):
                raise ValueError(f"{name}: expected 0 or 1, got {value!r}")
            action.default = value == "1"
        else:
            convert = action.type if callable(action.type) else str
            try:
                action.default = convert(value)
            except ValueError as e:
                raise ValueError(f"{name}: {e}") from e
            if action.choices is not None and action.default not in action.choices:
                raise ValueError(f"{name}: expected one of {', '.join(action.choices)}, got {value!r}")
        action.required = False


def config_of(given: argparse.Namespace, environment: Mapping[str, str]) -> TcpConfig | None:
    """Build the TCP configuration from parsed arguments; None without ``--tcp``. Raises ValueError."""
    if not given.tcp:
        return None
    if not given.node:
        raise ValueError("--tcp requires --node NAME")
    book = address_book(given.peers or "")
    seeds = address_book(given.join or "", "--join")
    if seeds and (given.members or given.node in seeds):
        raise ValueError(
            f"--join must list nodes other than {given.node}, and cannot be combined with --members"
        )
    book |= seeds
    own = book.pop(given.node, None)
    peer_port = given.peer_port if given.peer_port is not None else own and own[1]
    if peer_port is None:
        raise ValueError(f"--peers does not list {given.node}; add it there, or pass --peer-port")
    absent = sorted(peer for peer, address in book.items() if not address[1])
    if absent:
        raise ValueError(f"--peers: expected a nonzero port for {', '.join(absent)}")
    known = tuple(sorted((given.node, *book)))
    members = tuple(sorted(filter(None, (given.members or "").split(",")))) or tuple(sorted(seeds)) or known
    strangers = sorted(set(members) - set(known))
    # Only initial members need every address. A node that joins later can learn them from the cluster.
    if strangers and given.node in members:
        raise ValueError(f"--members: {strangers[0]} is not in --peers")
    if own is None and given.bind not in ("0.0.0.0", "::"):  # noqa: S104  these are nowhere to dial
        own = given.bind, peer_port
    if seeds and not (own and own[1]):
        raise ValueError(
            f"--join: other nodes must be able to connect to this node; add {given.node}=HOST:PORT to --peers"
        )
    if given.roster and not (own and own[1]):
        raise ValueError(f"--roster needs this node's address; add {given.node}=HOST:PORT to --peers")
    if given.unsigned_peers is not None:
        raise ValueError(
            "--unsigned-peers was removed; upgrade those peers to 0.9.0 first, and drop the flag"
        )
    tls = _tls(given)
    secret = read_secret(given.key_file, environment)
    return TcpConfig(
        node=given.node,
        peers=book,
        bind=given.bind,
        peer_port=peer_port,
        client_port=given.client_port,
        metrics_port=given.metrics_port,
        key=derive(secret),
        cluster=given.cluster,
        tls=tls,
        ports_file=given.ports_file,
        replays=given.replays,
        drain_s=given.drain_s,
        profile=given.profile,
        members=members,
        spares=tuple(name for name in known if name not in members),
        own=own,
        encrypt=not given.replays if given.encrypt is None else given.encrypt,
        seeds=tuple(seeds),
        roster=given.roster,
    )


def address(text: str) -> Address:
    """Parse ``host:port`` or ``[::1]:port``. Raises ValueError."""
    host, colon, number = text.rpartition(":")
    if not (host and colon and number.isdecimal() and int(number) < 1 << 16):
        raise ValueError(f"expected HOST:PORT, got {text!r}")
    return host.strip("[]"), int(number)


def address_book(text: str, flag: str = "--peers") -> dict[str, Address]:
    """Parse ``n0=host:port,n1=[::1]:port``. Raises ValueError."""
    book: dict[str, Address] = {}
    for entry in filter(None, (part.strip() for part in text.split(","))):
        name, equals, where = entry.partition("=")
        try:
            if not (name and equals):
                raise ValueError(entry)  # noqa: TRY301
            reached = address(where)
        except ValueError as e:
            raise ValueError(f"{flag}: expected NAME=HOST:PORT, got {entry!r}") from e
        if name in book:
            raise ValueError(f"{flag}: {name} is listed twice")
        book[name] = reached
    return book


def _tls(given: argparse.Namespace) -> Tls | None:
    files = (given.tls_cert, given.tls_key, given.tls_ca)
    if not any(files):
        return None
    if not all(files):
        raise ValueError("--tls-cert, --tls-key and --tls-ca must be given together")
    return Tls(*files)


def read_secret(key_file: Path | None, environment: Mapping[str, str]) -> bytes:
    """Return the cluster's secret, from the file if there is one. Raises ValueError."""
    if key_file is not None:
        try:
            secret = key_file.read_bytes().strip()
        except OSError as e:
            raise ValueError(f"--key-file: {key_file}: {e.strerror}") from e
    else:
        secret = environment.get(KEY_VARIABLE, "").encode()
    if not secret:
        raise ValueError(f"the cluster's shared secret is missing; set {KEY_VARIABLE} or pass --key-file")
    return secret
