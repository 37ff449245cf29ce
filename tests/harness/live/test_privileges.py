"""Root without capabilities, as in a container, gets what an ordinary user gets."""

import os
from pathlib import Path

import pytest

from harness.live import privileges
from tests.command_line import Call, refused
from tests.harness.hunting.scripted_hunts import CLIENT

DOCKER_DEFAULT = 0xA80425FB
RUN = ("test", "--system", "db.py", "--nodes", "2", "--time-limit", "0.3", "--recovery-s", "0.1")


@pytest.mark.parametrize(
    ("user", "added", "expected"),
    [(0, 0, False), (0, 1 << 12, False), (0, 1 << 21, False), (0, 0x201000, True), (1000, 0x201000, False)],
)
def test_root_needs_both_capabilities(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, user: int, added: int, expected: bool
) -> None:
    status = tmp_path / "status"
    status.write_text(f"CapPrm:\t000001ffffffffff\nCapEff:\t{DOCKER_DEFAULT | added:016x}\n")
    monkeypatch.setattr(privileges, "STATUS", status)
    monkeypatch.setattr(os, "geteuid", lambda: user)
    assert privileges.is_privileged() is expected


@pytest.mark.needs("ip", "iptables")  # the programs, but not the capabilities
def test_nodes_start_without_namespaces(call: Call) -> None:
    Path("db.py").write_text(CLIENT)
    called = call(*RUN, "--nemesis", "none", "--option", "workload={read_percent: 100}")
    assert called.code in (0, 2), called
    refused(call(*RUN, "--nemesis", "partition"), "CAP_SYS_ADMIN")
