"""The counts of crashes at points, which runs share."""

from __future__ import annotations

from pathlib import Path

from harness.running.faults.crash_point_counts import PointTally

POINT = ("leader", "sync wal")


def test_runs_see_each_others_crashes_despite_a_damaged_line(tmp_path: Path) -> None:
    one, two = PointTally(tmp_path / "tally"), PointTally(tmp_path / "tally")
    assert (one.see(POINT), one.see(POINT)) == (False, True)
    one.count(POINT, "kill", 20)
    with (tmp_path / "tally").open("ab") as file:
        file.write(b"{garbage\n")
    two.count(POINT, "kill", 300)
    one.refresh()
    for tally in (one, two):
        counts = (
            tally.crashes(POINT, "kill"),
            tally.crashes(POINT, "kill", 20),
            tally.crashes(POINT, "power-loss"),
        )
        assert (counts, tally.tried, tally.total) == ((2, 1, 0), {POINT}, 2)


def test_a_crash_under_another_workload_does_not_use_up_the_point(tmp_path: Path) -> None:
    PointTally(tmp_path / "tally", "register").count(POINT, "kill", 20)
    tally = PointTally(tmp_path / "tally", "g-set")
    tally.refresh()
    assert (tally.crashes(POINT, "kill"), tally.tried) == (0, {POINT})


def test_a_run_that_cannot_reach_the_file_counts_alone(tmp_path: Path) -> None:
    tally = PointTally(tmp_path / "absent" / "tally")
    tally.count(POINT, "kill", 20)
    assert tally.crashes(POINT, "kill") == 1
