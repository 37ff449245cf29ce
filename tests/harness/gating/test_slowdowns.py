"""One cause is one finding about costs, and each of its metrics keeps its own accepting line."""

import pytest

from checkers.history import Op
from harness.gating.costs.rejected_requests import new_rejections, responses
from harness.gating.costs.results import WORSE, Result, ranked
from harness.gating.costs.slowdowns import slowdowns
from harness.gating.versions import acceptance
from harness.gating.versions.acceptance import Acceptance
from tests.text import mentions


def worse(metric, factor, setup="steady load"):
    return Result(metric, setup, 1, factor, factor - 1, ("1", str(factor), ""), 0.1, 18, WORSE, setup=setup)


def stopping(results, **limits):
    lines = [Acceptance("kv", metric, limit, "of checksums") for metric, limit in limits.items()]
    findings = list(slowdowns(ranked(results), "kv", lines))
    for finding in findings:
        acceptance.accept(lines, "kv", finding)
    return [finding for finding in findings if finding.stops]


def test_only_metrics_of_the_same_runs_are_one_finding():
    first, second = stopping([worse("messages", 2), worse("bytes", 4), worse("failover", 3, "crash")])
    assert (first.key, second.key) == ("bytes", "failover")
    assert mentions(first.text, "bytes", "messages")
    assert "kv messages up to 125%" in first.details[0]


@pytest.mark.parametrize(
    ("limits", "keys"),
    [
        ({"bytes": 400}, ["messages"]),
        ({"messages": 400}, ["bytes"]),
        ({"bytes": 400, "messages": 50}, ["messages"]),
        ({"bytes": 400, "messages": 100}, []),
    ],
)
def test_a_line_accepts_only_its_own_metric(limits, keys):
    assert [found.key for found in stopping([worse("messages", 2), worse("bytes", 4)], **limits)] == keys


def test_unserved_requests_lead_their_finding():
    assert [found.key for found in stopping([worse("bytes", 4), worse("unanswered", 2)])] == ["unanswered"]


def reads(**errors):
    return responses(
        Op(0, 0, 0, "fail" if node in errors else "ok", "read", node=node, error=errors.get(node))
        for node in ("n0", "n1") * 10
    )


def test_new_rejections_name_the_request_the_node_and_its_reply():
    text = new_rejections(reads(), reads(n1=[11, "ask the primary"]))
    assert mentions(text, "50 %", "read", "n1", "ask the primary")
    assert "n0" not in text


@pytest.mark.parametrize(
    ("old", "new"),
    [({"n0": 11}, {"n1": 11}), ({}, {"n1": 20}), ({}, {"n1": 0})],
    ids=["another-leader", "no-such-key", "timeout"],
)
def test_other_failures_are_no_new_rejections(old, new):
    assert not new_rejections(reads(**old), reads(**new))
