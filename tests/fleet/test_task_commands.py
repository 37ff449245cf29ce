"""The commands that change the plan, and locks from the shell, on one fleet."""

from __future__ import annotations

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from fleet.client import AsyncFleet, Claim, Fleet, Refused
from fleet.worker import Worker
from tests.command_line import refused
from tests.fleet.processes import until
from tests.fleet.running import running

ESCAPE = "\x1b]0;title\x07"


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    with running(directory := tmp_path_factory.mktemp("fleet")):
        yield directory


@pytest.fixture
def board(directory, monkeypatch):
    monkeypatch.setenv("SPLITBRAIN_FLEET", str(directory))
    with Fleet() as board:
        yield board
        for task in board.find(("ready", "claimed", "waiting")).items:
            board.cancel(task["name"])
        board.purge(failed=True)


@pytest.fixture
def fleet(board, call):
    del board

    def ask(*words):
        called = call("fleet", *words)
        assert called.code == 0, called
        return called.out

    return ask


def numbers(text):
    return [int(number) for number in re.findall(r"\d+", text)]


def named(board, text):
    """Return the names of the board's tasks that occur in ``text``, in its order."""
    names = states(board)
    return [word for word in re.findall(r"\w+", text) if word in names]


def work(script, **options):
    """Run a worker in this process until all is done. Return the counts of the tasks, and its log."""
    log = []
    worker = Worker(lambda s: Fleet(patience_s=s), ["sh", "-c", script], {}, log.append, name="w", **options)
    return worker.run(until_done=True), log


def test_a_repeated_option_adds_up(fleet, board):
    for name in "abc":
        fleet("add", name)
    fleet("add", "d", "x", "--after", "a", "--after", "b,c")
    assert board.task("d")["after"] == ["a", "b", "c"]
    assert "waiting" in fleet("edit", "d", "--not-after", "a", "--not-after", "b", "--priority", "2")
    assert fleet("list", "--state", "waiting", "--state", "done").splitlines()[1].split() == [
        "d", "waiting", "2", "0", "c", "x",
    ]  # fmt: skip


def test_a_file_is_added_whole_or_not_at_all(fleet, call):
    Path("plan.yaml").write_text("- {name: b, after: a, timeout_s: 1.5}\n- {name: a, priority: 3}\n")
    Path("bad.yaml").write_text("- {name: c}\n- {name: d, depends: c}\n")
    refused(call("fleet", "add", "--file", "bad.yaml"), "'d'", "'depends'")
    assert numbers(fleet("add", "--file", "plan.yaml", "--max-deaths", "2")) == [2, 0, 0]
    assert numbers(fleet("add", "--file", "plan.yaml")) == [0, 0, 2], "added, retried, unchanged"
    assert [json.loads(line)["name"] for line in fleet("list", "--json").splitlines()] == ["a", "b"]
    task = json.loads(fleet("status", "b", "--json"))
    assert (task["waits_for"], task["timeout_s"], task["max_deaths"]) == (["a"], 1.5, 2)
    assert all(word in fleet("status", "b") for word in ("ready", "1.5", "deaths"))
    assert "b" in fleet("cancel", "a").split()
    assert numbers(fleet("purge")) == [0, 1], "purged, kept"
    assert "ready" in fleet("retry", "a")


def test_a_holder_postpones_or_fails_its_task(fleet, board, monkeypatch):
    fleet("add", "release")
    monkeypatch.setenv("FLEET_TASK", "release")
    monkeypatch.setenv("FLEET_TOKEN", str(board.claim(holder="w").token))
    assert "waiting" in fleet("postpone", "notes", "write them")
    fleet("fail", "no ink", "--task", "notes", "--token", str(board.claim(holder="w").token))
    assert [board.task("notes")[field] for field in ("state", "tries", "result")] == ["failed", 1, "no ink"]


def test_a_worker_obeys_timeout_backoff_and_tries_and_keeps_standard_error(board, capfd):
    board.add("slow", timeout_s=0.2, max_tries=1)
    board.add("flaky", backoff_s=0.1, max_tries=2)
    counts, _ = work('test $FLEET_TASK = slow && exec sleep 1000; echo "try $FLEET_TRY" >&2; exit 3', tries=1)
    assert counts["failed"] == 2
    assert "timed out" in board.task("slow")["result"]
    assert board.task("flaky")["result"] == "exit status 3\ntry 2"
    assert capfd.readouterr().err == "try 1\ntry 2\n"


@pytest.mark.nightly
def test_a_worker_reports_nothing_for_a_task_that_was_postponed_or_cancelled(board, tmp_path):
    board.add("a")
    start = board.task("a")["revision"]
    script = f"test $FLEET_TASK = b && exec sleep 1000; until test -e {tmp_path}/go; do sleep 0.02; done"
    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work, script, lease_s=3)
        until(lambda: board.task("a")["token"])
        claim = Claim("a", board.task("a")["token"], until=0)
        board.postpone(claim, tasks=[{"name": "b", "what": "first"}])
        (tmp_path / "go").touch()
        until(lambda: board.task("b")["token"])
        board.cancel("b", dependents=True)
        counts, log = working.result()
    assert counts["cancelled"] == 2
    assert log[-1].startswith("b: cancelled")
    assert any(line.startswith("a: postponed") for line in log)
    assert "late" not in {change["kind"] for change in board.since(start).changes}


def test_a_command_that_times_out_keeps_its_output(board, tmp_path, monkeypatch):
    def once_printed(*arguments, **options):
        process = popen(*arguments, **options)
        if "preexec_fn" in options:  # the command, and not its watchdog
            until((tmp_path / "printed").exists)
        return process

    popen = subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", once_printed)
    board.add("slow", timeout_s=0.5, max_tries=1)
    work(f"echo connecting; echo pool empty >&2; touch {tmp_path}/printed; exec sleep 1000")
    task = board.task("slow")
    assert (task["state"], task["result"].splitlines()[1:]) == ("failed", ["connecting", "pool empty"])
    assert task["timeout_s"] == 0.5


@pytest.fixture
def shop(board):
    """Add a feature, ``api`` and ``ui``, on which a release depends."""
    after = {"db": [], "api": ["db"], "ui": ["api"], "docs": ["ui"], "ship": ["docs"], "logo": []}
    board.add_all({"name": name, "after": others} for name, others in after.items())


def states(board):
    return {task["name"]: task["state"] for task in board.find().items}


@pytest.mark.usefixtures("shop")
def test_a_cancellation_has_a_preview_a_reason_and_an_undo(fleet, board):
    before = states(board)
    assert named(board, fleet("cancel", "api", "--dependents", "--dry-run")) == ["api", "ui", "docs", "ship"]
    blocked = fleet("cancel", "api", "--dry-run").partition("blocks")[2]
    assert named(board, blocked) == ["ui", "docs", "ship"]
    assert states(board) == before
    fleet("cancel", "ship", "--reason", "on its own")
    assert "splitbrain fleet retry api --dependents" in fleet("cancel", "api", "--dependents")
    assert "api" in board.task("docs")["result"]
    assert named(board, fleet("retry", "ui", "--dependents")) == ["ui", "docs"]
    assert named(board, fleet("retry", "api", "--dependents", "--timeout", "60")) == ["api"]
    assert states(board) == before | {"ship": "cancelled"}
    assert board.task("api")["timeout_s"] == 60


@pytest.mark.usefixtures("shop")
def test_the_dependents_of_a_dropped_feature_keep_their_order(fleet, board):
    assert "docs" in fleet("cancel", "api", "ui", "--free", "--dry-run")
    assert board.task("docs")["after"] == ["ui"]
    assert named(board, fleet("cancel", "api", "ui", "--free"))[-3:] == ["docs", "ui", "db"]
    assert (board.task("docs")["after"], board.stuck()) == (["db"], [])


@pytest.mark.usefixtures("shop")
def test_a_command_with_one_wrong_name_changes_nothing(board, call):
    board.cancel("logo")
    before = states(board)
    refused(call("fleet", "retry", "logo", "nosuch"), "'nosuch'")
    refused(call("fleet", "retry", "logo", "db"), "'db'", "ready")
    refused(call("fleet", "cancel", "db", "dcos"), "'docs'")
    refused(call("fleet", "add", "x", "--after", "dcos"), "after", "'dcos'", "'docs'")
    assert states(board) == before


@pytest.mark.usefixtures("shop")
def test_what_is_stuck_is_shown_with_its_cause(fleet, board, call):
    assert "stuck" not in fleet("status")
    board.fail(board.claim("logo", holder="w"), "exit status 1\n...\nno ink", again=False)
    fleet("cancel", "api", "--reason", "dropped")
    assert re.search(r"api.*cancelled.*dropped.*3", fleet("status"))
    assert re.search(r"docs.*waiting.*\n.*api.*dropped", fleet("status", "ship"))
    listed = fleet("list", "--state", "stuck").splitlines()[1:]
    assert [line.split()[0] for line in listed] == ["api", "docs", "ship", "ui"]
    assert "no ink" in fleet("list", "logo")
    assert board.status()["stuck"] == [
        {"name": "api", "state": "cancelled", "reason": "dropped", "blocks": 3}
    ]
    assert named(board, call("fleet", "add", "fix", "--after", "ui").err) == ["fix", "api"]
    assert call("fleet", "add", "fine", "--after", "db").err == ""
    with pytest.raises(Refused, match="expected waiting, ready"):
        board.tasks("faild")


def test_an_edit_says_when_it_applies_and_a_cancellation_keeps_the_failure(fleet, board):
    board.add("a")
    claim = board.claim(holder="w")
    assert "next attempt" in fleet("edit", "a", "--timeout", "60")
    board.fail(claim, "no ink", again=False)
    assert "failed" in fleet("edit", "a", "new")
    fleet("cancel", "a")
    assert board.task("a")["result"] == "no ink"
    board.add("b")
    board.cancel("b")
    assert fleet("status", "b") == "b: cancelled\n"


@pytest.mark.usefixtures("shop")
def test_a_purge_names_what_goes_and_what_stays(fleet, board, call):
    board.cancel("api")
    board.cancel("docs", dependents=True)
    before = states(board)
    preview = fleet("purge", "--dry-run")
    assert [named(board, part) for part in preview.split("kept")] == [["ship", "docs"], ["api", "ui"]]
    assert states(board) == before
    assert numbers(fleet("purge")) == numbers(preview) == [2, 1]
    assert before.keys() - states(board).keys() == {"ship", "docs"}
    assert call("fleet", "purge", "api").code == 1


@pytest.mark.usefixtures("shop")
def test_a_task_is_postponed_for_several_but_not_for_a_typo_or_in_a_loop(fleet, board, call):
    def held(name):
        return "--task", name, "--token", str(board.claim(name, holder="w").token)

    board.done(board.claim("db", holder="w"))
    api, before = held("api"), states(board)
    refused(call("fleet", "postpone", "lgo", *api), "description", "'logo'")
    refused(call("fleet", "postpone", "a,b", "both", *api), "'a,b'", "NAME")
    refused(call("fleet", "postpone", "db", "logo", *api), "'logo'", "commas")
    refused(call("fleet", "postpone", "db", *api), "'db'", "done")
    assert states(board) == before
    Path("more.yaml").write_text("- {name: cdn, what: rent one, after: dns}")
    fleet("postpone", "dns", "set it up", "tls", "get a key", "logo,db", "--file", "more.yaml", *api)
    assert sorted(board.task("api")["waits_for"]) == ["cdn", "dns", "logo", "tls"]


def test_all_mistakes_of_a_file_are_named_at_once(board, call):
    board.add("old", "as it was")
    Path("plan.yaml").write_text(
        "- {name: a, priority: low, timeout: 3}\n- {name: b, after: [serch]}\n- {name: search, max_tries: -1}\n"
        "- {name: c, what: found, fixed}\n- {name: old, what: changed}\n- {name: d, after: d}\n"
    )
    refused(
        call("fleet", "add", "--file", "plan.yaml"),
        "'low'",
        "'timeout_s'",
        "'serch'",
        "max_tries",
        "quotes",
        "'old'",
        "cycle",
        "--update",
    )
    assert list(states(board)) == ["old"]


@pytest.mark.usefixtures("shop")
def test_a_changed_file_is_previewed_and_applied(fleet, board, call):
    board.done(board.claim("db", holder="w"))
    board.claim("logo", holder="w")
    Path("plan.yaml").write_text("- {name: new}\n- {name: logo, after: new}")
    refused(call("fleet", "add", "--file", "plan.yaml", "--update"), "'logo' is running")
    Path("plan.yaml").write_text(  # docs and ship change places
        "- {name: docs, after: [ship]}\n- {name: ship, after: [new], timeout_s: 5}\n"
        "- {name: new}\n- {name: db, what: late}\n"
    )
    preview = fleet("add", "--file", "plan.yaml", "--update", "--dry-run")
    assert re.search(r"ship.*timeout_s.*5.*new.*docs", preview)
    assert re.search(r"db.*unchanged", preview)
    assert "new" not in states(board)
    assert fleet("add", "--file", "plan.yaml", "--update").splitlines()[:-1] == preview.splitlines()[:-1]
    assert board.task("ship")["after"] == ["new"]
    assert board.task("docs")["after"] == ["ui", "ship"], "the file does not know ui"
    assert numbers(fleet("add", "--file", "plan.yaml", "--update")) == [0, 0, 0, 4]


def test_a_lock_is_no_task_and_can_be_waited_for(fleet, board, call):
    board.add("docs")
    token = fleet("lock", "docs").strip()
    board.done(board.claim(holder="w"))
    refused(call("fleet", "lock", "docs", "--", "true"), "has 'docs'")
    fleet("unlock", "docs", token)
    board.lock("docs", holder="other", lease_s=0.2)
    assert call("fleet", "lock", "docs", "--wait", "inf", "--", "sh", "-c", "exit 7").code == 7
    assert "docs" not in [lock["name"] for lock in board.locks()]


def test_terminal_escapes_are_shown_escaped(fleet, board, call, monkeypatch):
    monkeypatch.setattr("signal.signal", lambda *_: None)
    board.add(ESCAPE, ESCAPE)
    board.put(ESCAPE, 1)
    worked = call("fleet", "work", "--until-done", "--", "sh", "-c", 'echo "$FLEET_WHAT"')
    for shown in (worked.err, fleet("status", ESCAPE), fleet("note"), fleet("list")):
        assert "title" in shown
        assert "\x1b" not in shown


def test_a_typo_gets_a_few_close_names(board, call):
    board.add_all({"name": f"task-{i:04}", "after": ["task-0000"][:i]} for i in range(300))
    for words in (("status", "task-027"), ("cancel", "task-027"), ("edit", "task-027", "x")):
        refused(called := call("fleet", *words), "'task-02", "mean")
        assert len(called.err) < 150
    assert call("fleet", "status", "zzz").err.endswith("'zzz'\n")
    assert len(call("fleet", "list", "--limit", "0").out.splitlines()) == 301
    board.cancel("task-0000", dependents=True)


def test_purging_an_empty_list_purges_nothing(board):
    board.add("a")
    board.done(board.claim(holder="me"), "needed later")
    assert board.purge([]) == {"purged": 0, "kept": 0, "names": []}
    assert board.purge()["purged"] == 1


@pytest.mark.parametrize("change", ["purge", -1, 1])
def test_a_list_has_each_task_once_though_the_end_of_a_page_moves(board, monkeypatch, change):
    board.add_all({"name": name} for name in "abcde")
    board.cancel("b")
    send, changes = AsyncFleet._send, [change]

    async def send_and_change(self, kind, *more, **fields):
        reply = await send(self, kind, *more, **fields)
        if kind == "tasks" and changes:
            board.purge("b") if changes.pop() == "purge" else board.edit("b", priority=change)
        return reply

    monkeypatch.setattr("fleet.client.PAGE_SIZE", 2)
    monkeypatch.setattr(AsyncFleet, "_send", send_and_change)
    assert sorted(task["name"] for task in board.tasks().tasks if task["name"] != "b") == list("acde")


def test_a_plan_is_added_again_after_a_partial_purge(fleet, board, call):
    Path("plan.yaml").write_text("[{name: old}, {name: a}, {name: b, after: a}, {name: c, after: b}]")
    fleet("add", "--file", "plan.yaml")
    for name in "ab":
        board.done(board.claim(name, holder="w"))
    assert board.purge()["names"] == ["a"]
    fleet("add", "b", "--after", "a")
    assert numbers(fleet("add", "--file", "plan.yaml", "--dry-run")) == [1, 0, 0, 3]
    assert [numbers(fleet("add", "--file", "plan.yaml")) for _ in range(2)] == [[1, 0, 3], [0, 0, 4]]
    assert states(board) == {"old": "ready", "a": "ready", "b": "done", "c": "ready"}
    refused(call("fleet", "add", "b", "--after", "old"), "exists")


@pytest.mark.nightly
def test_all_notes_of_a_raft_fleet_are_consistent(fleet):
    fleet("note", "n", "1", "--consistent", "--if-revision", "0")
    assert fleet("note", "n") == fleet("note", "n", "--consistent") == "1\n"
    assert fleet("note") == fleet("note", "--consistent")
