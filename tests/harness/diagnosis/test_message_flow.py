"""Which messages the table of a run folds away as periodic."""

from __future__ import annotations

from harness.diagnosis.message_flow import periodic
from harness.storage.messages_file import DELIVERED, MESSAGE, TIMER, Activity


def message(sent: int, handled: int, src: str, dst: str, type_: str) -> Activity:
    return Activity(
        time_ns=handled,
        step=handled,
        kind=MESSAGE,
        src=src,
        dst=dst,
        type=type_,
        fate=DELIVERED,
        sent_step=sent,
    )


def exchange(sent: int, handled: int) -> list[Activity]:
    return [message(sent, handled, "n0", "n1", "get"), message(handled, handled + 1, "n1", "n0", "got")]


def test_a_duplicated_message_and_its_response_are_shown() -> None:
    assert periodic([*exchange(1, 2), *exchange(1, 5)]) == [False] * 4


def test_a_message_that_is_sent_again_is_folded() -> None:
    assert periodic([*exchange(1, 2), *exchange(4, 5)]) == [False, False, True, True]


def test_a_duplicated_heartbeat_is_folded() -> None:
    tick = Activity(time_ns=1, step=1, kind=TIMER, src="n0", type="tick")
    assert periodic([tick, *exchange(1, 2), *exchange(1, 5)])[-2:] == [True, True]
