"""A field of ``System`` that was renamed is rejected with its new name."""

import pytest
from msgspec.structs import replace

from nodes.description import System
from nodes.raft.system import SYSTEM as RAFT


@pytest.mark.parametrize(
    ("old", "new"), [("bears", "tolerates"), ("judging", "checker_options"), ("usual", "defaults")]
)
def test_a_removed_field_names_its_replacement(old, new):
    field = {old: getattr(RAFT, new)}
    with pytest.raises(TypeError, match=f"rename it to `{new}`"):
        System("mine", RAFT.build, RAFT.messages, RAFT.records, RAFT.requests, **field)
    with pytest.raises(TypeError, match=f"rename it to `{new}`"):
        replace(RAFT, **field)
