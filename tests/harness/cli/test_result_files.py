"""The files of --junit and --summary belong to the latest command, also after an error or a signal."""

from __future__ import annotations

import os
import pty
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from unittest.mock import Mock
from xml.etree import ElementTree as ET

import docker
import pytest

from harness.campaigns.results.journal import read_journal
from harness.cli.result_files import ResultFiles
from harness.gating.versions.change import Change
from harness.hunting import orchestration
from tests.command_line import refused
from tests.harness.gating.projects import git
from tests.text import mentions

COMMAND = [sys.executable, "-m", "harness.cli"]
FILES = ("--junit", "junit.xml", "--summary", "summary.md")
CAMPAIGN = """\
name: c
defaults: {system: raft, nodes: 3, time_limit: 0.3, rate: 50}
baseline: false
seeds: 5000
"""
IN_CONTAINERS = "name: c\ndefaults: {system: raft, env: docker, nodes: 1, time_limit: 100}\nbaseline: false\n"


@pytest.fixture(autouse=True)
def _earlier_pass(call):
    del call  # for its directory
    Path("summary.md").write_text("## Passed\n")
    Path("junit.xml").write_text('<testsuites tests="1" failures="0" errors="0"/>')


def error() -> dict[str, str]:
    """Return the attributes of the JUnit file's only error."""
    suites = ET.parse("junit.xml").getroot()
    [found] = suites.iter("error")
    assert suites.get("errors") == "1"
    assert suites.get("tests") == str(len(list(suites.iter("testcase"))))
    assert "Passed" not in Path("summary.md").read_text()
    return found.attrib


@contextmanager
def running(*words: str, until: Callable[[], object], **streams) -> Iterator[subprocess.Popen]:
    streams = streams or {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    command = [*COMMAND, *words, *FILES]
    ignoring = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # Under nohup, the command would ignore it too.
    try:
        process = subprocess.Popen(command, process_group=0, **streams)
    finally:
        signal.signal(signal.SIGHUP, ignoring)
    with process:
        try:
            deadline = time.monotonic() + 120
            while not until():
                assert process.poll() is None, process.communicate()
                assert time.monotonic() < deadline
                time.sleep(0.05)
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def finished_runs() -> int:
    return len(read_journal(Path("store/latest"))[1])


def commit_a_program() -> None:
    Path("node.c").write_text("")
    git(".", "init", "--quiet", "--initial-branch=main")
    git(".", "add", "node.c")
    git(".", "commit", "--quiet", "--message=first")


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (("run", "missing.yaml"), "missing.yaml"),
        (("gate", "--bsae", "main"), "--bsae"),
        (("gate",), "--base"),
    ],
)
def test_an_error_replaces_an_earlier_pass(call, words, named):
    refused(call(*words, *FILES), named)
    assert named in error()["message"]
    assert named in Path("summary.md").read_text()


@pytest.mark.needs("git")
def test_a_build_that_fails_is_reported_as_text(call):
    commit_a_program()
    assert call("gate", "--base", "main", "--bin", "./node", "--build", "true", *FILES).code == 0
    assert "uncommitted" not in Path("summary.md").read_text()
    Path("node.c").write_text("oops")
    build = "printf '<b>@all \\033[2J'; false"
    assert call("gate", "--base", "main", "--bin", "./node", "--build", build, *FILES).code == 254
    assert "<b>@all" in error()["message"]
    [line] = [line for line in Path("summary.md").read_text().splitlines() if "@all" in line]
    assert line.startswith("    ")


def test_a_flag_without_its_value_destroys_no_input(call):
    Path("c.yaml").write_text(CAMPAIGN)
    refused(call("run", "--junit", "c.yaml"))
    assert Path("c.yaml").read_text() == CAMPAIGN


@pytest.mark.parametrize("words", [["--arg", "--summary", "x"], ["--summary", "x", "--help"], ["--summary"]])
def test_words_that_name_no_file(words):
    assert ResultFiles.named_in(["gate", *words]).summary is None


@pytest.mark.parametrize("jobs", ["1", pytest.param("2", marks=pytest.mark.nightly)])
def test_a_terminated_campaign_reports_its_finished_runs(jobs):
    Path("c.yaml").write_text(CAMPAIGN)
    with running("run", "c.yaml", "--jobs", jobs, until=finished_runs) as process:
        assert error()["type"] == "unfinished"  # which stays if it is killed
        process.terminate()
        os.killpg(process.pid, signal.SIGTERM)  # as `timeout` does
        out, _ = process.communicate(timeout=120)
    assert process.returncode == 130, out
    assert f"{' '.join(FILES)} --resume" in out
    assert error()["type"] == "interrupted"
    assert Path("junit.xml").read_text().count(" seed ") == finished_runs()
    assert mentions(Path("summary.md").read_text(), "interrupted", "raft")
    assert Path("store/latest/report.html").is_file()


def test_a_campaign_whose_terminal_hangs_up_writes_its_reports():
    Path("c.yaml").write_text(CAMPAIGN)
    ours, theirs = pty.openpty()
    with running(
        "run", "c.yaml", "--jobs", "1", until=finished_runs, stdout=theirs, stderr=theirs
    ) as process:
        os.close(theirs)
        process.send_signal(signal.SIGSTOP)  # so that it writes nothing between the hang-up and the signal
        os.waitpid(process.pid, os.WUNTRACED)
        os.close(ours)
        process.send_signal(signal.SIGHUP)
        process.send_signal(signal.SIGCONT)
        process.wait(120)
    assert error()["type"] == "interrupted"
    assert Path("store/latest/report.html").is_file()


@pytest.mark.needs("git")
def test_a_gate_that_is_terminated_in_its_build_says_so(tmp_path):
    commit_a_program()
    Path("node.c").write_text("changed")
    gate = ("gate", "--base", "main", "--bin", "./node", "--build", f"touch {tmp_path}/began; sleep 100")
    with running(*gate, until=Path("began").exists) as process:
        process.terminate()
        assert process.wait(60) == 130
    assert error()["type"] == "interrupted"


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_terminated_gate_has_a_report_of_its_hunt(call):
    call("init", "--protocol")
    protocol = Path("splitbrain/protocol.py")
    buggy = protocol.read_text()
    commit_a_program()
    git(".", "add", str(protocol))
    git(".", "commit", "--quiet", "--message=second")
    protocol.write_text(buggy.replace("sync=False)", "sync=True)"))
    gate = ("gate", "--base", "main", "--system", str(protocol), "--jobs", "1")
    with running(*gate, until=lambda: any(Path("store").rglob("campaign.json"))) as process:
        process.terminate()
        out, _ = process.communicate(timeout=120)
    assert process.returncode == 130, out
    assert error()["type"] == "interrupted"
    assert Path(out.partition("so far: ")[2].splitlines()[0]).is_file()


@pytest.mark.nightly
@pytest.mark.needs("docker")
@pytest.mark.parametrize("on_ctrl_c", [signal.default_int_handler, signal.SIG_IGN])
def test_a_terminated_campaign_removes_its_containers_and_networks(tmp_path, on_ctrl_c):
    def own(kind: str) -> list[dict]:
        with closing(docker.from_env()) as engine:
            found = getattr(engine.api, kind)(filters={"label": "splitbrain.run"})
        return [one for one in found if str(tmp_path) in str(one["Labels"])]

    Path("c.yaml").write_text(IN_CONTAINERS)
    before = signal.signal(signal.SIGINT, on_ctrl_c)  # a background job inherits that it is ignored
    try:
        with running("run", "c.yaml", until=lambda: own("containers")) as process:
            process.terminate()
            assert process.wait(120) == 130
    finally:
        signal.signal(signal.SIGINT, before)
    assert own("containers") == own("networks") == []


def test_a_hunt_that_is_interrupted_while_it_shrinks_reports_its_failure(call, monkeypatch):
    monkeypatch.setattr(orchestration, "minimized", Mock(side_effect=KeyboardInterrupt))
    call("init", "--protocol")
    called = call("hunt", "--system", "splitbrain/protocol.py", "--first", "--jobs", "1", "--seed", "1")
    assert called.code == 1, called
    assert "interrupted" in called.out
    assert (called.directory / "report.html").is_file()


@pytest.mark.needs("git")
def test_the_placeholders_are_no_part_of_a_change(tmp_path):
    commit_a_program()
    ResultFiles.named_in(["gate", *FILES]).start()
    assert Change(tmp_path, tmp_path / "empty").files == [tmp_path / "node.c"]
