"""Operating a fleet of real nodes: backups, recovery, copies, new addresses and stops. A directory is a machine."""

from __future__ import annotations

import errno
import io
import json
import os
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from itertools import chain, repeat
from pathlib import Path
from unittest.mock import Mock

import pytest

from fleet.client import Fleet, Refused
from fleet.errors import UNREACHABLE
from fleet.local import Local
from nodes.daemon import Daemon
from tests.command_line import refused
from tests.fleet.machines import machines
from tests.fleet.processes import COMMAND, ROOT, until
from tests.text import mentions

__all__ = ["machines"]  # fixtures

STRATEGIES = ["raft", "hybrid"]


@pytest.mark.parametrize("strategy", ["raft", pytest.param("hybrid", marks=pytest.mark.nightly)])
def test_each_import_has_the_content_and_higher_tokens(machines, strategy):
    machines.found(strategy, "a")
    with machines.local("a").client() as fleet:
        fleet.add_all([{"name": "one"}, {"name": "two", "after": "one"}])
        fleet.done(fleet.claim(holder="w"), {"r": 1})
        held = fleet.claim(holder="w")
        fleet.put("k", "v")
    machines.ok("a", "export", "../board.json")
    refused(machines.run("a", "import", "../board.json"), "already has a board")
    tokens = [machines.token("a")]
    for name in "bc":
        assert "task two (w)" in machines.ok(name, "import", "../board.json").out
        with machines.local(name).client() as fleet:
            assert (fleet.get("k").value, fleet.task("one")["result"]) == ("v", {"r": 1})
            with pytest.raises(Refused):
                fleet.done(held)
            tokens += [fleet.claim(holder="w").token, machines.token(name)]
            assert fleet.since(0).changes[0]["kind"] == "import"
    assert tokens == sorted(set(tokens))


@pytest.mark.nightly
def test_a_gossip_fleet_is_exported_and_imported(machines):
    machines.found("gossip", "ab")
    machines.ok("a", "note", "k", "v")
    machines.ok("a", "export", "../board.json")
    machines.ok("a", "down", "--yes")
    line = machines.ok(
        "c", "import", "../board.json", "--hosts", f"{machines.host('a')},{machines.host('d')}"
    )
    machines.ok("d", *line.out.splitlines()[-1].split()[2:-1], "../c/.fleet/key")
    until(lambda: machines.run("d", "note", "k").out == "v\n")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_survivor_that_lags_continues_and_old_nodes_stay_out(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    machines.ok("a", "add", "kept")
    refused(machines.run("a", "recover"), "has a leader")
    until(lambda: "kept" in machines.ok("a", "export", "--local").out)
    machines.ok("a", "down", "--yes")
    machines.ok("b", "add", "lost")
    last = max(machines.token("b") for _ in range(5))
    machines.kill("c")
    until(lambda: machines.health("b") == 503)
    refused(machines.run("a", "recover"), "majority")
    machines.kill("b")

    assert "may be lost" in machines.ok("a", "recover", "--dry-run").out
    assert "may be lost" in machines.ok("a", "recover").out
    assert machines.token("a") > last
    joining = ("up", "--join", machines.seed("a"), "--key-file", "../a/.fleet/key")
    refused(machines.run("b", *joining), "another key")
    shutil.copy(machines.local("a").root / "key", machines.local("b").root)
    machines.run("b", *joining)
    log = next(machines.local("a").root.glob("*/stderr.log"))
    until(lambda: "handshake_refused" in log.read_text())
    assert machines.health("b") == 503
    machines.join("d", "a")
    assert [task["name"] for task in json.loads(machines.ok("d", "export").out)["tasks"]] == ["kept"]


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_recovery_sees_a_working_board_whose_metrics_ports_are_blocked(machines, monkeypatch, strategy):
    machines.found(strategy, "ab")
    machines.ok("a", "export", "../board.json")
    monkeypatch.setattr("fleet.overview._health", lambda _: None)
    refused(machines.run("b", "recover", "--backup", "../board.json"), "has a leader")


@pytest.mark.nightly
def test_a_recovery_that_fails_leaves_the_old_board_in_place(machines, monkeypatch):
    machines.found("raft", "ab")
    machines.ok("a", "add", "kept")
    machines.kill("b")
    with monkeypatch.context() as patch:
        patch.setattr("fleet.offline.write", Mock(side_effect=OSError(errno.ENOSPC, "No space left")))
        refused(machines.run("a", "recover"), "No space")
    assert "tasks: 1 ready" in machines.ok("a", "recover").out


@pytest.mark.nightly
def test_a_node_that_was_added_is_kept_if_the_next_request_fails(machines, monkeypatch):
    machines.found("raft", "a")
    present = {"n1": machines.node("a").address}
    outage = Mock(side_effect=chain([present], repeat(Refused(UNREACHABLE, "no leader"))))
    monkeypatch.setattr(Local, "current_members", outage)
    machines.join("b", "a")
    assert machines.token("b")


@pytest.mark.nightly
def test_a_founder_without_its_log_does_not_start_a_second_board(machines):
    machines.found("raft", "a")
    machines.ok("a", "down", "--yes")
    (machines.local("a").root / "n1" / "wal").unlink()
    refused(machines.run("a", "up"), "lost its log")


@pytest.mark.nightly
def test_recovery_names_a_survivor_that_is_ahead_and_takes_tasks_from_an_export(machines):
    machines.found("hybrid", "abc")
    machines.await_voters("a")
    machines.join("d", "a")
    machines.ok("a", "add", "job")
    machines.ok("d", "export", "../board.json")
    machines.ok("d", "note", "later", "v")
    machines.kill("a", "b")
    until(lambda: machines.health("c") == 503)
    refused(machines.run("d", "recover", "--backup", "../board.json"), "later changes", machines.host("c"))
    machines.kill("c")
    refused(machines.run("d", "recover"), "--backup")
    assert "tasks: 1 ready" in machines.ok("d", "recover", "--backup", "../board.json").out
    assert machines.ok("d", "note", "later").out == "v\n"


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_backup_from_before_others_joined_never_grants_the_same_tokens(machines, strategy):
    machines.found(strategy, "a")
    machines.ok("a", "down", "--yes")
    machines.save("a")
    machines.ok("a", "up")
    machines.join("bc", "a")
    machines.await_voters("a")
    machines.kill("a")
    machines.restore("a")
    refused(machines.run("a", "up", "--moved"), "outdated copy", "--join")
    token = machines.token("b")
    machines.kill("b", "c")
    assert "new board" in machines.ok("a", "up", "--moved").out
    assert machines.token("a") > token + 1_000_000


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
@pytest.mark.parametrize("how", ["only changed files", "earlier release"])
def test_a_restore_that_leaves_no_new_stamp_does_not_start_a_second_board(machines, strategy, how):
    machines.found(strategy, "a")
    machines.save("a")
    machines.join("bc", "a")
    machines.await_voters("a")
    machines.kill("a")
    if how == "earlier release":
        machines.restore("a")
        root = machines.local("a").root
        for path in (root / "stamp", root / "home.json", *root.glob("*/roster.json")):
            path.unlink()
    else:
        time.sleep(1)  # a log that was changed within a second of its last write counts as untouched
        machines.roll_back("a")
    refused(machines.run("a", "up"), "copy", "--join")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", [*STRATEGIES, "gossip"])
def test_copies_of_all_machines_never_grant_a_token_again(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    machines.ok("a", "note", "k", "v")
    until(lambda: machines.run("c", "note", "k").out == "v\n")
    for name in "abc":
        machines.ok(name, "down", "--yes")
        machines.save(name)
        machines.restore(name)
    for name in "abc":
        started = machines.ok(name, "up", "--moved")
    if strategy == "gossip":
        assert b"new_writer" in Path(f"/proc/{machines.node('c').pid}/cmdline").read_bytes()
    else:
        assert mentions(started.out, "NOT SERVING", "fleet recover")
        assert [machines.health(name) for name in "abc"] == [503] * 3
        machines.ok("c", "recover")  # it was stopped last, so no log is ahead of its own
        assert machines.token("c") > 10**15
    assert machines.ok("c", "note", "k").out == "v\n"


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_recovery_from_copies_at_new_addresses_does_not_continue_from_one_that_lags(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    machines.ok("a", "down", "--yes")
    machines.ok("b", "add", "late")
    for name in "bc":
        machines.ok(name, "down", "--yes")
    machines.network = machines.network.rpartition(".")[0] + ".250"
    for name in "ab":
        machines.save(name)
        machines.restore(name)
        refused(machines.run(name, "recover"), "copy", "--compare", "--force")
        machines.ok(name, "up", "--moved", "--host", machines.host(name))
    refused(machines.run("a", "recover"), "--compare", "--force")
    for wrong in ("b", f"{machines.host('c')}:7401"):
        refused(machines.run("a", "recover", "--compare", wrong), wrong)
    for forced in ((), ("--force",)):
        called = machines.run("a", "recover", "--compare", machines.seed("b"), *forced)
        refused(called, "later changes", machines.host("b"))
    assert "0 tasks" in machines.ok("a", "recover", "--force", "--dry-run").out
    assert "tasks: 1 ready" in machines.ok("b", "recover", "--compare", machines.seed("a")).out


@pytest.mark.nightly
@pytest.mark.parametrize("restarted", [False, True])
def test_recovery_does_not_count_an_outdated_copy_towards_the_majority(machines, restarted):
    """Only ``c`` still has the acknowledged task. ``b`` is no further than the copy, which its original outlived."""
    machines.found("raft", "abc")
    machines.ok("b", "down", "--yes")
    if restarted:
        machines.ok("a", "down", "--yes")
    machines.save("a")
    if restarted:
        machines.ok("a", "up")
        roster = machines.local("b").roster("n2")  # as if ``b`` had heard of that start, but got no entries
        roster.merge("n2", machines.local("a").roster("n1").nodes)
        roster.save(machines.local("b").root / "n2")
    machines.ok("a", "add", "late")
    machines.kill("a", "c")
    machines.restore("a")
    machines.run("b", "up")
    refused(machines.run("a", "recover"), "copy", "--force")
    assert "0 tasks" in machines.ok("a", "recover", "--force", "--dry-run").out


@pytest.mark.nightly
@pytest.mark.parametrize("outdated", [False, True])
def test_recovery_counts_another_machines_copy_unless_it_knows_of_a_later_start(machines, outdated):
    """If ``b`` has started again, it acknowledges a task with ``c``, and neither copy has that."""
    machines.found("raft", "abc")
    machines.ok("b", "down", "--yes")
    machines.save("b")
    if outdated:
        machines.ok("b", "up")
    machines.ok("a", "down", "--yes")
    machines.save("a")
    if outdated:
        machines.ok("b", "add", "late")
        machines.kill("b")
    machines.kill("c")
    for name in "ab":
        machines.restore(name)
    machines.ok("b", "up", "--moved")
    if outdated:
        refused(machines.run("a", "recover"), "copy", "--force")
    else:
        machines.ok("a", "recover", "--dry-run")


@pytest.mark.nightly
def test_recovery_from_a_copy_compares_its_original_at_the_same_address(machines):
    machines.found("raft", "ab")
    machines.ok("a", "down", "--yes")
    shutil.copytree(machines.root / "a", machines.root / "copy")
    machines.ok("a", "up")
    machines.ok("a", "add", "late")
    machines.kill("b")
    until(lambda: machines.health("a") == 503)
    refused(machines.run("copy", "recover", "--force", "--dry-run"), "later changes", machines.host("a"))


@pytest.mark.nightly
def test_recovery_rejects_a_copy_from_before_others_joined_while_they_serve(machines):
    machines.found("raft", "a")
    machines.ok("a", "down", "--yes")
    machines.save("a")
    machines.ok("a", "up")
    machines.join("bc", "a")
    machines.kill("a")
    machines.restore("a")
    refused(machines.run("a", "recover"), "outdated copy", "--join")
    machines.kill("b", "c")
    machines.ok("a", "recover", "--dry-run")


@pytest.mark.nightly
def test_one_damaged_log_of_an_earlier_release_leaves_the_other_nodes_working(machines):
    machines.ok("a", "up", "--members", "3")
    machines.ok("a", "add", "kept")
    machines.ok("a", "down", "--yes")
    root = machines.local("a").root
    for name in ("stamp", "home.json"):
        (root / name).unlink()
    (root / "n2" / "wal").write_bytes(b"damaged")
    refused(machines.run("a", "up"), "n2", "corrupt")
    assert "kept" in machines.ok("a", "list").out


def test_a_log_that_was_copied_before_the_clock_was_set_back_is_no_restore(tmp_path, monkeypatch):
    local, stat, copied_ns = Local(tmp_path), Path.stat, time.time_ns() + 3600 * 10**9
    (log := local.root / "n1" / "wal.1").parent.mkdir(parents=True)
    log.write_bytes(bytes(1000))
    times = Mock(st_size=1000, st_mtime_ns=0, st_ctime_ns=copied_ns)
    monkeypatch.setattr(Path, "stat", lambda path, **how: times if path == log else stat(path, **how))
    local.settle_here()
    assert not local.restored
    times.st_ctime_ns -= 7200 * 10**9
    assert local.restored


@pytest.mark.nightly
def test_old_nodes_stay_out_of_a_moved_copys_new_board_even_with_its_key(machines):
    machines.found("raft", "a")
    machines.ok("a", "down", "--yes")
    machines.save("a")
    machines.ok("a", "up")
    machines.join("bc", "a")
    machines.ok("b", "add", "old")
    machines.kill(*"abc")
    machines.restore("a")
    machines.ok("a", "up", "--moved")
    machines.ok("a", "add", "new")
    for name in "bc":
        shutil.copy(machines.local("a").root / "key", machines.local(name).root)
        machines.run(name, "up", "--join", machines.seed("a"))
    log = next(machines.local("a").root.glob("*/stderr.log"))
    until(lambda: "handshake_refused" in log.read_text())
    assert [task["name"] for task in json.loads(machines.ok("a", "export").out)["tasks"]] == ["new"]


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_status_names_both_remedies_and_both_work(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    machines.ok("a", "export", "../board.json")
    machines.kill("b", "c")
    until(lambda: machines.health("a") == 503)
    assert mentions(machines.run("a", "status").out, "NOT SERVING", "fleet up", "fleet recover")
    for name, *words in (("a", "recover"), ("d", "import", "../board.json")):
        machines.ok(name, *words)
    machines.join("e", "a")


@pytest.mark.nightly
def test_a_founder_that_was_killed_before_it_made_its_log_starts(machines, monkeypatch):
    def die(_command, log, *_):
        log.touch()
        return Daemon(0, "")

    with monkeypatch.context() as patch:
        patch.setattr("fleet.local.start", die)
        patch.setattr(Local, "await_ready", Mock(side_effect=SystemExit))
        with suppress(SystemExit):
            machines.run("a", "up")
    assert not machines.node("a").up
    machines.ok("a", "up")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", [*STRATEGIES, "gossip"])
@pytest.mark.parametrize("taken", ["stopped", "running", "in place", "others down"])
def test_an_outdated_copy_never_runs(machines, strategy, taken):
    machines.found(strategy, "abc")
    if taken != "running":
        machines.ok("c", "down", "--yes")
    machines.save("c")
    machines.ok("c", "up")
    machines.ok("c", "note", "k", "v")
    machines.ok("c", "down", "--yes")
    machines.restore("c", in_place=taken == "in place")
    refused(machines.run("c", "up"), "--moved")
    if taken == "others down":
        machines.kill("a", "b")
        assert "NOT SERVING" in machines.ok("c", "up", "--moved").out
        machines.ok("a", "up", "--join", machines.seed("a"))
        until(lambda: not machines.node("c").up)
    refused(machines.run("c", "up", "--moved"), "outdated", "new node")
    assert not machines.node("c").up


@pytest.mark.nightly
@pytest.mark.parametrize("how", ["moved", "rolled back"])
def test_an_outdated_node_that_first_started_in_isolation_is_still_rejected(machines, monkeypatch, how):
    machines.found("hybrid", "ab")
    machines.ok("b", "down", "--yes")
    shutil.copytree(machines.local("b").root, machines.local("x").root)
    machines.ok("b", "up")
    machines.ok("b", "down", "--yes")
    if how == "rolled back":
        machines.local("x").settle_here()
    with monkeypatch.context() as patch:
        patch.setattr("fleet.peers._ask_others", lambda *_: [])
        machines.ok("x", "up", "--moved")
    refused(machines.run("x", "up"), "outdated")
    if how == "moved":
        machines.ok("b", "up")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", [*STRATEGIES, "gossip"])
def test_a_move_works_and_retires_the_original(machines, strategy):
    machines.found(strategy, "ab")
    machines.ok("a", "note", "k", "v")
    machines.ok("a", "down", "--yes")
    shutil.copytree(machines.local("a").root, machines.local("x").root)
    machines.ok("x", "up", "--moved", "--host", machines.host("x"))
    machines.ok("x", "note", "k", "w")
    until(lambda: machines.ok("b", "note", "k").out == "w\n")
    refused(machines.run("a", "up"), "outdated")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", [*STRATEGIES, "gossip"])
def test_machines_that_all_change_address_find_each_other(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    machines.kill(*"abc")
    machines.network = machines.network.rpartition(".")[0] + ".250"
    machines.ok("a", "up", "--host", machines.host("a"))
    machines.join("b", "a")
    machines.ok("c", "up", "--host", machines.host("c"), "--join", machines.seed("a"))
    if strategy != "gossip":
        machines.join("d", "c")
        machines.ok("d", "add", "job")
    machines.ok("a", "down", "--yes")
    machines.ok("b", "up", "--restart")
    machines.ok("b", "note", "k", "v")
    until(lambda: machines.run("c", "note", "k").out == "v\n")
    assert strategy == "gossip" or machines.token("c")


@pytest.mark.nightly
def test_an_existing_node_finds_another_through_the_address_in_join(machines):
    """Only what every hybrid release accepts, so that nothing but an ignored ``--join`` can fail this test."""
    machines.found("hybrid", "ab")
    machines.kill(*"ab")
    machines.network = machines.network.rpartition(".")[0] + ".250"
    for name in "ab":
        machines.run(name, "up", "--host", machines.host(name))
        assert machines.node(name).up
    machines.ok("a", "note", "k", "v")
    machines.join("b", "a")
    until(lambda: machines.run("b", "note", "k").out == "v\n")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_down_hands_over_and_warns_before_it_breaks_the_quorum(machines, strategy):
    machines.found(strategy, "abc")
    machines.await_voters("a")
    until(lambda: machines.health("c") == 200)
    with machines.local("a").client() as fleet:
        fleet.put("last", 1)
        machines.local("a").stop()
    assert '"made_way":true' in next(machines.local("a").root.glob("*/stderr.log")).read_text()
    until(lambda: machines.run("c", "note", "last").out == "1\n")
    machines.ok("a", "up")
    assert not machines.ok("a", "down", "--yes").err
    assert "1 of 3 voters" in machines.ok("b", "down", "--yes").err
    until(lambda: machines.health("c") == 503)


@pytest.mark.nightly
def test_the_key_stays_in_the_ignored_directory(machines, monkeypatch):
    line = machines.ok("a", "up", "--host", machines.host("a")).out.splitlines()[-1].split()[2:]
    key = (machines.local("a").root / "key").read_bytes()
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(key)))
    assert not machines.ok("b", *line).err
    assert [path.name for path in (machines.root / "b").iterdir()] == [".fleet"]
    machines.local("c").root.mkdir(parents=True)
    (machines.local("c").root / "key").write_bytes(key)
    machines.ok("c", *line[:-2])
    (machines.root / "c" / "key").write_bytes(key)
    assert "delete key" in machines.ok("c", *line[:-1], "key").err


@pytest.mark.nightly
@pytest.mark.parametrize("ending", ["signal", "crash"])
def test_the_foreground_mode_lasts_as_long_as_its_node(machines, ending):
    (machines.root / "a").mkdir()
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(
        [*COMMAND, "up", "--foreground"], cwd=machines.root / "a", env=environment, stderr=subprocess.PIPE
    ) as service:
        try:
            until(lambda: machines.run("a", "note", "k", "v").code == 0)
            machines.ok("a", "up", "--restart")
            with Fleet(str(Path(machines.root, "a"))) as fleet:
                assert (fleet.get("k").value, service.poll()) == ("v", None)
            service.terminate() if ending == "signal" else machines.kill("a")
            assert b'"listening"' in service.communicate(timeout=60)[1]
        finally:
            service.kill()
    assert (service.returncode, machines.node("a").up) == (int(ending == "crash"), False)
