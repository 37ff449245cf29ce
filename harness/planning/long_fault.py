"""Plans one fault that outlasts the allowance, and says which setting would if a run has none.

Random faults are mostly shorter than the allowance, and so would never show whether the healthy part keeps serving.
The long fault comes last and alone, and hits only nodes that the system claims to do without.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

import msgspec

from harness.planning.generated_faults import with_tolerated_drift
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.timeouts import allowance_s
from nemeses import durations
from nemeses.aiming import EXPLICIT, Aim, aim, without_leader
from nemeses.draws import weighted
from nemeses.family import Family, Shape, Slot, single
from nemeses.fault import Fault
from nemeses.schedule import drawable

TIME_LIMIT_S = 20.0
"""the default length of runs with groups: with the default allowance, half is left for other faults"""
TIMEOUTS = 4
"""how many request timeouts the fault lasts beyond the allowance, so that three requests can be overdue"""
BUSY_TIMEOUTS = 3
"""the same with two or more clients for each node, in a system without groups"""
PERCENT_MAX = 60
"""the share of a run that the long fault may take, in a system without groups"""
REMOVING = ("kill", "pause", "partition", "power-loss")
DEGRADING = ("link", "clock", "disk", "resource")
CLEAN_SPLITS = ("halves", "random-halves", "majority", "isolated-node", "isolated-leader")
"""the partitions that leave no node half connected"""
FEW = ("one", "leader", "follower", "minority", "leader-minority")
"""the targets that never have more nodes than may fail"""
HALF = ("half", "first-half")


class Choice(NamedTuple):
    """A variant and a target during which the system must serve. No target stands for the Byzantine nodes."""

    family: Family
    shape: Shape
    target: str | tuple[str, ...]

    @property
    def is_clean(self) -> bool:
        """Whether it takes its nodes away entirely, which every system that tolerates a failure must survive."""
        if self.family.name == "partition":
            return self.shape.name in CLEAN_SPLITS
        return self.family.name in REMOVING


class Remedy(msgspec.Struct, frozen=True):
    """The field to change so that a run gets a long fault. ``fault`` is the name to add to ``nemesis``."""

    field: Literal["time_limit", "nemesis", "faults"]
    seconds: int
    fault: str = ""

    def __str__(self) -> str:
        if self.field == "time_limit":
            return f"set `time_limit: {self.seconds}` to make room for a longer one"
        if self.field == "nemesis":
            return f"add `{self.fault}:{self.seconds}s` to `nemesis`"
        return f"let one of the `faults` last {self.seconds} s"


def dispensable_nodes(sut: SystemUnderTest) -> list[str]:
    """Return the nodes of groups without which some requests may have to be served."""
    if sut.is_application:
        return []
    served = [node for group in sut.groups if group.serves for node in group.nodes]
    return [
        node
        for group in sut.groups
        for node in sut.exemptions.targets(group.nodes)
        if group.may_fail or (sut.needs is not None and served != [node])
    ]


def field_has_effect(spec: RunSpec) -> bool:
    """Return whether the field ``long_fault`` may have an effect. A system with groups always has its long fault."""
    return not spec.groups and _leaves_lengths_open(spec)


def _leaves_lengths_open(spec: RunSpec) -> bool:
    """Return whether the run's faults are generated, and no setting says how long they last."""
    has_duration = any(durations.split(name)[1] is not None for name in spec.nemesis)
    return bool(spec.nemesis) and spec.interval is None and spec.heal == "all" and not has_duration


def long_fault(subject: Subject, aims: Sequence[Aim], stream: Stream) -> Fault | None:
    """Return a requested kind of fault for the end of the run; None if the run gets none."""
    if subject.sut.groups:
        return _on_a_group(subject, aims, stream)
    spec, choices = subject.spec, _choices(subject, aims)
    if not (choices and spec.long_fault and _leaves_lengths_open(spec)):
        return None
    if spec.time_limit < _room_s(subject):
        return None
    family, shape, target = weighted(stream, [(one, max(1, one.shape.weight)) for one in choices])
    length_ms = int(_length_s(subject) * 1000)
    slot = Slot(int(spec.time_limit * 1000) - length_ms, length_ms, spec.member_names(), stream)
    fault = slot.fault(family.name, shape, target)
    if not subject.sut.has_leader:
        fault = without_leader(family, fault, spec.nodes)
    return next(iter(with_tolerated_drift([fault], subject.sut, subject.config)), None)


def after(faults: Sequence[Fault], last: Fault) -> list[Fault]:
    """Append the long fault. A Byzantine one gets its targets here: the nodes of the earlier ones of its type."""
    target = last.target or next(fault.target for fault in faults if fault.family == last.family)
    return [*faults, msgspec.structs.replace(last, target=target)]


def remedy(subject: Subject) -> Remedy:
    """Return how to get a long fault into a run whose faults were all too short."""
    spec, length_s = subject.spec, _length_s(subject)
    if spec.faults:
        return Remedy("faults", math.ceil(length_s))
    aims = [aim(name, subject.places) for name in spec.nemesis]
    if subject.sut.groups:
        nodes = dispensable_nodes(subject.sut)
        can_plan = bool(_group_choices(subject, aims))
        name = f"kill:{nodes[0] if nodes else 'one'}"
    else:
        choices = _choices(subject, aims)
        can_plan = bool(choices) and spec.long_fault
        names = (f"{one.family.name}:{one.shape.name}" for one in choices if one.is_clean or one.family.liars)
        name = next(names, "kill:one")
    if can_plan and _leaves_lengths_open(spec) and spec.time_limit < _room_s(subject):
        return Remedy("time_limit", math.ceil(_room_s(subject)))
    return Remedy("nemesis", math.ceil(length_s), name)


def _length_s(subject: Subject) -> float:
    """Return the allowance, plus the time in which enough requests to prove an outage are sent and time out."""
    spec = subject.spec
    is_busy = spec.clients() >= 2 * spec.nodes and not subject.sut.groups
    return allowance_s(subject) + (BUSY_TIMEOUTS if is_busy else TIMEOUTS) * spec.op_timeout


def _room_s(subject: Subject) -> float:
    """Return the shortest time limit with which every seed gets the long fault."""
    return 100 * _length_s(subject) / (50 if subject.sut.groups else PERCENT_MAX)


def _choices(subject: Subject, aims: Sequence[Aim]) -> list[Choice]:
    """Return the requested faults during which a system without groups must serve. Clean ones are preferred."""
    spec, sut = subject.spec, subject.sut
    if "may_fail" not in sut.stated or not subject.may_fail(spec.nodes) or spec.upgrade_from:
        return []
    if byzantine := [one for one in aims if one.family.liars]:  # their nodes never count as healthy again
        is_tolerated = sut.half_connected and max(1, spec.liars) <= sut.may_lie(spec.nodes)
        choices = [Choice(one.family, shape, ()) for one in byzantine for shape in _variants(one, spec.nodes)]
        return choices if is_tolerated else []
    choices = [choice for one in aims for choice in _choices_of(subject, one)]
    clean = [choice for choice in choices if choice.is_clean]
    return clean or (choices if sut.half_connected else [])


def _choices_of(subject: Subject, wanted: Aim) -> Iterator[Choice]:
    family, nodes = wanted.family, subject.spec.nodes
    if family.name not in (*REMOVING, *DEGRADING) or wanted.others:
        return
    tolerable = (*FEW, *HALF) if nodes // 2 <= subject.may_fail(nodes) else FEW
    for shape in (one for one in _variants(wanted, nodes) if one.weight and one.series is single):
        ways = [way for way, _ in shape.targets if way in tolerable]
        if wanted.nodes:
            targets = [(node,) for node in wanted.nodes if "one" in ways]
            yield from (Choice(family, shape, target) for target in targets)
        elif family.name in REMOVING:
            yield from (Choice(family, shape, way) for way in ways)
        elif ways:  # nothing is promised while the leader is degraded
            yield Choice(family, shape, "follower")


def _variants(wanted: Aim, nodes: int) -> list[Shape]:
    return [wanted.shape] if wanted.shape else drawable(wanted.family, nodes, led=False, tolerates=())


def _group_choices(subject: Subject, aims: Sequence[Aim]) -> list[tuple[str, str]]:
    nodes = dispensable_nodes(subject.sut)
    return [
        (one.family.name, node)
        for one in aims
        if one.family.name in REMOVING and one.shape is None and not one.others
        for node in nodes
        if node in (one.nodes or nodes)
    ]


def _on_a_group(subject: Subject, aims: Sequence[Aim], stream: Stream) -> Fault | None:
    """Return the long fault of a system with groups, which gets one in hunts too.

    If it would take more than half of the run, only half of the seeds get it.
    """
    spec, choices = subject.spec, _group_choices(subject, aims)
    if not choices or spec.interval is not None or spec.heal != "all" or any(one.length_ms for one in aims):
        return None
    length_s = _length_s(subject)
    if length_s > 0.9 * spec.time_limit or (2 * length_s > spec.time_limit and stream.below(2)):
        return None
    (family, node), stop_ms = stream.choice(choices), int(spec.time_limit * 1000)
    start_ms = stop_ms - int(length_s * 1000)
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape=EXPLICIT, target=(node,))
