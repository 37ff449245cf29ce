"""Byzantine faults: wraps an honest protocol state machine (the *core*) and tampers with its messages.

A ``Liar`` sees messages before they are signed, so it can sign lies with its own key but not with another node's.
The harness selects a behaviour (a ``Way``) with ``kernel.Lie``. Protocol-specific behaviours are in
``System.lies``, and plug-ins register more in the entry-point group ``splitbrain.lies``. For third-party programs
the harness applies a ``Liar`` to their traffic (harness/live/members/router.py).

| way | what the member does |
|---|---|
| ``equivocate`` | sends its victims altered values |
| ``withhold`` | sends its victims nothing |
| ``delay`` | sends its messages late |
| ``replay`` | repeats old messages, and answers new requests with old answers |
| ``corrupt`` | alters a random value in a message |
| ``forge`` | sends messages in the name of a victim |
| ``amnesia`` | periodically rolls back to an earlier state |
| ``censor`` | ignores half of the clients, even when peers forward their requests |
| ``twin`` | runs two instances: one talks to its victims, the other to all others |
| ``improvise`` | recombines the fields of messages that it has sent and heard, and sends them to random peers |
| ``tamper`` | forges, swaps or replays one field of a message that it has sent or heard (nodes/tampering.py) |

The victims are the members that the harness selects, plus a fixed half of the clients.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol, TypeAlias, TypeGuard, TypeVar, runtime_checkable
from zlib import crc32

import msgspec
from msgspec.structs import replace

from nodes.alterations import alteration
from nodes.kernel import (
    Choices,
    Core,
    Effect,
    Event,
    Lie,
    Now,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Timer,
    Trace,
)
from nodes.rewriting import damaged, otherwise, recombined, renamed, type_of
from nodes.tampering import tampered
from nodes.twin import MARK, Twin

GROUP = "splitbrain.lies"
PPM = 1_000_000
MS = 1_000_000
REMEMBERED = 64
"""a liar that repeats old messages chooses among this many of its latest ones"""
REMEMBERED_OF_TYPE = 8
"""one that tampers with messages keeps this many of each type"""
REPORTED_MAX = 10_000
"""how many altered messages a liar reports during one fault"""
LATE = "late "
"""a delayed message has a timer whose name is this prefix and a number"""

Word: TypeAlias = Send | Reply
T = TypeVar("T")


def _say(_: Liar, word: Word) -> list[Effect]:
    return [word]


def _hear(liar: Liar, event: Event, now: Now) -> list[Effect]:
    return liar.core.handle(event, now)


class Way(msgspec.Struct, frozen=True):
    """A Byzantine behaviour. ``hear`` intercepts incoming events; ``say`` rewrites outgoing messages and replies."""

    say: Callable[[Liar, Word], list[Effect]] = _say
    hear: Callable[[Liar, Event, Now], list[Effect]] = _hear


class Liar:
    """Makes a core Byzantine on demand. ``lies`` counts altered, withheld, fabricated and ignored messages."""

    def __init__(self, core: Core, name: str, ways: Mapping[str, Way], choices: Choices) -> None:
        self.core = core
        self.name = name
        self.choices = choices
        self.plan = Lie()
        self.lies = 0
        self.twin: Twin | None = None
        self.earlier: tuple[int, Twin] | None = None
        """(time by the node's monotonic clock, copy of the core made at that time), for a liar that forgets"""
        self.said: deque[Any] = deque(maxlen=REMEMBERED)
        self.answered: dict[str, dict[str, Any]] = {}
        """type of a request -> the body of the member's last answer to such a request"""
        self.memory: dict[Any, Any] = {}
        """a store for the present way to lie: each way keeps in it what it needs"""
        self.report: Callable[[dict[str, Any]], list[Effect]] | None = None
        """is told of each altered message (nodes/alterations.py), and returns the effects that record it"""
        self._reported = 0
        self._ways = {**WAYS, **ways}
        self._way = HONEST
        self._late: dict[str, Word] = {}
        self._words = 0

    def tell(self, plan: Lie) -> list[Effect]:
        """Switch to the Byzantine behaviour in ``plan``. Raises ValueError if it is unknown."""
        if plan.way and plan.way not in self._ways:
            self._ways[plan.way] = _load_plugin(plan.way, self._ways)
        self.plan = plan
        self._way = self._ways[plan.way] if plan.way else HONEST
        self.twin = self.earlier = None
        self.memory.clear()
        self._reported = 0
        return [Trace("lying", {"way": plan.way}) if plan.way else Trace("honest", {})]

    def handle(self, event: Event, now: Now) -> list[Effect]:
        if isinstance(event, Timer):
            if event.name in self._late:
                return [self._late.pop(event.name)]
            if event.name.startswith(MARK) and self.twin is None:
                return []  # stale timer of a discarded twin instance
        return self.bend(self._way.hear(self, event, now))

    def handle_all(self, events: Iterable[Event], now: Now) -> list[Effect]:
        return [effect for event in events for effect in self.handle(event, now)]

    def bend(self, effects: Iterable[Effect]) -> list[Effect]:
        """Apply the Byzantine behaviour to outgoing messages and replies. Messages to self are left unchanged."""
        bent: list[Effect] = []
        for effect in effects:
            if self.is_word(effect):
                instead = self._way.say(self, effect)
                self.lies += instead != [effect]
                if self.report and self._reported < REPORTED_MAX and (data := alteration(effect, instead)):
                    self._reported += 1
                    bent += self.report(data)
                bent += instead
            else:
                bent.append(effect)
        return bent

    def is_word(self, effect: Effect) -> TypeGuard[Word]:
        """Return whether the effect is a reply to a client, or a message to another member."""
        return isinstance(effect, Reply) or (isinstance(effect, Send) and effect.to != self.name)

    def chance(self) -> bool:
        """Decide at random whether to lie this time, with probability ``plan.share_ppm``."""
        return self.choices.below(PPM) < self.plan.share_ppm

    def pick(self, items: Sequence[T]) -> T:
        """Choose one of ``items`` at random."""
        return items[self.choices.below(len(items))]

    def deceives(self, word: Word) -> bool:
        """Return whether the recipient is one of the nodes or clients that this liar targets."""
        return word.to in self.plan.victims if isinstance(word, Send) else unlucky(word.client)

    def late(self, word: Word) -> list[Effect]:
        """Send the message or reply later, at most ``span_ms`` from now."""
        self._words += 1
        name = f"{LATE}{self._words}"
        self._late[name] = word
        return [SetTimer(name, 0, self.plan.span_ms * MS)]


def _load_plugin(name: str, known: Iterable[str]) -> Way:
    """Load a Byzantine behaviour from a plug-in's entry point. Raises ValueError."""
    from importlib.metadata import entry_points  # noqa: PLC0415 (slow to import)

    for point in entry_points(group=GROUP, name=name):
        try:
            way = point.load()
        except Exception as e:
            raise ValueError(f"Byzantine behaviour {name!r}: {point.value} cannot be loaded: {e}") from e
        if not isinstance(way, Way):
            why = f"Byzantine behaviour {name!r}: {point.value} is not an instance of nodes.liar.Way"
            raise ValueError(why)  # noqa: TRY004  bad input
        return way
    raise ValueError(f"unknown Byzantine behaviour {name!r}; expected one of {', '.join(known)}")


@runtime_checkable
class Signer(Core, Protocol):
    """A core that wraps the honest core: it signs outgoing messages, and checks the signatures of incoming ones."""

    core: Core


def shelled(core: Core, name: str, ways: Mapping[str, Way], choices: Choices) -> tuple[Core, Liar]:
    """Wrap a state machine in a ``Liar``. Return the state machine to run from now on, and the ``Liar``.

    If ``core`` is a signing wrapper, the ``Liar`` goes inside it, so that tampered messages get valid signatures.
    """
    if isinstance(core, Signer):
        core.core = liar = Liar(core.core, name, ways, choices)
        return core, liar
    liar = Liar(core, name, ways, choices)
    return liar, liar


def unlucky(client: str) -> bool:
    """Return whether Byzantine nodes target this client. They all target the same half of the clients."""
    return bool(crc32(client.encode()) & 1)


def changed(word: Word, change: Callable[[Any], Any]) -> Word:
    """Return a copy of the message or reply with ``change`` applied to its payload."""
    if isinstance(word, Send):
        return replace(word, message=change(word.message))
    return replace(word, body=change(word.body))


# --- protocol-independent behaviours ----------------------------------------------------------------------


def _equivocate(liar: Liar, word: Word) -> list[Effect]:
    return [changed(word, otherwise) if liar.deceives(word) else word]


def _withhold(liar: Liar, word: Word) -> list[Effect]:
    return [] if liar.deceives(word) and liar.chance() else [word]


def _delay(liar: Liar, word: Word) -> list[Effect]:
    return liar.late(word)


def _repeat(liar: Liar, word: Word) -> list[Effect]:
    if isinstance(word, Reply):
        liar.answered[str(word.body.get("type")).removesuffix("_ok")] = word.body
        return [word]
    liar.said.append(word.message)
    if not liar.chance():
        return [word]
    return [word, Send(word.to, liar.pick(liar.said))]


def _answer_again(liar: Liar, event: Event, now: Now) -> list[Effect]:
    if isinstance(event, Request):
        answer = liar.answered.get(str(event.body.get("type")))
        if answer is not None and liar.chance():
            liar.lies += 1
            return [Reply(event.client, event.msg_id, answer)]
    return liar.core.handle(event, now)


def _corrupt(liar: Liar, word: Word) -> list[Effect]:
    return [changed(word, lambda content: damaged(content, liar.choices)) if liar.chance() else word]


def _forge(liar: Liar, word: Word) -> list[Effect]:
    others = [victim for victim in liar.plan.victims if not isinstance(word, Send) or victim != word.to]
    if not others or not liar.chance():
        return [word]
    other = liar.pick(others)
    return [changed(word, lambda content: renamed(content, liar.name, other))]


def _note(liar: Liar, peer: str, message: Any) -> deque[Any]:
    """Remember a message to or from ``peer``. Return the latest messages."""
    liar.memory.setdefault("peers", {})[peer] = None
    known: deque[Any] = liar.memory.setdefault("messages", deque(maxlen=REMEMBERED))
    known.append(message)
    return known


def _listen(liar: Liar, event: Event, now: Now) -> list[Effect]:
    if isinstance(event, Receive) and event.src != liar.name:
        _note(liar, event.src, event.message)
    return liar.core.handle(event, now)


def _improvise(liar: Liar, word: Word) -> list[Effect]:
    """Replace a message by a made-up one for any peer. Adding it instead could multiply the traffic without bound."""
    if isinstance(word, Reply):
        return [word]
    known = _note(liar, word.to, word.message)
    if not liar.chance():
        return [word]
    made_up = recombined(liar.pick(known), known, liar.choices)
    return [Send(liar.pick([*liar.memory["peers"]]), made_up, word.after)]


def tampering(consistent: Callable[[Liar, Any, Any], Any] = lambda _liar, _true, false: false) -> Way:
    """Return the behaviour ``tamper``, which replaces messages, as ``improvise`` does.

    ``consistent(liar, true, false)`` recomputes what depends on the false field of a message, such as a digest.
    """

    def note(liar: Liar, message: Any) -> None:
        liar.memory.setdefault(type_of(message), deque(maxlen=REMEMBERED_OF_TYPE)).append(message)

    def hear(liar: Liar, event: Event, now: Now) -> list[Effect]:
        if isinstance(event, Receive):
            note(liar, event.message)
        return liar.core.handle(event, now)

    def say(liar: Liar, word: Word) -> list[Effect]:
        if isinstance(word, Reply):
            return [word]
        note(liar, word.message)
        if not liar.chance():
            return [word]
        # Half of the lies start from the latest message of any type, so that rare types get their share.
        alike = liar.memory[liar.pick([*liar.memory]) if liar.choices.below(2) else type_of(word.message)]
        false = tampered(alike[-1], [liar.pick(alike)], liar.choices)
        return [replace(word, message=consistent(liar, alike[-1], false))]

    return Way(say, hear)


def censors(liar: Liar, client: str) -> bool:
    """Return whether the Byzantine node censors this client, and if so increment ``liar.lies``.

    Every second client is censored, in order of first appearance.
    """
    censored: bool = liar.memory.setdefault(client, len(liar.memory) % 2 == 0)
    liar.lies += censored
    return censored


def _censor(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Drop requests from censored clients, including requests forwarded by peers."""
    message = event.message if isinstance(event, Receive) else event
    client = message.get("client") if isinstance(message, dict) else getattr(message, "client", None)
    if isinstance(client, str) and censors(liar, client):
        return []
    return liar.core.handle(event, now)


def _run_twins(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Run two instances under one identity: one talks to the victims, the other to everyone else. Both get timers."""
    if liar.twin is None:
        liar.twin = Twin(liar.core, liar.name)
    seconds: list[bool] = [False]
    match event:
        case Receive(src=liar.name):
            seconds = [liar.twin.has_sent(event.message)]
        case Receive():
            seconds = [event.src in liar.plan.victims]
        case Request():
            seconds = [unlucky(event.client)]
        case Timer():
            seconds = [True] if event.name.startswith(MARK) else [False, True]
    effects: list[Effect] = []
    for second in seconds:
        for effect in (liar.twin if second else liar.core).handle(event, now):
            if liar.is_word(effect) and liar.deceives(effect) != second:
                liar.lies += 1  # dropped: this recipient belongs to the other instance
            else:
                effects.append(effect)
    return effects


def _forget(liar: Liar, event: Event, now: Now) -> list[Effect]:
    """Simulate amnesia: send the messages of a copy of the core that is periodically rolled back to an earlier
    state.

    The real core also processes all events, so that it can take over when the fault ends.
    """
    time = now.monotonic_ns
    if liar.earlier is None or liar.twin is None:
        liar.twin = Twin(liar.core, liar.name)
        liar.earlier = time, Twin(liar.core, liar.name)
    elif time >= liar.earlier[0] + liar.plan.span_ms * MS:
        liar.twin, liar.earlier = liar.earlier[1], (time, Twin(liar.core, liar.name))
        liar.lies += 1
    if isinstance(event, Receive) and event.src == liar.name and liar.twin.has_sent(event.message):
        return liar.twin.handle(event, now)
    effects: list[Effect] = []
    if not (isinstance(event, Timer) and event.name.startswith(MARK)):
        effects += [e for e in liar.core.handle(event, now) if not liar.is_word(e)]
    if isinstance(event, Receive) and event.src == liar.name:
        return effects
    return effects + liar.twin.handle(event, now)


HONEST = Way()
WAYS: dict[str, Way] = {
    "equivocate": Way(_equivocate),
    "withhold": Way(_withhold),
    "delay": Way(_delay),
    "replay": Way(_repeat, _answer_again),
    "corrupt": Way(_corrupt),
    "forge": Way(_forge),
    "amnesia": Way(hear=_forget),
    "censor": Way(hear=_censor),
    "twin": Way(hear=_run_twins),
    "improvise": Way(_improvise, _listen),
    "tamper": tampering(),
}
