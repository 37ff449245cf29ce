"""Intact data can be recovered, and damaged or missing data is named and never counted."""

from __future__ import annotations

import errno
import io
import json
import os
import shutil
import signal
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from fleet import backup as backups
from fleet import offline
from fleet.bft.stored import verified_ledger
from fleet.bft.system import SYSTEM
from fleet.hybrid.messages import HybridRecord
from fleet.local import STAMP, Local
from fleet.process import BFT, Process
from nodes.bft import keys
from nodes.bft.messages import Checkpoint, Decided
from nodes.files import RealFiles
from nodes.raft.messages import Beginning, HardState
from nodes.wal import Wal
from tests.command_line import refused
from tests.fleet.export_files import decoded
from tests.fleet.machines import machines
from tests.fleet.processes import until
from tests.fleet.validators import CONFIG, PUT, Validators
from tests.text import mentions

__all__ = ["machines"]


def stopped_board(directory, strategy="raft"):
    """Create three nodes that have stopped gracefully, without running them."""
    directory.mkdir()
    local = Local(directory)
    local.create()
    nodes = {f"n{number}": f"127.0.0.1:{3 * number}" for number in (1, 2, 3)}  # privileged, so nobody listens
    content = replace(decoded(), tasks=[], consistent_notes=[]) if strategy == "gossip" else decoded()
    local.create_board(backups.converted(content, strategy), 1000, nodes, {})
    for name in nodes:
        replace(local.roster(name), stopped=True).save(local.root / name)
    return local


def damage(directory, how):
    records = offline._records(directory, HybridRecord)
    (directory / "wal").unlink()
    if how == "snapshots":  # what the log gives a node whose snapshots all have bad checksums
        with closing(RealFiles(directory)) as files:
            wal = Wal(files, HybridRecord)
            wal.recover()
            wal.append([record for record in records if isinstance(record, Beginning | HardState)])
    elif how == "log":
        (directory / "wal").write_bytes(b"damaged")


@pytest.mark.parametrize("how", ["snapshots", "log", "no log"])
def test_a_damaged_node_is_named_and_counts_towards_no_majority(call, tmp_path, monkeypatch, how):
    monkeypatch.setattr("fleet.peers.serves", lambda *_: False)
    monkeypatch.setattr("fleet.cli.backup.fetch_health", lambda _: {})
    monkeypatch.setattr("fleet.cli.copies._is_dialled", lambda _: False)
    shutil.copytree(stopped_board(tmp_path / "original").root, root := tmp_path / "copy/.fleet")
    monkeypatch.chdir(root.parent)
    damage(root / "n3", how)
    assert "/n3" in call("fleet", "recover", "--dry-run").out
    damage(root / "n2", how)
    for words in (["recover"], ["up", "--moved"]):
        refused(call("fleet", *words), "n2", "n3", "--force")
    assert "4 tasks" in call("fleet", "recover", "--dry-run", "--force").out
    exported = call("fleet", "export", "--local")
    assert (len(json.loads(exported.out)["tasks"]), "/n2" in exported.err) == (4, True)
    damage(root / "n1", how)
    refused(call("fleet", "export", "--local"), "/n1")


def fail_to_open(monkeypatch, pattern, number=errno.EIO):
    """Make the files that match ``pattern`` unreadable, as on a failing disk."""
    real = io.open

    def failing(file, *arguments, **options):
        if not isinstance(file, int) and Path(file).match(pattern):
            raise OSError(number, os.strerror(number), str(file))
        return real(file, *arguments, **options)

    for name in ("io.open", "builtins.open"):
        monkeypatch.setattr(name, failing)


@pytest.mark.nightly_except("wal", "roster.json")
@pytest.mark.parametrize("files", ["wal", "roster.json", "*"])
def test_an_io_error_in_one_directory_does_not_hide_the_other_copies(call, tmp_path, monkeypatch, files):
    monkeypatch.setattr("fleet.peers.serves", lambda *_: False)
    monkeypatch.setattr("fleet.cli.backup.fetch_health", lambda _: {})
    monkeypatch.setattr("fleet.cli.copies._is_dialled", lambda _: False)
    monkeypatch.setattr("fleet.cli.up.start", lambda _: None)
    monkeypatch.setattr("fleet.cli.backup._report", lambda *_: None)
    shutil.copytree(stopped_board(tmp_path / "original").root, root := tmp_path / "copy/.fleet")
    monkeypatch.chdir(root.parent)
    fail_to_open(monkeypatch, f".fleet/n1/{files}")
    exported = call("fleet", "export", "--local")
    assert len(json.loads(exported.out)["tasks"]) == 4
    assert ("/n1" in exported.err) == (files != "roster.json")
    assert mentions(call("fleet", "recover", "--dry-run").out, "n1", os.strerror(errno.EIO), "4 tasks")
    fail_to_open(monkeypatch, f".fleet/n2/{files}")
    refused(call("fleet", "recover"), "n1", "n2", "--force")
    call("fleet", "recover", "--force")
    assert not (root / "n1").exists()
    assert len(Local(root.parent).latest().backup.tasks) == 4


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EMFILE, errno.EACCES])
def test_an_error_that_the_user_can_correct_is_no_reason_to_export_another_copy(
    call, tmp_path, monkeypatch, number
):
    monkeypatch.chdir(stopped_board(tmp_path / "board").root.parent)
    fail_to_open(monkeypatch, ".fleet/n1/wal", number)
    refused(call("fleet", "export", "--local"), os.strerror(number))


def fail_to_examine(monkeypatch, number):
    """Make ``stat`` fail for the files of n1."""
    real = os.stat

    def failing(path, *arguments, **options):
        if "/.fleet/n1/" in str(path):
            raise OSError(number, os.strerror(number), str(path))
        return real(path, *arguments, **options)

    monkeypatch.setattr(os, "stat", failing)


@pytest.mark.parametrize(
    ("number", "is_exported"), [(errno.EIO, True), (errno.ENXIO, True), (errno.EACCES, False)]
)
def test_a_directory_that_cannot_be_examined_is_named(call, tmp_path, monkeypatch, number, is_exported):
    monkeypatch.chdir(stopped_board(tmp_path / "board").root.parent)
    fail_to_examine(monkeypatch, number)
    fail_to_open(monkeypatch, ".fleet/n1/*", number)
    exported = call("fleet", "export", "--local")
    assert mentions(exported.err, "/n1", os.strerror(number))
    assert bool(exported.out) is is_exported


def test_an_io_error_does_not_make_a_restored_backup_look_like_its_original(tmp_path, monkeypatch):
    local = stopped_board(tmp_path / "board")
    stamp = local.root / STAMP
    recorded = stamp.stat().st_ctime_ns
    until(lambda: stamp.touch() or stamp.stat().st_ctime_ns != recorded)
    fail_to_examine(monkeypatch, errno.EIO)
    assert local.restored


def test_recover_stops_if_a_log_becomes_unreadable_after_it_has_announced_the_losses(
    call, tmp_path, monkeypatch
):
    monkeypatch.setattr("fleet.peers.serves", lambda *_: False)
    monkeypatch.setattr("fleet.cli.backup.fetch_health", lambda _: {})
    monkeypatch.setattr(
        "fleet.cli.backup._tell_losses", lambda *_: fail_to_open(monkeypatch, ".fleet/n1/wal")
    )
    monkeypatch.setattr("fleet.cli.copies._is_dialled", lambda _: False)
    shutil.copytree(stopped_board(tmp_path / "original").root, root := tmp_path / "copy/.fleet")
    monkeypatch.chdir(root.parent)
    refused(call("fleet", "recover", "--force"), "/n1", os.strerror(errno.EIO))
    assert list(Local(root.parent).processes) == ["n1", "n2", "n3"]


def test_a_moved_copy_without_a_readable_log_does_not_become_a_new_board(call, tmp_path, monkeypatch):
    shutil.copytree(stopped_board(tmp_path / "original").root, root := tmp_path / "copy/.fleet")
    shutil.rmtree(tmp_path / "original")
    monkeypatch.chdir(root.parent)
    fail_to_open(monkeypatch, ".fleet/n?/wal")
    refused(call("fleet", "up", "--moved"), "other machines")


def test_a_gossip_node_without_a_log_does_not_hide_the_notes_of_the_others(call, tmp_path, monkeypatch):
    shutil.copytree(stopped_board(tmp_path / "original", "gossip").root, root := tmp_path / "copy/.fleet")
    monkeypatch.chdir(root.parent)
    damage(root / "n1", "no log")
    assert "/n1" in call("fleet", "export", "--local", "backup.json").err
    saved = Path("backup.json").read_bytes()
    assert len(backups.decode(saved, "export").notes) == len(decoded().notes) > 0
    refused(call("fleet", "up"), "n1", "export --local")
    for name in ("n2", "n3"):
        damage(root / name, "no log")
    refused(call("fleet", "export", "--local", "backup.json"), "has no log")
    assert Path("backup.json").read_bytes() == saved


@pytest.mark.nightly
def test_recover_does_not_send_the_operator_to_a_machine_whose_snapshots_are_damaged(machines):
    machines.found("raft", "abc")
    machines.ok("a", "note", "plan", "old")
    machines.ok("a", "down", "--yes")
    root = machines.local("b").root / "n2"
    with machines.local("b").client() as fleet:
        while not (root / "summary.2").exists():
            fleet.put("pad", "x" * 1_000_000)
        for _ in range(20):
            fleet.put("plan", "acknowledged")
    machines.kill("c")
    machines.ok("b", "down", "--yes")
    for path in root.glob("summary.*"):
        data = bytearray(path.read_bytes())
        data[len(data) // 2] ^= 1
        path.write_bytes(data)
    machines.ok("b", "up", "--moved")
    assert mentions(machines.ok("a", "recover", "--dry-run").out, "n2", "damaged")


def test_a_validators_log_counts_only_as_far_as_a_quorum_has_signed_it(tmp_path):
    chain = Validators(snapshot_heights=4)
    while type(chain.disks["n0"][0]) is not Checkpoint:
        chain.call(PUT)
    chain.call(PUT | {"value": "last"})
    keys.write(tmp_path / "n0", keys.derived(CONFIG.chain, chain.names), keys.derived_key(CONFIG.chain, "n0"))
    checkpoint, *rest = records = chain.disks["n0"]
    assert verified_ledger(tmp_path / "n0", records, {}).machine.notes["k"].value == "last"
    altered = replace(checkpoint, chunks=tuple(chunk.replace('"k"', '"x"') for chunk in checkpoint.chunks))
    unsigned = [Decided(replace(r.certificate, signatures={})) if type(r) is Decided else r for r in rest]
    for forged in ([altered, *rest], [checkpoint, *unsigned]):
        with pytest.raises(ValueError, match="quorum"):
            verified_ledger(tmp_path / "n0", forged, {})


def test_a_validator_that_has_lost_its_snapshot_is_not_exported_as_an_empty_board(tmp_path):
    chain = Validators(snapshot_heights=4)
    while type(chain.disks["n0"][0]) is not Checkpoint:
        chain.call(PUT)
    directory = tmp_path / "n0"
    keys.write(directory, keys.derived(CONFIG.chain, chain.names), keys.derived_key(CONFIG.chain, "n0"))
    checkpoint, *rest = chain.disks["n0"]
    with closing(RealFiles(directory)) as files:  # as after a download of the snapshot
        wal = Wal(files, SYSTEM.records)
        wal.recover()
        wal.compact([checkpoint])
        wal.append(rest)
        wal.sync()
        wal.mark_synced()
    process = Process(0, "", address="127.0.0.1:3", first={}, system=BFT, config={})
    assert offline.read(directory, process).backup.notes
    (directory / "summary.1").write_bytes(b"damaged")
    stored = offline.read(directory, process)
    assert (stored.position, list(stored.damaged)) == ((0, 0), ["n0"])


@pytest.fixture
def validators(call, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    local = Local(tmp_path)
    try:
        assert call("fleet", "up", "--strategy", "bft").code == 0
        assert call("fleet", "note", "plan", "kept").code == 0
        yield local
    finally:
        local.stop()


@pytest.mark.nightly
def test_validators_that_crashed_can_be_read_and_started_after_a_chmod(validators, call):
    for process in validators.processes.values():
        os.kill(process.pid, signal.SIGKILL)
    until(lambda: not any(process.up for process in validators.processes.values()))
    for path in validators.root.rglob("*"):
        path.chmod(0o700)
    for words in (["up"], ["up", "--moved"], ["up", "--force"]):
        refused(call("fleet", *words), "--moved", "--force")
    refused(call("fleet", "recover", "--force"), "export --local")
    assert backups.decode(call("fleet", "export", "--local").out.encode(), "export").notes[0].value == "kept"
    assert call("fleet", "up", "--moved", "--force").code == 0
    assert call("fleet", "note", "plan").out == "kept\n"


@pytest.mark.nightly
def test_a_lost_validator_is_named_with_advice_that_works(validators, call):
    validators.stop()
    (validators.root / "n2/wal").unlink()
    refused(called := call("fleet", "up"), "n2", "export")
    assert "fleet replace" not in called.err
    shutil.rmtree(validators.root / "n2")
    called = call("fleet", "up")
    assert (called.code, "n2" in called.err) == (1, True)
    assert "kept" in call("fleet", "export").out
    for name in validators.processes:
        validators.remove(name)
    refused(call("fleet", "up"), "lost")


def test_a_full_disk_is_reported_with_the_file(call, monkeypatch):
    def full(_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fdatasync", full)
    refused(call("fleet", "up"), str(Path(".fleet/key").absolute()), "No space")
