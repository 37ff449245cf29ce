"""How the story tells the end of a real node that a fault has stopped or killed."""

import pytest

from checkers.result import Anomaly
from harness.live.containers.container import exit_status
from tests.harness.diagnosis.real_runs import write_real
from tests.harness.diagnosis.runs import MS, Run, S, assert_supported, invalid, story
from tests.text import mentions


@pytest.mark.parametrize(
    ("family", "status", "is_told"),
    [("restart", -9, True), ("recreate", -9, True), ("restart", -15, False), ("kill", -9, False)],
)
def test_a_graceful_stop_that_ends_in_a_kill_says_so(tmp_path, family, status, is_told):
    run = Run()
    sent = run.does(MS, 2 * MS, "n0", "enqueue", 7)
    run.event(11 * S, "n0", "killed", exit_status=status)
    run.fault(0, 11 * S + MS, "start", family, targets=["n0"], takes=["life"], since=S)
    run.fault(0, 12 * S, "stop", family, targets=["n0"], evidence={"bit": True})
    taken = run.does(13 * S, 13 * S + MS, "n0", "dequeue", None)
    write_real(run, tmp_path, invalid("mine", Anomaly("lost", [*sent, *taken])))
    assert mentions(story(assert_supported(tmp_path)), "grace period", "SIGKILL") == is_told


def test_a_kill_precedes_the_crash_that_it_causes_even_if_it_is_seen_later(tmp_path):
    run = Run()
    crash = run.event(S + 100 * MS, "n1", "panic", why="exited with status 1: connection lost")
    run.event(S + 300 * MS, "n0", "killed", exit_status=-9)
    run.fault(0, S + 301 * MS, "start", "kill", targets=["n0"], takes=["life"], since=S)
    run.fault(0, 3 * S, "stop", "kill", targets=["n0"], evidence={"bit": True})
    write_real(run, tmp_path, invalid("startup", Anomaly("panic", [], [crash], data={"node": "n1"})))
    told = story(assert_supported(tmp_path))
    assert told.index("n0 was killed") < told.index("connection lost")


@pytest.mark.parametrize(("status", "expected"), [(128, 128), (137, -9), (192, -64), (193, 193), (255, 255)])
def test_only_a_status_that_a_signal_can_cause_is_taken_for_one(status, expected):
    assert exit_status(status) == expected
