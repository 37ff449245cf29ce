"""Derives a short run by adding faults at a moment of an earlier one, which it repeats exactly until then."""

from __future__ import annotations

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from harness.hunting.frontier import Start
from harness.hunting.generate_long_run import OPERATOR
from harness.hunting.generate_short_run import span_ms, unreliable
from harness.hunting.space import SearchSpace
from harness.planning.plan import looked_up
from harness.planning.random_streams import Stream
from harness.planning.spec import MS, RunSpec
from harness.planning.subject import MEMBERSHIP
from harness.planning.upgrades import is_upgrade
from nemeses import registry as nemeses
from nemeses.draws import weighted
from nemeses.family import Slot
from nemeses.fault import Fault
from nemeses.types import request, step, upgrade
from nemeses.types.disk import DAMAGES, LOST

RECOVERIES_MAX, FAULTS_MAX = 4, 10
"""Runs are derived only from moments within this many recovery times, of runs with no more faults than this."""
STAY_DOWN_PPM, UNRELIABLE_PPM, SECOND_PPM = 300_000, 150_000, 250_000
"""how often an action is followed by a node that stays down, by unreliable links, and by another action"""
CALM_PPM = 150_000
"""how often the faults meet a healthy cluster instead: rare situations are mostly those in which little works"""
TRIES = 8


def derived_run(space: SearchSpace, start: Start, draws: Stream, calm_ppm: int = CALM_PPM) -> RunSpec | None:
    """Return the run of ``start`` with more faults from its moment on, or None if none fits."""
    if start.unsynced:
        return _challenged(space, start, draws)
    calm = draws.chance(calm_ppm)
    start = _calm(start, draws) if calm else start
    at = _At(space, start, draws)
    spec, added = at.spec, (at.supported(at.crash_unsynced()) if calm and draws.below(2) else []) or at.act()
    if not added:
        return None
    if draws.chance(SECOND_PPM):
        at.move(added)
        added += at.act()
    added += at.first_upgrade(added)
    end_ms = max(fault.stop_ms for fault in added)
    if draws.chance(UNRELIABLE_PPM):
        at.ms = draws.choice((at.ms, end_ms))
        added += at.supported(at.unreliable())
    if draws.chance(STAY_DOWN_PPM) and not any(fault.permanent for fault in added):
        # The others must then recover from this very state, and all of them are needed.
        at.ms = draws.choice((start.ms, end_ms - 1))
        added += at.supported(at.stay_down())
    end_ms = max(fault.stop_ms for fault in added)
    # The main phase includes some of the recovery, so that further runs can be derived from that.
    limit_ms = end_ms + at.recovery_ms * draws.choice((0, 0, 1, 2, 4)) // 4
    # What was planned for later was drawn without regard to this moment, and is mostly left out.
    later_ms = start.ms if draws.below(4) else end_ms - 1
    kept = [_ended_by(f, draws.choice((end_ms, limit_ms))) for f in spec.faults if f.start_ms <= later_ms]
    # A fault's random choices depend on its place in the list, which stays the same if the list is sorted.
    faults = sorted([*kept, *added], key=lambda fault: fault.start_ms)
    return replace(spec, faults=faults, time_limit=limit_ms / 1000)


def _challenged(space: SearchSpace, start: Start, draws: Stream) -> RunSpec | None:
    """Return the run of ``start`` in which an early acknowledgement is followed by a power loss."""
    at = _At(space, start, draws)
    added = at.supported(at.lose_unsynced(start.unsynced))
    if not added:
        return None
    added += at.first_upgrade(added)
    ended = [f for f in at.spec.faults if f.start_ms <= start.ms and not f.permanent]
    limit_ms = max(fault.stop_ms for fault in added)
    kept = [_ended_by(f, limit_ms if _is_throughout(f) else added[0].stop_ms) for f in ended]
    return replace(at.spec, faults=[*kept, *added], time_limit=limit_ms / 1000)


def _calm(start: Start, draws: Stream) -> Start:
    """Return the run without what disturbs it, and a time at which it should serve."""
    spec = start.spec()
    spec = replace(spec, faults=[fault for fault in spec.faults if _is_throughout(fault)])
    recovery_ms = spec.short_ns // MS
    ms = draws.between(recovery_ms * 3 // 4, recovery_ms * 3 // 2)
    return Start(msgspec.msgpack.encode(spec), start.steps, ms, draws.choice(spec.member_names()), "", ())


def _is_throughout(fault: Fault) -> bool:
    """Return whether a fault times requests, or lies, from the start of the run."""
    goes_on = fault.family == request.FAMILY.name or nemeses.get(fault.family).liars
    return bool(goes_on) and not fault.start_ms and fault.shape != request.HAND_OVER


def _ended_by(fault: Fault, end_ms: int) -> Fault:
    """Return a fault that ends by ``end_ms``. One that times requests or lies throughout goes on doing so."""
    return replace(fault, stop_ms=end_ms if _is_throughout(fault) else min(fault.stop_ms, end_ms))


class _At:
    """Builds faults at one moment of ``node``, ``ms`` into the main phase. An action that does not fit gives none."""

    def __init__(self, space: SearchSpace, start: Start, draws: Stream) -> None:
        self.spec = start.spec()
        self.ms = self._moment_ms = start.ms
        self.recovery_ms = max(1, self.spec.short_ns // MS)
        self._space = space
        self._draws = draws
        self._node = start.node
        self._message = start.message
        self._nodes = self.spec.node_names()
        self._members = tuple(n for n in start.members if n in self._nodes) or self.spec.member_names()
        self._others = tuple(node for node in self._members if node != start.node)

    def act(self) -> list[Fault]:
        """Choose an action that fits the moment and the system, and return its faults."""
        actions: list[tuple[Callable[[], list[Fault]], int]] = [
            (self.crash, 6),
            (self.vanish, 5),
            (self.crash_unsynced, 5),
            (self.crash_on_write, 2),
            (self.stall, 1),
            (self.pause, 1),
            (self.damage, 2),
            (self.cut, 6),
            (self.hold_back, 2),
            (self.unreliable, 2),
            (self.stay_down, 2),
            (self.operator, 4),
            (self.misdeliver, 24) if self._message else (self.miss, 4),
            *([(self.change_version, 8)] if self.spec.upgrade_from is not None else []),
        ]
        found = (self.supported(weighted(self._draws, actions)()) for _ in range(TRIES))
        return next((faults for faults in found if faults), [])

    def supported(self, faults: list[Fault]) -> list[Fault]:
        return faults if all(fault.family in self._space.faults for fault in faults) else []

    def move(self, faults: list[Fault]) -> None:
        """Go on to a time at the start or the end of ``faults``, or in between."""
        end_ms = max(fault.stop_ms for fault in faults)
        self.ms = self._draws.choice((self.ms, self._draws.between(self.ms, end_ms), end_ms))
        self._message = ""

    # --- nodes ----------------------------------------------------------------------------------------------

    def crash(self, whom: tuple[str, ...] = (), how: str = "") -> list[Fault]:
        """Crash nodes, some of them again just after their restart."""
        whom = whom or self._whom()
        first = self._lasting(how or self._how(), whom, shorter=6)
        if self._draws.below(3):
            return [first]
        return [
            first,
            self._lasting(self._how(), whom, shorter=6, after_ms=first.stop_ms + self._span(6) // 4),
        ]

    def vanish(self) -> list[Fault]:
        """Crash nodes, and lose their messages that are still in flight."""
        crash = self._lasting(self._how(), self._whom(), shorter=4)
        cut = replace(
            crash, family="partition", target=(self._node,), stop_ms=crash.stop_ms + self.recovery_ms // 8
        )
        return [cut, crash] if len(self._nodes) > 1 else []

    def crash_unsynced(self) -> list[Fault]:
        """Stall the next sync of the node, of all members or of all but one, and crash them before it ends.

        That one is then cut off, so that the others must go on with what they have kept.
        """
        draws, ms = self._draws, self.ms
        spared = draws.choice(self._members)
        most = tuple(node for node in self._members if node != spared) or self._members
        whom = weighted(draws, (((self._node,), 3), (most, 3), (self._members, 1)))
        stalled_ms = self._span(2)
        stall = self._trap(step.STALL, nth=1, delay_ms=stalled_ms + 2, stop_ms=ms + stalled_ms + 2)
        self.ms += stalled_ms
        crashes = self.crash(whom, draws.choice((self._how(), step.POWER_LOSS)))
        self.ms = ms
        stop_ms = crashes[-1].stop_ms + self.recovery_ms * draws.between(2, 4) // 2
        cut = replace(crashes[0], family="partition", target=(spared,), stop_ms=stop_ms)
        stalls = [replace(stall, target=(node,)) for node in whom]
        return [*stalls, *crashes, *([cut] if whom is most and spared not in most else [])]

    def lose_unsynced(self, whom: tuple[str, ...]) -> list[Fault]:
        """Cut the power of these nodes, and isolate the others, so that they must go on with what they have kept."""
        crash = self._lasting(step.POWER_LOSS, whom, shorter=6)
        others = tuple(node for node in self._members if node not in whom)
        stop_ms = crash.stop_ms + self.recovery_ms * self._draws.between(3, 4) // 2
        return [
            crash,
            *([replace(crash, family="partition", target=others, stop_ms=stop_ms)] if others else []),
        ]

    def crash_on_write(self) -> list[Fault]:
        return [self._trap(step.CRASH_ON_WRITE, during=step.ANY)]

    def stall(self) -> list[Fault]:
        stall = self._trap(step.STALL, nth=1)
        return [replace(stall, target=(node,)) for node in self._whom()]

    def pause(self) -> list[Fault]:
        return [self._lasting("pause", (self._node,))]

    def damage(self) -> list[Fault]:
        """Damage the node's data. Only one node of a run is damaged, so that an intact copy remains."""
        shapes = set(DAMAGES)
        if len(self._members) < 3 or self.spec.spares:  # the node may come to hold the only copy of a write
            shapes.remove(LOST)
        names = [name for name in self._space.faults.get("disk", ()) if name.partition(":")[2] in shapes]
        earlier = [fault for fault in self.spec.faults if fault.family == "disk"]
        alone = all(fault.target == (self._node,) and fault.stop_ms < self.ms for fault in earlier)
        if not names or not alone or len(self._members) < 2:
            return []
        [fault] = self._drawn(self._draws.choice(names), self.ms + 1)
        return [replace(fault, target=(self._node,), stop_ms=fault.start_ms + self._span(6))]

    def stay_down(self) -> list[Fault]:
        """Kill a member for good, if the others can do without it."""
        spec, size = self.spec, len(self._members)
        liars = {node for f in spec.faults if nemeses.get(f.family).liars for node in f.target}
        gone = sum(fault.permanent for fault in spec.faults)
        spare = min(looked_up(spec).may_fail(size), size - 2) - len(liars) > gone
        # Byzantine nodes are faulty already, so they may also stop for good.
        choices = self._members if spare else () if gone else sorted(liars)
        return [
            replace(self._lasting("kill", (n,), shorter=6), permanent=True)
            for n in self._draws.shuffle(choices)[:1]
        ]

    def change_version(self) -> list[Fault]:
        """Upgrade nodes, or roll them back if the first of them has been upgraded."""
        whom = self._whom()
        earlier = [f for f in self._upgrades(self.ms) if whom[0] in f.target]
        is_new = bool(earlier) and upgrade.destination(earlier[-1]) == upgrade.NEW
        shape = upgrade.ROLLBACK if is_new else upgrade.ALL if whom == self._nodes else upgrade.CANARY
        return [replace(self._lasting(upgrade.NAME, whom, shorter=6), shape=shape)]

    def first_upgrade(self, added: list[Fault]) -> list[Fault]:
        """Return an upgrade if the hunt is for upgrades, and neither the run so far nor ``added`` has one."""
        has_one = self._upgrades(self._moment_ms) or any(is_upgrade(fault.family) for fault in added)
        if self.spec.upgrade_from is None or has_one:
            return []
        return [replace(fault, shape=upgrade.CANARY) for fault in self.change_version()]

    def _upgrades(self, ms: int) -> list[Fault]:
        return [fault for fault in self.spec.faults if is_upgrade(fault.family) and fault.start_ms <= ms]

    # --- messages -------------------------------------------------------------------------------------------

    def misdeliver(self) -> list[Fault]:
        """Drop, delay or duplicate the message, or crash its sender right after it."""
        draws = self._draws
        shape = draws.choice(
            (step.DROP, step.DELAY, step.DELAY, step.DUPLICATE, step.DUPLICATE, step.CRASH_ON_SEND)
        )
        return [self._trap(shape, message=self._message, nth=1 + (draws.below(4) == 0))]

    def miss(self) -> list[Fault]:
        """Lose the message that caused the event."""
        cut = replace(self._lasting("partition", (self._node,)), start_ms=self.ms, stop_ms=self.ms + 1)
        return [cut] if len(self._nodes) > 1 else []

    def cut(self) -> list[Fault]:
        """Cut off the node or another, or the two of them, or cut one direction or one link."""
        draws, node = self._draws, self._node
        if not self._others:
            return []
        other = draws.choice(self._others)
        cut = self._lasting(
            "partition", weighted(draws, (((node,), 4), ((other,), 2), (tuple(sorted((node, other))), 1)))
        )
        if len(cut.target) >= len(self._nodes):
            return []
        if cut.target != (node,) or draws.below(2):
            return [cut]
        others = draws.choice((other, " ".join(self._others)))
        return [
            replace(
                cut,
                shape="between",
                parameters={"others": others, "direction": draws.choice(("both", "in", "out"))},
            )
        ]

    def hold_back(self) -> list[Fault]:
        """Delay what the node sends or receives for a while, so that it arrives when it is out of date."""
        draws = self._draws
        if not self._others:
            return []
        delay_ms = self._span()
        parameters: dict[str, int | str] = {
            "delay_us": delay_ms * 1000,
            "others": draws.choice((draws.choice(self._others), " ".join(self._others))),
            "direction": draws.choice(("in", "out")),
        }
        fault = self._lasting("link", (self._node,))
        return [
            replace(
                fault,
                shape="between",
                start_ms=self.ms,
                stop_ms=fault.stop_ms + delay_ms,
                parameters=parameters,
            )
        ]

    def unreliable(self) -> list[Fault]:
        stop_ms = self.ms + self.recovery_ms * self._draws.between(1, 3) // 2 + 1
        return [unreliable(self._draws, self.ms, stop_ms, self.recovery_ms)] if len(self._nodes) > 1 else []

    # --- requests -------------------------------------------------------------------------------------------

    def operator(self) -> list[Fault]:
        """Send an operator's request, some of them while slow disks keep clients' writes pending."""
        draws, faults = self._draws, self._space.faults
        names = [name for name in OPERATOR if self._space.has(name)]
        # Adding spares would change the run from its start.
        if self.spec.spares and draws.below(3):
            names = faults.get(MEMBERSHIP, names)
        if not names:
            return []
        if draws.below(3):
            return self._drawn(draws.choice(names), self.ms)
        delay_ms = draws.between(self.recovery_ms // 4, self.recovery_ms)
        stalled = self._trap(step.STALL, nth=1, delay_ms=delay_ms, stop_ms=self.ms + 2 * delay_ms + 1)
        later = self._drawn(draws.choice(names), self.ms + draws.below(delay_ms + 1))
        return [*(replace(stalled, target=(node,)) for node in self._nodes), *later]

    # --- parts of faults ------------------------------------------------------------------------------------

    def _span(self, shorter: int = 1) -> int:
        return max(1, span_ms(self._draws, self.recovery_ms) >> self._draws.below(shorter))

    def _how(self) -> str:
        return self._draws.choice((step.KILL, step.POWER_LOSS))

    def _whom(self) -> tuple[str, ...]:
        """Choose the targets: usually the node of the moment, else another member, all others or all nodes."""
        own = (self._node,)
        others = self._others or own
        return weighted(
            self._draws, ((own, 5), ((self._draws.choice(others),), 1), (others, 1), (self._nodes, 2))
        )

    def _lasting(self, family: str, target: tuple[str, ...], shorter: int = 1, after_ms: int = 0) -> Fault:
        """Return a fault that starts just after the moment, or after ``after_ms``."""
        start = max(self.ms, after_ms) + 1
        return Fault(
            start_ms=start,
            stop_ms=start + self._span(shorter),
            family=family,
            shape="explicit",
            target=target,
        )

    def _trap(self, name: str, stop_ms: int = 0, **given: int | str) -> Fault:
        """Return a fault at a single step of the node, which is armed just before the moment."""
        shape = step.FAMILY.shape(name)
        assert shape is not None
        span = self._span(4)
        given = {"delay_ms": span, "down_ms": span, **given}
        return Fault(
            start_ms=self.ms,
            stop_ms=stop_ms or self.ms + span + self.recovery_ms // 8 + 1,
            family=step.FAMILY.name,
            shape=name,
            target=(self._node,),
            parameters={name: given.get(name, drawn) for name, drawn in shape.draw(self._draws).items()},
        )

    def _drawn(self, name: str, start_ms: int) -> list[Fault]:
        """Return a fault of the variant ``name`` with random targets and parameters."""
        family, shape = nemeses.parse(name)
        assert shape is not None
        return shape.series(
            family.name, shape, Slot(start_ms, self._span(3), self._nodes, self._draws, self.recovery_ms)
        )
