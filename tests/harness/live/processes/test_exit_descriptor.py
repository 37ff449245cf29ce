"""The exit of a node's process is noticed, whether or not Python has ``os.pidfd_open``."""

from __future__ import annotations

import os
import select
import subprocess

import pytest

from harness.live.processes.exits import exit_descriptor


@pytest.mark.parametrize("has_pidfd", [True, False])
def test_it_becomes_readable_at_the_exit_and_leaves_the_status(
    monkeypatch: pytest.MonkeyPatch, has_pidfd: bool
) -> None:
    if not has_pidfd:
        monkeypatch.delattr(os, "pidfd_open", raising=False)
    with subprocess.Popen(["sh", "-c", "read line; exit 3"], stdin=subprocess.PIPE) as child:
        descriptor = exit_descriptor(child.pid)
        assert not select.select([descriptor], [], [], 0.02)[0]
        assert child.stdin is not None
        child.stdin.close()
        assert select.select([descriptor], [], [], 30)[0]
        os.close(descriptor)
        assert child.wait() == 3
