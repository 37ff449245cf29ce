"""``splitbrain export --issue``: what the archive contains and lacks, and that it repeats the failure."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

import splitbrain
from harness.cli.export import export
from harness.errors import UsageError
from harness.planning import system_registry
from harness.planning.spec import RunSpec
from harness.report import tested as report_tested
from harness.report.issue import _Writer
from harness.running.replay import replay
from harness.running.run import execute
from harness.storage import run_reader
from harness.storage.launch import record_launch
from harness.storage.redaction import Redactor
from harness.storage.store import Store
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.compose.project import Project, Settings
from tests.harness.report import synthetic
from tests.harness.report.exports import exported, write
from tests.text import mentions


def test_an_archive_repeats_the_failure_after_the_original_files_are_gone(tmp_path, monkeypatch):
    project = tmp_path / "mine"
    check = "from issue_rules.limits import holds\n\ndef never(nodes):\n    assert holds(), '@all <b>'\n"
    limits = "def holds():\n    return False\n"
    write(project, {"rules.py": check, "issue_rules/limits.py": limits, "notes.py": "PRIVATE = 1\n"})
    spec = RunSpec(invariants=[f"{project}/rules.py:never"], nodes=1, time_limit=0.5, rate=10, quiet=0)
    assert execute(spec, project / "run", report=False).verdict == "invalid"
    files = exported(project / "run", tmp_path / "out")
    assert {name for name in files if name.startswith("project/")} == {
        "project/rules.py",
        "project/issue_rules/limits.py",
    }
    assert not any(str(tmp_path) in text for text in files.values())
    shutil.rmtree(project)
    write(tmp_path / "theirs", files)
    monkeypatch.chdir(tmp_path / "theirs" / yaml.safe_load(files["run/run.yaml"])["made_by"]["folder"])
    again = replay(tmp_path / "theirs" / "run", Store(tmp_path / "store"))
    assert again.replayed == "invalid"
    assert again.identical or again.other_build


def test_an_export_can_be_repeated_until_its_text_is_edited(tmp_path):
    write(tmp_path, {"rules.py": "def never(nodes):\n    assert False\n"})
    spec = RunSpec(invariants=[f"{tmp_path}/rules.py:never"], nodes=1, time_limit=0.5, rate=10, quiet=0)
    execute(spec, tmp_path / "run", report=False)
    for _ in range(2):
        exported(tmp_path / "run", tmp_path / "out")
    text = tmp_path / "out/issue.md"
    text.write_text(edited := f"{text.read_text()}My notes\n")
    with pytest.raises(UsageError, match="edited"):
        exported(tmp_path / "run", tmp_path / "out")
    assert text.read_text() == edited


def test_a_compose_project_is_packed_without_its_secrets(tmp_path, monkeypatch):
    project, run = tmp_path / "shop", tmp_path / "run"
    compose = "services:\n  db:\n    env_file: settings\n    environment: [DB_PASSWORD=pw4Tq9zz, REGION]\n"
    write(
        project,
        {
            "compose.yaml": compose,
            "Dockerfile": "FROM our-base\n",
            "app.py": 'URL = "postgres://app:pw4Tq9zz@db"\npassword = read2(x)\nAUTH = "sk_live_77aa"\n',
            ".env": "STRIPE_KEY='sk_live_77aa' # live\n",
            "settings": "UPSTREAM=billing.corp.example\n",
            "certs/server": "-----BEGIN EC PRIVATE KEY-----\nMHcCAQ\n",
            ".fleet/key": "f1eetk3y\n",
            ".dockerignore": "drafts\n",
            "drafts/plan.txt": "later",
            "../outside.txt": "0utside",
        },
    )
    (project / "link").symlink_to(tmp_path / "outside.txt")
    monkeypatch.chdir(project)
    monkeypatch.setenv("REGION", "eu-north-9")
    monkeypatch.setattr("socket.gethostname", lambda: "build7.corp")
    model = {"name": "shop", "services": {"db": {"build": {"context": str(project)}}}}
    system = ComposeAdapter(Project((project / "compose.yaml",), Settings(), model), None)
    monkeypatch.setattr(system_registry, "adapter", lambda _: system)
    synthetic.make(run, "linearizability", 1000)
    (run / "run.yaml").write_text(json.dumps({"system": f"{project}/compose.yaml", "env": "docker"}))
    private = [
        "pw4Tq9zz",
        "sk_live_77aa",
        "billing.corp.example",
        "eu-north-9",
        "f1eetk3y",
        "build7",
        "alice",
    ]
    write(run, {"nodes/n0/stderr.log": f"ERROR {' '.join(private[:-1])} /home/alice/x {project}/app.py\n"})
    files = exported(run, tmp_path / "out")
    packed = {name.removeprefix("project/") for name in files if name.startswith("project/")}
    assert packed == {"compose.yaml", "Dockerfile", "app.py", ".dockerignore"}
    everything = "\n".join(files.values())
    assert [word for word in (*private, "MHcCAQ", "0utside", str(tmp_path)) if word in everything] == []
    dummy = files["project/compose.yaml"].partition("DB_PASSWORD=")[2].partition(",")[0]
    assert f"app:{dummy}@db" in files["project/app.py"]
    assert "read2(x)" in files["project/app.py"]
    assert all(
        word in files["issue.md"] for word in ("STRIPE_KEY", "REGION", ".env", "certs/server", "ERROR")
    )
    assert mentions(files["issue.md"], "touch project/settings", "UPSTREAM", "local: our-base")


@pytest.mark.parametrize(
    "word", ["@all", "#12", "<img>", "[a](b)", "*a*", "www.x.org", "'GH-1", "http://x", ":+1:", "&lt;"]
)
def test_markup_in_a_sentence_becomes_code(word):
    out = _Writer(Redactor([]))
    out.line("Saw", f"plain\n\n{word}, too")
    assert out.parts == [f"Saw plain `{word.rstrip(':;')}`{word[len(word.rstrip(':;')) :]}, too"]


def test_text_cannot_leave_its_block():
    out = _Writer(Redactor([]))
    out.block("Log", ["a\n````\n# b\x1b[2J"])
    assert out.parts[1] == "`````text\na\n````\n# b\\u001b[2J\n`````"


@pytest.mark.parametrize("text", ["token=17", '"token": 5', "GET /orders/6", "/var/lib/kv/wal", "key=a1b2c3"])
def test_evidence_that_only_resembles_a_secret_is_kept(text):
    assert Redactor([]).text(text) == text


def test_only_a_failed_run_becomes_an_issue(tmp_path):
    execute(RunSpec(nodes=1, time_limit=0.5, rate=10, quiet=0), tmp_path, report=False)
    with pytest.raises(UsageError, match="invalid"):
        export(tmp_path, issue=True)
    with pytest.raises(UsageError, match="--format"):
        export(Path("x"))


@pytest.mark.parametrize(
    "text",
    [
        '["--password","hunter2!"]',
        "- --api-key\n- hunter2!",
        "password: 'correct hunter; staple'",
        "token=1234-hunter",
        "Authorization: Basic hunter2=",
        "cc -I/home/hunter/include",
        "hunter" + "A1" * 29,
        "GET /?k=hunter%2F2%22and%20more",
        'error: "hunter/2\\"and more"',
        'error: hunter/2"a…',
    ],
)
def test_a_secret_is_removed_in_any_form(text):
    assert "hunter" not in Redactor([], {"API_TOKEN": 'hunter/2"and more'}).text(text)


def test_a_redacted_record_is_still_json():
    ops = [{"time": 100000000, "error": "-----BEGIN PRIVATE KEY-----\nMHc"}, {"error": "pg://me:hunter@db"}]
    text = Redactor([], {"MEMORY": "100000000"}).json("\n".join(map(json.dumps, ops)))
    assert [json.loads(line).get("time") for line in text.splitlines()] == [100000000, None]
    assert not any(word in text for word in ("MHc", "hunter"))


def test_files_in_private_directories_and_secret_arguments_stay_at_home(tmp_path, monkeypatch):
    project, run = tmp_path / "secrets" / "mine", tmp_path / "run"
    private = {".kube/config": "0ne", "secrets/db.txt": "tw0", "id_rsa": "thr3e"}
    write(project, {"node.sh": "#!/bin/sh\n", "node.conf": "port 1\n", **private})
    (project / "link").symlink_to("id_rsa")
    (project / "node.sh").chmod(0o755)
    monkeypatch.chdir(project)
    synthetic.make(run, "linearizability", 1000)
    args = ["node.conf", "--config=.kube/config", "secrets/db.txt", "link", "--password", "f0ur!four"]
    (run / "run.yaml").write_text(json.dumps({"bin": "./node.sh", "env": "process", "args": args}))
    files = exported(run, tmp_path / "out")
    assert {name for name in files if name.startswith("project/")} == {"project/node.sh", "project/node.conf"}
    assert not any("f0ur!four" in text for text in files.values())


@pytest.mark.nightly
@pytest.mark.parametrize("place", ["mine/my bin/kv", "elsewhere/kv"])
def test_the_instructions_provide_a_program_that_a_file_names_by_path(tmp_path, monkeypatch, place):
    project, run, out = tmp_path / "mine", tmp_path / "run", tmp_path / "out"
    write(tmp_path, {"mine/kv.py": f'PROGRAM = "{tmp_path / place}"\n', "installed/kv": "#!/bin/sh\n"})
    (tmp_path / "installed/kv").chmod(0o755)
    monkeypatch.chdir(project)
    monkeypatch.setattr(system_registry, "adapter", lambda _: None)
    synthetic.make(run, "linearizability", 1000)
    (run / "run.yaml").write_text(json.dumps({"system": f"{project}/kv.py", "env": "process"}))
    (run / "nodes/n0").mkdir(parents=True, exist_ok=True)
    record_launch(run / "nodes/n0", [str(tmp_path / place)])
    files = exported(run, out)
    steps = (
        files["issue.md"].partition("## To reproduce")[2].partition("text\n")[2].partition("splitbrain")[0]
    )
    program = files["project/kv.py"].split('"')[1]
    monkeypatch.setenv("PATH", f"{tmp_path}/installed:{os.environ['PATH']}")
    assert (
        subprocess.run(["sh", "-ec", f"{steps}cd project; '{program}'"], cwd=out, check=False).returncode == 0
    )
    assert "PATH: kv" in files["issue.md"]


def test_a_list_stays_in_one_code_span():
    out = _Writer(Redactor([]))
    out.line("Saw", "lost [1, 2, {3: [4, 5]}, ...], and then [6, 7")
    assert out.parts == ["Saw lost `[1, 2, {3: [4, 5]}, ...]`, and then `[6, 7`"]


def test_an_issue_offers_no_replay_of_functions_that_it_lacks(tmp_path):
    outcome = splitbrain.run(invariants=[lambda _: "no"], nodes=1, time_limit=0.3, quiet=0, store=tmp_path)
    described = yaml.safe_load((outcome.directory / "run.yaml").read_text())
    del described["made_by"]["pytest"]  # as if a script had made the run
    (outcome.directory / "run.yaml").write_text(yaml.safe_dump(described))
    issue = exported(outcome.directory, tmp_path / "out")["issue.md"]
    assert "splitbrain replay" not in issue
    assert mentions(issue, "cannot repeat", "<lambda>")


def test_each_service_has_its_own_version(tmp_path):
    synthetic.make(tmp_path, "linearizability", 1000)
    groups = {"api": ["api"], "queue": ["queue"], "worker": ["worker0", "worker1"]}
    (tmp_path / "run.yaml").write_text(
        json.dumps({"system": "compose.yaml", "env": "docker", "groups": groups})
    )
    write(tmp_path, {f"nodes/{node}/stderr.log": "" for node in ("api", "worker0")})
    write(tmp_path, {"nodes/queue/stderr.log": "# Redis version=7.0.15, bits=64\n"})
    for node, image in {
        "api": "splitbrain-build:1",
        "worker0": "splitbrain-build:1",
        "queue": "redis:7",
    }.items():
        record_launch(tmp_path / "nodes" / node, ["run"], f"{image} (0123456789ab)")
    own, queue = report_tested.tested(run_reader.read(tmp_path), Redactor([])).version.split("; ")
    assert mentions(own, "api and worker", "built")
    assert mentions(queue, "queue", "redis:7", "Redis 7.0.15")
