"""The pytest plugin, together with pytest's options and other tools."""

import os
import re
import shlex
import tarfile

import coverage
import pytest

from harness.cli.init_templates import PROTOCOL
from tests.api.projects import pytest_in
from tests.harness.report.exports import write

GATE = """
import pytest
import splitbrain

def run(*invariants):
    return splitbrain.run("protocol.py", invariants=invariants, nodes=2, time_limit=0.3, rate=30, quiet=0)

@pytest.fixture
def shared():
    return run()

@pytest.mark.splitbrain(seeds=2)
def test_marked(seed, shared):
    assert f"seed: {seed}\\n" in (shared.directory / "run.yaml").read_text()
    run(lambda _: seed % 2 == 0 or "an odd seed").assert_valid(allow_unknown=True)

def test_unmarked():
    assert "seed: 1\\n" in (run().directory / "run.yaml").read_text()
"""


@pytest.fixture
def project(tmp_path):
    (tmp_path / "protocol.py").write_text(PROTOCOL)
    (tmp_path / "test_gate.py").write_text(GATE)
    return tmp_path


def commands(out):
    return sorted(re.findall(r"^again: pytest (.*)", out, re.MULTILINE))


@pytest.mark.nightly
def test_workers_share_a_random_seed_and_lf_repeats_what_failed_with_it(project):
    out = pytest_in(project, "-p", "xdist.plugin", "-n2", "--splitbrain-seed=random", "--splitbrain-effort=2")
    assert "3 failed, 2 passed" in out, out
    assert re.search(r"(?s)failed after a step.*an odd seed.*report: \S+report.html", out)
    assert len(list(project.glob("store/*/2*/run.yaml"))) == 4 + 3, "those of fixtures and of failed tests"
    again = pytest_in(project, "--lf")
    assert "3 failed" in again
    assert commands(again) == commands(out)
    assert commands(out)[-1].endswith("--splitbrain-effort=2")


@pytest.mark.nightly
def test_pdb_stops_in_the_test_and_its_command_repeats_it_under_coverage(project):
    out = pytest_in(project, "--pdb", "-k", "seed7", "--splitbrain-seed=6", stdin="p seed * 111\ncontinue\n")
    assert "(Pdb) 777" in out, out
    (command,) = commands(out)
    again = pytest_in(
        project, *shlex.split(command), python=("-m", "coverage", "run", "--include=protocol.py")
    )
    assert " 1 failed in " in again
    data = coverage.CoverageData(str(project / ".coverage"))
    data.read()
    in_a_handler = PROTOCOL.splitlines().index("        match event:") + 1
    assert in_a_handler in data.lines(str(project / "protocol.py"))


@pytest.mark.nightly
def test_a_green_hunt_counts_its_verdicts_in_the_terminal_and_in_its_summary(tmp_path):
    (tmp_path / "test_gate.py").write_text(
        "import splitbrain\n"
        "def test_hunt():\n"
        "    assert splitbrain.hunt(runs=6, nodes=3, rate=5, time_limit=2, store='kept').verdict != 'invalid'"
    )
    out = pytest_in(tmp_path)
    counts = re.search(r"test_hunt: (6 runs \(1 long, 5 short\): (\d) valid, 0 invalid, (\d) unknown)", out)
    assert counts, out
    assert int(counts[2]) + int(counts[3]) == 6
    summary = (tmp_path / "kept/hunt-raft/latest/summary.md").read_text()
    for text in (f"6 runs: {counts[2]} valid", "message points", f"unknown runs: {counts[3]} ", "statements"):
        assert text in summary


@pytest.mark.nightly
def test_a_green_hunt_lists_what_it_tolerated(tmp_path):
    (tmp_path / "test_gate.py").write_text(
        "import splitbrain\ndef test_hunt(): splitbrain.hunt('gossip', workload='g-set', runs=4, nodes=3, rate=20)"
    )
    out = pytest_in(tmp_path)
    assert re.search(r"(?s)splitbrain hunts.*tolerated: an element.*consistency=linearizable", out), out


def test_a_project_that_does_not_use_the_plugin_imports_none_of_our_packages(tmp_path):
    (tmp_path / "test_other.py").write_text(
        "import sys, pytest_splitbrain\ndef test(): assert not sys.modules.keys() & pytest_splitbrain.PACKAGES"
    )
    assert "1 passed" in pytest_in(tmp_path)


def test_the_directory_of_init_does_not_hide_the_package_in_importlib_mode(call, tmp_path):
    call("init", "--protocol")
    (tmp_path / "splitbrain/conftest.py").write_text("from splitbrain import UsageError")
    assert "4 tests collected in" in pytest_in(tmp_path, "splitbrain", "--import-mode=importlib", "--co")


GUEST = """
import pathlib, unittest
import pytest, pytest_splitbrain
from hypothesis import given, settings, strategies

def run(name):
    pathlib.Path(name).mkdir()
    pytest_splitbrain.current.used = True
    pytest_splitbrain.current.directories.append(pathlib.Path(name))

def test_fails(subtests):
    with subtests.test():
        run("run-failed")
        assert False
    with subtests.test():
        pass

def test_passes(subtests):
    run("run-passed")
    with subtests.test():
        pass
    assert pathlib.Path("run-passed").exists()

class TestUnit(unittest.TestCase):
    def test_fails(self):
        with self.subTest():
            run("run-unit")
            assert False

class TestGenerated:
    @pytest.mark.splitbrain(seeds=2)
    @settings(max_examples=1, deadline=None)
    @given(strategies.none())
    def test_method(self, seed, value):
        pass
"""


@pytest.mark.nightly
def test_subtests_keep_their_runs_and_a_method_may_have_seeds_and_hypothesis(tmp_path):
    (tmp_path / "test_guest.py").write_text(GUEST)
    out = pytest_in(tmp_path, "-p", "_hypothesis_pytestplugin", "-rp")
    assert len(re.findall(r"^PASSED.*test_method", out, re.MULTILINE)) == 2, out
    if not os.environ.get("SPLITBRAIN_OLD_PYTEST"):  # which has no subtests
        assert re.search(r"PASSED.*test_passes", out), out
        assert sorted(path.name for path in tmp_path.glob("run-*")) == ["run-failed", "run-unit"]


@pytest.mark.nightly_except("10-1000000.0")
@pytest.mark.parametrize(("seeds", "effort"), [(10**9, 1), (10, 1e6)])
def test_too_many_seeds_are_refused(tmp_path, seeds, effort):
    (tmp_path / "test_many.py").write_text(
        f"import pytest\n@pytest.mark.splitbrain(seeds={seeds})\ndef test(seed): pass"
    )
    assert "<= 100000" in pytest_in(tmp_path, f"--splitbrain-effort={effort}")


CLOSURE = """
import splitbrain

def run(*invariants):
    return splitbrain.run(invariants=invariants, nodes=1, time_limit=0.3, rate=30, quiet=0)

def test_fails(limit):
    failed = run(lambda _: limit > 1 or "LOW_LIMIT")
    run()
    failed.assert_valid()

def test_passes():
    assert run(lambda _: "expected").verdict == "invalid"
"""


@pytest.mark.nightly
def test_a_failed_test_is_latest_and_its_report_and_issue_repeat_it_with_pytest(call, tmp_path):
    (tmp_path / "conftest.py").write_text("import pytest\n@pytest.fixture\ndef limit(): return 1")
    (tmp_path / "test_closure.py").write_text(CLOSURE)
    assert "1 failed, 1 passed" in pytest_in(tmp_path, "--splitbrain-seed=5")
    report = (tmp_path / "store/latest/report.html").read_text()
    assert "pytest test_closure.py::test_fails --splitbrain-seed=5" in report
    assert not re.search(r"splitbrain (replay|shrink) store", report)
    assert call("export", "latest", "--issue", "-o", "out").code == 0
    steps = (tmp_path / "out/issue.md").read_text().partition("## To reproduce")[2].split("```")[1]
    directory, command = re.search(r"cd (\S+) && pytest (.*)", steps).groups()
    with tarfile.open(tmp_path / "out/reproduction.tar.gz") as tar:
        files = {one.name: tar.extractfile(one).read().decode() for one in tar if one.isfile()}
    write(tmp_path / "out", files)
    again = pytest_in(tmp_path / "out/reproduction" / directory, *shlex.split(command))
    assert "LOW_LIMIT" in again
    assert "1 failed" in again
