"""Chooses steps at random, in view of the cluster's timers, roles and messages.

- Time jumps, so that an election takes a few steps instead of dozens of heartbeats.
- Late and repeated messages are chosen by their type, so that a rare one is as likely as a heartbeat.
- A *trap* waits for a kind of moment, such as a type of message, and injects a fault in the middle of that round.
- Each run has a mixture of its own, and changes it now and then (swarm testing: Groce et al., ISSTA 2012).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.planning.random_streams import Stream
from harness.sim.rounds.manual_cluster import (
    BECAME,
    GETS,
    REPLIED,
    SENT_UNSYNCED,
    TRACED,
    US,
    Delivery,
    Kind,
    ManualCluster,
    Moment,
    in_words,
)
from nemeses.steps import AT_ONCE, Action, Step

PAUSE_US = 100
"""the time between two rounds, in which a node's batch can end"""
MIXTURE_ROUNDS = 50
"""for how many rounds a mixture lasts"""
ROUNDS_PER_RECOVERY = 12
"""Time jumps at the latest when a run has had this many rounds for each recovery time, which bounds its cost."""
TRAP_WEIGHTS = {GETS: 3, BECAME: 3, REPLIED: 3, SENT_UNSYNCED: 3, TRACED: 1}


class Setting(NamedTuple):
    """What the search knows of the system."""

    served: Sequence[str]
    """the nodes that take requests"""
    leader: str | None
    """the role of a leader"""
    recovery_us: int
    has_failed: Callable[[], bool] = lambda: False
    """whether the run is already known to be invalid, so that more steps would only delay its report"""


class Branch(NamedTuple):
    """Makes a search leave the path of its seed: from ``at_us`` on it uses ``draws``, and injects a fault at once."""

    at_us: int
    draws: Stream


class _Trap(NamedTuple):
    reaction: Callable[[], None]
    at_sender: bool


class _Mixture(NamedTuple):
    """How a stretch of rounds is chosen. The numbers are each round's chances, in percent."""

    stimuli: list[Callable[[], None]]
    favourites: dict[Kind, _Trap]
    """the traps that are set again and again"""
    partition: int
    stall: int
    new_trap: int
    favourite_traps: int
    overlap: int
    """the chance that a second stimulus follows at once"""
    loss: int
    """each message's chance to be held back, so that requests reach different quorums"""
    filters: int
    """the chance that other types of messages are blocked from now on"""
    episodes: int
    """the chance that a node which has just been cut off stays so for a whole episode"""
    patience: int
    """after how many rounds without a reply the cluster gets the chance to recover"""


class Search:
    """A source of random steps."""

    def __init__(
        self, setting: Setting, draws: Stream, branch: Branch | None, cluster: ManualCluster
    ) -> None:
        self.planned: deque[Step] = deque()
        self._setting = setting
        self._draws = draws
        self._branch = branch
        self._moments: dict[Moment, int] = {}
        """after how many steps each moment last occurred"""
        self._cluster = cluster
        self._names = tuple(cluster.nodes)
        self._origin_ns = cluster.world.time
        self._seen: set[Kind] = set()
        self._kinds: list[Kind] = []
        """the kinds of moments so far, each as often as its weight"""
        self._traps: dict[Kind, _Trap] = {}
        self._rounds = 0
        self._episode: deque[Callable[[], None]] = deque()
        """the stimuli of the next rounds, in which the partition stays as it is"""
        self._absent = self._names[0]
        """the node that is cut off in that episode"""
        self._blocked: set[tuple[Kind, str]] = set()
        """the messages that are always held back, by their type and receiver"""
        self._served_round = 0
        """the last round in which a node replied, or the cluster could recover"""
        self._mixture: _Mixture | None = None
        self._now_us = 0
        """the time of the steps that are being planned"""
        self._focus = self._names[0]
        """the node that the last fault hit"""
        self._exposed: set[str] = set()
        """the nodes that have sent something while their disks stalled"""

    def plan(self, now_us: int) -> None:
        if self._setting.has_failed():
            return
        self._now_us = now_us + PAUSE_US
        self._rounds += 1
        if self._rounds == 1:
            self._warm_up()
            return
        if self._mixture is None or not self._rounds % MIXTURE_ROUNDS:
            self._mixture = self._new_mixture()
        while self._episode:
            self._episode.popleft()()
            if self.planned:
                return
        mixture = self._mixture
        least_us = (self._rounds - ROUNDS_PER_RECOVERY) * self._setting.recovery_us // ROUNDS_PER_RECOVERY
        self._now_us = max(self._now_us, least_us)
        if self._percent(mixture.partition):
            self._partition()
        if self._percent(mixture.filters):
            self._change_filters()
        self._change_disks(mixture)
        if self._percent(mixture.new_trap):
            self._traps |= self._new_traps(1)
        if self._percent(mixture.favourite_traps):
            self._traps |= mixture.favourites
        if self._rounds - self._served_round > mixture.patience:
            self._recover()
        else:
            self._draws.choice(mixture.stimuli)()
        while not self.planned or self._percent(mixture.overlap):
            self._request(when=AT_ONCE if self.planned else "")

    def interrupts(self, kind: Kind, node: str, sender: str) -> bool:
        if kind not in self._seen:
            self._discovered(kind)
        if kind[0] is REPLIED:
            self._served_round = self._rounds
        elif kind[0] is SENT_UNSYNCED and node in self._cluster.stalled:
            self._exposed.add(node)
        moment = kind, node, sender
        if self._moments.get(moment) == self._cluster.steps:
            return False  # a step can only name a moment's first occurrence
        self._moments[moment] = self._cluster.steps
        if self._branch is not None:
            self._approach(self._branch, kind)
        trap = self._traps.pop(kind, None)
        if trap is None:
            loss = self._mixture.loss if sender and self._mixture else 0
            if not ((kind, node) in self._blocked or (loss and self._percent(loss))):
                return False
            trap = _Trap(self._hold, at_sender=False)
        self._focus = sender if sender and trap.at_sender else node
        self._now_us = (self._cluster.world.time - self._origin_ns) // US
        later = list(self.planned)
        self.planned.clear()
        trap.reaction()
        has_reacted = bool(self.planned)
        if has_reacted:
            self.planned[0] = replace(self.planned[0], when=in_words(moment))
        self.planned += later
        return has_reacted

    # --- mixtures and traps -------------------------------------------------------------------------------

    def _new_mixture(self) -> _Mixture:
        choice = self._draws.choice
        weights: dict[Callable[[], None], tuple[int, ...]] = {
            self._write: (6, 10),
            self._read: (2, 5),
            self._timers: (2, 6),
            self._jump: (2, 6, 8),
            self._run: (1, 1, 2),
            self._restart: (0, 2, 4),
            self._release: (0, 2, 6),
            self._repeat: (0, 0, 2, 4),
            self._burst: (0, 2),
            self._fail_over: (0, 3),
            self._restart_many: (0, 1, 1),
        }
        return _Mixture(
            stimuli=[stimulus for stimulus, usual in weights.items() for _ in range(choice(usual))],
            favourites=self._new_traps(choice((1, 1, 2))),
            partition=choice((10, 30, 60)),
            stall=choice((0, 0, 15)),
            new_trap=choice((10, 30, 50)),
            favourite_traps=choice((0, 30, 70, 100)),
            overlap=choice((0, 0, 20)),
            loss=choice((0, 0, 5, 12)),
            filters=choice((0, 0, 15)),
            episodes=choice((0, 15, 50)),
            patience=choice((6, 6, MIXTURE_ROUNDS)),
        )

    def _approach(self, branch: Branch, kind: Kind) -> None:
        """Set a trap at one of the first moments of a branch."""
        if self._cluster.world.time < self._origin_ns + branch.at_us * US:
            return
        self._draws = branch.draws
        if self._percent(40):
            self._branch = None
            self._mixture = self._new_mixture()
            self._traps[kind] = self._new_trap(kind)

    def _discovered(self, kind: Kind) -> None:
        """Note a new kind of moment. One that comes late in a run is rare, so it may get a trap right away."""
        self._seen.add(kind)
        self._kinds += [kind] * TRAP_WEIGHTS.get(kind[0], 1)
        if self._mixture is not None and self._percent(self._mixture.new_trap):
            self._traps[kind] = self._new_trap(kind)

    def _new_traps(self, count: int) -> dict[Kind, _Trap]:
        kinds = [self._draws.choice(self._kinds) for _ in range(count) if self._kinds]
        return {kind: self._new_trap(kind) for kind in kinds}

    def _new_trap(self, kind: Kind) -> _Trap:
        reactions: list[Callable[[], None]]
        if kind[0] is SENT_UNSYNCED:
            reactions = [self._stall, self._lose_write]
        else:
            reactions = [self._isolate, self._isolate, self._crash, self._stall, self._request]
            reactions += [self._overdue_timer, self._any_stale_message]
        if kind[0] is GETS:
            reactions += [self._isolate_and_hold, self._hold, self._hold, self._hold]
            reactions += [self._replace_message, self._replace_message, self._reorder]
        if kind[0] is REPLIED:
            reactions += [self._read_elsewhere] * 4
        return _Trap(self._draws.choice(reactions), at_sender=self._percent(50))

    # --- stimuli, with which a round begins ---------------------------------------------------------------

    def _warm_up(self) -> None:
        """Let the cluster form and serve, which shows the usual kinds of moments."""
        self._add("run", number=self._setting.recovery_us * self._draws.between(2, 4) // 4)
        self._write()

    def _request(self, when: str = "") -> None:
        self._send(self._draws.choice(("write", "read")), when)

    def _write(self) -> None:
        self._send("write")

    def _read(self) -> None:
        self._send("read")

    def _burst(self) -> None:
        """Send several writes, which fill batches, trigger snapshots and leave a node that is cut off behind."""
        node = self._some_node(self._setting.served)
        when = self._draws.choice(("", AT_ONCE))
        for position in range(self._draws.between(2, 4)):
            self._add("write", node, number=self._draws.below(1000), when=when if position else "")

    def _fail_over(self) -> None:
        """Cut off a node, perhaps with a write in progress, and let the others go on without it."""
        self._focus = self._some_node(self._names)
        self._isolate()
        if self._focus in self._setting.served and self._percent(50):
            self._add("write", self._focus, number=self._draws.below(1000))
        self._add("run", number=self._setting.recovery_us)

    def _recover(self) -> None:
        """Let a cluster that serves nobody recover, because further faults would all meet the same state."""
        self._served_round = self._rounds
        if self._percent(50):
            self._blocked.clear()
        self._add("heal")
        self._add("run", number=self._setting.recovery_us // 2)

    def _read_elsewhere(self) -> None:
        """Read at a node that may be out of date: one that has not just replied, and best another leader."""
        others = [node for node in self._setting.served if node != self._focus]
        self._add("read", self._some_node(others or self._setting.served), number=self._draws.below(1000))

    def _send(self, action: Action, when: str = "") -> None:
        self._add(action, self._some_node(self._setting.served), number=self._draws.below(1000), when=when)

    def _timers(self) -> None:
        """Fire the overdue timers of some nodes, or else their next ones."""
        count = self._draws.choice((1, 1, 2, len(self._names)))
        for node in self._draws.shuffle(self._names)[:count]:
            pending = sorted(self._cluster.nodes[node].timers.pending())
            for position, (earliest, _, name) in enumerate(pending):
                due_us = -((self._origin_ns - earliest) // US)
                if due_us <= self._now_us + (0 if position else 2 * self._setting.recovery_us):
                    self._now_us = max(self._now_us, due_us)
                    self._add("fire", node, name=name)

    def _jump(self) -> None:
        mean_us = self._setting.recovery_us // self._draws.choice((1, 1, 2, 4))
        self._now_us += self._draws.between(mean_us // 2, 3 * mean_us // 2)
        self._timers()

    def _run(self) -> None:
        self._add("run", number=self._draws.below(self._setting.recovery_us))

    def _restart(self) -> None:
        self._focus = self._some_node(tuple(self._cluster.stalled) or self._names)
        self._crash()

    def _restart_many(self) -> None:
        """Crash several nodes at once, so that the others cannot restore what one has forgotten."""
        count = self._draws.choice((2, len(self._names)))
        for position, node in enumerate(self._draws.shuffle(self._names)[:count]):
            self._add("power-loss", node, when=AT_ONCE if position else "")

    def _release(self) -> None:
        self._old_messages("release", self._cluster.held)

    def _repeat(self) -> None:
        self._old_messages("repeat", self._cluster.delivered)

    def _old_messages(self, action: Action, by_type: dict[str, list[Delivery]]) -> None:
        """Deliver a few messages of one type, mostly recent ones."""
        draws = self._draws
        types = [name for name, messages in by_type.items() if messages]
        if not types:
            return
        name = draws.choice(types)
        for _ in range(draws.choice((1, 1, 2, 3))):
            recent = by_type[name][-draws.choice((1, 3, 6, 24)) :]
            self._one_of(action, recent)

    def _one_of(self, action: Action, recent: list[Delivery], when: str = "") -> None:
        """Deliver one of the latest messages of a type."""
        position = self._draws.below(len(recent))
        (_, name), receiver, sender, _ = recent[position]
        newer = sum(other[1:3] == (receiver, sender) for other in recent[position + 1 :])
        self._add(action, sender, receiver, name, newer, when)

    # --- faults -------------------------------------------------------------------------------------------

    def _partition(self) -> None:
        """Heal the network, or cut off a node, two nodes or one link."""
        if self._percent(25) or len(self._names) == 1:
            self._add("heal")
            return
        side = [self._some_node(self._names)]
        others = self._draws.shuffle([name for name in self._names if name not in side])
        if len(others) > 2 and self._percent(30):
            side.append(others.pop())
        elif self._percent(20):
            del others[1:]
        sides = [" ".join(sorted(side)), " ".join(sorted(others))]
        if self._percent(20):
            senders, receivers = self._draws.shuffle(sides)
            self._add("cut-one-way", senders, receivers)
        else:
            self._add("cut", sides[0], sides[1])

    def _change_filters(self) -> None:
        """Block some types of messages, so that one phase of the protocol fails again and again while others work."""
        self._blocked.clear()
        for kind in dict.fromkeys(self._kinds):
            if kind[0] is GETS and self._percent(25):
                spared = self._draws.below(3)
                self._blocked.update((kind, node) for node in self._draws.shuffle(self._names)[spared:])

    def _change_disks(self, mixture: _Mixture) -> None:
        for node in self._cluster.stalled:
            if node in self._exposed and self._percent(70):
                self._exposed.remove(node)
                self._focus = node
                self._add("power-loss", node)
                self._rely_on(node)
            elif self._percent(30):
                self._exposed.discard(node)
                self._add("sync", node)
        if not self._cluster.stalled and self._percent(mixture.stall):
            self._add("stall", self._draws.choice(self._names))

    def _isolate(self, when: str = "") -> None:
        others = " ".join(name for name in self._names if name != self._focus)
        if not others or self._episode:
            return
        self._add("cut", self._focus, others, when=when)
        if self._mixture is not None and self._percent(self._mixture.episodes):
            self._begin_episode()

    def _begin_episode(self) -> None:
        """Let the others go on for a while. Then the node returns, and its old messages arrive, as after a pause."""
        self._absent = self._focus
        parts: tuple[tuple[Callable[[], None], int], ...] = (
            (self._write_at_others, 40),
            (self._time_out_others, 80),
            (self._write_at_others, 80),
            (self._time_out_others, 30),
            (self._write_at_others, 50),
            (self._read_at_absent, 60),
            (self._return, 100),
        )
        self._episode.extend(part for part, chance in parts if self._percent(chance))

    def _write_at_others(self) -> None:
        if others := [node for node in self._setting.served if node != self._absent]:
            self._add("write", self._some_node(others), number=self._draws.below(1000))

    def _read_at_absent(self) -> None:
        if self._absent in self._setting.served:
            self._add("read", self._absent, number=self._draws.below(1000))

    def _time_out_others(self) -> None:
        paused = self._absent if self._percent(60) else ""
        recovery_us = self._setting.recovery_us
        self._add(
            "run-without" if paused else "run",
            paused,
            number=self._draws.between(recovery_us // 2, recovery_us),
        )

    def _return(self) -> None:
        self._add("heal")
        latest = dict.fromkeys(
            (sender, receiver, name)
            for name, messages in self._cluster.held.items()
            for _, receiver, sender, _ in messages[-3:]
            if self._absent in (sender, receiver)
        )
        for sender, receiver, name in self._draws.shuffle(list(latest))[:5]:
            self._add("release", sender, receiver, name)

    def _isolate_and_hold(self) -> None:
        self._hold()
        self._isolate(AT_ONCE)

    def _hold(self) -> None:
        (_, name), receiver, sender, _ = self._cluster.queue[0]
        self._add("hold", sender, receiver, name)

    def _reorder(self) -> None:
        """Let the rest of the round overtake a message."""
        self._hold()
        self.planned.append(replace(self.planned[-1], do="release"))

    def _replace_message(self) -> None:
        """Give a node an old message of the type that it awaits, instead of the new one."""
        (_, name), self._focus, _, _ = self._cluster.queue[0]
        self._hold()
        self._stale_message(name, AT_ONCE)

    def _any_stale_message(self) -> None:
        if types := [*self._cluster.held, *self._cluster.delivered]:
            self._stale_message(self._draws.choice(types))

    def _stale_message(self, name: str, when: str = "") -> None:
        """Deliver an old message within a round, when its receiver is in a state that does not last."""
        pools: dict[Action, list[Delivery]] = {
            "release": self._cluster.held.get(name, []),
            "repeat": self._cluster.delivered.get(name, []),
        }
        for action in self._draws.shuffle(list(pools)):
            if own := [delivery for delivery in pools[action] if delivery[1] == self._focus]:
                self._one_of(action, own[-self._draws.choice((1, 3, 6)) :], when)
                return

    def _overdue_timer(self) -> None:
        pending = self._cluster.nodes[self._focus].timers.pending()
        if due := [name for earliest, _, name in pending if earliest <= self._cluster.world.time]:
            self._add("fire", self._focus, name=self._draws.choice(due))

    def _stall(self) -> None:
        self._add("stall", self._focus)

    def _lose_write(self) -> None:
        """Let the others act on what a node has sent, and then take from it what it has not synced."""
        self._stall()
        self._exposed.add(self._focus)

    def _crash(self) -> None:
        self._add(self._draws.choice(("kill", "power-loss", "power-loss")), self._focus)
        self._rely_on(self._focus)

    def _rely_on(self, restarted: str) -> None:
        """Perhaps cut off another node at once, so that a quorum depends on what the restarted one remembers."""
        others = [node for node in self._names if node != restarted]
        if others and not self._episode and self._percent(40):
            self._focus = self._some_node(others)
            self._isolate(AT_ONCE)

    # --- helpers ------------------------------------------------------------------------------------------

    def _add(
        self, action: Action, node: str = "", peer: str = "", name: str = "", number: int = 0, when: str = ""
    ) -> None:
        self.planned.append(Step(self._now_us, action, node, peer, name, number, when))

    def _percent(self, chance: int) -> bool:
        return self._draws.below(100) < chance

    def _some_node(self, among: Sequence[str]) -> str:
        """Choose a node. Prefer the one that the last fault hit, and those that take themselves for the leader."""
        if self._focus in among and self._percent(30):
            return self._focus
        roles = self._cluster.roles
        leaders = [node for node in among if roles.get(node, "") == self._setting.leader]
        return self._draws.choice(leaders if leaders and self._percent(60) else among)
