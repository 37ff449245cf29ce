"""`splitbrain fleet` as its user calls it, on one machine."""

from __future__ import annotations

import io
import json
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from fleet.client import Fleet
from fleet.errors import Refused
from fleet.local import Local
from fleet.ports import free_port
from nodes.daemon import start_time
from tests.command_line import Call, refused
from tests.fleet.processes import COMMAND, ROOT, WAIT_S, until, worker


@pytest.fixture
def fleet(call: Call, tmp_path: Path):
    """Run a fleet in the present folder. Yields a function that calls its commands."""
    local = Local(tmp_path)

    def ask(*words: str):
        called = call("fleet", *words)
        assert called.code == 0, called
        return called.out

    try:
        ask("up")
        yield ask
    finally:
        local.stop()


def tasks(fleet):
    return json.loads(fleet("status", "--json"))["tasks"]


@pytest.mark.nightly
def test_tasks_are_done_in_their_order(fleet):
    fleet("add", "api", "write the API")
    fleet("add", "tests", "test it", "--after", "api")
    assert "tasks: 1 waiting, 1 ready" in fleet("status")
    with worker("--until-done", "--", "sh", "-c", "echo $FLEET_TASK: $FLEET_WHAT, $FLEET_TRY") as one:
        out, err = one.communicate(timeout=WAIT_S)
    assert (one.returncode, out) == (0, "2 done\n")
    assert [line.split(": ")[1] for line in err.splitlines()] == ["api", "api", "tests", "tests"]
    assert all(word in fleet("status", "tests") for word in ("done", "api", "test it, 1"))
    with Local(Path.cwd()).client() as board:
        assert [task["result"] for task in board.tasks().tasks] == [
            "api: write the API, 1",
            "tests: test it, 1",
        ]


@pytest.mark.nightly
def test_notes_and_locks_from_the_shell(fleet, call, monkeypatch):
    revision = json.loads(fleet("note", "plan", "one", "--json"))["revision"]
    refused(call("fleet", "note", "plan", "two", "--if-revision", "0"), f"has revision {revision}")
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"two\nlines\n")))
    fleet("note", "plan", "-", "--if-revision", str(revision))
    assert (fleet("note"), fleet("note", "plan")) == ("plan\n", "two\nlines\n")
    fleet("note", "plan", "--remove")
    refused(call("fleet", "note", "plan"), "no note named 'plan'")
    with Fleet() as board:
        board.add("task")
        board.claim(holder="w1")
        lock = board.claim("main\nbranch", holder="w2", lease_s=3600)
        assert "\nmain branch  w2 " in fleet("status")
        board.release(lock)
    assert json.loads(fleet("status", "--json"))["locks"] == []


@pytest.mark.nightly
def test_down_all_stops_workers_and_their_commands(fleet, tmp_path):
    fleet("add", "long")
    with worker("--lease", "3600", "--", "sh", "-c", "echo $$ > new; mv new pid; exec sleep 1000") as one:
        until((tmp_path / "pid").exists)
        assert "workers stopped: 1" in fleet("down", "--all")
        assert one.wait(WAIT_S) == 0
    assert not start_time(int((tmp_path / "pid").read_text()))
    assert "tasks: 1 ready" in fleet("up")


@pytest.mark.nightly
def test_a_command_gets_the_results_of_dependencies_and_finds_the_fleet_from_any_folder(fleet):
    results = {"api": {"routes": 3}, "db": "ü" * 200_000}
    with Fleet() as board:
        for name, result in {**results, "unrelated": 1}.items():
            board.add(name)
            board.done(board.claim(holder="me"), result)
    fleet("add", "t", "--after", "api,db")
    lock = "from fleet.client import Fleet; import os; print(Fleet().keys(), os.environ['SPLITBRAIN_AGENT'])"
    script = f'mv $FLEET_RESULTS . && cd / && {sys.executable} -c "{lock}"'
    with worker("--until-done", "--name", "w1", "--", "sh", "-c", script) as one:
        one.communicate(timeout=WAIT_S)
    assert fleet("status", "t").splitlines()[-1] == "result: {} w1"
    assert json.loads(Path("results.json").read_bytes()) == results


@pytest.mark.nightly
def test_a_command_that_fails_is_tried_again(fleet):
    fleet("add", "hopeless")
    fleet("add", "next", "--after", "hopeless")
    with worker("--until-done", "--tries", "2", "--", "sh", "-c", "echo why; exit 3") as one:
        out, err = one.communicate(timeout=WAIT_S)
    assert (one.returncode, out) == (1, "1 waiting, 1 failed\n")
    assert err.count("exit status 3") == 2
    assert "failed: hopeless" in fleet("status")
    assert "retried" in fleet("add", "hopeless", "with new words")
    with worker("--until-done", "--", "sh", "-c", "echo $FLEET_WHAT, $FLEET_TRY") as other:
        assert other.communicate(timeout=WAIT_S)[0] == "2 done\n"
    assert json.loads(fleet("status", "hopeless", "--json"))["result"] == "with new words, 1"
    assert "failed" not in fleet("status")


@pytest.mark.nightly
def test_a_worker_that_is_told_to_stop_ends_its_command_and_gives_the_task_back(fleet, tmp_path):
    fleet("add", "long")
    with worker("--name", "w1", "--", "sh", "-c", "sleep 1000 & echo $! > pid; wait") as one:
        until((tmp_path / "pid").exists)
        assert "w1" in fleet("status")
        one.terminate()
        one.communicate(timeout=WAIT_S)
    assert one.returncode == 0
    until(lambda: not start_time(int((tmp_path / "pid").read_text())))
    assert tasks(fleet)["ready"] == 1


@pytest.mark.nightly
def test_who_comes_late_is_refused_by_name(fleet, tmp_path):
    fleet("add", "build")
    late = (
        "--name",
        "late",
        "--lease",
        "1",
        "--",
        "sh",
        "-c",
        "echo $$ > begun; until test -e go; do sleep 0.1; done",
    )
    with worker(*late) as frozen:
        until((tmp_path / "begun").exists)
        frozen.send_signal(signal.SIGSTOP)
        with worker("--name", "other", "--until-done", "--", "true") as other:
            assert other.wait(WAIT_S) == 0
        (tmp_path / "go").touch()
        until(lambda: not start_time(int((tmp_path / "begun").read_text())))
        frozen.send_signal(signal.SIGCONT)
        until(lambda: "build by late" in fleet("status"))
    assert tasks(fleet)["done"] == 1


@pytest.mark.nightly
def test_changes_as_lines(fleet):
    command = [*COMMAND, "status", "--watch", "--json", "--seconds", "60"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as following:
        time.sleep(1)
        for number in range(WAIT_S):
            fleet("add", f"t{number}")
            if select.select([following.stdout], [], [], 1)[0]:
                break
        assert json.loads(following.stdout.readline())["kind"] == "task"
        following.kill()


def test_a_fleet_outlives_its_shell_and_grows(fleet, call):
    refused(call("fleet", "up", "--strategy", "gossip", "--hosts", "127.0.0.2"), "uses raft")
    fleet("add", "x")
    assert fleet("down").startswith("stopped: n1;")
    assert "away" in call("fleet", "status").out
    assert "1 ready" in fleet("up", "--members", "3")
    shown = fleet("replace", "n1", "--by", "n7")
    assert [line.split()[0] for line in shown.splitlines()[-3:]] == ["n2", "n3", "n7"]


@pytest.mark.nightly
def test_another_machine_joins_with_the_line_that_the_first_one_prints(call, tmp_path, monkeypatch):
    first, second = tmp_path / "a", tmp_path / "b"
    try:
        for folder in (first, second):
            folder.mkdir()
        monkeypatch.chdir(first)
        shown = call("fleet", "up", "--host", "127.0.0.2").out.splitlines()
        assert f"{first}/.fleet/key" in shown[-2]
        monkeypatch.setattr(
            sys, "stdin", io.TextIOWrapper(io.BytesIO((first / ".fleet" / "key").read_bytes()))
        )
        monkeypatch.chdir(second)
        joined = call(*shown[-1].split()[1:], "--host", "127.0.0.3")
        assert joined.code == 0, joined
        assert "127.0.0.2:" in joined.out
        assert "127.0.0.3:" in joined.out
        monkeypatch.chdir(first)
        left = call("fleet", "replace", "n1", "--by", "n2").out.splitlines()
        assert [line.split()[0] for line in left if "127.0.0" in line] == ["n2"]
        refused(call("fleet", "up"), "--join")
    finally:
        Local(first).stop()
        Local(second).stop()


@pytest.mark.nightly
def test_machines_that_are_cut_off_go_on_with_notes(call, tmp_path, monkeypatch):
    """Each machine runs the same line. The second one needs the key of the first."""
    hosts = ("--strategy", "gossip", "--hosts", "127.0.0.2,127.0.0.3", "--port", str(free_port("127.0.0.1")))
    first, second = Local(tmp_path / "a"), Local(tmp_path / "b")
    try:
        for local in (first, second):
            local.root.parent.mkdir()
            monkeypatch.chdir(local.root.parent)
            key = ("--key-file", str(first.root / "key")) if local is second else ()
            called = call("fleet", "up", *hosts, *key)
            assert called.code == 0, called
        with first.client() as here, second.client() as there:
            revision = here.put("plan", [1])
            until(lambda: there.get("plan") == ("plan", [1], revision))
            assert there.keys("pl") == {"plan": revision}
            address = json.loads((second.root / "fleet.json").read_text())["members"]["n2"]["client"]
            with Fleet(address, str(second.root / "key")) as alone:
                alone.get("plan")  # a new machine serves nobody before it has the others' data
            first.stop()
            there.put("plan", None)
            assert there.keys() == {}
            for request in (lambda: there.claim(holder="me"), lambda: there.put("x", 1, if_revision=0)):
                with pytest.raises(Refused, match="independently"):
                    request()
        refused(call("fleet", "add", "x"), "partition")
        assert call("fleet", "status").out.startswith("notes only: ")
    finally:
        first.stop()
        second.stop()


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (
            "up --members 2",
            (
                "--members 2",
                "odd",
            ),
        ),
        (
            "up --strategy hybrid --voters 4",
            (
                "--voters 4",
                "3 or 5",
            ),
        ),
        ("up --strategy tendermint", ("bft",)),
        (
            "up --strategy chain",
            (
                "'chain'",
                "hybrid",
            ),
        ),
        ("up --strategy gossip", ("--hosts",)),
        (
            "up --strategy gossip --hosts 203.0.113.1,203.0.113.2",
            ("--hosts", "listen"),
        ),
        ("up --join 127.0.0.1:1", ("--key-file",)),
        ("up --join 127.0.0.1:1 --key-file missing", ("missing: no such file",)),
        ("status", ("splitbrain fleet up",)),
        ("note --remove", ("needs a KEY",)),
        ("note k --if-revision 1", ("needs either a VALUE",)),
        ("work -- no-such-program", ("no such program",)),
        ("work -- true", ("splitbrain fleet up",)),
        ("down", ("splitbrain fleet up",)),
        ("replace n1", ("splitbrain fleet up",)),
        ("up --key-file key", ("--key-file needs --join",)),
        ("status --seconds 1", ("--seconds requires --watch",)),
        ("add", ("a NAME or --file",)),
        ("edit a", ("description",)),
        ("list --state open", ("expected waiting, ready",)),
        ("postpone a", ("under `fleet work`",)),
    ],
)
def test_what_is_refused(call: Call, words: str, expected: tuple[str, ...]) -> None:
    refused(call("fleet", *words.split()), *expected)


@pytest.mark.nightly
@pytest.mark.usefixtures("fleet")
def test_a_task_that_fits_into_no_environment_fails_alone():
    with Local(Path.cwd()).client() as board:
        board.add("huge", "x" * 200_000)
        board.add("fine")
    with worker("--until-done", "--", "true") as one:
        out, err = one.communicate(timeout=WAIT_S)
    assert (one.returncode, out) == (1, "1 done, 1 failed\n")
    assert "huge: failed" in err


@pytest.mark.parametrize("command", ["up", "status", "down"])
def test_a_folder_of_a_later_version(call, tmp_path, command):
    (tmp_path / ".fleet" / "n1").mkdir(parents=True)
    (tmp_path / ".fleet" / "key").write_text("x")
    (tmp_path / ".fleet" / "fleet.json").write_text('{"format": 2, "members": {}}')
    (tmp_path / ".fleet" / "n1" / "process.json").write_text('{"later": 1}')
    refused(call("fleet", command), f"fleet {command}: {tmp_path}/.fleet/", ".json: ")


@pytest.mark.nightly
@pytest.mark.usefixtures("fleet")
def test_a_folder_inside_a_fleet_gets_no_fleet_of_its_own(call, tmp_path, monkeypatch):
    (tmp_path / "inner").mkdir()
    monkeypatch.chdir(tmp_path / "inner")
    refused(call("fleet", "up"), f"{tmp_path};", "mkdir")
    refused(call("fleet", "add", "x", "--after", "y"), "after", "'y'")
