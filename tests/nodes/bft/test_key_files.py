"""A validator's first start creates its key files. A crash at any point must not keep it from starting again."""

from __future__ import annotations

import os
import stat

import pytest

from nodes.bft import ed25519, keys


def start(tmp_path):
    assert keys.exchange(tmp_path, tmp_path / "own", "n0", ["n0"], "chain")
    public, private = keys.read(tmp_path / "own")
    assert public.members == {"n0": ed25519.public_key(private)}
    assert stat.S_IMODE((tmp_path / "own" / keys.PRIVATE).stat().st_mode) == 0o600
    return private


@pytest.mark.parametrize("written", ["", "5" * 64])
def test_a_node_starts_from_a_private_key_file_alone(tmp_path, written):
    """Earlier releases left this if they were killed."""
    (tmp_path / "own").mkdir()
    (tmp_path / "own" / keys.PRIVATE).touch(0o600)
    (tmp_path / "own" / keys.PRIVATE).write_text(written)
    assert start(tmp_path).startswith(written)


@pytest.mark.parametrize("nth", range(3))
def test_a_node_starts_after_a_crash_while_it_wrote_any_key_file(tmp_path, monkeypatch, nth):
    syncs = iter(range(3))

    def crash(descriptor):
        if next(syncs) == nth:
            os.ftruncate(descriptor, 5)
            raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(os, "fdatasync", crash)
        with pytest.raises(KeyboardInterrupt):
            start(tmp_path)
    start(tmp_path)


def test_a_private_key_is_durable_before_its_public_key_is_shown(tmp_path, monkeypatch):
    synced = set()

    def sync(descriptor):
        if not (tmp_path / "n0.public").exists():
            synced.add(os.fstat(descriptor).st_ino)

    monkeypatch.setattr(os, "fsync", sync)
    monkeypatch.setattr(os, "fdatasync", sync)
    start(tmp_path)
    assert {
        path.stat().st_ino for path in (tmp_path, tmp_path / "own", tmp_path / "own" / keys.PRIVATE)
    } <= synced


def test_a_key_directory_is_never_overwritten(tmp_path):
    private = start(tmp_path)
    with pytest.raises(FileExistsError):
        keys.make({"n0": tmp_path / "own"}, "another")
    assert start(tmp_path) == private


def test_replicas_agree_on_a_client_key_that_only_the_first_holds(tmp_path):
    def exchange(name):
        return keys.exchange(tmp_path, tmp_path / name, name, ["n0", "n1"], "chain")

    assert [exchange("n1"), exchange("n0"), exchange("n1")] == [False, True, True]
    public, private = keys.read(tmp_path / "n0" / keys.CLIENTS)
    assert keys.read(tmp_path / "n1")[0] == public
    assert public.clients == ed25519.public_key(private) != keys.derived("chain", []).clients
    assert not (tmp_path / "n1" / keys.CLIENTS).exists()
