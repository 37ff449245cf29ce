"""Commands whose process lacks standard output, or may open few files."""

import subprocess
import sys
from pathlib import Path

import pytest

SPLITBRAIN = Path(sys.executable).with_name("splitbrain")
NODE = Path(__file__).parents[1] / "live/toy/node.py"


def exit_code(script, directory, *arguments):
    return subprocess.run(
        ["sh", "-c", script, "sh", SPLITBRAIN, *arguments], cwd=directory, check=False
    ).returncode


@pytest.mark.nightly
def test_a_closed_standard_output_does_not_change_the_verdict(tmp_path):
    assert exit_code('"$@" >&-', tmp_path, "test", "--time-limit=1", "--seed=1") == 0


@pytest.mark.nightly
def test_a_cluster_may_need_more_files_than_the_soft_limit(tmp_path):
    flags = (f"--bin={NODE}", "--workload=echo", "--nodes=16", "--time-limit=2", "--rate=20")
    assert exit_code('ulimit -S -n 48 && "$@"', tmp_path, "test", *flags) == 0
