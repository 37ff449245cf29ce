"""Reading and writing ``evidence.json``, a self-contained proof that nodes were Byzantine.

For each guilty member, the file holds its public key and two conflicting statements that it signed:

    {
      "evidence": 1,
      "guilty": [{"member": "n3", "key": HEX, "offence": "equivocation",
                  "signed": [{"text": "splitbrain-bft/1 demo 7 1 prevote 9f86... -1", "signature": HEX}, ...]}],
      "sha256": HEX
    }

The two texts and their signatures alone prove the guilt (nodes/bft/README.md). ``sha256`` is the
hash of ``guilty`` as JSON without spaces. It proves nothing; it reveals damage to fields that no signature covers,
such as names.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256

import msgspec

from checkers.byzantine.signatures import is_signed
from checkers.byzantine.statement import TEXT, Conviction, Offence, Statement, offence
from checkers.result import Result

_BEGIN, _END = b'{\n  "evidence": 1,\n', b'"\n}\n'
"""How an evidence file begins and ends. With only one of them it is damaged; with neither, something else."""


class NoEvidenceError(ValueError):
    """An error for a file that is not an evidence file. The message is one line."""


class NotProvedError(ValueError):
    """The file does not prove what it claims. The message is one line."""


class Signed(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    text: str
    signature: str


class Guilty(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The evidence against one member. ``signed`` holds its two conflicting statements, ordered by round."""

    member: str
    key: str
    offence: Offence
    signed: tuple[Signed, Signed]


class _File(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    evidence: int
    guilty: tuple[Guilty, ...]
    sha256: str


def write(guilty: Sequence[Guilty]) -> bytes:
    """Encode the proofs as the contents of ``evidence.json``."""
    found = _File(1, tuple(guilty), sha256(msgspec.json.encode(guilty)).hexdigest())
    return msgspec.json.format(msgspec.json.encode(found), indent=2) + b"\n"


def gathered(results: Iterable[Result]) -> bytes | None:
    """Return the contents of ``evidence.json`` for a run's results, or None if no member is guilty."""
    guilty = [
        proof for r in results if r.checker == "accountability" for proof in r.coverage.get("guilty", ())
    ]
    return write(msgspec.convert(guilty, list[Guilty])) if guilty else None


def verify(data: bytes) -> list[tuple[Guilty, Conviction]]:
    """Return the guilty members that an evidence file names, each with the two statements that convict it.

    Raises NoEvidenceError if ``data`` is some other file, and NotProvedError if it was changed or proves no guilt.
    """
    if not (data.startswith(_BEGIN) or (data.endswith(_END) and b"splitbrain-bft/1 " in data)):
        raise NoEvidenceError(
            "not an evidence file; expected the evidence.json of a run with Byzantine nodes"
        )
    try:
        found = msgspec.json.decode(data, type=_File)
    except (msgspec.MsgspecError, UnicodeDecodeError) as e:
        raise NotProvedError(f"the file is corrupt: {e}") from e
    if write(found.guilty) != data:
        raise NotProvedError("the file was modified after it was written")
    if not found.guilty:
        raise NotProvedError("the file contains no evidence against any node")
    return [(guilty, _proved(guilty)) for guilty in found.guilty]


def _proved(guilty: Guilty) -> Conviction:
    (chain, first), (other, second) = (read(guilty.member, signed) for signed in guilty.signed)
    for signed in guilty.signed:
        if not is_signed(guilty.key, signed.text, signed.signature):
            raise NotProvedError(f"{guilty.member} did not sign {signed.text!r}")
    if chain != other or offence(first, second) != guilty.offence:
        raise NotProvedError(
            f"the statements that {guilty.member} signed do not prove {guilty.offence}: an honest node "
            "could have signed both"
        )
    return Conviction(guilty.offence, first, second)


def read(member: str, signed: Signed) -> tuple[str, Statement]:
    """Parse a text signed by ``member`` into (chain name, statement). Raises NotProvedError if it is malformed."""
    match = TEXT.fullmatch(signed.text)
    if match is None:
        raise NotProvedError(f"{signed.text!r} is not a valid proposal or vote")
    said = {**match.groupdict(), "by": member, "signature": signed.signature}
    return match[1], msgspec.convert(
        {**said, "value": said["value"].replace("nil", "") or None}, Statement, strict=False
    )
