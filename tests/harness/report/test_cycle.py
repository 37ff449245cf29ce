"""A cycle of transactions, on its card and in the timeline."""

from __future__ import annotations

import pytest

from checkers import check
from checkers.facts import facts_in
from checkers.result import Anomaly, Result
from harness.report import history_report
from harness.report.cycle import PARTS_MAX, cycle_of
from tests.harness.report.histories import CYCLE, made
from tests.harness.report.reader import payload

PART = {"txn": "T1", "who": "process 1", "when": "1 s", "micro": "r x []", "edge": "rw"}


@pytest.mark.parametrize(("step", "when"), [(10**9 + 1000, "0.000 s to 2.000 s"), (1000, "0.000002 s")])
def test_a_cycle_has_its_arrows_and_times_that_are_as_short_as_their_order_allows(tmp_path, step, when):
    found = made(CYCLE, step)
    result = check(found, checker="list-append")
    page = history_report(tmp_path / "page.html", found, [result], name="h", command="c").read_text()
    assert sorted(payload(page)["anomalies"][0]["arrows"]) == [[0, 1, "rw"], [1, 0, "rw"]]
    assert when in page.partition('<ol class="cycle"')[2].partition("</ol>")[0]


@pytest.mark.parametrize(("length", "is_drawn"), [(14, True), (PARTS_MAX + 1, False)])
def test_a_long_cycle_is_drawn_or_the_page_says_why_not(tmp_path, length, is_drawn):
    anomaly = Anomaly("G2-item", [0], data={"cycle": [PART] * length})
    results = [Result("invalid", "list-append", [anomaly])]
    page = history_report(tmp_path / "page.html", made(CYCLE), results, name="h", command="c").read_text()
    assert (page.count('class="box"'), "too long to draw" in page) == (length * is_drawn, not is_drawn)


@pytest.mark.parametrize("cycle", [None, "x", [], [PART], ["rt", "ww"], [PART] * (PARTS_MAX + 1)])
def test_what_is_no_cycle_or_too_long_is_not_drawn(cycle):
    assert cycle_of(facts_in({"cycle": cycle}).cycle) == []
