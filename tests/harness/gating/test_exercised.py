"""Whether the runs have tested a change, and which of its cases get a warning."""

from __future__ import annotations

import json
import runpy
from unittest.mock import Mock

import pytest

from harness.campaigns.results import campaign_limitations
from harness.gating import unexecuted_statements
from harness.gating.results.decision import ANNOTATIONS_MAX, CORRECT, EXERCISED, Section
from harness.gating.simulated.coverage import required_cases, timing_changes
from harness.gating.simulated.coverage.exercised import ExerciseEvidence, ProtocolComparison, differing_runs
from harness.gating.versions.change import Change
from harness.limitations import Kind, Limitation
from harness.sim.probes import probing
from tests.harness.gating import projects
from tests.harness.gating.projects import REWRITTEN, end_hunts_after, only_the_hunt, project
from tests.text import mentions

__all__ = ["only_the_hunt", "project"]  # fixtures


def module(body, top=""):
    """Return a module with a function ``step(n)``, whose lines are separated by ``|``."""
    return f"{top}\ndef step(n):\n" + "".join(f"    {line}\n" for line in body.split("|"))


@pytest.fixture
def observed(tmp_path):
    """Call both versions of ``step`` with each input, and return the gate's answer."""

    def observe(before, after, inputs, differing=(0,)):
        files = [tmp_path / "old/core.py", tmp_path / "new/core.py"]
        for file, source in zip(files, (before, after), strict=True):
            file.parent.mkdir(exist_ok=True)
            file.write_text(source)
        change = Change(tmp_path / "new", tmp_path / "old")
        edits = change.edits(files[1:])
        wanted = required_cases.of_change(change, edits)
        steps = [runpy.run_path(str(file))["step"] for file in files]
        with probing(
            unexecuted_statements.statements(edits), [one.trigger for one in wanted if one.trigger]
        ) as probes:
            probes.attach()
            for n in inputs:
                for step in steps:
                    step(n)
            executed, sightings = probes.executed(), probes.triggers.sightings()
        reach, answer = (
            ExerciseEvidence("main"),
            unexecuted_statements.answer(edits, executed, required=False),
        )
        for runs in differing:
            reach.add(ProtocolComparison(wanted, runs), sightings)
        reach.add_to(answer, edits, executed)
        return answer

    return observe


def word(answer):
    return Section("", EXERCISED, answer).word


GAPS = {
    "statement": ("if n > 5:|    n = -n|return n", "if n > 5:|    n = 0 - n|return n", [1], 6, "never"),
    "around": ("if n < 5:|    n = -n|return n", "if n < 5:|    n = 0 - n|return n", [1], 6, "never false"),
    "inlined": (
        "m = abs(n)|if n < 5:|    print(m)",
        "if n < 5:|    print(abs(n))",
        [1],
        6,
        "`n < 5` was never false",
    ),
    "operand": ("return n < 5", "return n < 5 and n != 0", [1, 6], 0, "never false"),
    "removed guard": ("if n == 0:|    return 0|return n", "return n", [1], 0, "`n == 0` was never true"),
    "moved past a guard": (
        "m = abs(n)|if n == 0:|    return|print(m)",
        "if n == 0:|    return|print(abs(n))",
        [1],
        0,
        "never true",
    ),
    "swapped with a guard": (
        "if n == 0:|    return|print(n)",
        "print(n)|if n == 0:|    return",
        [1],
        0,
        "never true",
    ),
    "removed operand": ("return n == 1 or n == 0", "return n == 1", [1, 2], 0, "`n == 0` was never true"),
    "removed cleanup": (
        "try:|    1 / n|except Exception:|    n = 0|    print()",
        "try:|    1 / n|except Exception:|    print()",
        [1],
        0,
        "never ran",
    ),
    "boundary": ("return n < 5", "return n <= 5", [4, 6], 5, "never equal"),
    "cap": ("return min(n, 1)", "return n", [0], 2, "never above"),
    "default": ("return n", "return n or None", [1], 0, "`n` was never false"),
    "filter": ("return [n]", "return [m for m in [n] if m]", [1], 0, "`m` was never false"),
    "guard of a case": (
        "match n:|    case _ if n:|        return n",
        "match n:|    case _ if n:|        return +n",
        [1],
        0,
        "never false",
    ),
}


@pytest.mark.parametrize(("before", "after", "inputs", "rare", "lack"), GAPS.values(), ids=GAPS)
def test_without_a_difference_every_case_must_be_covered(observed, before, after, inputs, rare, lack):
    answer = observed(module(before), module(after), inputs)
    assert word(answer) in ("warning", "not tested")
    assert lack in answer.findings[0].text
    assert word(observed(module(before), module(after), [*inputs, rare])) == "passed"


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (module("return [n][:]"), module("return [n][-500:]"), "warning"),
        (module("return [n][-500:]"), module("return [n][:]"), "warning"),
        (module("return [n][-500:]"), module("m = [n]|return m[-500:]"), "passed"),
        (module("return [n][:MAX]", "MAX = 5"), module("return [n][:MAX]", "MAX = 6"), "warning"),
        (module("return n", "MAX = 5"), module("return n"), "warning"),
        (module("return range(n)", "MAX = 5"), module("return range(n % MAX)", "MAX = 5"), "warning"),
        (module("return n % MAX", "MAX = 5"), module("m = n % MAX|return m", "MAX = 5"), "passed"),
        (module("return [n]"), module("return [n][-n:]"), "warning"),
        (module("return n.real"), module("return n.numerator"), "warning"),
        (module("n.bit_length()|return n"), module("return n"), "warning"),
        (module("return n.real"), module("m = n.real|return m"), "passed"),
        (module("step.seen = n|return step.seen"), module("step.last = n|return step.last"), "passed"),
        (module("return n"), module("return floor(n)", "from math import floor"), "passed"),
        (
            module("return f(n)", "from math import ceil as f"),  # data
            module("return f(n)", "from math import floor as f"),  # data
            "warning",
        ),
        (module("return n", "def unused():\n    return 0"), module("return n"), "warning"),
    ],
)
def test_what_no_probe_can_observe_needs_a_difference(observed, before, after, expected):
    assert word(observed(before, after, [1])) == expected
    assert word(observed(before, after, [1], [10])) == "passed"


@pytest.mark.parametrize(
    ("differing", "expected", "scope"),
    [
        ([10], "passed", "10 runs differed"),
        ([9], "warning", "9 runs differed"),
        ([0], "warning", "No run differed"),
        ([None], "passed", "not be compared"),
        ([99, 1], "warning", "100 runs differed"),
    ],
)
def test_the_conditions_around_a_change_count_if_few_runs_differed(observed, differing, expected, scope):
    answer = observed(module("if n:|    return n"), module("if n:|    return +n"), [1], differing)
    assert word(answer) == expected
    assert mentions(answer.summary, "1 of 1", scope)


@pytest.mark.parametrize(
    ("inputs", "differing", "expected"),
    [([0], 0, "not tested"), ([0], None, "not tested"), ([0], 1, "warning"), ([1], 0, "warning")],
)
def test_a_change_is_not_tested_if_none_of_its_lines_ran_and_no_run_differed(
    observed, inputs, differing, expected
):
    before = "if n == 1:|    return n|if n == 2:|    return n"
    assert (
        word(observed(module(before), module(before.replace("return n", "return +n")), inputs, [differing]))
        == expected
    )


def test_an_exercised_change_warns_only_of_its_own_conditions(observed):
    before = module("if n:|    return n")
    assert word(observed(before, module("if n:|    return +n"), [1], [10])) == "passed"
    answer = observed(before, module("if n:|    return n if n > 0 else 0"), [1], [10])
    assert word(answer) == "warning"
    assert [finding.places[0].first for finding in answer.findings] == [4]


def test_each_function_gets_a_warning_before_any_gets_a_second(observed):
    checks = "|".join(f"print(n == {number})" for number in range(2, 20))
    after = module(f"{checks}|last(n)") + "def last(n):\n    return n < 0\n"
    answer = observed(module("pass"), after, [1])
    assert len(answer.findings) == ANNOTATIONS_MAX
    assert mentions(answer.findings[1].text, "last")


@pytest.mark.parametrize(
    ("differing", "retimed", "counted"), [(10, 0, 10), (9, 3, 9), (0, 10, 10), (0, 0, 0)]
)
def test_a_difference_in_timing_counts(monkeypatch, differing, retimed, counted):
    monkeypatch.setattr(timing_changes, "retimed_runs", lambda *_: retimed)
    assert differing_runs(Mock(), Mock(scheduler=Mock(differing=differing))) == counted


def answer_to(project, question):
    sections = json.loads(project.result("gate.json"))["sections"]
    return next(one["answer"] for one in sections if one["question"] == question)


@pytest.mark.needs("git")
@pytest.mark.usefixtures("only_the_hunt")
@pytest.mark.nightly_except("alone")
@pytest.mark.parametrize(
    ("source", "code"), [(projects.CORRECT, 2), (REWRITTEN, 0)], ids=["alone", "with-code"]
)
def test_a_changed_requirement_is_not_tested(project, monkeypatch, source, code):
    end_hunts_after(monkeypatch, 15)
    project.commit(projects.CORRECT, **{"requirements.txt": "msgspec>=0.18\n"})
    project.edit(source)
    (project.root / "requirements.txt").write_text("msgspec>=0.19\n")
    assert project.gate("--minutes=30", "--strict").code == code
    assert mentions(
        project.result("summary.md"), "requirements.txt", "Not tested" if code else "not be compared"
    )
    assert mentions(answer_to(project, CORRECT)["brief"], "harm to clients")


@pytest.mark.nightly
@pytest.mark.needs("git")
@pytest.mark.usefixtures("only_the_hunt")
def test_the_base_reports_its_cases_in_a_gate(project):
    count = "        self.writes += 1\n"
    checked = projects.CORRECT.replace(
        "SYSTEM = System(", "SYSTEM = System(invariants=(lambda cores: True,),"
    )
    project.commit(
        checked.replace(count, f"        if client == 'nobody':\n            return [], {{}}\n{count}")
    )
    project.edit(checked)
    assert project.gate("--minutes=30").code == 0
    answer = answer_to(project, EXERCISED)
    assert mentions(answer["findings"][0]["text"], "base", "nobody", "never true")
    assert not mentions(answer_to(project, CORRECT)["brief"], "harm to clients")


@pytest.mark.nightly
@pytest.mark.needs("git")
@pytest.mark.usefixtures("only_the_hunt")
def test_a_gate_passes_on_the_warnings_of_its_hunt(project, monkeypatch):
    end_hunts_after(monkeypatch, 15)
    is_shown = {Kind.CHECKER_WARNING: False, Kind.UNTRIED: True, Kind.NEVER_CHECKED: True}
    lacks = [Limitation(kind, f"a gap-{kind}") for kind in is_shown]
    monkeypatch.setattr(campaign_limitations, "_of_runs", lambda _entries: lacks)
    project.edit(REWRITTEN)
    assert project.gate("--minutes=30").code == 0
    assert {one["kind"] for one in answer_to(project, CORRECT)["limitations"]} >= is_shown.keys()
    assert mentions(project.result("report.html"), *(f"gap-{kind}" for kind in is_shown))
    assert {kind: f"gap-{kind}" in project.result("summary.md") for kind in is_shown} == is_shown
