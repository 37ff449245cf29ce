"""Rebuilds a board from one validator's log, and checks that a quorum has signed all that it rests on."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from fleet.bft.config import BoardConfig
from fleet.bft.ledger import BoardLedger
from fleet.bft.member import BoardMember
from nodes.bft import keys
from nodes.bft.ledger import recover
from nodes.bft.messages import PRECOMMIT, Certificate, Decided, digest_of


class _Verifier(BoardMember):
    def is_decided(self, proof: Certificate) -> bool:
        has_quorum = 3 * len(proof.signatures) > 2 * len(self._members)
        return proof.kind == PRECOMMIT and has_quorum and self._verified(proof) is not None


def verified_ledger(directory: Path, records: Iterable[Any], settings: Mapping[str, Any]) -> BoardLedger:
    """Replay the records of the validator that has its keys in ``directory``. Raises a one-line ValueError."""
    public, _ = keys.read(directory)
    config = msgspec.convert({**settings, "chain": public.chain}, BoardConfig)
    members = tuple(public.members)
    verifier = _Verifier(directory.name, members, config)
    verifier.read_keys(directory)
    ledger = BoardLedger(config, members, public.clients)
    recover(records, config, ledger)
    if offer := ledger.offer():
        is_right = digest_of(offer.height, offer.chunks) == offer.proof.state
        if not (is_right and verifier.is_decided(offer.proof)):
            raise ValueError(f"{directory}: no quorum has signed the snapshot at height {offer.height}")
    for decided in ledger.decisions:
        if not verifier.is_decided(decided):
            raise ValueError(f"{directory}: no quorum has signed the block at height {decided.height}")
    return ledger


def has_gap(records: Iterable[Any], ledger: BoardLedger) -> bool:
    """Return whether the log has decisions that its replay skipped: they follow a lost snapshot."""
    return any(type(record) is Decided and record.certificate.height > ledger.height for record in records)
