"""Progress takes one line of a terminal, and marks its lines in a log."""

from __future__ import annotations

import io

import pytest
from rich.console import Console

from splitbrain_io import progress
from splitbrain_io.console import progress_lines, say


def test_a_terminal_has_one_line_of_progress_that_nested_blocks_share(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("TERM", "xterm")
    out = io.StringIO()
    screen = Console(file=out, force_terminal=True, width=40, soft_wrap=True)
    with progress.status_line("outer", screen):
        with progress.status_line("inner") as show:
            show("long\n" * 100)
            (live,) = progress_lines
            live.refresh()
        assert "\n" not in out.getvalue()
        assert 0 < out.getvalue().rpartition(progress.PREFIX)[2].count("long") < 10
        assert "outer" in str(live.get_renderable())
        say("result")
    assert "result\n" in out.getvalue()
    assert not progress_lines


def test_a_log_gets_a_marked_line_only_after_the_interval(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with progress.status_line("first") as show:
        show("early")
        monkeypatch.setattr(progress, "PROGRESS_INTERVAL_S", -1)
        show("late\x1b")
    assert capsys.readouterr().out == f"{progress.PREFIX}late\\u001b\n"
