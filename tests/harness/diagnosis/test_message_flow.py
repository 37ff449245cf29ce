"""Where the sequence diagram opens."""

from types import SimpleNamespace

import pytest

from harness.diagnosis.message_flow import focus_ns


@pytest.mark.parametrize(("traced", "focus"), [([3, 5], 5), ([], 9)])
def test_a_violation_in_the_trace_is_marked_before_its_client_gives_up(traced, focus):
    events = [SimpleNamespace(time=time) for time in traced]
    worst = SimpleNamespace(type="disagreement", events=events, damaged=2, seen=9)
    assert focus_ns(None, SimpleNamespace(incidents=[worst])) == focus
