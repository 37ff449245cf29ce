"""Changes of the nodes' files are announced, with inotify and without."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.live import file_changes
from harness.live.file_changes import FileChanges
from harness.live.runtime import cancel_all


async def calls_after_a_write(folder: Path) -> list[str]:
    calls: list[str] = []
    called = asyncio.Event()
    changes = FileChanges([folder])
    changes.on("log", lambda: calls.append("log"))
    changes.on("trace-", lambda: (calls.append("trace"), called.set()))
    following = asyncio.ensure_future(changes.follow())
    await asyncio.sleep(0)
    (folder / "trace-1.jsonl").write_text("line")
    await asyncio.wait_for(called.wait(), 60)
    await cancel_all([following])
    return calls


def test_only_the_function_for_the_changed_file_is_called(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_changes, "RECHECK_S", 3600)
    assert asyncio.run(calls_after_a_write(tmp_path)) == ["trace"]


def test_without_inotify_all_functions_are_called(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_changes, "_inotify", lambda _: None)
    assert asyncio.run(calls_after_a_write(tmp_path))[:2] == ["log", "trace"]
