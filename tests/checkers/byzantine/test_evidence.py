"""A file of evidence proves guilt by itself, and no byte of it can be changed."""

from __future__ import annotations

import pytest

from checkers.byzantine.evidence import Guilty, NoEvidenceError, NotProvedError, verify, write
from tests.checkers.byzantine.members import V, W, says
from tests.checkers.byzantine.proofs import PROOF, guilty


def test_it_names_the_guilty() -> None:
    assert [(who.member, proof.offence) for who, proof in verify(PROOF)] == [
        ("n2", "amnesia"),
        ("n3", "equivocation"),
    ]


def test_one_changed_byte_and_it_proves_nothing() -> None:
    for at in range(len(PROOF)):
        for flip in (1, 32):
            changed = bytearray(PROOF)
            changed[at] ^= flip
            with pytest.raises(NotProvedError) as refused:
                verify(bytes(changed))
            assert "\n" not in str(refused.value)


@pytest.mark.parametrize(
    "proof",
    [
        guilty(says("n3", "prevote", 0, V), says("n3", "prevote", 1, W)),
        guilty(says("n3", "prevote", 0, V), says("n3", "prevote", 0, V)),
        guilty(says("n3", "prevote", 0, V), says("n3", "prevote", 0, W, key="n2")),
        guilty(says("n3", "precommit", 1, V), says("n3", "prevote", 2, W, 1), "amnesia"),
        guilty(says("n3", "precommit", 1, V), says("n3", "prevote", 2, W), "equivocation"),
    ],
)
def test_what_honest_members_may_sign_proves_nothing(proof: Guilty) -> None:
    with pytest.raises(NotProvedError, match="n3"):
        verify(write([proof]))


@pytest.mark.parametrize("data", [b"", b"{}", b"\x00\xff", b'{"verdict": "valid"}\n', b"splitbrain-bft/1 x"])
def test_other_files_are_none(data: bytes) -> None:
    with pytest.raises(NoEvidenceError):
        verify(data)
