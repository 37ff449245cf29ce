"""The report of a run in which members lied: who said what to whom, and what proves it."""

from __future__ import annotations

import pytest

from checkers.byzantine.accountability import Accountability
from checkers.columns import History
from harness.report import history_report
from tests.checkers.byzantine.members import V, W, decide, heard, says, started
from tests.checkers.traces import judge
from tests.harness.report import synthetic
from tests.harness.report.reader import Text
from tests.text import mentions

LIARS = ["n2", "n3"]


def fork(rename="n3"):
    """Let n2 propose V to n0 and W to n1, and both liars vote for what each of the two was shown."""
    told = [started("n0"), started("n1")]
    for node, value in (("n0", V), ("n1", W)):
        said = [says("n2", "proposal", 0, value)]
        said += [says(by, kind, 0, value) for kind in ("prevote", "precommit") for by in (node, "n2", "n3")]
        told += heard(node, *said)
    told += heard("n0", says("n1", "prevote", 0, W)) + heard("n1", says("n0", "prevote", 0, V))
    result = judge(Accountability(), *told, decide("n0", V), decide("n1", W), byzantine=LIARS)
    for proof in result.coverage["guilty"]:
        proof["member"] = proof["member"].replace("n3", rename)
    return result


def forgotten():
    """Let n3 precommit V, and a round later vote for W as if it were free."""
    told = heard("n0", says("n3", "precommit", 0, V)) + heard("n1", says("n3", "prevote", 1, W))
    return judge(Accountability(), started("n0"), *told, decide("n0", V), decide("n1", V), byzantine=["n3"])


def report(tmp_path, result):
    made = History.from_ops(synthetic.make(tmp_path, "valid", 50).ops)
    return history_report(tmp_path / "page.html", made, [result], name="h", command="splitbrain check h")


def test_the_page_names_the_guilty_and_shows_where_the_stories_part(tmp_path):
    text = " ".join(Text(report(tmp_path, fork()).read_text("utf-8")).text)
    assert "Voting rule violations (2)" in text
    assert mentions(text, "n2 and n3 sent", "round 0", "n0 decided A", "n1 decided B")
    assert f"splitbrain-bft/1 test 1 0 prevote {V} -1" in text


def test_a_forgotten_lock_is_shown_in_both_rounds(tmp_path):
    text = " ".join(Text(report(tmp_path, forgotten()).read_text("utf-8")).text)
    assert "locks on a value" in text
    assert "ignores its lock" in text


def test_the_page_says_how_many_heights_it_leaves_out(tmp_path):
    result = fork()
    assert result.coverage["heights_with_violations"] == 1
    assert "heights with violations" not in report(tmp_path, result).read_text().partition('id="checks"')[0]
    result.coverage["heights_with_violations"] = 50
    assert "1 of 50 heights" in report(tmp_path, result).read_text()
    del result.coverage["heights_with_violations"]
    assert "may not be all" in report(tmp_path, result).read_text()


@pytest.mark.needs("chromium")
def test_names_from_outside_stay_text(page, tmp_path):
    page.open(report(tmp_path, fork(synthetic.HOSTILE)))
    page.click("#tab-votes")
    assert page.eval("document.title") == "Valid: h"
    assert synthetic.HOSTILE in page.eval("document.querySelector('#votes').innerText")
    assert page.errors == []
