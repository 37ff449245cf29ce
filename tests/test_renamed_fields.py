"""A renamed field works by either name."""

from collections.abc import Mapping
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from harness.campaigns.results.journal_entry import FaultEffects
from harness.comparing.comparison import Question
from nodes.raft.messages import Heartbeat
from splitbrain_loader.renamed import alias_fields


class Renamed(msgspec.Struct, frozen=True):
    name: str
    old: Mapping[str, int] = {}
    new: Mapping[str, int] = {}
    _aliased: tuple[Any, ...] = ()

    def __post_init__(self):
        alias_fields(self, new="old")


@pytest.mark.parametrize("first", ["old", "new"])
@pytest.mark.parametrize("second", ["old", "new"])
@pytest.mark.parametrize("value", [{"b": 2}, {}])
def test_the_name_that_was_set_last_wins(first, second, value):
    made = Renamed("x", **{first: {"a": 1}})
    assert made.old == made.new == replace(made, name="y").old == {"a": 1}
    changed = replace(made, **{second: value})
    assert changed.old == changed.new == value


def test_constructors_take_their_released_keywords():
    assert Heartbeat(1, 2, 3, edition=1) == Heartbeat(1, 2, 3, version=1)
    assert FaultEffects(bit=2, did_not_bite=1) == FaultEffects(2, 1)
    assert Question(name="n", words="w", unit="s", value=lambda run: run + 1).value(1) == 2
