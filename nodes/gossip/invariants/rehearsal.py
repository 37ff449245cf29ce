"""Checks what a node would do if it restarted now.

A wrong log or a wrong recovery shows only if a restart comes at the right moment, often with other settings or an
operator's request just after it. Few runs have all that. So a copy of the node restarts, and gets timers and its
old messages and requests again, and some messages that a peer could send. The same rules check its steps, and none
of its effects reaches the run.

No client waits for the copy, so its settings may be too extreme for a cluster to make timely progress.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from msgspec.structs import asdict, replace

from nodes.gossip.config import ADDRESS, GossipConfig
from nodes.gossip.core import RECONNECT, Gossip
from nodes.gossip.detector import PROBE
from nodes.gossip.invariants.node import Node
from nodes.gossip.invariants.observed import NODES_MAX, SLACK
from nodes.gossip.invariants.specification import merge
from nodes.gossip.invariants.successors import ROUNDS
from nodes.gossip.invariants.view import check_overlay
from nodes.gossip.messages import Ack, Claim, Compare, Missing, News, Ping, PushPull
from nodes.invariants.declared import Step
from nodes.invariants.tables import Tables
from nodes.invariants.trial_choices import TrialChoices
from nodes.kernel import Now, Receive, Request, Start, Stored, Timer

MOVES = 16
PERIODS = SLACK * ROUNDS + 2
"""enough for the most patient rule"""
HOUR_NS = 3600 * 10**9
EXTREMES: dict[str, tuple[Any, ...]] = {
    "early_updates_max": (1,),
    "joined_updates_max": (1, 2, 1000),
    "repair_messages_max": (1, 2),
    "reported_updates_max": (1,),
    "message_bytes_max": (1, 100),
    "idle_records_max": (0,),
    "retransmit_mult": (1, 20),
    "gossip_nodes": (1, 20),
    "gossip_interval_ms": (1, 5000),
    "reconnect_interval_ms": (1, 5000),
    "suspicion_mult": (1, 2, 3, 4),
    "awareness_max_multiplier": (1, 20),
    "reap_after_s": (1,),
    "forget_after_s": (1,),
    "clock_answers_max": (1, 2),
    "clock_off_max_ms": (1,),
    "tags": ({}, {"zone": "b"}, {"zone": "", "rack": "é"}),
    "lifeguard": (False, True),
    "aligned": (False, True),
    "new_writer": (False, True),
}
"""At each start, about half of these settings take one of their values."""


class Rehearsal:
    """One imagined future of the node ``real``, which has received the messages and requests ``past``."""

    def __init__(self, real: Node, past: Iterable[Receive | Request], tables: Tables) -> None:
        self._tables = tables
        self._real = self._core = real.seen.core
        self._node = real
        self._cluster = real.seen.cluster.copy()
        self._now = real.seen.now
        self._choices = TrialChoices(f"{real.seen.logged.origin} {self._now.monotonic_ns}")
        self._peers = [name for name in self._real.members.names if name != self._real.id]
        self._events: list[Any] = []
        kinds: dict[Any, list[Any]] = {}
        for event in past:
            kinds.setdefault(self._kind(event), []).append(event)
        self._past = [*kinds.values()]
        """by kind, so that a rare one is repeated as often as a ping"""

    def _kind(self, event: Receive | Request) -> Any:
        if isinstance(event, Request):
            return _name(event)
        if claims := getattr(event.message, "claims", ()):
            return claims[0].state, claims[0].member == self._real.id
        return type(event.message), bool(getattr(event.message, "replaced", ()))

    def check(self) -> None:
        if self._real.config.overlay != "mesh":  # most clusters in a hunt are too small for it to matter
            check_overlay(self._real.config.overlay, 1 + self._choices.below(NODES_MAX))
        try:
            self._play()
        except AssertionError as e:
            usual, config = asdict(self._real.config), asdict(self._core.config)
            settings = {name: value for name, value in config.items() if value != usual[name]}
            e.args = (
                f"in a rehearsal, {e} (events: {', '.join(map(_name, self._events))}; settings: {settings})",
            )
            raise

    def _play(self) -> None:
        choices = self._choices
        self._restart(self._node.data.records)
        if not choices.below(2):
            choices.choice((self._lose_disk, self._miss_successor))()
        if not choices.below(2):
            self._operate()
        if not choices.below(2):
            self._accuse()
        moves = [
            self._operate,
            self._meet,
            self._restart_again,
            *[self._sync] * 6,
            *[self._fire] * 10,
            *[self._repeat] * 18,
        ]
        for _ in range(MOVES):
            choices.choice(moves)()
        if not choices.below(3):
            self._insist()
        if self._core.config.discover and self._core.config.forget_after_s == 1:
            self._outlive_visitor()
        if RECONNECT in self._node.seen.timers:
            self._expire(RECONNECT, ())  # it may compact the log
        self._restart_again()

    def _handle(self, event: Any) -> None:
        self._events.append(event)
        try:
            effects = self._core.handle(event, self._now)
        except Exception as e:  # noqa: BLE001  a host would crash on any
            raise AssertionError(f"the node crashed with {e!r}").with_traceback(e.__traceback__) from None
        if type(event) is Start:
            self._node = Node(self._core, self._cluster, event.recovered)
        self._node.step(event, effects, self._now)

    def _settings(self) -> GossipConfig:
        config, choices = self._real.config, self._choices
        changed = {name: choices.choice(values) for name, values in EXTREMES.items() if choices.below(2)}
        if config.overlay == "mesh" and not choices.below(3):
            changed |= {"discover": True, "members": config.members or self._real.members.names}
        with suppress(ValueError):
            return GossipConfig(**{name: changed.get(name, value) for name, value in asdict(config).items()})
        return config

    # --- moves --------------------------------------------------------------------------------------------

    def _restart(self, records: Sequence[Any]) -> None:
        me, names, config = self._real.id, self._real.members.names, self._settings()
        if config.discover and config.members and self._choices.below(2):
            names = tuple(name for name in names if name in (me, self._peers[0]))
        self._core = Gossip(me, names, config)
        self._handle(Start(tuple(records), self._choices, {me: f"moved:{len(self._events)}"}))

    def _restart_again(self) -> None:
        self._restart(self._node.data.records)

    def _wipe(self) -> None:
        self._cluster.has_losses = True
        self._restart(())

    def _lose_disk(self) -> None:
        """Start empty, and get some writers' updates back from a peer that had the same log."""
        self._wipe()
        log, peer = self._real.replica.log, self._choices.choice(self._peers)
        merge(self._cluster.stored.setdefault(peer, {}), log.have.items())
        parts = [Receive(peer, Compare(dict(log.have), answer=False))]
        for origin in log.have:
            updates = tuple(log.missing(log.have | {origin: 0}))
            parts.append(Receive(peer, Missing(updates, more=True)))
        parts.append(Receive(peer, Missing((), tuple(log.replaced()), dict(log.have))))
        self._past += ([part] for part in parts)
        for part in parts:
            if self._choices.below(2):
                self._handle(part)

    def _miss_successor(self) -> None:
        """Start empty, and learn that an update was overwritten. Each peer then keeps showing what it has."""
        choices, made = self._choices, self._cluster.made.updates
        successors = [update for update, _ in made.values() if update.over]
        if not successors:
            return
        successor = choices.choice(successors)
        origin, last = dot = choices.choice(successor.over)
        *updates, old = (made[origin, seq][0] for seq in range(1, last + 1))
        updates.append(replace(old, over=(*old.over, dot), needs=(successor.dot,)))
        self._wipe()
        self._handle(Receive(choices.choice(self._peers), Missing(tuple(updates))))
        lacks, agrees = Compare({}, answer=False), Ping(0, self._core.replica.log.checksum)
        holds = Compare(dict([successor.dot]), answer=False)
        shown = [Receive(peer, choices.choice((lacks, lacks, agrees, agrees, holds))) for peer in self._peers]
        for peer in self._peers:
            merge(self._cluster.stored.setdefault(peer, {}), (dot, successor.dot))
        answering = [peer for peer in self._peers if choices.below(6)]
        for _ in range(PERIODS):
            for event in shown:
                self._handle(event)
            self._expire(PROBE, answering)

    def _insist(self) -> None:
        """Repeat one event over many periods, which shows work that is skipped for ever, and tables that grow."""
        event, timers = self._old_event(), self._node.seen.timers
        answering = self._choices.choice(([], [], self._peers))
        for _ in range(PERIODS):
            self._handle(event)
            self._sync()
            for timer in sorted(timers, key=timers.__getitem__):
                if timer in timers:
                    self._expire(timer, answering)

    def _meet(self) -> None:
        """Let a peer return from a restart, with a new address and an incarnation that may be outdated."""
        choices, announced = self._choices, self._cluster.incarnations
        peer = choices.choice(self._peers)
        announced[peer] = announced.get(peer, 0) + 1
        tags = ((ADDRESS, f"moved:{len(self._events)}"),)
        claim = Claim(peer, "alive", choices.choice((1, announced[peer])), peer, tags)
        self._handle(Receive(peer, PushPull((claim,), answer=True)))

    def _outlive_visitor(self) -> None:
        """Let an unlisted node join and leave. A peer then keeps returning the claim, and the node may come back."""
        peer, visitor = self._choices.choice(self._peers), f"visitor of {self._real.id}"
        self._cluster.incarnations[visitor] = 1
        alive = Claim(visitor, "alive", 1, visitor, ((ADDRESS, "visitor:1"),))
        self._handle(Receive(peer, News((alive, replace(alive, state="left")))))
        for _ in range(PERIODS):
            departure = self._core.members.claim(visitor)
            for timer in (PROBE, RECONNECT):
                if timer in self._node.seen.timers:
                    self._expire(timer, self._peers)
            self._handle(Receive(peer, News((departure,))))
        if self._choices.below(2):
            self._handle(Receive(peer, News((alive,))))

    def _operate(self) -> None:
        removal = {"type": "force_leave", "member": self._choices.choice((*self._peers, self._real.id))}
        self._handle(Request("operator", 1, self._choices.choice(({"type": "leave"}, removal, removal))))
        self._handle(Request("operator", 2, {"type": "members"}))

    def _accuse(self) -> None:
        """Let a peer accuse the highest incarnation that the node has announced, which a restart forgets."""
        me, peer = self._real.id, self._choices.choice(self._peers)
        claim = Claim(me, self._choices.choice(("suspect", "dead")), self._cluster.incarnations[me], peer)
        self._handle(Receive(peer, News((claim,))))

    def _sync(self) -> None:
        seen = self._node.seen
        if seen.stored < seen.written:
            self._handle(Stored(self._choices.choice((seen.stored + 1, seen.written))))

    def _repeat(self) -> None:
        self._handle(self._old_event())

    def _old_event(self) -> Any:
        return self._choices.choice(self._choices.choice(self._past))

    def _fire(self) -> None:
        if timers := [*self._node.seen.timers]:
            self._expire(self._choices.choice(timers), self._choices.choice(([], self._peers)))

    def _expire(self, timer: str, answering: Sequence[str]) -> None:
        """Wait for a timer. The peers ``answering`` acknowledge its pings, with clocks that may be an hour off."""
        seen = self._node.seen
        wait_ns = max(0, seen.timers[timer] - self._now.monotonic_ns)
        self._now = Now(self._now.monotonic_ns + wait_ns, self._now.wall_ns + wait_ns)
        self._handle(Timer(timer))
        if timer == PROBE:
            step = Step(f"a copy of {self._real.id}", Timer(timer), self._now.monotonic_ns)
            self._tables.tick(self._core, step, len(self._peers))
        for send in seen.sends:
            if type(send.message) is Ping and send.to in answering:
                wall_ns = self._now.wall_ns + HOUR_NS * self._choices.choice((-1, 0, 1))
                self._handle(Receive(send.to, Ack(send.message.seq, wall_ns=wall_ns)))


def _name(event: Any) -> str:
    match event:
        case Start():
            return "restart" if event.recovered else "lost disk"
        case Receive():
            return f"{type(event.message).__name__} from {event.src}"
        case Request():
            return str(event.body.get("type"))
        case Timer():
            return f"{event.name} timer"
    return "sync"
