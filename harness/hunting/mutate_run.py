"""Derives a short run from the previous one by adding a fault at a moment that occurred in it.

The simulation is deterministic, so the new run repeats the old one's main phase up to that moment, and the
fault meets it. A moment is a message or a trace event. Each kind is chosen about equally often, however rarely
it occurs. Several such steps in a row reach states that need several coincidences, which independent random
faults seldom produce.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple, replace

from harness.hunting.generate_long_run import OPERATOR
from harness.hunting.generate_short_run import span_ms, unreliable
from harness.hunting.space import SearchSpace
from harness.planning.plan import Plan
from harness.planning.random_streams import Stream
from harness.planning.spec import MS, RunSpec
from harness.planning.subject import MEMBERSHIP
from harness.sim.step_faults import tag_of
from nemeses import registry as nemeses
from nemeses import request, step
from nemeses.draws import weighted
from nemeses.family import Slot
from nemeses.fault import Fault

ROUTINE = frozenset({"synced", "killed", "power_lost", "paused", "clock"})
"""kinds of trace events that are no moments: they come with others, or say that the node cannot act"""
RECOVERIES_MAX = 7
"""how many recovery times the main phase may grow to"""
AT_MESSAGE = (
    ("message", 12),
    ("unreliable", 4),
    ("vanish", 2),
    ("stay down", 2),
    ("stall", 1),
    ("operator", 3),
)
AT_EVENT = (
    ("miss", 5),
    ("crash", 4),
    ("isolate", 4),
    ("vanish", 5),
    ("stay down", 4),
    ("write", 4),
    ("stall", 2),
    ("pause", 1),
    ("unreliable", 2),
    ("operator", 4),
)
"""what is done at a message and at a trace event, with weights. To *miss* is to lose the message that caused the
event. To *vanish* is to crash and lose the messages that are still in flight
"""
TRIES = 8

Kind = tuple[str, Any]


class Moment(Struct, frozen=True, gc=False):
    time_ns: int
    node: str


class Moments:
    """The moments of one run by kind: a trace event's kind with its node's role, or a message's tag with its flags.

    The flags are the fields that are true or false, so that a rejection is a kind of its own.
    """

    def __init__(self) -> None:
        self._events: dict[Kind, list[Moment]] = {}
        self._roles: dict[str, Any] = {}
        self._messages: list[tuple[int, str, Any]] = []

    def observe(self, _index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        if kind not in ROUTINE:
            if kind in ("role", "started"):
                self._roles[node] = data.get("role")
            name = kind, self._roles.get(node)
            self._events.setdefault(("", name), []).append(Moment(time, node))

    def sent(self, time: int, node: str, message: Any) -> None:
        self._messages.append((time, node, message))

    def between(self, first: int, last: int) -> dict[Kind, list[Moment]]:
        """Return the moments in an interval, each kind's in their order."""
        found = {
            kind: within
            for kind, moments in self._events.items()
            if (within := [moment for moment in moments if first <= moment.time_ns < last])
        }
        for time, node, message in self._messages:
            if first <= time < last:
                fields = astuple(message) if isinstance(message, Struct) else ()
                flags = tuple([field for field in fields if type(field) is bool])
                found.setdefault((tag_of(type(message)), flags), []).append(Moment(time, node))
        return found


class Aim:
    """Chooses moments and faults for a batch of runs. It prefers the kinds of moments that it has used least."""

    def __init__(self, space: SearchSpace) -> None:
        self._space = space
        self._used: Counter[Kind] = Counter()

    def next_run(self, planned: Plan, moments: Moments, origin_ns: int, after_ms: int) -> RunSpec | None:
        """Return the run ``planned`` with more faults, which start at one of its moments from ``after_ms`` on.

        ``origin_ns`` is when its main phase began. Returns None if no moment is left.
        """
        spec = planned.spec
        draws, recovery_ms = planned.streams.stream("aim", str(self._used.total())), spec.short_ns // MS
        late = moments.between(origin_ns + after_ms * MS, origin_ns + RECOVERIES_MAX * spec.short_ns)
        if not late:
            return None
        kind = weighted(draws, [(kind, 720 // (1 + self._used[kind]) ** 2 + 1) for kind in late])
        self._used[kind] += 1
        # The first of a kind begin an exchange or the recovery from a fault, and the last one ends it.
        found = late[kind]
        moment = draws.choice(draws.choice((found[:1], found[:3], found[-1:], found, found)))
        at = _At(planned, draws, (moment.time_ns - origin_ns) // MS, moment.node)
        choices = (
            self._faults(at, weighted(draws, AT_MESSAGE if kind[0] else AT_EVENT), kind[0])
            for _ in range(TRIES)
        )
        faults = next((faults for faults in choices if faults and self._supported(faults)), None)
        if faults is None:
            return None
        # What was planned for later was drawn without regard to this moment, so the run ends soon after it.
        limit_ms = faults[-1].start_ms + 1 + recovery_ms * draws.choice((1, 2, 2, 4)) // 4
        kept = [_ended_by(fault, limit_ms) for fault in spec.faults if fault.start_ms < limit_ms]
        return replace(spec, faults=[*kept, *faults], time_limit=limit_ms / 1000)

    def _supported(self, faults: list[Fault]) -> bool:
        return all(fault.family in self._space.faults for fault in faults)

    def _faults(self, at: _At, action: str, message: str) -> list[Fault]:
        """Return the faults of an action; none if it does not fit this moment or this system."""
        draws = at.draws
        how = draws.choice((step.KILL, step.POWER_LOSS))
        match action:
            case "message":
                shape = draws.choice(
                    (step.DROP, step.DELAY, step.DUPLICATE, step.DUPLICATE, step.CRASH_ON_SEND)
                )
                return [at.trap(shape, message=message, nth=1 + (draws.below(4) == 0))]
            case "miss" if len(at.nodes) > 1:
                return [replace(at.lasting("partition", (at.node,)), start_ms=at.ms, stop_ms=at.ms + 1)]
            case "unreliable" if len(at.nodes) > 1:
                return [unreliable(draws, at.ms, at.ms + at.recovery_ms, at.recovery_ms)]
            case "crash":
                return [at.lasting(how, at.whom(), shorter=4)]
            case "isolate" if len(at.nodes) > 1:
                return [at.lasting("partition", (at.node,) if draws.below(3) else (draws.choice(at.nodes),))]
            case "vanish" if len(at.nodes) > 1:
                crash = at.lasting(how, (at.node,), shorter=4)
                return [
                    replace(crash, family="partition", stop_ms=crash.stop_ms + at.recovery_ms // 8),
                    crash,
                ]
            case "stay down" if at.may_stay_down():
                return [replace(at.lasting("kill", (draws.choice((at.node, *at.nodes)),)), permanent=True)]
            case "write":
                return [at.trap(step.CRASH_ON_WRITE, during=step.ANY)]
            case "stall":
                return [at.trap(step.STALL, nth=1, target=at.whom())]
            case "pause":
                return [at.lasting("pause", (at.node,))]
            case "operator":
                return self._operator(at)
        return []

    def _operator(self, at: _At) -> list[Fault]:
        """Return an operator's request, half of them while slow disks keep clients' writes pending."""
        draws, faults = at.draws, self._space.faults
        names = [name for name in OPERATOR if name in faults.get(name.partition(":")[0], ())]
        # Adding spares would change the run from its start.
        if at.planned.spec.spares and draws.below(2):
            names = faults.get(MEMBERSHIP, names)
        if not names:
            return []
        if draws.below(2):
            return at.drawn(draws.choice(names), at.ms)
        delay_ms = draws.between(at.recovery_ms // 4, at.recovery_ms)
        stalled = at.trap(step.STALL, nth=1, delay_ms=delay_ms)
        stalled = replace(stalled, stop_ms=at.ms + 2 * at.recovery_ms)
        later = at.drawn(draws.choice(names), at.ms + draws.below(delay_ms + 1))
        return [*(replace(stalled, target=(node,)) for node in at.nodes), *later]


def _ended_by(fault: Fault, limit_ms: int) -> Fault:
    """Return a fault that ends by the time limit. One that times requests lasts just as long as the main phase."""
    whole = fault.family == request.FAMILY.name and not fault.start_ms
    return replace(fault, stop_ms=limit_ms if whole else min(fault.stop_ms, limit_ms))


class _At:
    """A builder of faults that start at one moment of ``node``, in the millisecond ``ms`` of the main phase."""

    def __init__(self, planned: Plan, draws: Stream, ms: int, node: str) -> None:
        self.planned = planned
        self.draws = draws
        self.ms = ms
        self.node = node
        self.nodes = planned.spec.node_names()
        self.recovery_ms = max(1, planned.spec.short_ns // MS)

    def _span(self, shorter: int = 1) -> int:
        return max(1, span_ms(self.draws, self.recovery_ms) >> self.draws.below(shorter))

    def whom(self) -> tuple[str, ...]:
        """Choose the targets: usually the node of the moment, else another one, all others or all."""
        others = tuple(node for node in self.nodes if node != self.node) or self.nodes
        return weighted(
            self.draws, (((self.node,), 5), ((self.draws.choice(others),), 1), (others, 1), (self.nodes, 1))
        )

    def may_stay_down(self) -> bool:
        spec = self.planned.spec
        liars = {node for f in spec.faults if nemeses.get(f.family).liars for node in f.target}
        gone = sum(fault.permanent for fault in spec.faults) + len(liars)
        return gone < min(self.planned.may_fail(spec.nodes), spec.nodes - 2)

    def lasting(self, family: str, target: tuple[str, ...], shorter: int = 1) -> Fault:
        """Return a fault that starts just after the moment."""
        start = self.ms + 1
        return Fault(
            start_ms=start,
            stop_ms=start + self._span(shorter),
            family=family,
            shape="explicit",
            target=target,
        )

    def trap(self, name: str, target: tuple[str, ...] = (), **given: int | str) -> Fault:
        """Return a fault at a single step, which is armed just before the moment."""
        shape = step.FAMILY.shape(name)
        assert shape is not None
        span = self._span(4)
        given = {"delay_ms": span, "down_ms": span, **given}
        return Fault(
            start_ms=self.ms,
            stop_ms=self.ms + span + self.recovery_ms // 4 + 1,
            family=step.FAMILY.name,
            shape=name,
            target=target or (self.node,),
            parameters={name: given.get(name, drawn) for name, drawn in shape.draw(self.draws).items()},
        )

    def drawn(self, name: str, start_ms: int) -> list[Fault]:
        """Return a fault of the variant ``name`` with random targets and parameters."""
        family, shape = nemeses.parse(name)
        assert shape is not None
        return shape.bout(
            family.name, shape, Slot(start_ms, self._span(), self.nodes, self.draws, self.recovery_ms)
        )
