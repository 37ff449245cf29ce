"""The commands that change the plan, and locks from the shell, on one fleet."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from fleet.client import AsyncFleet, Claim, Fleet
from fleet.worker import Worker
from tests.command_line import refused
from tests.fleet.running import running
from tests.fleet.test_commands import until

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
    assert fleet("edit", "d", "--not-after", "a", "--not-after", "b", "--priority", "2") == "d: waiting\n"
    assert fleet("list", "--state", "waiting", "--state", "done").splitlines()[1].split() == [
        "d", "waiting", "2", "0", "c", "x",
    ]  # fmt: skip


def test_a_file_is_added_whole_or_not_at_all(fleet, call):
    Path("plan.yaml").write_text("- {name: b, after: a, timeout_s: 1.5}\n- {name: a, priority: 3}\n")
    Path("bad.yaml").write_text("- {name: c}\n- {name: d, depends: c}\n")
    refused(call("fleet", "add", "--file", "bad.yaml"), "task 'd': a task has no field 'depends'")
    assert fleet("add", "--file", "plan.yaml", "--max-deaths", "2") == "2 added, 0 retried, 0 unchanged\n"
    assert fleet("add", "--file", "plan.yaml") == "0 added, 0 retried, 2 unchanged\n"
    assert [json.loads(line)["name"] for line in fleet("list", "--json").splitlines()] == ["a", "b"]
    assert fleet("status", "b").splitlines()[1:] == [
        "after: a",
        "waits for: a",
        "timeout: 1.5 s",
        "max deaths: 2",
    ]
    assert "still waiting for it: b" in fleet("cancel", "a")
    assert fleet("purge") == "0 purged; 1 kept, which other tasks still depend on\n"
    assert fleet("retry", "a") == "a: ready\n"


def test_a_holder_postpones_or_fails_its_task(fleet, board, monkeypatch):
    fleet("add", "release")
    monkeypatch.setenv("FLEET_TASK", "release")
    monkeypatch.setenv("FLEET_TOKEN", str(board.claim(holder="w").token))
    assert fleet("postpone", "notes", "write them") == "release: waiting\n"
    fleet("fail", "no ink", "--task", "notes", "--token", str(board.claim(holder="w").token))
    assert fleet("status", "notes").splitlines()[::3] == ["notes: failed, try 1", "result: no ink"]


def test_a_worker_obeys_timeout_backoff_and_tries_and_keeps_standard_error(board, capfd):
    board.add("slow", timeout_s=0.2, max_tries=1)
    board.add("flaky", backoff_s=0.1, max_tries=2)
    counts, _ = work('test $FLEET_TASK = slow && exec sleep 1000; echo "try $FLEET_TRY" >&2; exit 3', tries=1)
    assert counts["failed"] == 2
    assert board.task("slow")["result"] == "timed out after 0.2 s"
    assert board.task("flaky")["result"] == "exit status 3\ntry 2"
    assert capfd.readouterr().err == "try 1\ntry 2\n"


def test_a_worker_reports_nothing_for_a_task_that_was_postponed_or_cancelled(board, tmp_path):
    board.add("a")
    start = board.task("a")["revision"]
    script = f"test $FLEET_TASK = b && exec sleep 1000; until test -e {tmp_path}/go; do sleep 0.02; done"
    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work, script, lease_s=3)
        until(lambda: board.task("a")["token"])
        claim = Claim("a", board.task("a")["token"], until=0)
        board.postpone(claim, tasks=[{"name": "b"}])
        (tmp_path / "go").touch()
        until(lambda: board.task("b")["token"])
        board.cancel("b", dependents=True)
        counts, log = working.result()
    assert counts["cancelled"] == 2
    assert "cancelled" in log[-1]
    assert "late" not in {change["kind"] for change in board.since(start).changes}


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
        refused(called := call("fleet", *words), "did you mean 'task-02")
        assert len(called.err) < 150
    assert call("fleet", "status", "zzz").err.endswith("no task is called 'zzz'\n")
    assert len(call("fleet", "list", "--limit", "0").out.splitlines()) == 301
    board.cancel("task-0000", dependents=True)


def test_purging_an_empty_list_purges_nothing(board):
    board.add("a")
    board.done(board.claim(holder="me"), "needed later")
    assert board.purge([]) == {"purged": 0, "kept": 0}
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
