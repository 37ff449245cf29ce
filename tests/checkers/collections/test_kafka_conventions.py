"""Logs and clients that differ from ours without being wrong."""

from __future__ import annotations

import pytest

from checkers.collections.kafka import Kafka
from tests.checkers.histories import History, types
from tests.text import mentions


def pings(outcomes, copies):
    """Send the same message once for each outcome, and poll so many copies of it."""
    h = History()
    for process, outcome in enumerate(outcomes):
        offset = sum(earlier != "fail" for earlier in outcomes[:process])
        h.invoke(process, "send", [["send", "k", "ping"]])
        h.op(process, outcome, "send", [["send", "k", [offset, "ping"] if outcome == "ok" else "ping"]])
    h.done(9, "poll", [["poll"]], [["poll", {"k": [[offset, "ping"] for offset in range(copies)]}]])
    return h


@pytest.mark.parametrize(
    ("outcomes", "copies", "verdict", "found"),
    [
        (["ok", "ok"], 2, "unknown", []),
        (["ok", "ok"], 1, "unknown", []),
        (["info", "ok"], 2, "unknown", []),
        (["ok", "ok"], 3, "invalid", ["duplicate"]),
        (["ok", "fail"], 1, "valid", []),
        (["fail", "ok"], 1, "valid", []),
        (["fail", "ok"], 2, "invalid", ["duplicate"]),
        (["fail", "fail"], 1, "invalid", ["G1a"]),
    ],
)
def test_a_message_may_have_an_offset_for_each_send(outcomes, copies, verdict, found):
    result = pings(outcomes, copies).judge(Kafka(), ww_deps=True)
    assert (result.verdict, types(result)) == (verdict, found)
    assert verdict != "unknown" or mentions(result.why, "ping", "unique")


@pytest.mark.parametrize(
    ("returned", "found"),
    [
        ([3, 7], []),
        ([4, 8], []),
        ([3, 8], ["unexpected-commit"]),
        ([4, 9], ["unexpected-commit"]),
        ([5, 9], ["unexpected-commit"]),
        ([4, 7], ["lost-commit"]),
    ],
)
def test_a_log_may_always_return_the_committed_offset_plus_one(returned, found):
    h = pings(["ok"], 1)
    for committed, offset in zip([3, 7], returned, strict=True):
        h.done(0, "commit", {"k": committed})
        h.done(0, "committed", ["k"], {"k": offset})
    assert types(h.judge(Kafka())) == found


@pytest.mark.parametrize("is_run", [False, True])
def test_only_a_run_is_advised_to_wait_longer(is_run):
    h = pings(["ok"], 1)
    h.done(0, "send", [["send", "k", "pong"]], [["send", "k", [1, "pong"]]])
    if is_run:
        h.phase("final")
    h.done(9, "poll", [["poll"]], [["poll", {}]])
    [unseen] = h.judge(Kafka()).anomalies
    assert ("agree_s" in unseen.explanation) == is_run
