"""A checker that reaches a limit names what it skipped, in place of its guarantee."""

import pytest

from checkers import registry
from checkers.result import PARTLY_CHECKED, Result, partly_checked
from harness.checking.verdicts import result_lines


@pytest.mark.parametrize("name", ["counter", "agreement"])
def test_the_output_names_what_was_skipped_once_and_omits_the_guarantee(name):
    checker = registry.create(name)
    result = registry.with_declarations(partly_checked(Result("valid", name), "", "late reads"), checker)
    printed = "\n".join(line for line, _ in result_lines("valid", [result], ()))
    assert result.reason == PARTLY_CHECKED
    assert printed.count("late reads") == 1
    assert checker.guarantee not in printed


@pytest.mark.parametrize(("verdict", "skipped"), [("valid", ""), ("invalid", "reads"), ("unknown", "reads")])
def test_other_results_do_not_change(verdict, skipped):
    assert partly_checked(Result(verdict, "counter"), skipped) == Result(verdict, "counter")
