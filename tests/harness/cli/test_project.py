"""``splitbrain.toml`` supplies the flags of commands, and the fields of campaigns and calls."""

import json
import subprocess
import tomllib
from pathlib import Path

import jsonschema
import pytest
import typer
import yaml

import splitbrain
from harness.cli.app import app_of
from harness.planning import project, project_file
from harness.planning.project_root import find_root
from tests.text import mentions

RAFT = """
system = "raft"
nodes = 3
time-limit = 0.5
rate = 40
nemesis = ["kill"]
[option]
workload.keys = 2
"""
SEVERAL = """
nodes = 3
time-limit = 0.5
[hunt]
runs = 1
short-runs = 0
[systems.log]
system = "raft"
[systems.members]
system = "gossip"
nodes = 4
"""


@pytest.fixture
def root(tmp_path, monkeypatch):
    (tmp_path / "project/.git").mkdir(parents=True)
    (tmp_path / "project/src/deep").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "project")
    monkeypatch.delenv("SPLITBRAIN_STORE", raising=False)
    return tmp_path / "project"


def write(root, text):
    (root / "splitbrain.toml").write_text(text)


def latest(root):
    return yaml.safe_load((root / "store/latest/run.yaml").read_text())


def completed(root, text, stated, command=""):
    write(root, text)
    return project.load().completed(stated, command)


def test_a_test_takes_its_flags_from_the_file_and_a_flag_overrides_it(call, root):
    write(root, RAFT)
    assert call("test", "--rate=50", "--option=workload={read_percent: 10}").code == 0
    spec = latest(root)
    assert (spec["nodes"], spec["rate"], spec["nemesis"]) == (3, 50, ["kill"])
    assert spec["options"]["workload"] == {"keys": 2, "read_percent": 10}


def test_a_flag_overrides_the_file_even_with_its_default_value(call, root):
    write(root, RAFT.replace('"raft"', '"gossip"').replace("[option]\nworkload.keys = 2", ""))
    assert call("test", "--system=raft", "--time-limit=0.5", "--nemesis=none").code == 0
    assert (latest(root)["system"], latest(root)["nodes"]) == ("raft", 5)


def test_commands_work_in_any_directory_of_the_project(call, root, monkeypatch):
    write(root, RAFT)
    monkeypatch.chdir(root / "src/deep")
    Path("faults.yaml").write_text("format: 1\nfaults: []\n")
    called = call("test", "--schedule=faults.yaml")
    report = called.out.partition("report: ")[2].split()[0]
    assert (called.code, Path(report).is_file(), Path.cwd().name) == (0, True, "deep")
    assert (latest(root)["nodes"], latest(root)["nemesis"]) == (3, [])
    assert call("replay", "latest").code == 0


def test_a_project_s_own_store_directory_is_left_alone(call, root):
    write(root, RAFT)
    (root / "store").mkdir()
    (root / "store/store.go").write_text("package store")
    assert [call(*command).code for command in (["init"], ["test"], ["replay", "latest"])] == [0, 0, 0]
    assert [file.name for file in (root / "store").iterdir()] == ["store.go"]
    assert "splitbrain-store/known" in (root / ".github/workflows/splitbrain-hunt.yaml").read_text()


def test_a_stored_run_is_complete_without_the_file(call, root):
    write(root, RAFT)
    call("test")
    write(root, "broken")
    assert call("replay", "latest").code == 0


def test_a_test_a_campaign_and_a_call_make_the_same_run(call, root, monkeypatch):
    write(root, RAFT)
    monkeypatch.chdir(root / "src")
    call("test", "--seed=1")
    tested = (root / "store/latest/history.jsonl").read_bytes()
    Path("one.yaml").write_text("name: one\nkeep: all\nbaseline: false\n")
    assert call("run", "one.yaml").code == 0
    [of_campaign] = (root / "store/latest").glob("runs/*/history.jsonl")
    called = splitbrain.run(seed=1).directory / "history.jsonl"
    assert of_campaign.read_bytes() == called.read_bytes() == tested


def test_a_hunt_takes_each_of_several_systems_and_a_test_needs_one(call, root):
    write(root, SEVERAL)
    assert mentions(call("hunt", "--jobs=1").out, "log:", "--system=raft", "members:", "--nodes=4")
    refused = call("test")
    assert (refused.code, mentions(refused.err, "log and members")) == (254, True)
    assert call("test", "--system=members", "--nemesis=none").code != 254
    assert (latest(root)["system"], latest(root)["nodes"]) == ("gossip", 4)


def test_an_error_about_a_flag_names_the_file_that_set_it(call, root):
    write(root, 'system = "raft"\narg = "x"')
    assert mentions(call("test").err, "--arg requires --bin", "splitbrain.toml sets `arg`")


def test_later_layers_override_earlier_ones_key_by_key(root):
    text = """
        rate = 1
        nodes = 1
        options.config = {a = 1, b = 1}
        hunt = {rate = 2, minutes = 2}
        [systems.one]
        bin = "node"
        option.config.b = 3
        hunt.minutes = 4
    """
    assert completed(root, text, {"nodes": 5}, "hunt") == {
        "bin": "node",
        "rate": 2,
        "nodes": 5,
        "minutes": 4,
        "options": {"config": {"a": 1, "b": 3}},
    }


@pytest.mark.parametrize(
    ("stated", "expected"),
    [
        ({"system": "other.py"}, {"system": "other.py", "checks": "checks.py"}),
        ({"system": "etcd"}, {"system": "etcd"}),
        ({"bin": "node"}, {"bin": "node", "checks": "checks.py"}),
        ({"drivers": ["a.py:f"]}, {"system": "client.py", "drivers": ["a.py:f"]}),
        ({"system": "client.py", "exact": True}, {"system": "client.py", "exact": True}),
    ],
)
def test_what_is_stated_replaces_what_it_cannot_be_combined_with(root, stated, expected):
    assert completed(root, 'system = "client.py"\nchecks = "checks.py"', stated) == expected


def test_a_path_on_the_command_line_is_relative_to_the_user_s_directory(root, monkeypatch):
    (root / "src/more.py").touch()
    monkeypatch.chdir(root / "src")
    stated = {"checks": "more.py", "nemesis": ["kill,more.py:leader"], "checkers": ["ci/absent.py"]}
    assert completed(root, 'system = "client.py"', stated) == {
        "system": "client.py",
        "checks": "src/more.py",
        "nemesis": ["kill,src/more.py:leader"],
        "checkers": ["ci/absent.py"],
    }


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('system = "raft"\nchekcs = "x"', ["chekcs", "did you mean 'checks'"]),
        ('system = "raft"\nnodes = "many"', ["nodes: expected an integer"]),
        ('system = "raft"\nenv = "dokcer"', ["env", "docker"]),
        ('system = "raft"\n[test]\nminutes = 3', ["test.minutes", "does not apply"]),
        ('system = "raft"\nhunt = 3', ["hunt: expected a table"]),
        ('system = "raft"\nrecovery-s = 1\nrecovery_s = 2', ["same key"]),
        ('system = "raft"\nbin = "node"', ["mutually exclusive"]),
        ("[systems.a]\nnodes = 3", ["systems.a", "`system` or `bin`"]),
        ("", ["`system` or `bin`"]),
        ('system = "raft"\nbuild = "a\\u0000"', ["build", "null character"]),
        ("system = raft", ["invalid TOML", "line 1"]),
    ],
)
def test_a_mistake_gets_one_line(call, root, text, words):
    write(root, text)
    called = call("test")
    assert (called.code, len(called.err.splitlines())) == (254, 1)
    assert mentions(called.err, "splitbrain.toml", *words)


def test_a_byte_order_mark_and_carriage_returns_change_nothing(root):
    assert completed(root, "\ufeff" + RAFT.replace("\n", "\r\n"), {}) == completed(root, RAFT, {})


def test_a_file_above_the_repository_or_in_a_public_directory_is_not_used(root, tmp_path):
    write(tmp_path, RAFT)
    assert find_root() is None
    (root / ".git").rmdir()
    assert find_root() == tmp_path
    tmp_path.chmod(0o777)
    assert find_root() is None


@pytest.mark.parametrize("command", project_file.COMMANDS)
def test_every_key_is_a_flag_of_its_command(command):
    parser = typer.main.get_command(app_of([command])).commands[command]
    flags = {flag: parameter.name for parameter in parser.params for flag in parameter.opts}
    assert all(flags.get(f"--{project_file.key_of(name)}") == name for name in project_file.COMMANDS[command])


def test_the_schema_accepts_the_manual_s_files_and_rejects_a_wrong_key(call, root):
    schema = json.loads(call("schema", "project").out)
    page = (Path(__file__).parents[3] / "docs/project.md").read_text()
    texts = [block.partition("```")[0] for block in page.split("```toml\n")[1:]]
    assert len(texts) == 2
    for text in texts:
        jsonschema.validate(tomllib.loads(text), schema)
        write(root, text)
        assert project.load() is not None
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"system": "raft", "test": {"minutes": 3}}, schema)


def test_the_base_is_built_with_its_own_command(root, tmp_path):
    write(root, 'system = "client.py"\nbuild = "cmake ."')
    assert project.build_in(tmp_path, "cmake .") == "cmake ."
    write(tmp_path, 'system = "client.py"\nbuild = "make"')
    assert [project.build_in(tmp_path, command) for command in ("cmake .", "ninja")] == ["make", "ninja"]


def test_an_exact_run_of_the_project_s_system_is_still_built(root):
    text = 'system = "client.py"\nbuild = "make"\nrate = 1'
    assert completed(root, text, {"system": "client.py", "exact": True}).keys() == {
        "system",
        "exact",
        "build",
    }
    assert "build" not in completed(root, text, {"system": "other.py", "exact": True})


def test_an_exact_run_can_name_one_of_several_systems(root):
    assert completed(root, SEVERAL, {"system": "log", "exact": True})["system"] == "raft"


def test_a_system_is_recognized_by_its_file_unless_another_has_the_same(root):
    text = """
        systems.log = {system = "log.py", rate = 1}
        systems.small = {system = "store.py", rate = 2}
        systems.big = {system = "store.py", nodes = 9}
    """
    assert completed(root, text, {"system": f"{root}/log.py:LOG"})["rate"] == 1
    assert "rate" not in completed(root, text, {"system": "store.py", "nodes": 9})


def test_mutate_takes_its_system_and_options_from_the_file(call, root):
    assert mentions(call("mutate").err, "--system")
    write(root, 'system = "raft"\noption.config.no_such_setting = 1')
    assert mentions(call("mutate", "--sample=1", "--short-runs=1").err, "no_such_setting")


def commit_all(root):
    (root / ".git").rmdir()
    for arguments in (
        ["init", "-q"],
        ["add", "."],
        ["-c", "user.name=a", "-c", "user.email=a@b", "commit", "-qm."],
    ):
        subprocess.run(["git", *arguments], check=True)


@pytest.mark.needs("git")
@pytest.mark.parametrize(
    "edit",
    [
        "echo 'option.workload.keys = 1' >> splitbrain.toml",
        "sed -i.old /strict/d splitbrain.toml",
        "rm splitbrain.toml",
        "cd splitbrain; echo 'system = \"protocol.py\"' > splitbrain.toml",
    ],
)
def test_a_change_to_the_file_is_listed_and_cannot_pass_a_strict_gate(call, root, monkeypatch, edit):
    call("init", "--protocol")
    write(root, 'system = "splitbrain/protocol.py"\ngate.strict = true\n')
    commit_all(root)
    monkeypatch.chdir("splitbrain")
    (root / "README.md").write_text("This needs no run.\n")
    assert call("gate", "--base=HEAD").code == 0
    subprocess.run(["sh", "-c", edit], cwd=root, check=True)
    called = call("gate", "--base=HEAD", "--system=protocol.py")
    assert mentions(called.out, "Checks intact", "splitbrain.toml")
    assert called.code == 2
