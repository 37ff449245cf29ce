"""A union of messages may be written with ``type`` statements and generic classes."""

from __future__ import annotations

from typing import Literal

import pytest

from harness.hunting.recipes.simulated.short_runs import message_types
from harness.planning.random_streams import Stream
from nodes.declarations import durable
from nodes.kernel import Message
from nodes.tampering import tampered

type Answer = Literal["yes", "no"]


class Ask[T](Message, frozen=True, tag="ask"):
    value: T


class Tell(Message, frozen=True, tag="tell"):
    answer: Answer


type Asks[T] = Ask[T]
type Both = Ask | Tell
UNIONS = [Both, Ask[int] | Tell, Asks[int] | Tell]


@pytest.mark.parametrize("union", UNIONS)
def test_a_declaration_knows_the_messages(union):
    assert durable("vote", len, told_by=union).told_by == ("Ask", "Tell")


@pytest.mark.parametrize("union", UNIONS)
def test_a_hunt_knows_the_tags(union):
    assert message_types(union) == ("ask", "tell")


def test_a_lie_uses_the_other_values_of_a_literal():
    assert Tell("no") in (tampered(Tell("yes"), [], Stream(seed)) for seed in range(50))
