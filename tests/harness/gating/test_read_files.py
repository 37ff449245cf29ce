"""A change affects a protocol through the files that its runs read."""

import pytest

from harness.gating.read_files import changed_and_read
from harness.gating.versions.change import Change
from harness.planning import versions
from harness.planning.spec import RunSpec
from tests.harness.gating import projects
from tests.harness.gating.projects import CORRECT

pytestmark = pytest.mark.needs("git")
project = projects.project

READING = """
import importlib, pathlib
HERE = pathlib.Path(__file__).parent
SETTINGS = (HERE / f"settings-{'prod'}.json").read_text()
RULES = [file.read_text() for file in HERE.glob("*.rule")]

def while_serving():
    importlib.import_module("plug" + "in")
    (HERE / "flag").exists()
"""


def read_after(project, *changed):
    for name in changed:
        (project.root / name).write_text("2")
    change = Change(project.root, versions.tree_of(project.root, "main"))
    spec = RunSpec(system=str(project.root / "protocol.py"))
    return {file.name for file in changed_and_read(change, spec)}


def test_the_files_that_runs_ask_for_count_and_their_neighbours_do_not(project):
    source = CORRECT.replace("self.writes += 1", "self.writes += 1; while_serving()") + READING
    read, unread = ["settings-prod.json", "plugin.py"], ["settings-test.json", "tool.py"]
    project.commit(source, **dict.fromkeys([*read, *unread, "deleted.rule"], "1"))
    (project.root / "deleted.rule").unlink()
    assert read_after(project, *read, *unread, "flag") == {*read, "flag", "deleted.rule"}


@pytest.mark.nightly
def test_every_changed_file_counts_if_the_runs_cannot_be_observed(project):
    project.edit(CORRECT.replace("self.writes += 1", "__import__('os')._exit(1)"))
    assert read_after(project, "tool.py", "README.md") == {"tool.py"}
