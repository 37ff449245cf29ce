"""What ``splitbrain init`` writes. The tutorial that begins with it: tests/docs/test_tutorial.py."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from importlib.metadata import distribution, version
from pathlib import Path
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

import pytest
import yaml

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.cli.init_templates import FILES
from harness.cli.run import check_plan
from tests.command_line import Call


def test_what_it_writes_can_run(call: Call) -> None:
    assert call("init").code == 0
    campaign = "splitbrain/campaign.yaml"
    check_plan(plan(load(Path(campaign)), Overrides(), campaign), campaign)
    workflow = yaml.safe_load(Path(".github/workflows/splitbrain.yaml").read_text())
    assert campaign in str(workflow["jobs"]["campaign"]["steps"])


GIT = {"url": "https://example.org/s.git", "vcs_info": {"vcs": "git", "commit_id": "abc"}}


@pytest.mark.parametrize(
    ("noted", "installs", "first"),
    [
        (GIT, "git+https://example.org/s.git@abc", None),
        ({"url": "https://example.org/s.whl", "archive_info": {}}, "https://example.org/s.whl", None),
        (
            {"url": "file:///a%20b/s", "dir_info": {}},
            f"./splitbrain/splitbrain-{version('splitbrain')}-py3-none-any.whl",
            "SPLITBRAIN_PURE=1 pip wheel --no-deps --wheel-dir splitbrain '/a b/s'",
        ),
        (
            {"url": "file:///w/s-1-any.whl", "archive_info": {}},
            "./splitbrain/s-1-any.whl",
            "cp /w/s-1-any.whl",
        ),
        (None, f"./splitbrain/splitbrain-{version('splitbrain')}-py3-none-any.whl", "pip wheel"),
    ],
)
def test_the_workflow_installs_what_the_user_has(
    call: Call, monkeypatch: pytest.MonkeyPatch, noted: Any, installs: str, first: str | None
) -> None:
    """What pip notes as it installs from a git address, an address, a folder, a wheel, and an index."""
    kind = type(distribution("splitbrain"))  # the package importlib_metadata replaces the standard library's
    read = kind.read_text

    def read_text(self: Any, name: str) -> Any:
        if name != "direct_url.json":
            return read(self, name)
        return None if noted is None else json.dumps(noted)

    monkeypatch.setattr(kind, "read_text", read_text)
    called = call("init")
    workflow = yaml.safe_load(Path(".github/workflows/splitbrain.yaml").read_text())
    assert workflow["env"]["SPLITBRAIN"] == installs
    assert (
        (first or "GitHub workflow, run") in called.out if first else "GitHub workflow, run" not in called.out
    )


def test_it_writes_over_nothing(call: Call) -> None:
    Path("new/splitbrain").mkdir(parents=True)
    Path("new/splitbrain/client.py").write_text("mine")
    called = call("init", "new")
    assert called.code == 254
    assert "new/splitbrain/client.py already exists" in called.err
    assert [str(p) for p in Path("new").rglob("*") if p.is_file()] == ["new/splitbrain/client.py"]
    assert call("init", "other").code == 0
    assert all((Path("other") / path).is_file() for path in FILES)


def test_the_service_keeps_what_it_acknowledged_and_drops_a_torn_line(call: Call) -> None:
    call("init")
    address = f"127.{os.getpid() % 250 + 1}.8.80"
    Path("journal").write_text('["/1", 5]\n["/1", ')
    with subprocess.Popen([sys.executable, "splitbrain/service.py", address, address, "."]) as service:
        try:
            assert asked(f"http://{address}:8080/1", service) == 5
        finally:
            service.kill()
    assert Path("journal").read_text() == '["/1", 5]\n'


def asked(url: str, service: subprocess.Popen[bytes]) -> Any:
    """Return the service's answer, once it answers."""
    for _ in range(1_000):
        if service.poll() is not None:
            break
        try:
            with urlopen(url, timeout=10) as answer:
                return json.load(answer)
        except URLError:  # it does not listen yet
            time.sleep(0.05)
    raise AssertionError("the service does not answer")


@pytest.mark.nightly
def test_a_hunt_finds_the_one_weakness_of_the_service(call: Call) -> None:
    call("init")
    hunt = ("hunt", "--system", "./splitbrain/client.py", "--seed", "1", "--no-shrink")
    assert call(*hunt, "--minutes", "2", "--first").code == 1
    service = Path("splitbrain/service.py")
    service.write_text(service.read_text().replace("BACKUP_READS = True", "BACKUP_READS = False"))
    called = call(*hunt, "--runs", "12", "--nemesis", "kill,pause")
    assert called.code == 0, called


@pytest.mark.parametrize("flags", [[], ["--protocol"]])
def test_the_workflow_of_a_subdirectory_is_in_the_root(call, flags):
    Path(".git").mkdir()
    assert call("init", "services/store", *flags).code == 0
    [file] = Path(".github/workflows").iterdir()
    workflow = yaml.safe_load(file.read_text())
    assert workflow["defaults"]["run"]["working-directory"] == "services/store"
    [job] = workflow["jobs"].values()
    assert job["steps"][-1]["with"]["path"] == "${{ runner.temp }}/artifact"
