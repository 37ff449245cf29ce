"""What others can make a node write to standard error is bounded."""

from __future__ import annotations

import json

from nodes.tcp import log


def test_a_flood_of_errors_is_cut_off_and_counted(capsys, monkeypatch):
    now = 0
    monkeypatch.setattr(log, "real_ns", lambda: now, raising=False)
    logger = log.Log("n0")
    for _ in range(1000):
        logger.error("handshake_refused", reason="x" * 4000)
    logger.error("failed", reason="another event")
    now = 60 * 10**9
    logger.error("handshake_refused", reason="later")
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [line["event"] for line in lines] == ["handshake_refused"] * 100 + ["failed", "handshake_refused"]
    assert len(lines[0]["reason"]) == 1000
    assert lines[-1]["suppressed"] == 900
