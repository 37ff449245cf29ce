"""What the row "Exercised" says about a change to a compiled program."""

import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.gating.output import reports
from harness.gating.real.asking import change_coverage
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.results.decision import TESTED, Decision, Section
from harness.gating.scope import scope_of
from harness.limitations import Kind, Limitation
from harness.live.processes.breakpoints import tracing
from harness.planning.run_options import BREAKPOINTS
from harness.planning.spec import RunSpec
from tests.harness.gating import projects
from tests.harness.gating.projects import git
from tests.text import mentions

pytestmark = pytest.mark.needs("git", "cc", "ptrace")
project = projects.project

SOURCE = """\
#include <stdio.h>
#define GREETING "hello"
int main(int count, char **words) {
    if (count > 1)
        perror("rare");
    puts("usual");
}
"""


@pytest.fixture
def gated(project, tmp_path_factory):
    """Return a function that changes these words, runs the program as the hunt would, and returns the decision."""

    def decide(*words, flags="-g", required=False, limitations=(), script="", then="true"):
        Path("kv.c").write_text(SOURCE)
        git(project.root, "add", "kv.c")
        git(project.root, "commit", "-m", "program")
        changed = SOURCE
        for word in words:
            changed = changed.replace(word, word.upper())
        Path("kv.c").write_text(changed)
        if script:
            Path("tool.py").write_text(script)
        spec, runs = RunSpec(bin="./kv", env="process"), tmp_path_factory.mktemp("runs")
        [subject] = scope_of(
            "HEAD", [spec], f"cc -O2 {flags} -o kv kv.c && {then}", Choices(), [], str
        ).subjects
        program = Path(subject.spec.version, "kv")
        subject.evidence.by_nodes["new"].add(program)
        subject.watch.prepare(subject.spec, [program], runs / "lines")
        marked = subject.marked(subject.spec)
        assert subject.on_change(marked) == subject.spec
        assert BREAKPOINTS.of(subject.on_base(marked)) is None
        with tracing(BREAKPOINTS.of(marked)) as trace:
            subprocess.run([Path(marked.version, "kv")], preexec_fn=trace, check=True)
        ended = [RealRun(marked, runs)]
        tried = Mock(workloads={}, shapes={}, limitations=list(limitations))
        sections = [
            Section("kv", TESTED, change_coverage.answer(subject, tried, ended, runs, required=required))
        ]
        return Decision(ref="main", base="a", head="b", is_dirty=True, command="gate", sections=sections)

    return decide


def test_a_line_that_ran_passes_beside_one_without_instructions(gated):
    decision = gated("usual", "hello", required=True)
    assert decision.word == decision.sections[0].word == "passed"
    assert mentions(decision.sections[0].answer.brief, "1 of 1", "1 more")


@pytest.mark.parametrize(("words", "word"), [(["rare"], "not tested"), (["rare", "usual"], "warning")])
def test_a_line_that_never_ran_is_marked_and_the_change_is_not_tested_if_none_ran(gated, words, word):
    decision = gated(*words)
    assert (decision.word, decision.verdict) == (word, "valid")
    assert [one for one in reports.github_annotations(decision) if "kv.c,line=5,endLine=5" in one]


def test_compiled_lines_are_observed_in_the_build_with_marked_python(gated):
    decision = gated("rare", "usual", script="def main():\n    print(1)\n")
    assert mentions(decision.sections[0].answer.brief, "1 of 2", "compiled")


def test_a_required_line_that_never_ran_fails_the_change(gated):
    assert gated("rare", "usual", required=True).verdict == "invalid"


def test_without_line_tables_the_row_is_not_measured_and_names_the_flag(gated):
    decision = gated("rare", flags="")
    assert (decision.word, decision.sections[0].word) == ("passed", "not checked")
    assert mentions(reports.markdown(decision), "○ not checked", "-g")


SEPARATE = "objcopy --only-keep-debug kv kv.debug && objcopy -S --add-gnu-debuglink=kv.debug kv"


@pytest.mark.parametrize(
    ("flags", "then"),
    [
        ("-g", "objcopy --compress-debug-sections=zstd kv"),
        ("-g", SEPARATE),
        ("-g -gdwarf64", "true"),
        ("-g -ffile-prefix-map=$PWD=.", "true"),
    ],
    ids=["zstd", "separate", "dwarf64", "prefix"],
)
def test_other_forms_of_line_tables_are_read(gated, flags, then):
    assert mentions(gated("rare", "usual", flags=flags, then=then).sections[0].answer.brief, "1 of 2")


def test_a_debug_file_of_another_build_is_not_read(gated):
    assert gated("rare", then=f"{SEPARATE} && echo >>kv.debug").sections[0].word == "not checked"


def test_a_path_that_was_mapped_elsewhere_names_the_flag(gated):
    decision = gated("rare", flags="-g -ffile-prefix-map=$PWD=/elsewhere")
    assert mentions(reports.markdown(decision), "○ not checked", "-ffile-prefix-map")


@pytest.mark.parametrize(("kind", "word"), [(Kind.FAULTS_MISSING, "undecided"), (Kind.UNREACHED, "passed")])
def test_a_missing_fault_rules_out_a_pass_and_an_unreached_variant_is_scope(gated, kind, word):
    decision = gated("usual", limitations=[Limitation(kind, "no pause")])
    assert decision.word == word
    assert "no pause" in reports.junit(decision)


def test_required_lines_that_were_not_measured_leave_the_gate_inconclusive(gated):
    decision = gated("usual", flags="", required=True)
    assert decision.verdict == "unknown"
    assert "-g" in decision.sections[0].answer.undecided
