"""Revisions of notes in a fleet without a leader."""

from __future__ import annotations

import pytest

from fleet.notes import Notes
from nodes.gossip.messages import Born
from nodes.systems import SYSTEMS
from tests.nodes.gossip.one import One


def test_writes_of_a_note_have_different_positive_revisions_before_any_clock_is_known():
    revisions = []
    for name in ("n0", "n1", "n2"):
        one = One(name, core=Notes, records=[Born(name)])
        own = [one.ask(type="put", key="k", value=value)["revision"] for value in "ab"]
        assert 0 < own[0] < own[1] == one.ask(type="get", key="k")["revision"]
        revisions += own
    assert len(set(revisions)) == 6


def test_a_write_after_a_lone_restart_is_later_than_older_writes_elsewhere():
    early, late = (One(name, core=Notes, records=[Born(name)]) for name in ("n2", "n0"))
    early.ms, late.ms = 1000, 2000
    old, new = (one.ask(type="put", key="k", value=one.ms)["revision"] for one in (early, late))
    assert new - old > 900_000, "revisions are microseconds, and the greater one stays"


def test_a_note_is_found_after_a_lone_restart_and_not_after_its_removal():
    one = One("n0", core=Notes, records=[Born("n0")])
    for key, value in (("kept", 1), ("gone", 1), ("gone", None)):
        one.ask(type="put", key=key, value=value)
    for node in (one, One("n0", core=Notes, records=one.disk)):
        assert node.ask(type="get", key="gone") == {"type": "get_ok", "value": None, "revision": 0}
        revision = node.ask(type="get", key="kept")["revision"]
        assert revision > 0
        assert node.ask(type="list") == {"type": "list_ok", "keys": [["kept", revision]], "total": 1}


@pytest.mark.parametrize("bug", SYSTEMS["notes"].bugs)
def test_every_listed_bug_gives_a_faulty_node_that_serves_notes(bug):
    core = type(SYSTEMS["notes"].build("n0", ("n0",), bug, {}))
    faulty = SYSTEMS["gossip"].bugs[bug].core
    assert issubclass(core, faulty)
    assert issubclass(core.replica_type, faulty.replica_type)
    one = One("n0", core=core, records=[Born("n0")])
    one.ask(type="put", key="k", value=1)
    assert one.ask(type="list")["total"] == 1
