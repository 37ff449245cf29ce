"""A look at the main thread is never interrupted by the next one."""

import time

from harness import alarms


def test_a_slow_look_is_not_looked_at(monkeypatch):
    monkeypatch.setattr(alarms, "LOOK_S", 0.002)
    events = []

    def look(_frame):
        if len(events) < 6:
            events.append("begins")
            time.sleep(0.02)
            events.append("ends")

    with alarms.looking(look):
        while len(events) < 6:
            time.sleep(0.001)
    assert events == ["begins", "ends"] * 3
