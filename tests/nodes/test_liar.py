"""The liar's shell around an honest core: what leaves in place of what the core says."""

from __future__ import annotations

from itertools import product
from typing import Any

import pytest
from msgspec.structs import astuple

from harness.planning.random_streams import Streams
from nodes import kernel
from nodes.gossip.messages import Claim, Ping
from nodes.kernel import Effect, Event, Lie, Now, Persist, Receive, Reply, Request, Send, SetTimer, Timer
from nodes.liar import Liar, shelled, unlucky
from nodes.raft.messages import Append, Entry, Vote
from nodes.systems import SYSTEMS
from tests.nodes.toys import Gossip, Sealer, Signed, SignedEcho, seal

NOW = Now(0, 0)
LUCKY, UNLUCKY = (next(c for c in map("c{}".format, range(99)) if unlucky(c) == so) for so in (False, True))
VICTIMS = ("n1", "n2")


class Choices:
    """A random stream of zeros, by which every chance is taken."""

    def below(self, n: int) -> int:
        assert n > 0
        return 0


class Says:
    """A core that sends a message to all at each event, and answers each request with its own value."""

    def __init__(self, message: Any) -> None:
        self.message = message
        self.events: list[Event] = []

    def handle(self, event: Event, now: Now) -> list[Effect]:
        del now
        self.events.append(event)
        effects: list[Effect] = [Send(to, self.message) for to in ("n0", "n1", "n2", "n3")]
        if isinstance(event, Request):
            effects.append(Reply(event.client, event.msg_id, {"type": "read_ok", "value": event.msg_id}))
        return effects


def told(way: str, message: Any = None, **plan: Any) -> tuple[Liar, Says]:
    core = Says(message if message is not None else {"type": "gossip", "value": 3})
    liar = Liar(core, "n0", {}, Choices())
    liar.tell(Lie(way, VICTIMS, **plan))
    return liar, core


def sent(effects: list[Effect], to: str) -> list[Any]:
    return [e.message for e in effects if isinstance(e, Send) and e.to == to]


def answers(effects: list[Effect]) -> list[Any]:
    return [e.body["value"] for e in effects if isinstance(e, Reply)]


def test_victims_hear_other_values_and_the_others_the_true_ones() -> None:
    write, txn = (
        {"type": "write", "key": 1, "value": 7},
        {"type": "txn", "txn": [["append", 1, 7], ["r", 1, None]]},
    )
    entries = (Entry(2, "c1", 1, write), Entry(2, "c2", 1, txn), Entry(2, "", 0, None))
    liar, _ = told("equivocate", Append(2, 1, 1, entries, 1))
    effects = liar.handle(Timer("any"), NOW)
    assert sent(effects, "n3") == sent(effects, "n0") == [Append(2, 1, 1, entries, 1)]
    (lie,) = sent(effects, "n1")
    assert sent(effects, "n2") == [lie]
    assert (lie.term, lie.prev_index, lie.commit) == (2, 1, 1)
    assert [e.body for e in lie.entries] == [
        {"type": "write", "key": 1, "value": -8},
        {"type": "txn", "txn": [["append", 1, -8], ["r", 1, None]]},
        None,
    ]
    assert liar.lies == 2


def test_a_no_is_a_yes_to_victims() -> None:
    liar, _ = told("equivocate", Vote(3, granted=False))
    effects = liar.handle(Timer("any"), NOW)
    assert sent(effects, "n1") == [Vote(3, granted=True)]
    assert sent(effects, "n3") == [Vote(3, granted=False)]


def test_half_of_the_clients_are_victims() -> None:
    liar, _ = told("equivocate")
    assert answers(liar.handle(Request(LUCKY, 5, {"type": "read"}), NOW)) == [5]
    assert answers(liar.handle(Request(UNLUCKY, 5, {"type": "read"}), NOW)) == [-6]


def test_withheld_is_what_victims_do_not_hear() -> None:
    liar, _ = told("withhold")
    effects = liar.handle(Request(UNLUCKY, 1, {"type": "read"}), NOW)
    assert [len(sent(effects, to)) for to in ("n0", "n1", "n2", "n3")] == [1, 0, 0, 1]
    assert answers(effects) == []


def test_what_is_said_late_comes_when_its_timer_does() -> None:
    liar, _ = told("delay", span_ms=20)
    effects = liar.handle(Timer("any"), NOW)
    timers = [e for e in effects if isinstance(e, SetTimer)]
    assert len(timers) == 3, "what it says to itself is never late"
    assert {t.delay_ns_max for t in timers} == {20_000_000}
    assert liar.handle(Timer(timers[0].name), NOW) == [Send("n1", {"type": "gossip", "value": 3})]


def test_old_answers_to_new_requests() -> None:
    liar, core = told("replay")
    assert answers(liar.handle(Request("c1", 1, {"type": "read"}), NOW)) == [1]
    assert answers(liar.handle(Request("c2", 2, {"type": "read"}), NOW)) == [1]
    assert len(core.events) == 1


def test_old_messages_come_again() -> None:
    liar, core = told("replay")
    liar.handle(Timer("any"), NOW)
    core.message = {"type": "gossip", "value": 4}
    assert [m["value"] for m in sent(liar.handle(Timer("any"), NOW), "n1")] == [4, 3]


def test_one_value_is_wrong_and_the_message_still_one() -> None:
    liar, _ = told("corrupt", Append(2, 1, 1, (), 1))
    (lie,) = sent(liar.handle(Timer("any"), NOW), "n3")
    assert isinstance(lie, Append)
    assert lie != Append(2, 1, 1, (), 1)


def test_requests_of_censored_clients_are_not_heard() -> None:
    liar, core = told("censor")
    passed_on = Receive("n1", {"type": "forward", "client": "c1"})
    for event in (Request("c1", 1, {}), passed_on, Request("c2", 1, {}), Request("c1", 2, {})):
        liar.handle(event, NOW)
    assert core.events == [Request("c2", 1, {})]


def test_honest_again() -> None:
    liar, _ = told("equivocate")
    assert liar.tell(Lie()) == [kernel.Trace("honest", {})]
    assert sent(liar.handle(Timer("any"), NOW), "n1") == [{"type": "gossip", "value": 3}]


def test_an_unknown_way_is_refused_in_one_line() -> None:
    with pytest.raises(ValueError, match=r"unknown .*'fib'.*equivocate"):
        told("fib")


class Counter:
    """A core that counts its messages, and sends the count to n1 and n3 once it is stored."""

    def __init__(self) -> None:
        self.count = 0

    def handle(self, event: Event, now: Now) -> list[Effect]:
        del now
        if isinstance(event, kernel.Stored):
            return []
        self.count += 1
        return [Persist(self.count, ()), *(Send(to, self.count, after=self.count) for to in ("n1", "n3"))]


def test_a_twin_knows_what_its_own_victims_say() -> None:
    liar = Liar(Counter(), "n0", {}, Choices())
    liar.tell(Lie("twin", ("n1",)))
    assert liar.handle(Receive("n3", "a"), NOW) == [Persist(1, ()), Send("n3", 1, after=1)]
    assert liar.handle(Receive("n3", "b"), NOW) == [Persist(2, ()), Send("n3", 2, after=2)]
    assert liar.handle(Receive("n1", "c"), NOW) == [Send("n1", 1)]


def test_amnesia_says_again_what_it_has_said_before() -> None:
    liar = Liar(Counter(), "n0", {}, Choices())
    liar.tell(Lie("amnesia", ("n1",), span_ms=10))
    said = [sent(liar.handle(Receive("n1", "x"), Now(at * 4_000_000, 0)), "n1")[0] for at in range(8)]
    assert said == [1, 2, 3, 1, 2, 3, 4, 5]
    assert liar.core.count == 8  # type: ignore[attr-defined]


def test_a_liar_signs_its_lies_with_its_own_key_and_cannot_forge() -> None:
    keys = {name: name.encode() for name in ("n0", "n1", "n2", "n3")}
    names = tuple(keys)
    members = {n: Sealer(SignedEcho(n, names), keys[n], keys.__getitem__) for n in names}
    core, liar = shelled(members["n0"], "n0", {}, Choices())
    assert core is members["n0"]
    liar.tell(Lie("forge", VICTIMS))
    said = core.handle(Request("c1", 1, {"type": "echo", "echo": "hello"}), NOW)
    (forged,) = sent(said, "n3")
    assert isinstance(forged, Signed)
    assert forged.signer == "n1"
    assert forged.seal == seal(keys["n0"], "n1", "c1", 1, "hello")
    (refused,) = members["n3"].handle(Receive("n0", forged), NOW)
    assert refused == kernel.Trace("forged", {"claims": "n1", "from": "n0"})


def test_in_gossip_victims_hear_that_somebody_who_lives_is_dead() -> None:
    names = ("n0", "n1", "n2", "n3")
    core = SYSTEMS["gossip"].build("n0", names, None, {})
    _, liar = shelled(core, "n0", SYSTEMS["gossip"].lies, Choices())
    liar.handle(kernel.Start(choices=Choices()), NOW)
    liar.tell(Lie("equivocate", VICTIMS))
    said = liar.bend([Send(to, Ping(1, 0)) for to in ("n1", "n3")])
    assert sent(said, "n1") == [Ping(1, 0, (Claim("n3", "dead", 0, "n0"),))]
    assert sent(said, "n3") == [Ping(1, 0)]


def test_a_core_that_draws_lies_as_well() -> None:
    liar = Liar(Gossip("n0", ("n0", "n1", "n2"), rounds=1), "n0", {}, Choices())
    liar.handle(kernel.Start(choices=Choices()), NOW)
    liar.tell(Lie("twin", ("n1",)))
    effects = liar.handle(Request(LUCKY, 1, {"text": "rumour"}), NOW)
    assert [type(e) for e in effects] == [kernel.Trace, SetTimer, Reply]


@pytest.mark.parametrize(
    ("own", "heard"),
    [
        (Append(2, 1, 1, (), 1), Append(5, 4, 3, (), 1)),
        ({"type": "gossip", "a": 1, "b": 2}, {"type": "gossip", "a": 3, "b": 4}),
    ],
)
def test_an_improviser_recombines_what_it_has_sent_and_heard(own: Any, heard: Any) -> None:
    def improvised() -> list[Effect]:
        liar = Liar(Says(own), "n0", {}, Streams(1).stream("lies"))
        liar.tell(Lie("improvise"))
        return liar.handle_all([Receive("n1", heard)] * 100, NOW)

    def fields(message: Any) -> tuple[Any, ...]:
        return tuple(message.values()) if isinstance(message, dict) else astuple(message)

    effects = improvised()
    assert effects == improvised()
    assert len(effects) == 4 * 100, "the traffic does not grow"
    assert sent(effects, "n0") == [own] * 100
    for peer in ("n1", "n2", "n3"):
        assert set(map(fields, sent(effects, peer))) > {fields(own), fields(heard)}
    made_up = {fields(effect.message) for effect in effects if isinstance(effect, Send)}
    assert made_up == set(product(*zip(fields(own), fields(heard), strict=True)))
