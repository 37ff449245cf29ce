"""docs/fleet.md and the other pages on the board: runs their own commands, plan and agent."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from fleet import backup
from fleet.client import Fleet
from fleet.local import Local
from tests.docs import pages
from tests.fleet.running import running


def section(title: str, page: str = "fleet.md") -> str:
    return pages.text(page).partition(f"# {title}\n")[2].partition("\n##")[0]


def commands(text: str) -> list[str]:
    return re.findall(r"^    ((?:\w+=\S+ )?splitbrain .*)", text, re.MULTILINE)


def run(line: str, directory: Path) -> str:
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["sh", "-c", line], cwd=directory, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == ("# exits with 1" in line), f"{line}\n{done.stdout}{done.stderr}"
    return done.stdout


@pytest.mark.nightly
def test_the_quick_start_and_the_python_client(tmp_path: Path) -> None:
    *lines, down = commands(section("Quick start"))
    (tmp_path / "client.py").write_text(section("Python").split("```")[1].removeprefix("python"))
    try:
        assert "tasks: 2 done" in [run(line, tmp_path) for line in lines][-1]
        run(f"{sys.executable} client.py", tmp_path)
        assert "result: approved" in run("splitbrain fleet status review", tmp_path)
    finally:
        assert "stopped: n1" in run(down, tmp_path)


@pytest.mark.nightly
@pytest.mark.parametrize(("title", "page"), [("Raft", "fleet.md"), ("Hybrid", "hybrid.md")])
def test_a_second_machine_joins(tmp_path: Path, title: str, page: str) -> None:
    found, join = (line.replace("10.0.0.5", "127.0.0.5") for line in commands(section(title, page)))
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir()
    second.mkdir()
    try:
        assert join.partition("#")[0].strip() in run(found, first)
        run("splitbrain fleet add job", first)
        assert "tasks: 1 ready" in run(f"cat ../first/.fleet/key | {join}", second)
        for line in commands(section("Guarantees", "hybrid.md")):  # Raft has consistent notes too
            run(line, second)
    finally:
        Local(first).stop()
        Local(second).stop()


@pytest.mark.nightly
def test_a_project_that_changes(tmp_path: Path) -> None:
    text = section("A project that changes")
    plan, agent = re.findall(r"^```\w+\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    (tmp_path / "plan.yaml").write_text(plan)
    (tmp_path / "agent.sh").write_text(agent)
    with running(tmp_path), Fleet(str(tmp_path)) as fleet:
        for line in commands(text.rpartition("```")[2]):
            output = run(line, tmp_path)
            if line.startswith("splitbrain fleet status"):
                assert line.partition("# ")[2] in output
        assert fleet.task("release")["result"] == "published"
        assert fleet.task("release")["after"] == ["api", "docs", "changelog"]


@pytest.mark.nightly
def test_identities(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (project := tmp_path / "project").mkdir()
    with running(project):
        for line in commands(section("Identities")):
            assert line.partition("# ")[2] in run(line, project)


@pytest.mark.nightly
def test_validators_on_one_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    *lines, down = commands(section("One machine", "fleet-bft.md"))
    try:
        assert "tasks: 1 done" in [run(line, tmp_path) for line in lines][-1]
    finally:
        run(down, tmp_path)


def test_the_example_of_an_export_can_be_imported() -> None:
    example = pages.text("fleet-operations.md").partition("```json")[2].partition("```")[0]
    assert [task.state for task in backup.decode(example.encode(), "example").tasks] == ["done", "claimed"]
