"""A full disk is no bug in Splitbrain."""

import errno
import os
import sys
from pathlib import Path

import pytest

from harness import cli
from harness.errors import HarnessError
from tests.text import mentions

NODE = Path(__file__).parents[1] / "live/toy/node.py"
FULL = OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.mark.parametrize("error", [FULL, HarnessError(f"a worker: OSError: {FULL}")])
def test_a_full_disk_gets_one_line(call, monkeypatch, error):
    def fail(_):
        raise error

    monkeypatch.setattr(cli, "invoke", fail)
    called = call("test")
    [line] = called.err.splitlines()
    assert called.code == 254
    assert mentions(line, "disk is full", "store")


def test_a_node_that_exits_on_the_machines_full_disk_has_no_verdict(call, tmp_path):
    source = NODE.read_text().replace('JOURNAL.open("a")', 'open("/dev/full", "a")')
    (node := tmp_path / "node.py").write_text(source)
    flags = ("--workload=echo", "--nodes=1", "--time-limit=5")
    called = call("test", f"--bin={sys.executable}", f"--arg={node}", *flags)
    assert called.code == 254, called
    assert mentions(called.err, "disk is full", "n0")
