"""Which answers a client believes if members may lie."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from checkers.history import Op
from checkers.liveness.service import RESPONSES, TIMEOUTS, ending_of
from harness.running.clients.caller import Caller, ReplyQuorum
from harness.runtime import Believe
from nodes.description import Ask
from tests.nemeses.fake import run
from workloads.port import CallError, CallTimeoutError

YES, NO = {"type": "read_ok", "value": 1}, {"type": "read_ok", "value": 2}
LOST, FULL, GONE = ({"type": "error", "code": code, "text": ""} for code in (0, 11, 20))
BUSY = [{"type": "error", "code": 11, "text": f"n{i} is draining"} for i in range(2)]


class Members:
    """Members that answer at once, as they are told to."""

    def __init__(self, answers: dict[str, dict[str, Any]]) -> None:
        self.answers = answers
        self.asked: list[dict[str, Any]] = []
        self.time = 0

    def now(self) -> int:
        return self.time

    async def sleep_until(self, time_ns: int) -> None:
        self.time = time_ns

    async def call(self, *_: Any) -> dict[str, Any]:
        raise AssertionError("one member alone is not to be believed")

    async def ask_all(
        self,
        client: str,
        nodes: Sequence[str],
        body: dict[str, Any],
        msg_id: int,
        timeout_ns: int,
        believe: Believe,
    ) -> dict[str, Any]:
        del client, msg_id
        self.asked.append(body)
        for node in nodes:
            believed = believe(node, self.answers[node])
            if believed is not None:
                return believed
        self.time += timeout_ns
        raise CallTimeoutError("nothing to believe")


def ask(answers: list[dict[str, Any]], needed: int = 2) -> tuple[Members, Any]:
    names = tuple(f"n{i}" for i in range(len(answers)))
    members = Members(dict(zip(names, answers, strict=True)))
    caller = Caller(
        members,
        names,
        4,
        10**9,
        sessions=True,
        answers=needed,
        sign=lambda client, msg_id, body: {**body, "signature": f"{client}:{msg_id}"},
    )
    return members, caller("n0", {"type": "read"})


def test_what_two_say_is_believed_and_one_liar_is_not() -> None:
    members, call = ask([NO, YES, YES, YES])
    assert run(call) == YES
    assert members.asked == [{"type": "read", "signature": "c4:1"}]


@pytest.mark.parametrize("answers", [[NO, YES], [*BUSY, YES, NO], [LOST, LOST, YES, NO]])
def test_nobody_is_believed_alone(answers: list[dict[str, Any]]) -> None:
    members, call = ask(answers)
    with pytest.raises(CallTimeoutError):
        run(call)
    assert len(members.asked) > 1


@pytest.mark.parametrize("refusal", [GONE, FULL])
def test_a_refusal_that_two_give_is_one(refusal: dict[str, Any]) -> None:
    members, call = ask([refusal, refusal, YES])
    with pytest.raises(CallError) as caught:
        run(call)
    assert caught.value.definite
    assert len(members.asked) == 1


def test_a_member_has_one_vote() -> None:
    answers = ReplyQuorum(2)
    assert answers.believe("n0", YES) is None
    assert answers.believe("n0", YES) is None
    assert answers.believe("n1", YES) == YES


def test_a_value_of_another_type_is_another_answer() -> None:
    answers = ReplyQuorum(2)
    assert answers.believe("n0", {"type": "read_ok", "value": 1}) is None
    assert answers.believe("n1", {"type": "read_ok", "value": True}) is None
    assert answers.believe("n2", {"type": "read_ok", "value": 1.0}) is None


@pytest.mark.parametrize("signed", [False, True])
def test_a_signature_is_data_unless_the_system_signs_its_replies(signed: bool) -> None:
    answers = ReplyQuorum(2, signed=signed)
    assert answers.believe("n0", {**YES, "signature": "a"}) is None
    assert answers.believe("n1", {**NO, "signature": "a"}) is None
    assert (answers.believe("n2", {**YES, "signature": "b"}) is not None) == signed


def test_a_late_answer_is_that_of_the_node_that_gave_it() -> None:
    class Late(Members):
        async def ask_all(self, *request: Any) -> dict[str, Any]:
            nodes, believe = request[1], request[-1]
            if nodes == ("n0",):
                self.time += request[-2]
                raise CallTimeoutError("not yet")
            return believe("n0", YES)

    caller = Caller(Late({}), ("n0", "n1"), 4, 10**9, sessions=True)
    assert run(caller("n0", {"type": "read"})) == YES
    assert caller.answered_by == "n0"


@pytest.mark.parametrize(("value", "kinds"), [(1, ["get", "put"]), (2, ["get"])])
def test_a_request_is_made_of_the_systems_own(value: int, kinds: list[str]) -> None:
    async def translate(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
        if (await read({"type": "get"}))["value"] != body["from"]:
            return {"type": "error", "code": 22, "text": "another value"}
        return await ask({"type": "put"})

    members = Members({"n0": LOST, "n1": YES})
    caller = Caller(members, ("n0", "n1"), 4, 10**9, sessions=True, translate=translate)
    if value == YES["value"]:
        assert run(caller("n0", {"type": "cas", "from": value})) == YES
    else:
        with pytest.raises(CallError, match="another value") as refused:
            run(caller("n0", {"type": "cas", "from": value}))
        assert refused.value.definite
    assert list(dict.fromkeys(body["type"] for body in members.asked)) == kinds
    assert caller.answered_by == "n1"


@pytest.mark.parametrize(("first", "lives"), [("n0", True), ("n1", False)])
def test_a_timeout_tells_whether_the_first_node_rejected_the_request(first: str, lives: bool) -> None:
    class OneBackup(Members):
        async def ask_all(self, *request: Any) -> dict[str, Any]:
            if request[1] == ("n0",):
                return request[-1]("n0", BUSY[0])
            self.time += request[-2]
            raise CallTimeoutError("down")

    with pytest.raises(CallTimeoutError) as caught:
        run(Caller(OneBackup({}), ("n0", "n1", "n2"), 4, 10**9, sessions=True)(first, {"type": "read"}))
    ending = ending_of(Op(0, 0, 0, "info", "read", error=str(caught.value)))
    assert (ending in RESPONSES) == lives
    assert ("n0 is draining" in str(caught.value)) == lives
    assert ending in TIMEOUTS


@pytest.mark.parametrize(("first", "error"), [("n0", CallError), ("n1", CallTimeoutError)])
def test_a_rejection_by_another_node_does_not_hide_a_timeout(first: str, error: type[Exception]) -> None:
    """Checkers discount the timeouts of impatient clients, but not rejections."""

    class OneSlow(Members):
        async def ask_all(self, *request: Any) -> dict[str, Any]:
            if request[1] in (("n1",), ()) and first == "n1":
                self.time += request[-2]
                raise CallTimeoutError("slow")
            return request[-1](request[1][0], BUSY[0])

    with pytest.raises(error, match="n0 is draining"):
        run(Caller(OneSlow({}), ("n0", "n1"), 4, 10**9, sessions=True)(first, {"type": "read"}))


@pytest.mark.parametrize("late", [YES, GONE, FULL])
def test_a_reply_that_arrives_between_two_attempts_is_not_lost(late: dict[str, Any]) -> None:
    class Slow(Members):
        async def ask_all(self, *request: Any) -> dict[str, Any]:
            if not request[1] and (believed := request[-1]("n0", late)) is not None:
                return believed
            self.time += request[-2]
            raise CallTimeoutError("slow")

    caller = Caller(Slow({}), ("n0", "n1"), 4, 10**9, sessions=True)
    call = caller("n0", {"type": "write"})
    if late is YES:
        assert run(call) == YES
    elif late is GONE:
        with pytest.raises(CallError) as caught:
            run(call)
        assert (caught.value.code, caught.value.definite) == (20, False)
    else:  # a rejection of one attempt does not end the others
        with pytest.raises(CallTimeoutError) as timeout:
            run(call)
        assert ending_of(Op(0, 0, 0, "info", "read", error=str(timeout.value))) in RESPONSES
    assert caller.answered_by == "n0"
