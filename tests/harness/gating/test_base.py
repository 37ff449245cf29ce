"""The gate loads the base's own code and applies the base's checks."""

from __future__ import annotations

import re
import shutil
import sys

import msgspec
import pytest

from harness.gating.answers import Answer
from harness.gating.attribution import Attribution
from harness.gating.gate import ChangeGate, affected_protocols
from harness.gating.results.decision import CHECKED, EXERCISED, SLOWER, Decision, Section
from harness.gating.results.minimum_work import MinimumWork
from harness.gating.simulated.failures import base_checks
from harness.gating.simulated.upgrades import deployment
from harness.gating.versions import acceptance
from harness.gating.versions.change import Change
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described
from harness.storage.provenance import PACKAGES
from harness.storage.store import Store
from splitbrain_loader.names import ROOT
from tests.command_line import refused
from tests.harness.gating import projects
from tests.harness.gating.projects import (
    CORRECT,
    REFACTORED,
    copy_requirements,
    end_hunts_after,
    git,
)
from tests.harness.planning.user_files import with_checks
from tests.text import mentions

pytestmark = pytest.mark.needs("git")
project, only_the_hunt, slowdown = projects.project, projects.only_the_hunt, projects.slowdown

EVEN = """
def even(cores):
    return all(core.writes % 2 == 0 for core in cores.values() if type(core) is Member)
"""
GUARDED = with_checks(EVEN, "invariants=(even,)", CORRECT.replace("writes += 1", "writes += 2"))


def decision(project):
    return msgspec.json.decode(project.result("gate.json"), type=Decision)


def change_of(project):
    return Change(project.root, versions.tree_of(project.root, "main"))


@pytest.mark.nightly
@pytest.mark.parametrize("how", ["fresh", "stale", "lazy", "mapped"])
def test_an_installed_copy_of_changed_code_is_rejected(project, tmp_path_factory, how):
    name, site = f"shop_{how}", tmp_path_factory.mktemp("site")
    package = project.root / "packages/src" / ("lib" if how == "mapped" else name)
    package.mkdir(parents=True)
    common = "".join(f"def handler_{number}(request): return request\n" for number in range(20))
    (package / "__init__.py").write_text(f"{common}{name} = 1\n")
    late = CORRECT.replace("self.writes += 1", f"self.writes += 1; import {name}")
    project.commit(late if how == "lazy" else f"{CORRECT}import {name}\n")
    (site / name).mkdir()
    (site / name / "__init__.py").write_text(f"{common}{name} = {0 if how == 'stale' else 2}\n")
    sys.path.append(str(site))
    assert project.gate().code == 0
    (package / "__init__.py").write_text(f"{common}{name} = 2\n")
    refused(project.gate(), name, "pip install -e")


def test_a_module_that_the_base_loads_from_the_working_tree_is_rejected(project):
    loader = """from importlib import util
spec = util.spec_from_file_location("by_path", "by_path.py")
spec.loader.exec_module(module := util.module_from_spec(spec))
SYSTEM = module.SYSTEM
"""
    project.commit(loader, **{"by_path.py": CORRECT})
    (project.root / "by_path.py").write_text(REFACTORED)
    refused(project.gate(), "by_path.py")


@pytest.mark.nightly
def test_both_versions_share_a_generated_module(project):
    (project.root / "wires").mkdir()
    files = {".gitignore": "*_pb2.py\n", "wires/__init__.py": "", "wires/a_pb2.py": "X = 1", "a.proto": "old"}
    project.commit(f"from wires import a_pb2\n{CORRECT}", **files)
    assert described(RunSpec(system="protocol.py", version="main")).name == "primary"
    assert not list(affected_protocols(change_of(project), [RunSpec(system="protocol.py")]))
    (project.root / "a.proto").write_text("new")
    [found] = affected_protocols(change_of(project), [RunSpec(system="protocol.py")])
    assert found.generator_inputs == [project.root / "a.proto"]


@pytest.mark.nightly
@pytest.mark.usefixtures("slowdown")
@pytest.mark.parametrize("how", ["renamed", "submodule"])
def test_the_base_is_found_elsewhere(project, call, monkeypatch, how):
    file = project.root / "inner/replica.py"
    file.parent.mkdir()
    (project.root / "protocol.py").rename(file)
    if how == "submodule":
        for command in (["init"], ["add", "--all"], ["commit", "--message=first"]):
            git(file.parent, *command)
        project.commit("")
    file.write_text(CORRECT.replace('name="primary"', 'name="newer"'))

    def name_of_base(inquiry, **_):
        return Answer(summary=described(msgspec.structs.replace(inquiry.spec, version=inquiry.base)).name)

    monkeypatch.setattr(deployment, "answer", name_of_base)
    assert "passed. primary" in call("gate", "--base=main", "--verbose", "--system=inner/replica.py").out


def test_an_export_downloads_only_the_large_files_that_the_working_tree_has(project):
    pointer = "version https://git-lfs.github.com/spec/v1\n"
    project.commit(CORRECT, **{".gitattributes": "*.bin filter=lfs", "a.bin": pointer, "b.bin": pointer})
    git(project.root, "config", "filter.lfs.smudge", "sed s/.*/content/")
    (project.root / "a.bin").write_text("content\n")
    tree = change_of(project).tree
    assert [(tree / name).read_text() for name in ("a.bin", "b.bin")] == ["content\n", pointer]


def test_a_partial_clone_fetches_the_base_at_once(project, tmp_path_factory):
    project.commit(CORRECT, **{str(n): str(n) for n in range(5)})
    git(project.root, "config", "uploadpack.allowFilter", "true")
    clone = tmp_path_factory.mktemp("partial")
    git(clone, "clone", "--no-checkout", "--filter=blob:none", project.root.as_uri(), ".")
    assert (versions.tree_of(clone, "main") / "4").read_text() == "4"
    assert len(list(clone.glob(".git/objects/pack/*.pack"))) == 2


@pytest.mark.parametrize(
    ("before", "after", "listed"),
    [
        ("% 2", "% 1", "even"),
        ("(even,)", "()", "invariants"),
        ("config: 0.1", "config: 5", "recovery_s"),
        ("(even,)", '(even,), unpromised=("progress",)', "progress"),
        (', "cas"', "", "cas"),
        ("(even,)", "(even, lambda cores: True)", None),
        ("def even(cores):", 'def even(cores):\n    """Explained."""', None),
        ("writes += 2", "writes += 4", None),
    ],
)
def test_edits_that_may_weaken_a_check_are_listed(project, before, after, listed):
    project.commit(GUARDED)
    project.edit(GUARDED.replace(before, after))
    checks = base_checks.BaseChecks(change_of(project), RunSpec(system="protocol.py"), "main")
    findings = checks.listed().findings
    if listed is None:
        assert (findings, checks.needs_runs) == ([], False)
    else:
        assert listed in findings[0].text
        assert before in GUARDED.splitlines()[findings[0].places[0].first - 1]


def test_an_edited_tolerance_and_a_method_that_only_checks_call_are_listed(project):
    method = CORRECT.replace(
        "    def serve", "    def is_sane(self):\n        return self.id\n\n    def serve"
    )
    source = with_checks("", "invariants=(lambda cores: all(c.is_sane() for c in cores.values()),)", method)
    project.commit(source, Makefile="splitbrain gate")
    project.edit(source.replace("return self.id", "return True"))
    (project.root / "Makefile").write_text("splitbrain gate --tolerance 90")
    answer = base_checks.BaseChecks(change_of(project), RunSpec(system="protocol.py"), "main").listed()
    assert mentions(" ".join(one.text for one in answer.findings), "Member.is_sane", "--tolerance")


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_a_relaxed_invariant_stops_the_change_until_a_line_accepts_it(project, call):
    project.commit(GUARDED)
    relaxed = GUARDED.replace("% 2", "% 1").replace("writes += 2", "writes += 1")
    project.edit(relaxed)
    assert project.gate("--minutes=30").code == 1
    [section] = decision(project).blocking_sections
    failure = section.answer.findings[0]
    assert (section.question, failure.functions) == (CHECKED, ["Member.serve"])
    assert call("replay", failure.run).code == 1
    (project.root / acceptance.FILE).write_text(f"primary {base_checks.RELAXED} because tokens may be odd")
    assert project.gate("--minutes=30").code == 0
    project.edit(relaxed.replace("sync=True", "sync=False"))
    assert project.gate("--minutes=30").code == 1


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_an_invariant_that_cannot_read_the_new_state_needs_an_accepting_line(project):
    project.commit(GUARDED)
    listed = GUARDED.replace("Sessions(), 0", "Sessions(), [0]").replace(".writes", ".writes[0]")
    project.edit(listed.replace("self.writes[0] = ", "self.writes = "))
    called = project.gate("--minutes=30")
    assert called.code == 2
    [line] = re.findall(r"`(\S+ relaxed-checks because) REASON`", called.out)
    (project.root / acceptance.FILE).write_text(f"{line} the count is now in a list\n")
    assert project.gate("--minutes=30").code == 0
    assert mentions(project.result("report.html"), "does not fit", "now in a list")


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
@pytest.mark.parametrize("share", [0.9, 0.25])
def test_a_busy_machine_is_named_in_the_report_and_blocks_nothing(project, monkeypatch, share):
    end_hunts_after(monkeypatch, 20)
    monkeypatch.setattr(SimulatedScheduler, "cpu_share", share)
    project.edit(REFACTORED)
    assert project.gate("--minutes=30", "--strict").code == 0
    assert ("of their CPU time" in project.result("report.html")) == (share < 0.5)


@pytest.mark.nightly
def test_code_that_only_real_nodes_run_is_reported_as_not_tested(tmp_path, monkeypatch):
    monkeypatch.setattr(deployment, "answer", lambda *_, **__: Answer(summary="Skipped."))
    monkeypatch.setattr(versions, "commit_for", lambda *_: str(tmp_path))
    for package in PACKAGES:
        shutil.copytree(
            ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__", "*.so", "*.c")
        )
    for file in ("nodes/tcp/seal.py", "checkers/liveness/startup.py"):
        with (tmp_path / file).open("a") as source:
            source.write("REMOVED = 1\n")
    copy_requirements(tmp_path)
    change = Change(ROOT, tmp_path)
    gate = ChangeGate(
        change, "", MinimumWork(budget_s=1), 1, 1, {}, False, Store(tmp_path / "store"), tmp_path, print
    )
    answers = {one.question: one.answer for one in gate.run(list(affected_protocols(change, [RunSpec()])))}
    assert [one.places[0].file for one in answers[CHECKED].findings] == ["checkers/liveness/startup.py"]
    assert answers[SLOWER].skipped
    assert Section("", EXERCISED, answers[EXERCISED]).word == "not tested"
    assert answers[EXERCISED].findings[0].places[0].file == "nodes/tcp/seal.py"


@pytest.mark.nightly
@pytest.mark.usefixtures("only_the_hunt")
def test_a_withdrawn_promise_can_be_accepted(project, monkeypatch):
    # These stale reads break the remaining guarantees too, which would end the gate before the base's checks.
    examine = Attribution.examine
    monkeypatch.setattr(
        Attribution,
        "examine",
        lambda self, run, **how: examine(self, run, **how) if run.spec.checks_from else [],
    )
    stale = CORRECT.replace(
        "if self.id == self.primary:", "if self.id == self.primary or self.data.is_read(body):"
    )
    promised = with_checks(
        "from splitbrain import Promises", 'promises=Promises(consistency="read-uncommitted")', stale
    )
    project.edit(promised.replace('"cas"', '"cas", "txn"'))
    called = project.gate("--minutes=30")
    assert called.code == 1, called
    [section] = (one for one in decision(project).sections if one.question == CHECKED)
    assert section.answer.findings[0].key == base_checks.RELAXED
