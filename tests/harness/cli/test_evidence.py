"""``splitbrain evidence verify`` says who is guilty, or in one line why nothing is proved."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.checkers.byzantine.proofs import PROOF
from tests.command_line import Call, refused


def test_the_guilty_are_named(call: Call) -> None:
    Path("evidence.json").write_bytes(PROOF)
    called = call("evidence", "verify", "evidence.json")
    assert called.code == 0
    assert [line.split(" is Byzantine, ")[0] for line in called.out.splitlines()] == [
        "proved: n2",
        "proved: n3",
    ]


@pytest.mark.parametrize("at", [0, len(PROOF) // 3, len(PROOF) // 2, len(PROOF) - 1])
def test_one_changed_byte_and_it_says_no(call: Call, at: int) -> None:
    Path("evidence.json").write_bytes(PROOF[:at] + bytes([PROOF[at] ^ 1]) + PROOF[at + 1 :])
    called = call("evidence", "verify", "evidence.json")
    assert called.code == 1
    assert called.out.startswith("not proved: ")
    assert (called.out + called.err).count("\n") == 1


def test_malformed_evidence_is_rejected(call: Call) -> None:
    Path("other.json").write_text('{"verdict": "valid"}')
    refused(call("evidence", "verify", "other.json"), "other.json", "expected")
    refused(call("evidence", "verify", "missing.json"), "missing.json")
    refused(call("evidence", "verify", "."), "expected")
    refused(call("evidence", "verify"))
    refused(call("evidence", "prove"), "verify")
