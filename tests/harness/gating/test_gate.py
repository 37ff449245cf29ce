"""``splitbrain gate`` in a user's repository, and its choice of protocols in ours."""

from __future__ import annotations

import json
import re
import shutil
import sys
from importlib.machinery import PathFinder
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from harness import alarms
from harness.cli import gate as gate_command
from harness.cli.init_templates import PROTOCOL
from harness.gating.answers import Answer
from harness.gating.gate import affected_protocols
from harness.gating.results.decision import DEPLOYABLE, SLOWER
from harness.gating.simulated.costs import performance
from harness.gating.simulated.failures import correctness
from harness.gating.simulated.upgrades import deployment
from harness.gating.versions import acceptance
from harness.gating.versions.change import Change
from harness.hunting.scheduling.scheduler import Bounds
from harness.inspecting.inspection import STEPS_VARIABLE
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described
from harness.sim import hangs
from harness.storage.steps_file import STEPS_FILE, read_steps
from nodes.systems import SYSTEMS
from splitbrain_loader.names import ROOT
from tests.command_line import refused
from tests.golden import screen_lines
from tests.harness.gating.projects import (
    CORRECT,
    REFACTORED,
    copy_requirements,
    end_hunts_after,
    git,
    only_the_hunt,
    project,
    slowdown,
)
from tests.sample_size import sized
from tests.text import mentions

__all__ = ["only_the_hunt", "project", "slowdown"]  # fixtures

pytestmark = pytest.mark.needs("git")


@pytest.mark.usefixtures("only_the_hunt")
def test_a_bug_is_stopped_explained_and_retried(project, monkeypatch):
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    monkeypatch.setenv(STEPS_VARIABLE, "20")
    monkeypatch.setattr(correctness, "SHRINK_S", 300.0)  # test_shrunk.py needs a finished shrink
    project.edit(PROTOCOL.replace("node_ids[0]", "next(iter(node_ids))"))
    before = git(project.root, "status", "--porcelain")
    called = project.gate("--minutes=30")
    assert called.code == 1, called
    assert git(project.root, "status", "--porcelain") == before
    [failure] = [finding for finding in project.findings() if finding["level"] == "failure"]
    assert failure["functions"] == ["Member.serve"]
    line = next(n for n, text in enumerate(PROTOCOL.splitlines(), 1) if "sync=False" in text)
    assert f"::error file=protocol.py,line={line}," in called.out
    shown = re.sub(r"(?m)^::.*\n", "", called.out)
    assert screen_lines(shown) <= 15
    assert mentions(shown, "sync=False", failure["symptom"], "splitbrain replay")
    [blame] = (
        steps.blame for file in Path(failure["run"]).rglob(STEPS_FILE) if (steps := read_steps(file.parent))
    )
    assert "sync=False" in blame.source
    assert f"step {blame.number} " in " ".join(failure["details"])
    head = git(project.root, "rev-parse", "--short=10", "HEAD")
    assert mentions((Path(failure["run"]) / "report.html").read_text(), head, "uncommitted changes")
    summary = json.loads(project.result("gate.json"))["sections"][0]["answer"]["summary"]
    total, long, short, *verdicts = map(int, re.findall(r"\d+", summary.partition(".")[0]))
    assert total == long + short == sum(verdicts)
    for name in ("summary.md", "report.html", "junit.xml"):
        assert mentions(project.result(name), "Member.serve", "test_shrunk.py")
        assert git(project.root, "rev-parse", "--short=10", "HEAD") in project.result(name)
    assert len(ET.fromstring(project.result("junit.xml")).findall(".//failure")) == 1
    unasked = ET.fromstring(project.result("junit.xml")).findall(".//testcase[skipped]")
    assert {case.get("name") for case in unasked} >= {DEPLOYABLE, SLOWER}
    project.edit(REFACTORED)
    end_hunts_after(monkeypatch, sized(20, 70))
    fixed = project.gate("--minutes=30", "--verbose")
    assert fixed.code == 0, fixed
    assert "1 known failure" in fixed.out
    assert re.search(r"\d+ min left", fixed.out)


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_a_failure_of_the_base_is_recorded_and_can_be_accepted(project, monkeypatch, call):
    monkeypatch.setattr(correctness, "RUNS_MIN", 2)  # most runs show the failure
    project.commit(PROTOCOL)
    project.edit(PROTOCOL.replace("self.writes += 1", "self.writes = self.writes + 1"))
    called = project.gate("--minutes=30")
    assert called.code == 0, called
    assert {finding["level"] for finding in project.findings()} == {"warning"}
    ids = {finding["failure"] for finding in project.findings() if finding["may_be_old"]}
    assert ids
    assert mentions(" ".join(called.out.split()), *(f"known accept {name} " for name in ids))
    assert call("known", "accept", *ids, "--because=it is old").code == 0
    again = project.gate("--minutes=30")
    assert again.code == 0, again
    assert "it is old" in {finding["accepted"] for finding in project.findings()}


@pytest.mark.usefixtures("only_the_hunt")
def test_too_few_runs_are_inconclusive_and_unexecuted_lines_are_listed(project, monkeypatch):
    monkeypatch.setattr(correctness, "RUNS_MIN", 1000)
    end_hunts_after(monkeypatch, sized(20, 70))
    helpers = "def at_import():\n    return 0\n\n\ndef unused():\n    return 1\n\n\nZERO = at_import()\n"
    project.edit(REFACTORED + helpers)
    assert project.gate("--minutes=30").code == 2
    assert ET.fromstring(project.result("junit.xml")).find(".//failure").get("type") == "unknown"
    [warning] = [finding for finding in project.findings() if "executed" in finding["text"]]
    assert mentions(warning["text"], "unused")


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_a_node_that_hangs_fails(project, monkeypatch):
    monkeypatch.setattr(alarms, "LOOK_S", 0.01)
    monkeypatch.setattr(hangs, "HANG_S", 0.3)
    monkeypatch.setattr(hangs, "AGAIN_S", 0.02)
    project.edit(CORRECT.replace("for record in recovered:", "while recovered and (record := recovered[0]):"))
    assert project.gate("--minutes=30").code == 1
    assert "while recovered" in project.result("summary.md")


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
@pytest.mark.usefixtures("no_code_coverage")
def test_a_new_protocol_is_hunted_alone(project, monkeypatch):
    end_hunts_after(monkeypatch, sized(20, 70))
    git(project.root, "rm", "--quiet", "protocol.py")
    git(project.root, "commit", "--quiet", "--message=none")
    project.edit(CORRECT)
    called = project.gate("--minutes=30")
    assert called.code == 0, called
    cases = ET.fromstring(project.result("junit.xml")).findall(".//testcase[skipped]")
    assert {case.get("name") for case in cases} >= {DEPLOYABLE, SLOWER}
    assert all(case.find("skipped").text for case in cases)
    assert "with a warning" in project.result("summary.md").splitlines()[0]


@pytest.mark.nightly_except("submodule")
@pytest.mark.parametrize("how", ["editable", "submodule"])
def test_the_base_has_its_own_copy_of_the_repositorys_other_modules(project, monkeypatch, how):
    library = project.root / "library" / f"naming_{how}"
    library.mkdir(parents=True)
    (library / "__init__.py").write_text("NAME = 'old'\n")
    if how == "submodule":
        git(library.parent, "init", "--quiet")
        git(library.parent, "add", "--all")
        git(library.parent, "commit", "--quiet", "--message=first")
    finder = SimpleNamespace(find_spec=lambda name, *_: PathFinder.find_spec(name, [str(library.parent)]))
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path, finder])
    project.commit(f"from {library.name} import NAME\n" + CORRECT.replace('name="primary"', "name=NAME"))
    (library / "__init__.py").write_text("NAME = 'newer'\n")
    assert described(RunSpec(system="protocol.py")).name == "newer"
    assert described(RunSpec(system="protocol.py", version="main")).name == "old"
    change = Change(project.root, versions.tree_of(project.root, "main"))
    [found] = affected_protocols(change, [RunSpec(system="protocol.py")])
    assert [edit.file for edit in found.edits] == [str(library / "__init__.py")]


@pytest.mark.nightly
@pytest.mark.usefixtures("slowdown")
def test_a_line_accepts_only_its_own_change(project):
    file = project.root / acceptance.FILE
    project.edit(REFACTORED)
    called = project.gate()
    assert called.code == 1
    suggested = next(line for line in called.out.splitlines() if acceptance.FILE in line).rpartition(": ")[2]
    file.write_text(suggested)
    refused(project.gate(), f"{acceptance.FILE}:1")
    for line in (
        "primary syncs up to 30% because",
        "primary syncs because",
        "primary bytes up to 50% because",
    ):
        file.write_text(f"{line} each write is now synced")
        assert project.gate().code == 1
    file.write_bytes(suggested.replace("REASON", "it is safer\r\n").encode("utf-8-sig"))
    assert project.gate().code == 0
    assert "it is safer" in project.result("summary.md")
    project.commit(REFACTORED)
    project.edit(CORRECT)
    assert project.gate().code == 1


@pytest.mark.usefixtures("slowdown")
def test_outside_text_stays_text(project, monkeypatch):
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    project.edit(REFACTORED)
    commands = [line for line in project.gate().out.splitlines() if line.lstrip().startswith("::error")]
    assert len(commands) == 1
    assert (project.result("report.html") + project.result("summary.md")).count("<script>") == 1  # our own
    assert "@someone" not in project.result("summary.md")
    ET.fromstring(project.result("junit.xml"))


def test_a_change_that_touches_no_protocol_runs_nothing(project):
    git(project.root, "checkout", "--quiet", "-b", "ahead")
    project.commit(REFACTORED)
    git(project.root, "checkout", "--quiet", "main")
    project.commit(f"# a comment\n{CORRECT}", **{"README.md": "text", "test_tool.py": "X = 1"})
    assert project.gate("--summary=summary.md", base="ahead").code == 0
    assert json.loads(project.result("gate.json"))["sections"] == []
    assert project.result("summary.md").startswith((project.root / "summary.md").read_text())


@pytest.mark.usefixtures("only_the_hunt")
@pytest.mark.nightly_except("alone")
@pytest.mark.parametrize(
    ("source", "result"), [(CORRECT, "not tested"), (REFACTORED, "passed")], ids=["alone", "beside-an-edit"]
)
def test_the_verdict_names_a_file_that_the_sampled_runs_did_not_read(project, source, result):
    project.edit(source)
    (project.root / "limits.json").write_text("{}")
    assert project.gate("--minutes=30").code == 0
    assert json.loads(project.result("gate.json"))["result"] == result
    assert mentions(project.result("summary.md"), "limits.json", "short runs")


def test_what_keeps_the_gate_from_starting_gets_one_line(project, call, tmp_path_factory, monkeypatch):
    refused(project.gate(base="nowhere"), "nowhere")
    refused(call("gate", "--base=main"), "--system")
    refused(call("gate", "--base=main", "--system=etcdd"), "etcdd")
    refused(call("gate", "--base=main", "--system=raft"), "raft")
    refused(project.gate("--tolerance=speed=1"), "speed")
    project.commit(f"{CORRECT}\nraise RuntimeError('broken')\n")
    project.commit(CORRECT)
    refused(project.gate(base="HEAD~1"), "broken")
    clone = tmp_path_factory.mktemp("shallow")
    git(clone, "clone", "--quiet", "--depth=1", project.root.as_uri(), ".")
    monkeypatch.chdir(clone)
    refused(project.gate(base="HEAD~1"), "shallow")


def test_a_protocol_depends_on_what_it_imports_even_if_no_run_does(tmp_path):
    (tmp_path / "parts").mkdir()
    for file in ("parts/__init__.py", "parts/inner.py", "unrelated.py"):
        (tmp_path / file).touch()
    (tmp_path / "beside.py").write_text("def late():\n    from parts import inner\n")
    (tmp_path / "protocol.py").write_text("import beside\n")
    git(tmp_path, "init", "--quiet")
    files = Change(tmp_path, tmp_path / "empty").files_of(tmp_path / "protocol.py")
    assert {file.name for file in files} == {"protocol.py", "beside.py", "__init__.py", "inner.py"}


@pytest.mark.nightly_except(
    "fleet/notes.py-simulated2-as_processes2", "nodes/__main__.py-simulated4-as_processes4"
)
@pytest.mark.parametrize(
    ("file", "simulated", "as_processes"),
    [
        ("nodes/raft/core.py", {"raft", "fleet", "fleet-bft", "hybrid"}, set()),
        ("nodes/bft/rules.py", {"bft", "fleet-bft"}, set()),
        ("fleet/notes.py", {"notes", "hybrid"}, set()),
        ("nodes/wal.py", set(SYSTEMS), set(SYSTEMS)),
        ("nodes/__main__.py", set(), set(SYSTEMS)),
    ],
)
def test_our_protocols_are_chosen_by_what_they_import(tmp_path, file, simulated, as_processes):
    for package in ("nodes", "fleet", "splitbrain_io", "splitbrain_loader"):
        shutil.copytree(ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__"))
    copy_requirements(tmp_path)
    with (tmp_path / file).open("a") as source:
        source.write("REMOVED = 1\n")
    found = list(affected_protocols(Change(ROOT, tmp_path), [RunSpec(system=name) for name in SYSTEMS]))
    assert {one.spec.system for one in found if one.edits} == simulated
    assert {one.spec.system for one in found if one.host_changed} == as_processes


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("source", "code"),
    [
        (REFACTORED, 0),
        (CORRECT.replace('tag="write"', 'tag="update"'), 1),
        (
            CORRECT.replace(
                "[Send(self.primary, Ask(client, msg_id, body))]",
                "[Send(self.primary, Ask(client, msg_id, body))] * 2",
            ),
            1,
        ),
    ],
    ids=["harmless", "incompatible", "slower"],
)
def test_the_whole_gate(project, source, code, monkeypatch):
    project.edit(source)
    end_hunts_after(monkeypatch, 150)
    called = project.gate("--minutes=10")
    assert called.code == code, called


@pytest.mark.usefixtures("only_the_hunt")
def test_a_shortened_gate_does_not_pass_below_the_default_floor(project, call, monkeypatch):
    end_hunts_after(monkeypatch, 20)
    project.edit(REFACTORED)
    called = call("gate", "--base=main", "--system=protocol.py", "--jobs=1", "--seed=1", "--minutes=2.9")
    assert called.code == 2
    minutes = re.search(r"required 300 .* --minutes, about (\d+)", called.out)[1]
    assert called.out.endswith(f"--minutes={minutes}\n")
    assert len(ET.fromstring(project.result("junit.xml")).findall(".//failure")) == 1


@pytest.mark.nightly
def test_the_default_gate_takes_extra_time_to_reach_its_floor(project, monkeypatch):
    monkeypatch.setattr(gate_command, "PROTOCOL_MINUTES", 0.1)
    monkeypatch.setattr(performance, "answer", lambda *_, **__: Answer(summary="Skipped."))
    project.edit(REFACTORED)
    assert project.gate("--min-runs=1500").code == 0


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_the_hunt_comes_first_and_goes_on_after_the_comparisons(project, monkeypatch):
    def hunted():
        [file] = project.root.glob("store/gate/latest/primary/correct/hunt-*/2*/campaign.json")
        return json.loads(file.read_bytes())

    def compare(*_, **__):
        before.append(hunted()["figures"]["runs"])
        return Answer(summary="Compared.")

    before = []
    monkeypatch.setattr(deployment, "answer", compare)
    monkeypatch.setattr(correctness, "Bounds", Bounds)
    monkeypatch.setattr(gate_command, "PROTOCOL_MINUTES", 0.01)
    project.edit(REFACTORED)
    assert project.gate("--min-runs=120").code == 0
    assert before[0] > 0
    assert hunted()["tried"]["short"]["valid"] >= 100
    assert len(hunted()["trend"]) == 1
