from __future__ import annotations

import pytest

from checkers.liveness.health import ServiceHealth
from checkers.record import Record, TraceEvent


@pytest.mark.parametrize(
    ("states", "verdict"), [([True], "valid"), ([None, True], "unknown"), ([None, False], "invalid")]
)
def test_health_that_cannot_be_told_is_unknown(states: list[bool | None], verdict: str) -> None:
    trace = [
        TraceEvent(index=n, time=n, node="app", kind="health", data={"healthy": state, "why": "exited"})
        for n, state in enumerate(states)
    ]
    result = ServiceHealth().check(Record([], trace))
    assert result.verdict == verdict
    assert ("app exited" in result.why) == (verdict != "valid")
