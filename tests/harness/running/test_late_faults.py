"""Which delays of faults count as the machine's slowness."""

import pytest

from checkers.history import NEMESIS, Op
from harness.planning.spec import SECOND
from harness.running.recording.fault_statistics import late_s
from nemeses.fault import Fault
from nemeses.schedule import Schedule


@pytest.mark.parametrize(
    ("family", "second_s", "late"), [("restart", 12, 0), ("restart", 17, 5), ("kill", 12, 10)]
)
def test_a_slow_shutdown_makes_no_fault_late(family, second_s, late):
    """The first fault takes from 1 to 11 s to inject, and the second was planned for 2 s."""
    planned = [
        Fault(start_ms=at, stop_ms=at + 1, family=family, shape="one", target="one") for at in (1000, 2000)
    ]
    values = [{"fault": 0, "phase": "start", "since": SECOND}, {"fault": 1, "phase": "start"}]
    ops = [
        Op(index, at_s * SECOND, NEMESIS, "info", family, value=values[index])
        for index, at_s in enumerate((11, second_s))
    ]
    assert late_s(Schedule(faults=planned), ops) == late
