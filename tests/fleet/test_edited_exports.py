"""What ``import`` rejects, and the boards that 0.5.0 made of such files."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from fleet import backup as backups
from fleet import offline
from fleet.bft import importing
from fleet.cli.backup import _load
from fleet.client import Fleet, Refused
from fleet.local import Local
from nodes.request_limits import BYTES_MAX
from tests.command_line import refused
from tests.fleet.desk import Desk, copied
from tests.fleet.export_files import FILE, TASKS, UNCHECKED, decoded
from tests.fleet.validators import Validators
from tests.text import mentions

KEY = {"id": "a" * 64, "name": "alice"}


@pytest.mark.parametrize("state", ["waiting", "ready", "claimed", "failed", "cancelled"])
def test_a_done_task_needs_done_dependencies(state):
    with pytest.raises(Refused) as caught:
        decoded(tasks=[{"name": "api", "state": state}, TASKS[1]])
    assert mentions(caught.value.text, "tests", "api", state)


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ([KEY, KEY | {"revoked": True}], "twice"),
        ([KEY, KEY | {"id": "b" * 64}], "two keys"),
        ([KEY | {"id": ""}], "alice"),
        ([KEY | {"name": "alice/w"}], "alice/w"),
    ],
)
def test_keys_are_checked(keys, expected):
    with pytest.raises(Refused, match=expected):
        decoded(keys=keys)


@pytest.mark.parametrize(
    ("table", "row", "field"),
    [
        ("notes", {"key": "culprit"}, "value"),
        ("notes", {"key": "culprit", "value": 1}, "by"),
        ("consistent_notes", {"key": "culprit"}, "value"),
        ("tasks", {"name": "culprit", "state": "done"}, "what"),
        ("tasks", {"name": "culprit", "state": "done"}, "result"),
        ("tasks", {"name": "culprit", "state": "done"}, "added_by"),
    ],
)
def test_no_field_is_larger_than_a_request(table, row, field, monkeypatch):
    monkeypatch.setattr(backups, "BYTES_MAX", 1000)
    with pytest.raises(Refused, match="culprit"):
        decoded(**{table: [row | {field: "x" * 1000}]})


def test_a_task_may_be_larger_than_one_request():
    large = "x" * (BYTES_MAX - 100)
    assert decoded(tasks=[{"name": "t", "state": "done", "what": large, "result": large}]).tasks


def test_an_editor_may_add_a_byte_order_mark(tmp_path):
    (tmp_path / "board.json").write_text(json.dumps(FILE), "utf-8-sig")
    assert _load(str(tmp_path / "board.json")) == decoded()


def test_a_file_that_is_endless_or_too_large_is_not_read(call):
    refused(call("fleet", "import", "/dev/zero"), "/dev/zero")
    with Path("sparse.json").open("wb") as file:
        file.write(b"{")
        file.truncate(1 << 40)
    refused(call("fleet", "import", "sparse.json"), "sparse.json", "memory")
    assert not Path(".fleet").exists()


def test_the_log_that_crashed_the_last_release_replays_with_the_same_replies_and_can_be_exported():
    ask = Desk()
    ask.board = copied(offline._board(UNCHECKED, 1000))
    token = ask.claim(name="release")["token"]
    assert ask("cancel", name="api", dependents=True)["cancelled"] == ["api", "tests", "release", "manual"]
    for name in ("api", "tests", "release"):
        ask("edit", name=name, retry=True)
    assert ask("fail", name="release", token=token)["type"] == "fail_ok"
    export = backups.assemble("raft", 2000, offline._plain(ask.board.rows()), [], {})
    assert len(backups.decode(backups.encode(export), "file").tasks) == len(TASKS)


def test_validators_keep_a_cancellation_that_would_reach_a_done_task_out_of_their_blocks():
    chain = Validators()
    for part in importing.parts(UNCHECKED, 1000):
        chain.call({"type": "import", **json.loads(json.dumps(part))})
    heights = chain.heights()
    assert chain.call({"type": "cancel", "name": "api", "dependents": True})["one_by_one"]
    assert chain.heights() == heights
    assert chain.call({"type": "cancel", "name": "manual", "dependents": True})["cancelled"] == ["manual"]


@pytest.mark.parametrize(
    "strategy", ["raft", *(pytest.param(s, marks=pytest.mark.nightly) for s in ("hybrid", "bft"))]
)
def test_cancel_stops_at_a_done_task_of_an_earlier_import(call, tmp_path, monkeypatch, strategy):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    Path("board.json").write_bytes(backups.encode(UNCHECKED))
    try:
        if strategy == "bft":
            assert call("fleet", "up", "--strategy", "bft").code == 0
        with monkeypatch.context() as earlier:
            earlier.setattr(backups, "_wrong_state", lambda _: "")
            assert call("fleet", "import", "board.json", "--strategy", strategy).code == 0
        with Fleet(patience_s=60) as fleet:
            claim = fleet.claim("release", holder="w", lease_s=600)
            assert fleet.cancel("api", dependents=True)["cancelled"] == ["api", "manual"]
            assert list(fleet.retry("api", dependents=True)) == ["api", "manual"]
            fleet.done(claim)
            assert fleet.task("tests")["result"] == "passed"
        assert backups.decode(call("fleet", "export").out.encode(), "export").tasks[1].after == ()
    finally:
        Local(tmp_path).stop()
