"""An output replaces an earlier output, but no input, record or edit, and git ignores keys and exports."""

from pathlib import Path

import pytest

from fleet import issuing
from fleet.keyfile import Identity
from nodes.bft import keys
from splitbrain_io.git_ignore import keep_out_of_git
from tests.command_line import refused
from tests.fleet.test_damage import stopped_board
from tests.harness.gating.projects import git

CAMPAIGN = "name: c\ndefaults: {system: raft, nodes: 1, time_limit: 0.3}\nbaseline: false\nseeds: 1\n"
TEST = ("test", "--nodes", "1", "--time-limit", "0.3")


@pytest.mark.parametrize("name", ["t.yaml", "campaign"])
@pytest.mark.parametrize("flag", ["--junit", "--summary"])
def test_a_campaign_file_is_no_output(call, name, flag):
    Path(name).write_text(CAMPAIGN)
    refused(call("run", name, flag, f"./{name}"), flag, "input")
    assert Path(name).read_text() == CAMPAIGN


def test_a_program_is_no_output(call):
    Path("node").write_text("#!/bin/sh\n")
    Path("node").chmod(0o755)
    Path("c.yaml").write_text("name: c\ndefaults: {bin: ./node, workload: echo, env: process}\n")
    refused(call("run", "c.yaml", "--summary", "node"), "input")
    refused(call("gate", "--base", "main", "--bin", "./node", "--junit=node"), "input")
    assert Path("node").read_text() == "#!/bin/sh\n"


def test_records_and_histories_stay_and_commands_repeat(call):
    Path("c.yaml").write_text(CAMPAIGN)
    assert call(*TEST).code == 0
    run = Path("store/latest").resolve()
    history = (run / "history.jsonl").read_bytes()
    Path("h").write_bytes(history)
    for record in (f"{run}/history.jsonl", "store/latest/results.json"):
        refused(call("export", "h", "--format", "edn", "-o", record), "record")
        refused(call("check", "h", "--report", record), "record")
        refused(call("run", "c.yaml", "--summary", record), "record")
    refused(call("export", "h", "--format", "edn", "-o", "h"), "input")
    refused(call("check", "h", "--report", "h"), "input")
    assert Path("h").read_bytes() == (run / "history.jsonl").read_bytes() == history
    for _ in range(2):
        assert call("export", str(run), "--format", "edn", "-o", f"{run}/history.edn").code == 0
        assert call("check", str(run), "--report", f"{run}/check.html").code == 0
        assert call("run", "c.yaml", "--jobs", "1", "--junit", "j.xml", "--summary", "s.yaml").code == 0


def test_a_fleet_export_replaces_only_an_export(call, tmp_path, monkeypatch):
    monkeypatch.chdir(stopped_board(tmp_path / "board").root.parent)
    for text in ("# Notes\n", '{"format": 1}'):
        Path("mine").write_text(text)
        refused(call("fleet", "export", "--local", "mine"), "no export")
        assert Path("mine").read_text() == text
    Path("board.json").touch()
    for _ in range(2):
        assert call("fleet", "export", "--local", "board.json").code == 0


@pytest.mark.needs("git")
def test_git_ignores_keys_and_exports(call, tmp_path, monkeypatch):
    monkeypatch.chdir(stopped_board(tmp_path / "board").root.parent)
    git(".", "init", "--quiet")
    Path(".git/info/exclude").write_text("# no line break")
    Path("alice.json").touch()
    for name in ("in/alice.json", "in/alice.json", "[a]*.json ", "!bob"):
        issuing.save(Identity("alice", bytes(32)), b"key", Path(name))
    assert Path(".git/info/exclude").read_text().count("alice") == 1
    assert keys.main(["keys", "chain", "n0"]) == 0
    assert call("fleet", "export", "--local", "board.json").code == 0
    assert call(*TEST).code == 0
    assert call("export", "latest", "--format", "edn", "-o", "h.edn").code == 0
    assert call("export", "--artifact", "results").code == 0
    git(".", "add", "-A")
    public = {f"keys/{owner}/{keys.PUBLIC}" for owner in ("n0", keys.CLIENTS)}
    assert set(git(".", "ls-files").splitlines()) == {"alice.json", *public}


@pytest.mark.needs("git")
def test_a_worktree_ignores_a_key_and_a_tracked_one_gets_a_warning(tmp_path, capsys):
    git(tmp_path, "init", "--quiet", "main")
    (tmp_path / "main/tracked").touch()
    git(tmp_path / "main", "add", ".")
    git(tmp_path / "main", "commit", "--quiet", "-m", "first")
    git(tmp_path / "main", "worktree", "add", "--quiet", other := tmp_path / "other")
    (other / "key").touch()
    keep_out_of_git(other / "key")
    assert git(other, "status", "--porcelain") == capsys.readouterr().err == ""
    keep_out_of_git(other / "tracked")
    assert "warning" in capsys.readouterr().err
