"""The state machine alone."""

from __future__ import annotations

import msgspec
import pytest

from fleet.board import FORMAT
from fleet.changes import CHANGES_MAX
from tests.fleet.desk import Desk, copied


@pytest.fixture
def ask():
    return Desk()


# --- notes ----------------------------------------------------------------------------------------------------


def test_a_note_is_compared_by_its_revision(ask):
    first = ask("put", key="k", value={"a": [1]})["revision"]
    assert ask("get", key="k") == {"type": "get_ok", "value": {"a": [1]}, "revision": first}
    refused = ask("put", key="k", value=2, if_revision=0)
    assert (refused["code"], refused["revision"]) == (22, first)
    second = ask("put", key="k", value=2, if_revision=first)["revision"]
    assert second > first
    ask("put", key="k", value=None)
    assert ask("get", key="k") == {"type": "get_ok", "value": None, "revision": 0}
    assert ask("put", key="k", value=3, if_revision=0)["revision"] > second


def test_keys_come_in_pages(ask):
    for key in ("b/2", "a", "b/1", "b/3"):
        ask("put", key=key, value=0)
    assert ask("list", prefix="b/", limit=2) == {
        "type": "list_ok",
        "keys": [["b/1", 3], ["b/2", 1]],
        "total": 3,
    }
    assert ask("list", prefix="b/", after="b/2")["keys"] == [["b/3", 4]]


# --- claims ---------------------------------------------------------------------------------------------------


def test_tokens_only_grow_and_only_the_last_one_holds(ask):
    old = ask.at(0).claim(name="deploy")
    refused = ask.claim("b", name="deploy")
    assert (refused["code"], refused["holder"], refused["token"]) == (22, "a", old["token"])
    new = ask.at(1000).claim("b", name="deploy")
    assert new["token"] > old["token"]
    for kind in ("renew", "release"):
        more = {"lease_ms": 9} if kind == "renew" else {}
        refused = ask(kind, name="deploy", token=old["token"], **more)
        assert (refused["code"], refused["holder"]) == (22, "b")
    assert ask("release", name="deploy", token=new["token"]) == {"type": "release_ok"}
    assert ask.claim("a", name="deploy")["token"] > new["token"]


def test_a_renewed_lease_ends_later_and_never_earlier(ask):
    token = ask.at(0).claim(name="x")["token"]
    assert ask.at(900)("renew", name="x", token=token, lease_ms=1000)["until"] == 1900
    assert ask("renew", name="x", token=token, lease_ms=1)["until"] == 1900
    assert ask.board.due == 1900
    assert ask.at(1899).claim("b", name="x")["code"] == 22
    assert ask.at(1900).board.due is None
    assert ask("renew", name="x", token=token, lease_ms=1000)["code"] == 22


# --- tasks ----------------------------------------------------------------------------------------------------


def test_a_task_is_ready_when_all_before_it_are_done(ask):
    ask("add", name="api")
    ask("add", name="db")
    ask("add", name="tests", what="write them", after=["api", "db"])
    assert ask.states() == {"api": "ready", "db": "ready", "tests": "waiting"}
    assert ask.claim(name="tests")["code"] == 22
    first, second = ask.claim(), ask.claim()
    assert (first["name"], second["name"]) == ("api", "db")
    none = ask.claim()
    assert (none["code"], none["left"], none["claimed"]) == (20, 3, 2)
    ask("done", name="db", token=second["token"], result="fine")
    assert ask.states()["tests"] == "waiting"
    ask("done", name="api", token=first["token"])
    third = ask.claim()
    assert (third["name"], third["what"], third["tries"]) == ("tests", "write them", 1)
    assert ask("tasks", state="done", after="api")["tasks"][0]["result"] == "fine"


def test_a_dead_agents_task_is_given_to_another_and_its_result_is_refused(ask):
    ask("add", name="a")
    ask("add", name="b")
    dead = ask.at(0).claim("dead")
    again = ask.at(1000).claim("b")
    assert (again["name"], again["tries"]) == ("a", 1), "the oldest task comes first, and nobody failed"
    late = ask("done", name="a", token=dead["token"], result="late")
    assert (late["code"], late["holder"]) == (22, "b")
    assert ask("done", name="a", token=again["token"], result="good")["type"] == "done_ok"
    assert ask("done", name="a", token=again["token"])["code"] == 22, "it is finished once"
    assert ask("tasks", state="done")["tasks"][0]["result"] == "good"
    kinds = [(change["kind"], change.get("state")) for change in ask("since", revision=0)["changes"]]
    assert kinds[2:] == [
        ("task", "claimed"), ("task", "ready"), ("task", "claimed"), ("late", "claimed"), ("task", "done"),
        ("late", "done"),
    ]  # fmt: skip


def test_a_task_that_failed_is_tried_again_or_holds_up_what_follows(ask):
    ask("add", name="a")
    ask("add", name="b", after=["a"])
    ask("fail", name="a", token=ask.claim()["token"])
    assert ask.states() == {"a": "ready", "b": "waiting"}
    ask("fail", name="a", token=ask.claim()["token"], again=False, result="no")
    assert ask.states() == {"a": "failed", "b": "waiting"}
    assert ask.claim()["left"] == 1


def test_a_failed_task_that_is_added_again_is_ready_as_if_it_were_new(ask):
    ask("add", name="first")
    ask("done", name="first", token=ask.claim()["token"])
    ask("add", name="a", what="x", after=["first"])
    ask("add", name="b", after=["a"])
    for words, expected in (({}, "x"), ({"what": "y", "after": ["first"]}, "y"), ({"what": "z"}, "z")):
        ask("fail", name="a", token=ask.claim()["token"], again=False)
        assert ask("add", name="a", after=["b"])["code"] == 21, "it would wait for itself"
        assert ask("add", name="a", **words)["type"] == "add_ok"
        assert ask.states() == {"first": "done", "a": "ready", "b": "waiting"}
        again = ask.claim()
        assert (again["name"], again["what"], again["tries"]) == ("a", expected, 1)
        ask("release", name="a", token=again["token"])
    ask("done", name="a", token=ask.claim()["token"])
    assert ask.states()["b"] == "ready"


def test_only_failures_count_as_tries(ask):
    ask("add", name="a")
    ask("release", name="a", token=ask.at(0).claim()["token"])
    assert ask.claim(lease_ms=10)["tries"] == 1
    claim = ask.at(10).claim()
    assert claim["tries"] == 1
    ask("fail", name="a", token=claim["token"])
    assert ask.claim()["tries"] == 2


def test_what_is_added_twice_must_be_the_same(ask):
    first = ask("add", name="a", what="x")
    assert ask("add", name="a", what="x") == first
    assert ask("add", name="a", what="y")["code"] == 21
    assert ask("add", name="b", after=["c"])["code"] == 20
    ask.claim(name="lock")
    assert ask("add", name="lock")["code"] == 21


# --- all together ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ({"type": "steal"}, "unknown request type 'steal'"),
        ({"type": "put", "key": "k"}, "`value`"),
        ({"type": "put", "key": "", "value": 1}, "length >= 1"),
        ({"type": "put", "key": "k" * 201, "value": 1}, "length <= 200"),
        ({"type": "put", "key": "k", "value": 1 << 70}, "64 bits"),
        ({"type": "claim", "holder": "a", "lease_ms": 0}, "int` >= 1"),
        ({"type": "done", "name": "a", "token": "1"}, "Expected `int`"),
        ({"type": "add", "name": "a", "afters": []}, "unknown field `afters`"),
    ],
)
def test_a_malformed_request_is_refused_with_the_reason(ask, body, why):
    assert why in ask.board.refuse(body)["text"]


def test_a_snapshot_has_all_of_it(ask):
    for name, after in (("a", []), ("b", ["a"]), ("c", [])):
        ask("add", name=name, after=after)
    ask("put", key="k", value=1)
    token = ask.at(5).claim(lease_ms=50)["token"]
    other = Desk()
    other.board = copied(ask.board)
    for desk in (ask, other):
        desk.at(10)("done", name="a", token=token)
        desk.claim(lease_ms=7)
        desk.at(17)
    assert other.board.digest == ask.board.digest
    assert other("tasks") == ask("tasks")
    assert other("since", revision=0) == ask("since", revision=0)


def test_a_snapshot_of_another_format_is_refused(ask):
    with pytest.raises(ValueError, match=f"format {FORMAT + 1}"):
        ask.board.figures = (FORMAT + 1, 0, 0)


def test_changes_are_forgotten_after_a_while(ask):
    for number in range(CHANGES_MAX + 5):
        ask("put", key="k", value=number)
    refused = ask("since", revision=4)
    assert (refused["code"], refused["oldest"]) == (22, 6)
    page = ask("since", revision=5, limit=2)
    assert (page["revision"], [change["revision"] for change in page["changes"]]) == (7, [6, 7])
    msgspec.json.encode(page)
    assert ask("since", revision=CHANGES_MAX + 5) == {
        "type": "since_ok",
        "revision": CHANGES_MAX + 5,
        "changes": [],
    }


# --- who watches ----------------------------------------------------------------------------------------------


def test_a_late_result_is_counted_with_its_author(ask):
    ask("add", name="t")
    token = ask.claim("slow", lease_ms=10)["token"]
    ask.at(10).claim("quick")
    ask("done", name="t", token=token)
    change = ask("since", revision=0)["changes"][-1]
    assert (change["kind"], change["name"], change["holder"]) == ("late", "t", "slow")
    counts = copied(ask.board).counts
    assert (counts["late_results"], counts["tasks_claimed"], counts["holders"]) == (1, 1, 1)


def test_a_claim_says_since_when(ask):
    ask("add", name="t")
    ask.at(70).claim()
    listed = ask.at(90)("tasks")
    assert (listed["tasks"][0]["since"], listed["now"]) == (70, 90)
