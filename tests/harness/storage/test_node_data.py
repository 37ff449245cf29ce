"""The bound on the node data that a store keeps."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.storage import node_data
from harness.storage.store import Store


def stored(root: Path, name: str, kilobytes: int = 400) -> Path:
    data = root / name / "nodes/n0/data"
    data.mkdir(parents=True)
    (data / "table").write_bytes(os.urandom(kilobytes << 10))
    (data.parent / "stderr.log").write_text("started")
    return root / name


def with_data(root: Path) -> list[str]:
    return sorted(data.parents[2].name for data in root.glob("*/nodes/*/data"))


def test_spare_data_goes_first_then_the_oldest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(node_data.LIMIT_VARIABLE, "1")
    store = Store(tmp_path)
    stored(tmp_path, "earlier")
    for name in "abc":
        node_data.keep(store, stored(tmp_path, name), spare=name == "b")
    assert with_data(tmp_path) == ["a", "c", "earlier"]
    node_data.keep(store, stored(tmp_path, "d"))
    node_data.keep(store, stored(tmp_path, "huge", 2000))
    assert with_data(tmp_path) == ["c", "d", "earlier"]
    assert len(list(tmp_path.glob("*/nodes/n0/stderr.log"))) == 6


def test_nothing_outside_the_store_is_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(node_data.LIMIT_VARIABLE, "0")
    store = Store(tmp_path / "store")
    stored(tmp_path, "outside")
    run = stored(store.root, "a")
    (store.root / node_data.INDEX_FILE).write_text('{"runs": [{"folder": "../outside", "size": 9}]}')
    node_data.keep(store, run)
    assert (with_data(tmp_path), with_data(store.root)) == (["outside"], [])


def test_a_wrong_limit_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(node_data.LIMIT_VARIABLE, "1GB")
    with pytest.raises(UsageError, match=r"megabytes.*'1GB'"):
        node_data.limit_bytes()
