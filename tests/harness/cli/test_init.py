"""What ``splitbrain init`` writes. The tutorial that begins with it: tests/docs/test_tutorial.py."""

from __future__ import annotations

import json
import os
import runpy
import subprocess
import sys
import time
from importlib.metadata import distribution, version
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

import pytest
import yaml

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.cli.init_jobs import GATE_FILE, HUNT_FILE
from harness.cli.init_templates import FILES
from harness.cli.run import check_plan
from harness.planning import project
from tests.command_line import Call
from tests.text import mentions


def test_what_it_writes_can_run(call: Call) -> None:
    assert call("init").code == 0
    campaign = "splitbrain/campaign.yaml"
    check_plan(plan(load(Path(campaign)), Overrides(), campaign), campaign)
    assert project.load().completed({}) == {"system": "splitbrain/client.py", "nodes": 2}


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
    workflow = yaml.safe_load(Path(GATE_FILE).read_text())
    assert workflow["env"]["SPLITBRAIN"] == installs
    assert (
        (first or "GitHub workflows, run") in called.out
        if first
        else "GitHub workflows, run" not in called.out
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
    gate, hunt = (yaml.safe_load(file.read_text()) for file in sorted(Path(".github/workflows").iterdir()))
    for workflow in (gate, hunt):
        assert workflow["defaults"]["run"]["working-directory"] == "services/store"
    paths = [step["with"]["path"] for step in hunt["jobs"]["hunt"]["steps"] if "path" in step.get("with", {})]
    assert paths == ["services/store/store/known"] * 2 + ["${{ runner.temp }}/artifact"]


def steps_of(file):
    [job] = yaml.safe_load(Path(file).read_text())["jobs"].values()
    return str(job["steps"])


@pytest.mark.parametrize(
    ("files", "build", "command", "step"),
    [
        (
            {"go.mod": "", "kv.go": "package kv", "cmd/kvd/main.go": "// kvd\npackage main"},
            "go build -o splitbrain/bin/kv ./cmd/kvd",
            ["splitbrain/bin/kv"],
            "setup-go",
        ),
        (
            {
                "package.json": '{"scripts": {"start": "node dist/a.js", "build": "tsc"}}',
                "package-lock.json": "",
            },
            "npm ci && npm run build",
            ["node", "dist/a.js"],
            "setup-node",
        ),
        (
            {"package.json": "[", "app.js": ""},
            "npm install --no-package-lock",
            ["node", "app.js"],
            "setup-node",
        ),
        ({"Cargo.toml": '[package]\nname = "db"'}, "cargo build --release", ["target/release/db"], "rustup"),
        ({"pom.xml": ""}, "mvn -q package -DskipTests", ["java", "-jar", "target/kv.jar"], "setup-java"),
        ({"requirements.txt": "", "app.py": ""}, None, ["python3", "app.py"], "-r requirements.txt"),
        ({"src/kv.erl": ""}, None, ["./kv"], "splitbrain"),
    ],
)
def test_a_project_with_code_gets_a_skeleton_for_its_language(call, monkeypatch, files, build, command, step):
    for name, text in files.items():
        Path("kv", name).parent.mkdir(parents=True, exist_ok=True)
        Path("kv", name).write_text(text)
    monkeypatch.chdir("kv")
    assert call("init").code == 0
    assert not Path("splitbrain/service.py").exists()
    assert project.load().completed({}).get("build") == build
    place = SimpleNamespace(address="127.0.0.1", folder="data")
    assert runpy.run_path("splitbrain/client.py")["command"](place)[-len(command) :] == command
    assert all(step in steps_of(file) for file in (GATE_FILE, HUNT_FILE))


SERVER = """
import os
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), SimpleHTTPRequestHandler).serve_forever()
"""


def test_the_skeleton_tests_a_service_that_reads_its_address_from_variables(call):
    Path("requirements.txt").touch()
    Path("server.py").write_text(SERVER)
    call("init")
    called = call("test", "--time-limit=0.5", "--quiet=0", "--option=settling_s=0.1")
    assert called.code == 0, called


def test_the_example_is_written_beside_code_only_on_request(call):
    Path("go.mod").touch()
    call("init", "--example")
    assert Path("splitbrain/service.py").is_file()


def test_each_of_a_project_s_systems_gets_a_job(call):
    Path("splitbrain.toml").write_text('[systems.a]\nsystem = "raft"\n[systems.b]\nbin = "./node"')
    assert call("init").code == 0
    for file in (GATE_FILE, HUNT_FILE):
        [job] = yaml.safe_load(Path(file).read_text())["jobs"].values()
        assert job["strategy"]["matrix"]["system"] == ["a", "b"]
        assert mentions(steps_of(file), '--system "$SYSTEM"', "sudo")
