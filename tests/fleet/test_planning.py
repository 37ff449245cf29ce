"""The life of a task in the state machine: graphs, edits, cancellation, limits, purging, and separate locks."""

from __future__ import annotations

import sys
from random import Random  # noqa: TID251 - seeded, and it decides only which requests are tried

import pytest

from fleet.invariants import inconsistency
from fleet.planning import edit
from fleet.requests import BATCH_MAX, Edit
from tests.fleet.desk import Desk, copied
from tests.fleet.random_requests import random_request
from tests.sample_size import sized


@pytest.fixture
def ask():
    return Desk()


def create(ask, **after):
    """Add tasks. Each keyword is a task, with the one-letter names of its dependencies."""
    return ask("create", tasks=[{"name": name, "after": list(others)} for name, others in after.items()])


def finish(ask, *names):
    for name in names:
        assert ask("done", name=name, token=ask.claim(name=name)["token"])["type"] == "done_ok"


def test_a_graph_is_added_in_any_order_and_again_without_effect(ask):
    assert create(ask, c="ab", b="a", a="")["added"] == 3
    assert ask.states() == {"a": "ready", "b": "waiting", "c": "waiting"}
    assert create(ask, c="ab", d="c")["added"] == 1


@pytest.mark.parametrize(
    ("tasks", "why"),
    [
        ([{"name": "x", "after": ["y"]}, {"name": "y", "after": ["x"]}], "cycle"),
        ([{"name": "x", "after": ["x"]}], "cycle"),
        ([{"name": "x", "after": ["typo"]}], "'typo'"),
        ([{"name": "x"}, {"name": "x"}], "twice"),
        ([{"name": "a", "what": "other"}], "exists"),
        ([{"name": "x", "prio": 1}], "unknown field `prio`"),
        ([{"name": "x"}] * BATCH_MAX, "length <= 10000"),
    ],
    ids=range(7),
)
def test_a_graph_with_a_mistake_adds_nothing(ask, tasks, why):
    create(ask, a="")
    assert why in ask("create", tasks=[{"name": "fine"}, *tasks])["text"]
    assert ask.states() == {"a": "ready"}


def test_a_long_chain_needs_no_recursion(ask):
    chain = [{"name": f"t{i}", "after": [f"t{i + 1}"]} for i in range(2000)]
    assert ask("create", tasks=[*chain, {"name": "t2000"}])["added"] == 2001
    assert len(ask("edit", name="t2000", after=["t0"])["text"]) < 200
    assert len(ask("cancel", name="t2000", dependents=True)["cancelled"]) == 2001
    assert ask("purge", limit=1500)["kept"] == 501


def test_tasks_are_claimed_by_priority_then_by_age(ask):
    create(ask, a="", b="", c="", d="")
    ask("edit", name="c", priority=5)
    ask("edit", name="a", priority=-1)
    assert [ask.claim()["name"] for _ in range(4)] == ["c", "b", "d", "a"]


def test_dependencies_are_added_and_removed(ask):
    create(ask, a="", b="", c="b")
    assert ask("edit", name="b", after=["a"], what="later")["state"] == "waiting"
    assert ask("edit", name="a", after=["c"])["text"].split("'")[1::2] == list("acba"), "the cycle"
    assert "'c'" in ask("edit", name="b", not_after=["c"])["text"]
    assert ask("edit", name="b", not_after=["a"])["state"] == "ready"
    assert ask.claim(name="b")["what"] == "later"
    assert "is claimed" in ask("edit", name="b", after=["a"])["text"], (
        "it would be done before its dependency"
    )


def test_a_holder_adds_a_prerequisite_and_gives_the_task_back(ask):
    create(ask, a="", b="a")
    token = ask.claim()["token"]
    assert "a cycle" in ask("postpone", name="a", token=token, tasks=[{"name": "p", "after": ["b"]}])["text"]
    assert ask("postpone", name="a", token=token + 1, tasks=[{"name": "p"}])["code"] == 22
    assert ask.states() == {"a": "claimed", "b": "waiting"}
    assert ask("postpone", name="a", token=token, tasks=[{"name": "p"}])["state"] == "waiting"
    assert ask("done", name="a", token=token)["code"] == 22
    finish(ask, "p")
    assert ask.claim()["tries"] == 1


def test_a_task_is_postponed_only_once_for_a_task_that_is_done(ask):
    create(ask, a="", b="")
    finish(ask, "a")
    assert ask("postpone", name="b", token=ask.claim()["token"], after=["a"])["state"] == "ready"
    assert "'a' is done" in ask("postpone", name="b", token=ask.claim()["token"], after=["a"])["text"]
    assert ask.states()["b"] == "claimed"


def test_a_cancelled_task_takes_no_result_until_it_is_retried(ask):
    create(ask, a="", b="a")
    token = ask.claim()["token"]
    assert ask("cancel", name="a", reason="mistake")["blocked"] == ["b"]
    for kind, more in (("done", {}), ("fail", {}), ("renew", {"lease_ms": 1})):
        assert ask(kind, name="a", token=token, **more)["text"].endswith("it was cancelled")
    assert ask("task", name="a")["task"]["result"] == "mistake"
    assert ask("add", name="a")["code"] == create(ask, a="")["code"] == 21
    assert ask.at(5000).claim()["code"] == 20
    assert ask("edit", name="a", retry=True)["state"] == "ready"
    assert ask("done", name="a", token=token)["code"] == 22
    finish(ask, "a")
    assert ask("cancel", name="a")["code"] == ask("edit", name="a", what="x")["code"] == 22


def test_a_try_times_out_however_it_is_renewed(ask):
    ask("create", tasks=[{"name": "a", "timeout_ms": 1500, "max_tries": 2}])
    token = ask.at(0).claim()["token"]
    assert ask.at(900)("renew", name="a", token=token, lease_ms=1000)["until"] == 1500
    assert ask.at(1500).claim(lease_ms=9000)["tries"] == 2
    task = ask.at(3000)("task", name="a")["task"]
    assert (task["state"], task["result"]) == ("failed", "timed out after 1.5 s")


def test_the_backoff_doubles(ask):
    ask("create", tasks=[{"name": "a", "backoff_ms": 100, "max_tries": 3}])
    for now, due in ((0, 100), (100, 300), (300, None)):
        ask("fail", name="a", token=ask.at(now).claim()["token"])
        assert (ask.board.due, ask("tasks")["delayed"], ask.claim()["code"]) == (
            due,
            int(due is not None),
            20,
        )
    assert ask.states() == {"a": "failed"}


def test_a_task_fails_when_it_has_killed_enough_workers(ask):
    ask("create", tasks=[{"name": "poison", "max_deaths": 2}, {"name": "next"}])
    ask("release", name="poison", token=ask.claim()["token"])
    assert [ask.at(now).claim(f"w{now}")["name"] for now in (0, 1000, 2000)] == ["poison", "poison", "next"]
    assert all(word in ask("task", name="poison")["task"]["result"] for word in ("died", "2", "w1000"))


def test_a_purge_keeps_the_results_that_are_still_needed(ask):
    create(ask, a="", b="a", c="b", d="", e="d", f="e")
    finish(ask, "a", "b", "d")
    ask("cancel", name="e", dependents=True)
    assert "cancel it first" in ask("purge", names=["a", "c"])["text"]
    assert ask("purge") == {"type": "purge_ok", "purged": ["a", "f", "e", "d"], "kept": 1}
    assert ask.states() == {"b": "done", "c": "ready"}
    assert ask("task", name="b")["task"]["after"] == ()


def test_tasks_are_found_by_state_and_prefix_in_pages(ask):
    ask("create", tasks=[{"name": name} for name in ("b/3", "a", "b/1", "b/2", "c")])
    finish(ask, "b/2")

    def found(**fields):
        reply = ask("find", **fields)
        return [task["name"] for task in reply["tasks"]], reply["total"]

    assert found(prefix="b/", limit=2) == (["b/1", "b/2"], 3)
    assert found(prefix="b/", after="b/2") == (["b/3"], 3)
    assert found(states=["done", "failed", "done"]) == (["b/2"], 1)


def calls_for(ask, kind, **fields):
    """Count the Python lines and calls that a request executes."""
    events = []

    def trace(*_):
        events.append(None)
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        ask(kind, **fields)
    finally:
        sys.settrace(before)
    return len(events)


def test_the_work_for_a_page_or_a_claim_does_not_grow_with_the_board():
    costs = []
    for size in (100, 2000):
        ask = Desk()
        ask("create", tasks=[{"name": f"t{i}"} for i in range(size)])
        for i in range(size):
            ask("put", key=f"k{i}", value=i)
        pages = [calls_for(ask, kind, limit=10) for kind in ("list", "tasks", "find")]
        costs.append([*pages, calls_for(ask, "claim", holder="w", lease_ms=1)])
    assert all(large < 1.5 * small for small, large in zip(*costs, strict=True))


def test_locks_and_tasks_of_one_name_do_not_interfere(ask):
    create(ask, docs="")
    lock = ask("lock", name="docs", holder="a", lease_ms=500)
    assert ask.claim("b")["name"] == "docs"
    assert [(one["name"], one["holder"]) for one in ask("locks")["locks"]] == [("docs", "a")]
    assert ask("done", name="docs", token=lock["token"])["code"] == 22
    assert ask("release", name="docs", token=lock["token"])["type"] == "release_ok"
    assert ask.states() == {"docs": "claimed"}
    finish(ask.at(1000), "docs")
    assert ask("lock", name="docs", holder="a", lease_ms=500)["type"] == "lock_ok"


def test_a_lock_from_format_1_is_still_held_after_the_migration(ask):
    token = ask.claim(name="main")["token"]
    ask.board = copied(ask.board)
    assert ask.board.figures[0] == 1
    assert ask("lock", name="main", holder="b", lease_ms=1)["holder"] == "a"
    ask.board = copied(ask.board)
    assert ask.board.figures[0] == 2
    assert ask("add", name="main")["code"] == 21, "as in the first release"
    assert ask("renew", name="main", token=token, lease_ms=2000)["until"] == 2000


@pytest.mark.parametrize(("kind", "reserved"), [("claim", True), ("lock", False)])
def test_a_lock_of_an_earlier_client_cannot_be_taken_again_as_a_task(ask, kind, reserved):
    ask("purge")  # format 2
    ask(kind, name="x", holder="a", lease_ms=500)
    ask.board = copied(ask.board)
    assert (ask("add", name="x")["type"] == "error") == reserved
    create(ask, x="")
    assert ask.board.can_serve({"type": "claim", "name": "x"}, []) != reserved
    assert (ask.claim("b", name="x")["type"] == "error") == reserved
    assert ask.at(5000).claim("b", name="x")["type"] == "claim_ok"


def test_a_large_cancellation_goes_in_pages_and_frees_no_dependent(ask):
    create(ask, a="", b="a", c="a", d="bc", e="d")
    replies = [ask("cancel", name="a", dependents=True, limit=2) for _ in range(2)]
    assert [(reply["cancelled"], reply["left"]) for reply in replies] == [(["a", "b"], 3), (["c", "d"], 1)]
    assert ask.states()["e"] == "waiting"
    assert "left" not in ask("cancel", name="a", dependents=True, limit=2)
    assert set(ask.states().values()) == {"cancelled"}


@pytest.mark.parametrize("seed", range(sized(4, 200)))
def test_random_requests_keep_the_invariants_and_a_restored_copy_agrees(seed):
    draws, tokens, ask, other = Random(seed), {}, Desk(), Desk()
    for step in range(600):
        body = random_request(draws, tokens, first_version=step < 30)
        before = dict(ask.at(5 * step).board.graph.tasks)
        kind = body.pop("type")
        reply = ask(kind, **body)
        assert other.at(5 * step)(kind, **body) == reply
        if reply["type"] == "error":
            assert ask.board.graph.tasks == before
        elif "token" in reply:
            tokens[reply["name"]] = reply["token"]
        assert not ask.board.changes or not inconsistency(ask.board)
        if step % 97 == 20:
            other.board = copied(other.board)
    assert other.board.changes == ask.board.changes


def test_a_task_names_only_some_of_its_dependents(ask):
    """Each worker of a dependent reads this task for its result."""
    create(ask, a="", **{f"t{i}": "a" for i in range(500)})
    task = ask("task", name="a")["task"]
    assert (len(task["needed_by"]), task["dependents"]) == (100, 500)


def test_removing_many_dependencies_does_not_compare_each_with_each(ask):
    compared = []

    class Name(str):
        __slots__ = ()
        __hash__ = str.__hash__

        def __eq__(self, other):
            compared.append(other)
            return str.__eq__(self, other)

    names = [f"t{i}" for i in range(200)]
    create(ask, a=names, **dict.fromkeys(names, ""))
    assert edit(ask.board.graph, Edit("a", not_after=tuple(map(Name, names))))["state"] == "ready"
    assert len(compared) < 10 * len(names)
