"""The audit accepts the real log, and rejects logs that break a guarantee of recovery."""

from __future__ import annotations

import pytest

from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.sim import log_audit
from harness.sim.disk import SimFiles
from harness.sim.log_audit import LogAudit
from nemeses.port import Damage
from nodes.description import System
from nodes.kernel import Record
from nodes.wal import Wal
from tests.text import mentions


class Value(Record, frozen=True, tag="value"):
    number: float


class Node:
    def __init__(self, log):
        self.files, self.audit = SimFiles(), LogAudit(Streams(1).stream("rehearsal"))
        self.audit.make_wal, self.audit.records = log, Value
        self.start()

    def start(self):
        self.wal = self.audit.open(self.files)
        return [value.number for value in self.audit.recover(self.wal, self.files)]

    def write(self, *numbers, compaction=""):
        records = [Value(number) for number in numbers]
        self.audit.write(records, compaction)
        self.wal.write(records, compaction)

    def sync(self):
        self.audit.begin_sync()
        self.wal.sync()
        self.audit.finish_sync()
        self.wal.mark_synced()


def restarts(log):
    node = Node(log)
    node.write(1)
    node.write(2, compaction="begins")
    node.write(3, compaction="goes on")
    node.sync()
    node.write(4, compaction="ends")
    node.write(5)
    node.files.append("wal.1", b"torn")
    assert node.start() == [3, 2, 4, 5]


class SkipsARecord(Wal):
    def recover(self):
        return super().recover()[1:]


class SyncsNoSnapshot(Wal):
    def sync(self):
        self._written.pop("summary.1", None)
        super().sync()


class CopiesItsTail(Wal):
    def _cut(self, log):
        self._replace(log.number, log.data[: log.end])


def test_the_real_log_passes():
    restarts(Wal)


@pytest.mark.parametrize(
    ("log", "why"),
    [
        (SkipsARecord, "lost a record"),
        (SyncsNoSnapshot, "did not make summary.1 durable"),
        (CopiesItsTail, "free space"),
    ],
)
def test_a_broken_guarantee_is_reported(log, why):
    with pytest.raises(AssertionError, match=why):
        restarts(log)


def test_any_records_are_accepted_after_damage():
    node = Node(SkipsARecord)
    node.write(1, 2)
    node.sync()
    node.audit.forget()
    assert node.start() == [2]


def test_a_log_without_its_snapshots_may_start_where_an_unfinished_one_began():
    node = Node(Wal)
    for number in (0, 1, 2):
        node.write(number, compaction="begins")
        node.write(9, compaction="goes on")
        node.write(compaction="ends")
        node.sync()
    for old in {"wal", "wal.1"}.intersection(node.files.list()):
        node.files.remove(old)
    node.audit.forget()
    node.files.damage(Damage("lost-snapshots"))
    assert node.start() == [2]
    node.write(3, compaction="begins")
    node.sync()
    assert node.start() == [3]


class KeepsRecordsAfterATornSnapshot(Wal):
    def _read_log(self, number, _segment):
        return super()._read_log(number, self._open(number))


def rehearsals(log):
    node = Node(log)
    node.write(1)
    node.sync()
    node.write(2, compaction="whole")
    node.write(3)
    node.files.sync_directory()
    for _ in range(200):
        node.audit.rehearse(node.files)
    assert node.start() == [2, 3]


def test_a_rehearsed_crash_finds_a_defect_and_changes_nothing(monkeypatch):
    monkeypatch.setattr(log_audit, "REHEARSAL_PPM", 1_000_000)
    rehearsals(Wal)
    with pytest.raises(AssertionError, match="power loss"):
        rehearsals(KeepsRecordsAfterATornSnapshot)


class LeavesAFileUnsynced(Wal):
    def recover(self):
        recovered = super().recover()
        self._files.append("summary.1", b"unsynced")
        return recovered


@pytest.mark.parametrize("workload", ["register", "bank"])  # only the bank has setup requests
def test_a_failed_audit_makes_the_run_invalid_from_its_start(monkeypatch, tmp_path, workload):
    monkeypatch.setattr(System, "log", lambda *_: LeavesAFileUnsynced)
    outcome = execute(RunSpec(workload=workload, time_limit=0.5), tmp_path)
    assert outcome.verdict == "invalid"
    crashes = [a.explanation for result in outcome.results for a in result.anomalies if a.type == "exception"]
    assert any(mentions(crash, "recovery", "summary.1", "durable") for crash in crashes)
