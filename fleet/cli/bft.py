"""The part of ``splitbrain fleet up`` that sets up a ``bft`` fleet.

On several machines, each makes a signing key and prints a *card*: its public key and address. The operator collects
the cards in a *genesis*, and each machine starts from that. The chain is named after the hash of the genesis, so a
validator with an altered one can only cut itself off.
"""

from __future__ import annotations

import re
import secrets
import sys
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Literal, TypeVar

import msgspec

from fleet import issuing
from fleet.cli.hybrid import listening_address
from fleet.folder import ANONYMOUS, OBSERVER, read_identity
from fleet.keyfile import OPERATOR, Identity, operator_path
from fleet.local import PENDING, Local, node_name
from fleet.ports import LOOPBACK, PORT, Addresses
from fleet.process import BFT
from nodes.bft import keys
from nodes.bft.ed25519 import new_key, public_key
from nodes.files import write_atomically
from nodes.tcp.settings import address
from splitbrain_io.console import say
from splitbrain_io.errors import UsageError

SIZE = 4
GENESIS, CARDS = "genesis.json", "cards"
"""files in ``.fleet``: only the operator's machine has the first, and only a validator's machine the second"""
REPLACE = "to replace a validator, export the board and import it into a new fleet"
CARD = re.compile(r"[0-9a-f]{64}@[\w.:\[\]-]+:\d{1,5}", re.ASCII)
Hex = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{64}\Z")]
T = TypeVar("T")


class Genesis(msgspec.Struct, forbid_unknown_fields=True):
    """All that the validators must agree on. ``secret`` only keeps strangers off their ports."""

    format: Literal[1]
    operator: Hex
    secret: Hex
    cards: list[str]

    def __post_init__(self) -> None:
        for card in self.cards:
            if not CARD.fullmatch(card) or not 0 < int(card.rpartition(":")[2]) < 65534:
                raise UsageError(f"fleet up: expected a card (KEY@HOST:PORT), got {card!r:.100}")
        parts = [part for card in self.cards for part in card.split("@")]
        if twice := [part for part in parts if parts.count(part) > 1]:
            raise UsageError(f"fleet up: {twice[0]} appears twice among the validators")
        if len(self.cards) < SIZE or len(self.cards) % 3 != 1:
            raise UsageError(f"fleet up: expected 3f+1 validators (4, 7, 10, ...), got {len(self.cards)}")

    @property
    def chain(self) -> str:
        return sha256(msgspec.json.encode(self)).hexdigest()[:32]

    def listed(self, part: int) -> dict[str, str]:
        """Return the public key (0) or the peer address (1) of each validator, by name."""
        return {node_name(number): card.split("@")[part] for number, card in enumerate(self.cards, 1)}

    def save_identity(self, name: str, private: str, path: Path) -> None:
        clients = {n: Addresses.of(peer).client for n, peer in self.listed(1).items()}
        validators = {n: {"key": key, "client": clients[n]} for n, key in self.listed(0).items()}
        identity = Identity(name, bytes.fromhex(private), b"", (*clients.values(),), self.chain, validators)
        issuing.save(identity, self.secret.encode(), path)


def set_up(local: Local, size: int, host: str, port: int, cards: list[str], file: Path | None) -> bool:
    """Take the next step of the setup, if one is left. Return whether to start."""
    genesis = _read(file, Genesis, "the operator's genesis.json") if file else None
    if local.exists:
        peers = [address(peer) for peer in local.saved_members.values()]
        is_same = any(host in ("", old_host) and port in (0, old_port) for old_host, old_port in peers)
        is_same &= genesis is None or genesis.chain == read_identity(str(local.root / OBSERVER)).chain
        if cards or not is_same or size not in (0, len(peers)):
            raise UsageError(f"fleet up: the validators in {local.root} are fixed; use export and import")
        return True
    pending = local.root / PENDING
    own = _read(pending, dict[str, Hex], "a signing key") if pending.exists() else {}
    if genesis and not own.keys() & genesis.cards:
        raise UsageError(f"fleet up: {file} lacks this machine's card, from `--strategy bft --host HOST`")
    if not (genesis or cards):
        if own or (host and not size):
            _show_card(local, own or _new_keys([listening_address(host, port)]))
            return False
        first = port or (0 if host in ("", LOOPBACK) else PORT)
        ports = [first and first + 3 * number for number in range(size or SIZE)]
        own = _new_keys([listening_address(host or LOOPBACK, each) for each in ports])
    genesis = genesis or _become_operator(cards or [*own])
    _adopt(local, genesis, own)
    if cards:
        write_atomically(path := local.root / GENESIS, msgspec.json.encode(genesis) + b"\n", 0o600)
        say(f"copy {path} to each validator's machine, and run there: splitbrain fleet up --genesis FILE")
    return bool(local.processes)


def missing_validators(local: Local) -> str:
    """Return a message about the validators of this machine whose directories are gone, or "" if there are none.

    Raises UsageError if none is left. A machine has one validator or all, unless it is only the operator's.
    """
    here = local.processes
    is_only_operator = (local.root / GENESIS).exists() and not (local.root / CARDS).exists()
    if not (here or is_only_operator):
        raise UsageError(f"fleet up: {local.root} has lost the directory of its validator; {REPLACE}")
    missing = [name for name in local.saved_members if name not in here]
    if len(here) < 2 or not missing:
        return ""
    return f"{local.root} has lost the directory of {', '.join(missing)}; {REPLACE}"


def _new_keys(addresses: list[str]) -> dict[str, str]:
    """Make a validator's private key for each address. Return them by card."""
    return {f"{public_key(private := new_key())}@{where}": private for where in addresses}


def _show_card(local: Local, own: dict[str, str]) -> None:
    (local.root / ".gitignore").write_text("*\n")
    write_atomically(local.root / PENDING, msgspec.json.encode(own), 0o600)
    say(f"this machine's card is {', '.join(own)}")
    say("give it to the operator, who runs: splitbrain fleet up --validators CARD,CARD,CARD,CARD")


def _read(file: Path, kind: type[T], expected: str) -> T:
    try:
        data = sys.stdin.buffer.read() if str(file) == "-" else file.read_bytes()
        return msgspec.json.decode(data, type=kind)
    except ValueError as e:
        raise UsageError(f"fleet up: {file}: expected {expected}: {e}") from e


def _become_operator(cards: list[str]) -> Genesis:
    """Make the operator's key, outside ``.fleet``."""
    private = new_key()
    genesis = Genesis(1, public_key(private), secrets.token_hex(32), cards)
    genesis.save_identity(OPERATOR, private, path := Path(operator_path(genesis.secret.encode())))
    say(f"the operator's key is in {path}; back it up, and keep it from agents and other machines")
    say("once the board serves, give each agent a key: splitbrain fleet agents issue NAME FILE")
    return genesis


def _adopt(local: Local, genesis: Genesis, own: dict[str, str]) -> None:
    """Write the fleet's files, and start the validators whose private keys are in ``own``."""
    peers, public = genesis.listed(1), keys.Public(genesis.chain, genesis.listed(0), genesis.operator)
    local.create(genesis.secret)
    genesis.save_identity(ANONYMOUS, new_key(), local.root / OBSERVER)
    if own.keys() & genesis.cards:
        write_atomically(local.root / CARDS, "".join(f"{card}\n" for card in own).encode())
    for name, card in zip(peers, genesis.cards, strict=True):
        if card in own:
            with suppress(FileExistsError):  # from an attempt that was interrupted
                keys.write(local.root / name, public, own[card])
            local.start(name, peers[name], peers, BFT)
    local.save_members(peers, BFT)
    (local.root / PENDING).unlink(missing_ok=True)
