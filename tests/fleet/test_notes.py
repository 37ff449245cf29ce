"""Revisions of notes in a fleet without a leader."""

from __future__ import annotations

from fleet.notes import Notes
from nodes.gossip.messages import Born
from tests.nodes.gossip.one import One


def test_writes_of_a_note_have_different_positive_revisions_before_any_clock_is_known():
    revisions = []
    for name in ("n0", "n1", "n2"):
        one = One(name, core=Notes, records=[Born(name)])
        own = [one.ask(type="put", key="k", value=value)["revision"] for value in "ab"]
        assert 0 < own[0] < own[1] == one.ask(type="get", key="k")["revision"]
        revisions += own
    assert len(set(revisions)) == 6
