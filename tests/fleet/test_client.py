"""The client against members that fail, one by one: what is sent again, and what its caller learns."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time

import pytest

from fleet.agent import Agent
from fleet.client import AsyncFleet, Fleet, Refused, Unknown
from tests.fleet.mock import member

NO_LEADER = {"type": "error", "code": 11, "text": "no leader"}
LEADS_NO_MORE = {"type": "error", "code": 0, "text": "n0 is no longer the leader; the outcome is unknown"}
STORED = {"type": "put_ok", "revision": 5}


def at(*ports):
    return ",".join(f"127.0.0.1:{port}" for port in ports)


def test_a_request_without_an_outcome_is_sent_again_to_the_next_member_with_its_number():
    # a reply of the mock is that of the session, so each member answers its own
    with (
        member(lambda _: LEADS_NO_MORE) as (first, asked),
        member(lambda _: None) as (second, hung_up),
        member(lambda _: STORED) as (third, answered),
        Fleet(at(first, second, third)) as fleet,
    ):
        assert fleet.put("plan", {"a": 1}) == 5
    assert asked == hung_up == answered == [{"type": "put", "key": "plan", "value": {"a": 1}, "msg_id": 1}]


def test_a_refusal_is_told_with_its_body():
    held = {"type": "error", "code": 22, "text": "held by b", "holder": "b", "token": 7}
    with member(lambda _: held) as (port, _), pytest.raises(Refused, match="held by b") as refused:
        Fleet(at(port)).claim("db", holder="a")
    assert (refused.value.code, refused.value.body["holder"]) == (22, "b")


@pytest.mark.parametrize(
    ("answer", "outcome"), [(NO_LEADER, Refused), (LEADS_NO_MORE, Unknown), (None, Unknown)]
)
def test_when_nobody_serves_the_caller_learns_whether_it_may_have_happened(answer, outcome):
    with member(lambda _: answer) as (port, _), pytest.raises(outcome):
        Fleet(at(port), patience_s=0.2).put("k", 1)


def test_no_running_fleet_is_one_clear_line():
    with pytest.raises(Refused, match=r"127.0.0.1:1 .*refused"):
        Fleet(at(1), patience_s=0.1).get("k")


def test_a_folder_without_a_fleet_is_one_clear_line(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SPLITBRAIN_FLEET", raising=False)
    with pytest.raises(Refused, match="fleet up"):
        Fleet()


def test_a_port_of_something_else_is_one_clear_line():
    with (
        member(lambda _: "<html>") as (port, _),
        pytest.raises(Unknown, match="not a fleet node"),
    ):
        Fleet(at(port), patience_s=0).get("k")


def test_a_client_outlives_the_event_loop_that_it_was_used_in():
    with member(lambda _: STORED) as (port, _):
        fleet = AsyncFleet(at(port))
        assert [asyncio.run(fleet.put("k", 1)) for _ in range(2)] == [5, 5]


@pytest.mark.parametrize("value", [{1, 2}, float("nan"), "x" * (9 << 20)])
def test_what_no_member_can_read_is_not_sent(value):
    with member(lambda _: STORED) as (port, asked), Fleet(at(port)) as fleet:
        with pytest.raises(Refused):
            fleet.put("k", value)
        assert not asked
        assert fleet.put("k", 1) == 5


def test_many_wait_at_a_time_and_a_cancelled_one_leaves_no_answer_to_the_next():
    def answer(body):
        if body["type"] == "turn":
            time.sleep(body["wait_ms"] / 1000)
            return {"type": "turn_ok"}
        if body["type"] == "claim":
            return {"type": "error", "code": 20, "text": "no task is ready", "left": 1}
        return {"type": "get_ok", "value": body["key"], "revision": 1}

    async def main(port):
        fleet = AsyncFleet(at(port))
        waiting = [asyncio.create_task(fleet.claim(holder=f"a{n}", wait_s=0.5)) for n in range(20)]
        await asyncio.sleep(0.1)
        waiting[0].cancel()
        notes = await asyncio.gather(*(fleet.get(str(n)) for n in range(20)))
        assert [note.value for note in notes] == [str(n) for n in range(20)]
        assert await asyncio.gather(*waiting[1:]) == [None] * 19
        fleet.close()

    with member(answer) as (port, _):
        asyncio.run(main(port))


def test_memory_list_asks_for_one_page(monkeypatch):
    page = {"type": "list_ok", "keys": [["a", 1]], "total": 100_000}
    with member(lambda _: page) as (port, asked):
        monkeypatch.setenv("SPLITBRAIN_FLEET", at(port))
        agent = Agent()
        assert agent.list_keys(limit=1) == {"entries": [{"key": "a"}], "total": 100_000}
        agent.close()
    assert [body["limit"] for body in asked] == [1]


def test_the_client_needs_the_standard_library_alone_and_no_event_loop():
    code = "import sys, fleet.client; print(*sorted(m for m in sys.modules if '.' not in m))"
    done = subprocess.run([sys.executable, "-S", "-c", code], capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    assert loaded <= sys.stdlib_module_names | {"fleet", "splitbrain_loader", "__main__"}
    assert "asyncio" not in loaded
