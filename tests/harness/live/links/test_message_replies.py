"""Lost replies among JSON messages."""

from __future__ import annotations

from harness.live.links.message_replies import MessageReplies
from harness.live.runtime import line
from harness.planning.random_streams import Streams
from nemeses.types.lose_reply import CLIENTS, ReplyLoss
from tests.nemeses.fake import run


def losing(pattern: str, *links: tuple[str, str]) -> tuple[MessageReplies, ReplyLoss]:
    replies = MessageReplies(pattern)
    loss = ReplyLoss(links, 1_000_000, Streams(1).stream("loss"))
    run(replies.lose(loss))
    return replies, loss


def test_a_reply_is_dropped_if_its_request_matches() -> None:
    replies, loss = losing("append", ("n1", "n0"))
    assert replies.passes("n0", "n1", line("n0", "n1", {"type": "vote", "msg_id": 1}))
    assert replies.passes("n0", "n1", line("n0", "n1", {"type": "append", "msg_id": 2}))
    assert replies.passes("n1", "n0", line("n1", "n0", {"type": "ok", "in_reply_to": 1}))
    assert not replies.passes("n1", "n0", line("n1", "n0", {"type": "ok", "in_reply_to": 2}))
    assert loss.lost == {"n1>n0": 1}


def test_other_messages_and_other_links_are_spared() -> None:
    replies, _ = losing(".", ("n1", "n0"))
    assert replies.passes("n1", "n0", line("n1", "n0", {"type": "gossip"}))
    assert replies.passes("n1", "n0", line("n1", "n0", ["in_reply_to"]))
    assert replies.passes("n0", "n1", line("n0", "n1", {"type": "ok", "in_reply_to": 1}))


def test_clients_get_their_replies_once_the_fault_is_healed() -> None:
    replies, loss = losing("write", ("n0", CLIENTS))
    replies.asked("c1", "n0", line("c1", "n0", {"type": "write", "msg_id": 7}))
    assert replies.drops(("n0", CLIENTS), "c1", {"type": "ok", "in_reply_to": 7})
    run(replies.deliver(loss))
    assert not replies.drops(("n0", CLIENTS), "c1", {"type": "write_ok", "in_reply_to": 8})
