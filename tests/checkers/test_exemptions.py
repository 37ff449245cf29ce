"""Exemptions appear in the result, and too many of them leave it unknown."""

import msgspec
import pytest

from checkers.exemptions import Exemption, exemptions, with_exemptions
from checkers.result import MOSTLY_EXCUSED, Result

VALID = Result("valid", "some", coverage={"keys": 4})


def test_an_exemption_that_excused_nothing_is_not_listed() -> None:
    assert with_exemptions(VALID, Exemption(0, 4, "key", "away")) == VALID


def test_exemptions_survive_storage() -> None:
    given = [Exemption(2, 4, "key", "away"), Exemption(1.5, 30.0, "second", "not ready")]
    stored = msgspec.json.decode(msgspec.json.encode(with_exemptions(VALID, *given)), type=Result)
    assert (stored.verdict, stored.coverage["keys"], exemptions(stored)) == ("valid", 4, given)


@pytest.mark.parametrize(("unit", "verdict"), [("key", "unknown"), ("node", "valid")])
def test_parts_of_one_whole_are_added_up(unit: str, verdict: str) -> None:
    first = with_exemptions(VALID, Exemption(2, 4, "key", "away"))
    result = with_exemptions(first, Exemption(1, 4, unit, "wiped"))
    assert result.verdict == verdict
    assert (result.reason == MOSTLY_EXCUSED) == ("wiped" in result.why) == (verdict == "unknown")


def test_an_invalid_verdict_stays_invalid() -> None:
    assert with_exemptions(Result("invalid", "some"), Exemption(4, 4, "key", "away")).verdict == "invalid"


def test_other_data_under_the_same_key_is_no_exemption() -> None:
    assert exemptions(Result("valid", "own", coverage={"excused": 3})) == []
