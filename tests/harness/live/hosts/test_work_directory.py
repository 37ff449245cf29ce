"""Where a host keeps Splitbrain's files."""

from __future__ import annotations

from contextlib import closing

import pytest

from harness.errors import UsageError
from harness.live.hosts.host import Lease, Machine
from harness.live.remote.hosts_file import Host, read_hosts
from harness.live.remote.local import LocalRemote


@pytest.mark.parametrize("folder", ["~/work dir", "work dir", "./work dir/"])
def test_a_directory_that_is_not_absolute_is_in_the_home_directory(tmp_path, monkeypatch, folder):
    (home := tmp_path / "home").mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(tmp_path)
    with closing(Machine(Host(name="a", host="127.0.0.1", folder=folder), LocalRemote("a"))) as machine:
        machine.probe()
        machine.hold(Lease.own(tmp_path))
        assert (home / "work dir" / "run" / "lease").exists()
        machine.collect("n0", tmp_path / "absent")  # a node that never started has no files
        machine.leave()
    assert sorted(tmp_path.rglob("*")) == [home, home / "work dir"]


def test_the_home_directory_of_a_named_user_is_refused(tmp_path):
    (path := tmp_path / "hosts.yaml").write_text("hosts: [{name: a, host: 127.0.0.1, folder: ~other/work}]")
    with pytest.raises(UsageError, match="~other/work"):
        read_hosts(path)
