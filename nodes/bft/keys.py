"""The keys of a chain's members and clients.

In simulation a chain's keys are derived from its name, so that the same seed always gives the same run. In a real
cluster each member has a key directory that only it can read, and all clients share another:

| file | content |
|---|---|
| `public.json` | `{"chain", "members": {"n0": KEY, ...}, "clients": KEY}`: the same for everybody |
| `private.key` | its owner's private key |

``python -m nodes.bft.keys DIR CHAIN n0 n1 n2 n3`` makes the folders DIR/n0, ..., DIR/clients.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from hashlib import sha256
from pathlib import Path

import msgspec

from nodes.bft.ed25519 import new_key, public_key
from nodes.files import make_directory, write_atomically

CLIENTS = "clients"
PUBLIC = "public.json"
PRIVATE = "private.key"


class Public(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The public keys of a chain, which suffice to verify all signatures. All clients share the key ``clients``."""

    chain: str
    members: dict[str, str]
    clients: str


def derived_key(chain: str, owner: str) -> str:
    """Derive a private key from the chain and owner names. Anybody can compute it, so it is only fit for tests."""
    return sha256(f"splitbrain-bft/1 {chain} key {owner}".encode()).hexdigest()


def derived(chain: str, members: Iterable[str]) -> Public:
    return Public(
        chain,
        {name: public_key(derived_key(chain, name)) for name in members},
        public_key(derived_key(chain, CLIENTS)),
    )


def link_bytes(chain: str, handshake: bytes) -> bytes:
    """Return what a member signs to open a link. No vote or request has this form."""
    return f"splitbrain-bft/1 {chain} link {handshake.hex()}".encode()


def read(folder: Path) -> tuple[Public, str]:
    """Read the public keys and the private one. Raises ValueError with a one-line message."""
    path = folder / PUBLIC
    try:
        public = msgspec.json.decode(path.read_bytes(), type=Public)
        path = folder / PRIVATE
        private = path.read_text().strip()
        public_key(private)
    except OSError as e:
        raise ValueError(f"{path}: {e.strerror}") from e
    except ValueError as e:  # msgspec's errors are ValueErrors
        raise ValueError(f"{path}: {e}") from e
    return public, private


def write(folder: Path, public: Public, private: str) -> None:
    """Write a key directory durably. Raises OSError; FileExistsError if it already contains a private key."""
    make_directory(folder)
    if _has_content(folder / PRIVATE):
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(folder / PRIVATE))
    # The private key comes last, so that a crash leaves a complete directory or one that can be written again.
    _write_public(folder, public)
    write_atomically(folder / PRIVATE, f"{private}\n".encode(), 0o600)


def _write_public(folder: Path, public: Public) -> None:
    write_atomically(folder / PUBLIC, msgspec.json.format(msgspec.json.encode(public)) + b"\n")


def _has_content(path: Path) -> bool:
    return path.exists() and path.stat().st_size > 0


def make(folders: Mapping[str, Path], chain: str) -> None:
    """Write a key pair to each owner's folder. Clients without one derive theirs from the chain. Raises OSError."""
    private = {CLIENTS: derived_key(chain, CLIENTS), **{owner: new_key() for owner in folders}}
    keys = {owner: public_key(key) for owner, key in private.items()}
    clients = keys.pop(CLIENTS)
    for owner, folder in folders.items():
        write(folder, Public(chain, keys, clients), private[owner])


def exchange(shared: Path, folder: Path, member: str, members: Sequence[str], chain: str) -> bool:
    """Generate a member's key pair and exchange public keys with the other members through a shared directory.

    The first member also generates the clients' key, in ``folder/clients``.
    The public keys are collected in ``shared``. Returns True when all members' keys are there and ``folder`` is
    complete; until then call this again. Every member can write to ``shared``, so a complete ``folder`` is never
    changed. Raises OSError or ValueError.
    """
    is_first = member == members[0]
    if (known := _publish(shared, folder, member, chain)).members:
        if is_first:
            shared.joinpath(f"{CLIENTS}.public").write_text(known.clients)
        return True
    if is_first:
        _publish(shared, folder / CLIENTS, CLIENTS, chain)
    found = {name: shared / f"{name}.public" for name in (*members, CLIENTS)}
    keys = {name: path.read_text() for name, path in found.items() if path.exists()}
    if len(keys) < len(found) or not all(keys.values()):
        return False
    clients = keys.pop(CLIENTS)
    if is_first:
        _write_public(folder / CLIENTS, Public(chain, keys, clients))
    _write_public(folder, Public(chain, keys, clients))
    return True


def _publish(shared: Path, folder: Path, owner: str, chain: str) -> Public:
    """Put an owner's public key into ``shared``, after generating it if need be. Return the keys that it knows."""
    if not (folder / PRIVATE).exists() or not _has_content(folder / PUBLIC):
        if _has_content(folder / PRIVATE):  # earlier releases wrote it first
            _write_public(folder, Public(chain, {}, ""))
        else:
            write(folder, Public(chain, {}, ""), new_key())
    known, private = read(folder)
    shared.joinpath(f"{owner}.public").write_text(public_key(private))
    return known


def main(arguments: list[str]) -> int:
    if len(arguments) < 3:
        sys.stderr.write("usage: python -m nodes.bft.keys DIR CHAIN MEMBER...\n")
        return 2
    from splitbrain_io.git_ignore import keep_out_of_git  # noqa: PLC0415  nodes do not need it

    folder, chain, *members = arguments
    folders = {owner: Path(folder) / owner for owner in (*members, CLIENTS)}
    try:
        make(folders, chain)
        for made in folders.values():
            keep_out_of_git(made / PRIVATE)
    except OSError as e:
        sys.stderr.write(f"python -m nodes.bft.keys: {e.filename}: {e.strerror}\n")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
