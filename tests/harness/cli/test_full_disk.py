"""A full disk is no bug in Splitbrain."""

import errno
import os

import pytest

from harness import cli
from harness.errors import HarnessError
from tests.text import mentions

FULL = OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.mark.parametrize("error", [FULL, HarnessError(f"a worker: OSError: {FULL}")])
def test_a_full_disk_gets_one_line(call, monkeypatch, error):
    def fail(_):
        raise error

    monkeypatch.setattr(cli, "_invoke", fail)
    called = call("test")
    [line] = called.err.splitlines()
    assert called.code == 254
    assert mentions(line, "disk is full", "store")
