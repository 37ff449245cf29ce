"""A renamed field works by either name."""

from collections.abc import Mapping
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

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
