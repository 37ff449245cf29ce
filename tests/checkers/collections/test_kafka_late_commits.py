"""Commits that reach a node late, and commits that never do."""

from __future__ import annotations

import pytest

from checkers.collections.kafka import Kafka
from harness.planning.promises import promised_options
from nodes.promises import Promises
from tests.checkers.histories import History, types
from tests.text import mentions


def late_commit(*final: tuple[int, int]) -> History:
    """Commit offset 5 on n0, miss it on n1, and end with the ``final`` reads: (node, offset)."""
    h = History()
    h.done(0, "send", [["send", "k", "a"]], [["send", "k", [0, "a"]]])
    h.done(0, "poll", [["poll"]], [["poll", {"k": [[0, "a"]]}]])
    h.done(0, "commit", {"k": 5})
    h.done(1, "committed", ["k"], {})
    if final:
        h.phase("final")
    for node, offset in final:
        h.done(node, "committed", ["k"], {"k": offset})
    return h


@pytest.mark.parametrize(
    ("final", "verdict"),
    [
        ([(0, 5), (1, 5)], "valid"),
        ([(0, 5), (1, 0), (1, 5)], "valid"),
        ([(0, 5)], "valid"),
        ([(0, 5), (1, 0)], "invalid"),
        ([(1, 0), (0, 5)], "invalid"),
        ([(1, 5), (0, 5), (0, 0)], "invalid"),
        ([], "unknown"),
    ],
)
def test_stale_commits_must_arrive_by_each_nodes_last_final_read(final, verdict):
    h = late_commit(*final)
    result = h.judge(Kafka(), stale_commits=True)
    assert result.verdict == verdict
    assert types(result) == (["lost-commit"] if verdict == "invalid" else [])
    assert "stale" in [one.type for one in result.tolerated]
    assert types(h.judge(Kafka())) == ["lost-commit"]


def test_only_a_stale_read_names_the_promise_that_allows_it():
    [stale] = late_commit((1, 5)).judge(Kafka()).anomalies
    assert stale.facts.kind == "stale"
    assert mentions(stale.facts.assumption, "consistency=eventual")
    assert not any(one.facts.assumption for one in late_commit((1, 0)).judge(Kafka()).anomalies)


def test_the_missed_commit_is_cited():
    [anomaly] = late_commit().judge(Kafka()).anomalies
    assert anomaly.op_indexes == [4, 5, 6, 7]


@pytest.mark.parametrize("may_be_stale", [False, True])
def test_a_stale_read_stops_a_run_unless_it_is_allowed(may_be_stale):
    checker = Kafka({"stale_commits": may_be_stale})
    checker.observe_all(late_commit().ops)
    assert checker.violated() != may_be_stale


@pytest.mark.parametrize(
    ("model", "may_be_stale"),
    [(None, False), ("linearizable", False), ("sequential", True), ("eventual", True)],
)
def test_models_without_real_time_order_allow_stale_commits(model, may_be_stale):
    assert ("stale_commits" in promised_options(Promises(consistency=model), ["kafka"])) == may_be_stale
