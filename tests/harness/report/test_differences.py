"""The table of replicas that differ."""

from __future__ import annotations

import pytest

from checkers import check
from checkers.columns import History
from checkers.history import NEMESIS, Op
from harness.diagnosis.operations import Operations
from harness.report import differences as module
from harness.report import history_report
from harness.report.differences import MISSING, PRESENT, differences
from tests.harness.report.reader import Text


def final_reads(*values):
    ops = [Op(0, 1, NEMESIS, "info", "phase", value={"name": "final"})]
    for number, value in enumerate(values):
        for kind, told in (("invoke", None), ("ok", value)):
            ops.append(Op(len(ops), len(ops) + 1, number, kind, "read", None, told, f"n{number}"))
    return History.from_ops(ops)


def table(*values):
    history = final_reads(*values)
    return differences(Operations(history).at(history.index >= 0))


@pytest.mark.parametrize(
    ("values", "subject", "rows"),
    [
        (([10, 9, 1], [1]), "Element", [("9", [PRESENT, MISSING]), ("10", [PRESENT, MISSING])]),
        (([1, 1], None), "Element", [("1", ["2 times", MISSING])]),
        (([1, 2, 3], [1, 3, 2]), "Position", [("1", ["2", "3"]), ("2", ["3", "2"])]),
        (({"a": 1, "b": 2}, {"a": 1, "b": 3}), "Key", [("b", ["2", "3"])]),
        ((7, 8), "", [("Value", ["7", "8"])]),
    ],
)
def test_only_what_differs_has_a_row(values, subject, rows):
    found = table(*values)
    assert (found.subject, found.rows, [node for node, _ in found.columns]) == (subject, rows, ["n0", "n1"])


def test_a_page_has_the_element_in_the_middle_of_long_reads_and_counts_what_it_omits(tmp_path, monkeypatch):
    monkeypatch.setattr(module, "ROWS_MAX", 1)
    whole = list(range(1000))
    history = final_reads(whole, whole, [number for number in whole if number not in (512, 600)])
    result = check(history, checker="convergence")
    page = history_report(tmp_path / "page.html", history, [result], name="h", command="c").read_text()
    cells = [text.strip() for text in Text(page.partition('class="differences">')[2]).text if text.strip()]
    assert cells[:8] == ["Element", "n0", "n1", "n2", "512", PRESENT, PRESENT, MISSING]
    assert (cells[8].startswith("1 more"), "998 other" in cells[9]) == (True, True)
