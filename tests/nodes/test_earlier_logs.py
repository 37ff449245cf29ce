"""Logs that earlier versions wrote: ten writes and an added element, in term 1."""

from __future__ import annotations

from pathlib import Path

import pytest

from nodes.kernel import Now, Persist, Start, Stored, Timer
from nodes.raft.messages import RaftRecord
from nodes.raft.system import build_raft
from nodes.wal import Wal
from nodes.wal_files import SECTOR
from tests.nodes.memory_disk import Memory

EARLIER = Path(__file__).parent / "earlier"
DIGEST = 3893793779


class Member:
    """The only member of a cluster, started on an earlier version's disk. It leads at once."""

    def __init__(self, files, **config):
        self.wal = Wal(files, RaftRecord)
        self.core = build_raft("n0", ("n0",), None, config)
        self.feed(Start(tuple(self.wal.recover())))
        self.feed(Timer("election"))

    def feed(self, event):
        for effect in self.core.handle(event, Now(0, 0)):
            if isinstance(effect, Persist):
                self.wal.write(effect.records, effect.compacts)
                self.wal.sync()
                self.wal.mark_synced()
                self.feed(Stored(effect.token))


def found(version):
    names = {"wal": f"raft-{version}.wal", "wal.before": f"raft-{version}.wal.before"}
    return {name: (EARLIER / path).read_bytes() for name, path in names.items() if (EARLIER / path).exists()}


@pytest.mark.parametrize("version", [1, 2])
def test_a_log_of_an_earlier_version_opens_whole(version):
    files = Memory(found(version))
    for term in (2, 3):
        member = Member(files)
        assert member.core.term == term
        assert member.core.commit == 11 + term, "an entry for each term"
        assert member.core.machine.read({"type": "read", "key": "k1"})["value"] == 9
        assert member.core.sessions["c1"][0] == 10
        assert member.core.machine.digest == DIGEST


def test_a_log_of_version_2_whose_summary_has_rotted_opens_by_the_file_before_it():
    files = Memory(found(2))
    files.pwrite("wal", SECTOR + 20, b"\xff")
    assert Member(files).core.machine.digest == DIGEST


@pytest.mark.parametrize("lost", ["", "summary.10"])
def test_a_directory_of_version_3_opens_whole_from_either_snapshot(lost):
    """Commit c7ec365 wrote it: forty writes, with a snapshot after every fourth."""
    files = {path.name: path.read_bytes() for path in (EARLIER / "raft-3").iterdir() if path.name != lost}
    member = Member(Memory(files))
    assert member.core.commit == 42
    assert member.core.machine.read({"type": "read", "key": "k0"})["value"] == 40
    assert member.core.machine.digest == 503719124
