"""Which replies the fault ``lose-reply`` chooses."""

from __future__ import annotations

import re
from collections import Counter

import pytest

from harness.planning.random_streams import Streams
from nemeses.types.lose_reply import Exchange, ReplyLoss

LINK = ("db", "worker")
POLL, COMMIT = b"SELECT pending", b"Q\0\0\0\x41COMMIT"


def dropped(
    requests: list[bytes], seed: int = 1, pattern: bytes = b"", link: tuple[str, str] = LINK
) -> tuple[list[int], ReplyLoss]:
    """Send requests, reconnecting after each lost reply. Return the positions of those that lost theirs."""
    loss = ReplyLoss([LINK], 600_000, Streams(seed).stream("test"))
    loss.pattern = re.compile(pattern) if pattern else None
    exchange, positions = Exchange(link), []
    for position, request in enumerate(requests):
        exchange.asked(request)
        exchange.is_answered = True
        if loss.drops(exchange, b"done"):
            positions.append(position)
            exchange = Exchange(link)
    return positions, loss


def test_a_rare_kind_of_reply_is_preferred() -> None:
    requests = ([POLL] * 99 + [COMMIT]) * 10
    kinds = Counter(requests[at] for seed in range(10) for at in dropped(requests, seed)[0])
    assert kinds[COMMIT] / requests.count(COMMIT) > 5 * kinds[POLL] / requests.count(POLL)


def test_the_seed_decides_which_reply_of_a_connection_is_the_first_to_be_lost() -> None:
    firsts = [dropped([POLL] * 100, seed)[0][0] for seed in range(30)]
    assert firsts == [dropped([POLL] * 100, seed)[0][0] for seed in range(30)]
    assert len(set(firsts)) > 4


def test_replies_are_lost_many_times_and_most_arrive() -> None:
    assert 5 < len(dropped([POLL] * 200)[0]) < 50


def test_a_pattern_spares_all_other_replies() -> None:
    positions, loss = dropped([POLL, COMMIT] * 50, pattern=b"COMMIT")
    assert {position % 2 for position in positions} == {1}
    assert loss.commands == {"COMMIT": len(positions)}
    assert dropped([POLL] * 50, pattern=b"^done")[0]


def test_the_opposite_direction_is_spared() -> None:
    assert dropped([POLL] * 100, link=("worker", "db"))[0] == []


def test_the_record_has_commands_but_not_their_arguments() -> None:
    _, loss = dropped([b"*2\r\n$4\r\nAUTH\r\n$8\r\npassword\r\n"] * 50)
    assert set(loss.commands) == {"AUTH"}


@pytest.mark.parametrize(
    ("request_", "command"),
    [
        (b"*3\r\n$7\r\nevalsha\r\n$6\r\nsecret\r\n", "EVALSHA"),
        (b"P\0\0\0\x41s1\0insert into users values ($1)\0", "INSERT INTO"),
        (b"Q\0\0\0\x0bcommit\0", "COMMIT"),
    ],
)
def test_a_command_in_lower_case_is_named(request_: bytes, command: str) -> None:
    assert set(dropped([request_] * 50)[1].commands) == {command}


def test_letters_in_ciphertext_are_no_command() -> None:
    positions, loss = dropped([b"\x17\x03\x03\x00\x20\x9f KBV \xe1\x07"] * 50)
    assert positions
    assert not loss.commands
