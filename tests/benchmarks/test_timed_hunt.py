"""The script that times hunts still works with the present code. No other test imports it."""

import argparse

from benchmarks.detection.first_failure import hunts
from benchmarks.earlier import ROOT


def test_a_planted_bug_gets_a_time():
    [hunt] = hunts(ROOT, "raft:vote-not-persisted", argparse.Namespace(seed=1, seeds=1, seconds=60))
    assert hunt["sign"]
    assert 0 < hunt["cpu_s"] < 60
