"""Chooses steps at random: single moves (moves.py), and episodes that follow a fault through (episodes.py).

- Time jumps, so that an election takes a few steps instead of dozens of heartbeats.
- A *trap* waits for a kind of moment, such as a type of message, and injects a fault in the middle of that round.
- The near misses of a protocol's declarations, such as a vote that is not yet synced, are moments too.
- Faults beside the rounds, such as a wipe, wait for a *cue*, so that traps and episodes can place them too.
- Each run has a mixture of its own, and changes it now and then (swarm testing: Groce et al., ISSTA 2012).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.planning.random_streams import Stream
from harness.sim.rounds.compound_episodes import CompoundEpisodes
from harness.sim.rounds.episodes import Episode, Episodes
from harness.sim.rounds.manual_cluster import (
    BECAME,
    FIRST,
    FULL,
    GETS,
    REPLIED,
    SENT_UNSYNCED,
    SYNCS,
    TRACED,
    UNSYNCED,
    US,
    Kind,
    ManualCluster,
    Moment,
    in_words,
)
from harness.sim.rounds.moves import Moves, Setting
from nemeses.steps import Branch

PAUSE_US = 100
"""the time between two rounds"""
MIXTURE_STIMULI = 25
"""for how many stimuli a mixture lasts on average"""
ROUNDS_PER_RECOVERY = 24
"""Time jumps at the latest when a run has had this many rounds for each recovery time, which bounds its cost."""
SPRING_PERCENT = 80
"""A trap lets some of its moments pass, so that it also meets the later messages of a round."""
TARGET_PERCENT = 35
"""the same for the first fault of a branch"""
RARE_MAX = 8
TRANSFER_PERCENT = 25
"""the chance of a fault where a rare message recurs within a round, as the parts of a snapshot do"""
SETTLE_PERCENT = 15
"""the chance that a fault in a transfer is the last, so that no other one repairs what it has left undone"""
PLANNED_PERCENT = 30
"""the chance that a stimulus or a trap's reaction is a fault which the run has planned: a cue or the long outage"""
TRAP_WEIGHTS = {
    GETS: 3,
    BECAME: 3,
    REPLIED: 3,
    SENT_UNSYNCED: 3,
    SYNCS: 3,
    TRACED: 1,
    UNSYNCED: 1,
    FIRST: 1,
    FULL: 1,
}

Move = Callable[[], None]


class _Trap(NamedTuple):
    reaction: Move
    at_sender: bool


class _Mixture(NamedTuple):
    """How a stretch of rounds is chosen. The numbers are each round's chances, in percent."""

    stimuli: list[Move]
    favourites: dict[Kind, _Trap]
    """the traps that are set again and again"""
    partition: int
    new_trap: int
    favourite_traps: int
    loss: int
    """each message's chance to be held back, so that requests reach different quorums"""
    filters: int
    """the chance that other types of messages are blocked from now on"""
    episodes: int
    """the chance that an episode follows a fault"""
    nesting: int
    """the chance that a trap may interrupt an episode"""
    first_losses: int
    """the chance that an episode loses the first messages of several types, which must then be repeated"""
    patience: int
    """after how many stimuli without a reply the cluster gets the chance to recover"""


class Search:
    """A source of random steps."""

    def __init__(
        self, setting: Setting, draws: Stream, branches: Sequence[Branch], cluster: ManualCluster
    ) -> None:
        self._moves = Moves(setting, draws, cluster)
        self._episodes = Episodes(self._moves)
        self._compound = CompoundEpisodes(self._moves, self._episodes)
        self._outage = setting.outage
        """the length of the long outage, until it begins"""
        self._calm_until_us = 0
        """when it ends"""
        self.planned = self._moves.planned
        self._setting = setting
        self._branches = sorted(branches, key=lambda branch: branch.at_us)
        self._target = ""
        """the node that awaits the first fault of a branch"""
        self._cluster = cluster
        self._counts: dict[Kind, int] = {}
        self._late: set[Kind] = set()
        """the kinds of moments that first came after a few replies"""
        self._kinds: list[Kind] = []
        """the kinds of moments so far, each as often as its weight"""
        self._traps: dict[Kind, _Trap] = {}
        self._blocked: set[tuple[Kind, str]] = set()
        """the messages that are always held back, by their type and receiver"""
        self._rounds = 0
        self._unserved = 0
        """the stimuli since a node last replied"""
        self._mixture = self._new_mixture()
        self._episode: Episode | None = self._episodes.opening()
        self._episode_traps: dict[Kind, _Trap] = {}
        """the only traps that may interrupt it. All the others together would seldom let it reach its end"""

    def plan(self, now_us: int) -> None:
        moves = self._moves
        self._take_due_branches()
        if self._target:  # the round has ended without a fault
            moves.focus, self._target = self._target, ""
            moves.now_us = now_us
            moves.draws.choice((self._isolate, self._crash, self._flood))()
            if self.planned:
                return
        self._rounds += 1
        least_us = (self._rounds - 2 * ROUNDS_PER_RECOVERY) * self._setting.recovery_us // ROUNDS_PER_RECOVERY
        moves.now_us = max(now_us + PAUSE_US, least_us)
        while not (self.planned or self._setting.has_failed()):
            if self._episode is None:
                self._stimulate()
            else:
                self._continue_episode()

    def interrupts(self, moment: Moment, nth: int) -> bool:
        kind = moment[0]
        try:
            self._counts[kind] += 1
        except KeyError:
            self._discovered(kind)
        if kind[0] is REPLIED:
            self._unserved = 0
        if self._branches:
            self._take_due_branches()
        trap = None if self._episodes.is_fair else self._trap_at(moment, nth)
        return trap is not None and self._spring(trap, moment, nth)

    def _trap_at(self, moment: Moment, nth: int) -> _Trap | None:
        kind, node, sender = moment
        moves = self._moves
        if self._target and self._target in (node, sender) and moves.percent(TARGET_PERCENT):
            target, self._target = self._target, ""
            return self._new_trap(kind)._replace(at_sender=sender == target)
        if moves.now_us >= self._calm_until_us:
            if kind in self._active_traps() and moves.percent(SPRING_PERCENT):
                return self._active_traps().pop(kind)
            if nth > 1 and self._may_be_transfer(kind) and moves.percent(TRANSFER_PERCENT):
                return self._new_trap(kind)
        return _Trap(moves.hold, at_sender=False) if sender and self._is_lost(kind, node) else None

    def _spring(self, trap: _Trap, moment: Moment, nth: int) -> bool:
        """Plan a trap's reaction before the other steps, and drop any jump in time. Return whether there is one."""
        kind, node, sender = moment
        moves = self._moves
        moves.focus = sender if sender and trap.at_sender else node
        moves.now_us = (self._cluster.world.time - moves.origin_ns) // US
        now_us = moves.now_us
        later = list(self.planned)
        self.planned.clear()
        trap.reaction()
        if not self.planned:
            self.planned += later
            return False
        self.planned[0] = replace(self.planned[0], when=in_words(moment, nth))
        self.planned += (step for step in later if step.at_us <= now_us)
        may_settle = self._may_be_transfer(kind) and not self._outage and now_us >= self._calm_until_us
        if may_settle and moves.percent(min(nth, 3) * SETTLE_PERCENT):
            self._episode = self._episodes.settle()
        return True

    def _may_be_transfer(self, kind: Kind) -> bool:
        """Return whether this is a message that the cluster served without, and has seldom sent since."""
        is_rare = kind in self._late and self._counts[kind] <= RARE_MAX
        return is_rare and kind[0] is GETS and self._setting.has_small_limits

    def _active_traps(self) -> dict[Kind, _Trap]:
        return self._traps if self._episode is None else self._episode_traps

    def _is_lost(self, kind: Kind, receiver: str) -> bool:
        if self._episode is not None:
            return (kind, receiver) in self._episodes.delayed
        return (kind, receiver) in self._blocked or self._moves.percent(self._mixture.loss)

    def _stimulate(self) -> None:
        """Plan a round outside an episode."""
        moves = self._moves
        if moves.draws.below(MIXTURE_STIMULI) == 0:
            self._mixture = self._new_mixture()
        mixture = self._mixture
        if moves.percent(mixture.filters):
            self._change_filters()
        self._set_traps()
        for node in self._cluster.stalled:
            if moves.percent(40):
                moves.add("power-loss" if node in self._cluster.exposed else "sync", node)
        self._unserved += 1
        if self._unserved > mixture.patience:
            self._unserved = 0
            self._begin(self._episodes.recover())
            return
        if self._is_planned_fault_due():
            moves.focus = moves.some_node(moves.names)
            if self._outage:
                self._planned_fault()
            else:
                self._begin(self._compound.prepare_cue(moves.focus))
            return
        if moves.percent(mixture.partition):
            moves.partition()
        elif self._cluster.cut and moves.percent(20):
            moves.add("heal")
        moves.draws.choice(mixture.stimuli)()

    def _begin(self, episode: Episode) -> None:
        """Plan the first round of an episode, which takes the place of any other."""
        moves = self._moves
        self._episode = episode
        self._calm_until_us = 0
        self._episodes.delayed = set()
        self._episode_traps = {}
        if moves.percent(self._mixture.first_losses):
            lost = [kind for kind in self._counts if kind[0] is GETS and moves.percent(40)]
            self._episode_traps = dict.fromkeys(lost, _Trap(moves.hold, at_sender=False))
        if self._kinds and moves.percent(self._mixture.nesting):
            rivals = [moves.draws.choice(self._kinds) for _ in range(2)]
            kind = min(rivals, key=self._counts.__getitem__)
            self._episode_traps[kind] = self._new_trap(kind)
        self._continue_episode()

    def _continue_episode(self) -> None:
        for _ in self._episode or ():
            if self.planned:
                return
        self._episode = None

    # --- mixtures and traps -------------------------------------------------------------------------------

    def _new_mixture(self) -> _Mixture:
        moves = self._moves
        choice = moves.draws.choice
        self._episodes.strides = choice((2, 4, 8))
        self._episodes.echoes = choice((0, 20, 60))
        weights: dict[Move, tuple[int, ...]] = {
            moves.write: (6, 10),
            moves.read: (2, 5),
            moves.timers: (3, 6),
            moves.jump: (3, 7),
            moves.run: (0, 1),
            moves.flood: (3, 6),
            moves.race: (2, 6),
            moves.burst: (0, 2),
            moves.crash_many: (0, 1, 1),
            self._restart: (0, 2, 4),
            self._fail_over: (3, 8),
            self._fall_behind: (0, 0, 3),
            self._lead_again: (0, 2) if self._setting.leader else (0,),
            self._short_outage: (0, 0, 2),
        }
        return _Mixture(
            stimuli=[stimulus for stimulus, usual in weights.items() for _ in range(choice(usual))],
            favourites={},
            partition=choice((5, 15, 40)),
            new_trap=choice((20, 50, 90)),
            favourite_traps=choice((0, 30, 80)),
            loss=choice((0, 0, 5, 12)),
            filters=choice((0, 0, 15)),
            episodes=choice((40, 70, 100)),
            nesting=choice((30, 60, 90)),
            first_losses=choice((0, 30)),
            patience=choice((2, 4, 10)),
        )

    def _set_traps(self) -> None:
        moves = self._moves
        mixture = self._mixture
        if self._kinds and moves.percent(mixture.new_trap):
            kind = moves.draws.choice(self._kinds)
            self._traps[kind] = self._new_trap(kind)
            if not mixture.favourites:
                mixture.favourites[kind] = self._traps[kind]
        if moves.percent(mixture.favourite_traps):
            self._traps |= mixture.favourites

    def _take_due_branches(self) -> None:
        """Go on with other draws. That ends a fair phase, which would otherwise leave little to draw."""
        world = self._cluster.world
        while self._branches and world.time >= self._moves.origin_ns + self._branches[0].at_us * US:
            branch = self._branches.pop(0)
            self._moves.draws = world.streams.stream("branch", str(branch.seed))
            self._mixture = self._new_mixture()
            self._target = branch.node
            if self._episodes.is_fair:
                self._episodes.is_fair = False
                self._episode = None

    def _discovered(self, kind: Kind) -> None:
        """Note a new kind of moment. One that comes late is rare, so it may get a trap right away."""
        self._counts[kind] = 1
        self._kinds += [kind] * TRAP_WEIGHTS[kind[0]]
        if self._cluster.replies > 2:
            self._late.add(kind)
        if self._moves.percent(30 if kind in self._late else 8):
            self._active_traps()[kind] = self._new_trap(kind)

    def _new_trap(self, kind: Kind) -> _Trap:
        moves = self._moves
        reactions: list[Move]
        if self._cluster.replies and self._is_planned_fault_due():
            return _Trap(self._planned_fault, at_sender=moves.percent(50))
        if kind[0] is SENT_UNSYNCED:
            reactions = [self._stall]
        elif kind[0] is UNSYNCED:
            reactions = [self._stall, self._stall, self._crash]
        elif kind[0] is FIRST:
            reactions = [self._isolate, self._isolate, self._crash]
        else:
            reactions = [self._isolate, self._isolate, self._crash, self._stall, moves.request]
            reactions += [moves.overdue_timer, self._flood, self._reconnect]
        if kind[0] is GETS:
            reactions += [self._isolate, moves.hold, moves.replace_message, moves.reorder]
            reactions += [self._delay] * 3
        if self._may_be_transfer(kind):
            reactions += [self._leave_behind, self._crash, self._interrupt_transfer] * 3
        if kind[0] is SYNCS:
            reactions += [self._stall] * 4
        if kind[0] is REPLIED:
            reactions += [moves.read_elsewhere, moves.read_elsewhere, moves.crash_many, self._isolate]
        return _Trap(moves.draws.choice(reactions), at_sender=moves.percent(50))

    def _change_filters(self) -> None:
        """Block some types of messages, so that one phase of the protocol fails again and again while others work."""
        moves = self._moves
        self._blocked.clear()
        for kind in self._counts:
            if kind[0] is GETS and moves.percent(25):
                spared = moves.draws.below(3)
                self._blocked.update((kind, node) for node in moves.draws.shuffle(moves.names)[spared:])

    # --- faults, and the episodes that may follow them ----------------------------------------------------

    def _is_followed(self) -> bool:
        return self._moves.percent(self._mixture.episodes)

    def _is_planned_fault_due(self) -> bool:
        return bool(self._outage or self._moves.cues) and self._moves.percent(PLANNED_PERCENT)

    def _planned_fault(self) -> None:
        """Begin the long outage, which no trap may cut short, or else give a cue."""
        moves = self._moves
        if self._outage:
            if moves.cues and moves.percent(40):
                moves.cue(moves.focus)
                moves.focus = moves.draws.choice(moves.names)
            self._begin(self._compound.outage(moves.focus, self._outage))
            self._calm_until_us = moves.now_us + self._outage * self._setting.recovery_us
            self._outage = 0
        elif moves.cues:
            self._begin(self._compound.cue(moves.focus))

    def _short_outage(self) -> None:
        self._begin(self._compound.outage(self._moves.some_node(self._moves.names), 1))

    def _lead_again(self) -> None:
        moves = self._moves
        self._begin(self._compound.lead_again(moves.member(moves.leaders(moves.names) or moves.names)))

    def _interrupt_transfer(self) -> None:
        self._begin(self._compound.interrupt_transfer(self._moves.focus))

    def _restart(self) -> None:
        self._moves.focus = self._moves.some_node(self._moves.names)
        self._crash()

    def _fail_over(self) -> None:
        moves = self._moves
        candidates = moves.leaders(moves.names) or moves.names
        absent = self._setting.dispensable if moves.percent(30) else ""
        self._begin(self._episodes.go_on_without(absent or moves.member(candidates)))

    def _fall_behind(self) -> None:
        self._begin(self._episodes.fall_behind(self._moves.follower()))

    def _leave_behind(self) -> None:
        self._begin(self._episodes.fall_behind(self._moves.focus))

    def _delay(self) -> None:
        self._begin(self._episodes.delay())

    def _isolate(self) -> None:
        if self._episode is not None or self._is_followed():
            self._begin(self._episodes.go_on_without(self._moves.focus))
        else:
            self._moves.isolate(self._moves.focus)

    def _crash(self) -> None:
        moves = self._moves
        if moves.percent(15):
            self._begin(self._compound.restart_twice(moves.focus))
            return
        moves.crash(moves.focus)
        if moves.percent(self._episodes.echoes):
            moves.flood(lambda delivery: delivery[1] == moves.focus, rarest=True)
        if self._is_followed() and self._moves.percent(70):
            self._begin(self._episodes.rely_on(self._moves.focus))

    def _stall(self) -> None:
        if self._episode is not None or self._is_followed():
            self._begin(self._episodes.lose_writes(self._moves.focus))
        else:
            self._moves.add("stall", self._moves.focus)

    def _flood(self) -> None:
        self._moves.flood_focus()
        if self._episode is None and self._is_followed():
            self._begin(self._episodes.rely_on(self._moves.focus))

    def _reconnect(self) -> None:
        """Heal in the middle of a round, so that a node gets late messages in a state that does not last."""
        moves = self._moves
        moves.add("heal")
        moves.flood(lambda delivery: delivery[1] == moves.focus, ["release"])
