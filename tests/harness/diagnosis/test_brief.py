"""A brief summary gives up explanations to fit, but never its events or a caveat."""

from __future__ import annotations

import pytest

from checkers.result import Anomaly
from harness.diagnosis.console import Room, brief
from tests.harness.diagnosis.runs import MS, Run, S, invalid, odd, summary
from tests.text import mentions


@pytest.mark.parametrize("tight", [Room(lines=0), Room(lines=20, words=0)])
def test_only_explanations_give_way(tmp_path, tight):
    odd(Run(), tmp_path)
    events = summary(tmp_path).event_lines()
    assert [line.strip() for line in brief(tmp_path, tight).proof] == events
    assert len(brief(tmp_path, Room(20)).proof) > len(events)


@pytest.mark.parametrize(("byzantine", "is_caveat"), [(["n1"], False), (["n1", "n3"], True)])
def test_byzantine_nodes_are_no_cause_but_too_many_are_a_caveat(tmp_path, byzantine, is_caveat):
    run = Run()
    run.fault(0, 0, "start", "byzantine", targets=byzantine, takes=["honesty"])
    run.fault(0, MS, "stop", "byzantine", targets=byzantine)
    odd(run, tmp_path)
    (tmp_path / "run.yaml").write_text("{system: bft, nodes: 4}")
    assert mentions(" ".join(brief(tmp_path, Room(0)).caveats), "exceeds") == is_caveat
    assert "n1" not in dict(summary(tmp_path).rows()).get("Cause", "")


def test_several_invariants_count_as_one_further_type(tmp_path):
    run = Run()
    cited = run.does(1 * S, 2 * S, "n0", "write", 1)
    own = [Anomaly(name, cited, [], f"{name} is odd") for name in "abcd"]
    steps = {name: run.event(3 * S, "n1", "invariant", name=name, why=name) for name in "XYZ"}
    broken = [
        Anomaly("invariant-violated", [], [step], "", {"invariant": name}) for name, step in steps.items()
    ]
    run.write(tmp_path, invalid("mine", *own), invalid("invariants", *broken))
    told = summary(tmp_path)
    assert told.invariant is not None
    assert mentions(told.also[-1], "1 more")


@pytest.mark.parametrize("why", ["it is odd", "it is odd (very)"])
def test_only_the_report_counts_the_cases(tmp_path, why):
    run = Run()
    cited = run.does(1 * S, 2 * S, "n0", "write", 1)
    run.write(tmp_path, invalid("mine", *[Anomaly("odd", cited, [], why)] * 3))
    assert "3 cases" in summary(tmp_path).title
    assert brief(tmp_path, Room(0)).reason.lower() == f"{why}."
