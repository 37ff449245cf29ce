"""Generates a run's fault schedule, and reads and writes it as YAML.

Faults of one family never overlap. They start roughly one interval apart, and most last 20 to 120 % of it. The
interval is fixed or a random multiple of the system's recovery time. Faults of different families may overlap
(nemeses/together.py). All faults end before the run's time limit. On a real cluster, faults that may hit the leader
normally outlast the failover.

Some runs have a few long faults instead, which expose systems that never recover on their own. A fault is usually
delayed until enough nodes are back to serve requests. A cluster that tolerates no failures gets one fault at a time.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypeAlias

import msgspec
import yaml

from nemeses import durations
from nemeses.aiming import Aim, Places, aim, aimed_shapes, without_leader
from nemeses.crash_points import CRASH_AT, POINT_TARGETS, is_at_points
from nemeses.draws import Draws, weighted
from nemeses.family import EXECUTION, LENGTH_MS_MIN, LIFE, MESSAGES, Family, Shape, Slot, single
from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.registry import parse
from nemeses.targets import check
from nemeses.together import Together, aimed, with_early_restart
from nemeses.turns import in_turns
from nemeses.types import upgrade
from nemeses.types.kill import NEVER_STARTS
from splitbrain_io import strict_yaml

FIRST_MS = 500
"""the earliest start of a fault, in ms after the start of the run: before, the cluster may have no leader to lose"""

SCALES = (50, 100, 200, 400)
"""the times between the starts of two faults, in percent of the time that the system takes to recover. A fault lasts
20 to 120 % of such an interval: from a tenth of the recovery time to five times as long"""
LONG_PPM = 250_000
"""the probability, for each family in a run, that its faults are few and long. Their interval is half of the run, so
that a system which never recovers has time to show it
"""
JOINT_PPM = 600_000
"""share of the runs in which faults of the first two families act together"""
SOON_MS = 100
"""longest time between two faults of which the second is planned to follow closely"""

OUTLAST_PPM = 800_000
"""on a real cluster, the share of the later faults that outlast a failover; the first of each family always does"""
MARGIN_MS_MAX = 20_000
"""a failover may take twice as long as was measured, but is not given more than this in addition"""
NO_QUORUM = frozenset({"all", "majority", "followers"})
NO_SUCCESSOR = NO_QUORUM | {"follower"}
"""targets that spare the leader, or leave no quorum to replace it"""
SUCCESSION = 5
"""recovery times that a fault on a new leader needs: for the election, for the fault, and before both"""

Variants: TypeAlias = tuple[Family, list[Shape]]


class MalformedScheduleError(ValueError):
    """A file that is not a schedule. The message is one line: file, path, and what was expected."""


class Schedule(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A list of faults sorted by start time. Faults are identified by their index in this list."""

    format: Literal[1] = 1
    faults: list[Fault] = []

    def dump(self, path: Path) -> None:
        """Write the schedule to ``path`` as YAML, replacing the file atomically."""
        scratch = path.with_name(f".{path.name}.tmp")
        scratch.write_text(to_yaml(self), encoding="utf-8")
        scratch.replace(path)

    @staticmethod
    def load(path: Path) -> Schedule:
        """Read a schedule from a YAML file. Raises OSError or MalformedScheduleError."""
        return parse_yaml(path.read_bytes(), str(path))


# --- planning -----------------------------------------------------------------------------------------------


def outlasting_ms(recovery_ms: int) -> int:
    """Return how long a fault must last for a failover, even a slow one, and for some writes after it."""
    return recovery_ms + min(recovery_ms, MARGIN_MS_MAX) + 1_000


def plan(
    nemesis: Sequence[str],
    nodes: Sequence[str],
    time_limit_ms: int,
    interval_ms: int,
    stream: Draws,
    *,
    liars: int = 1,
    led: bool = True,
    scale_ms: int | None = None,
    may_fail: int | None = None,
    tolerates: Collection[str] = (),
    outlast: bool = False,
    places: Places | None = None,
    aim_at_leader: bool = True,
    take_turns: bool = False,
) -> Schedule:
    """Generate a random schedule of the faults named in ``nemesis``, such as ``kill`` or ``partition:halves``.

    | parameter | meaning |
    |---|---|
    | ``liars`` | how many members Byzantine faults target |
    | ``led`` | whether the system has a leader |
    | ``scale_ms`` | how long the system takes to recover; if known, it replaces ``interval_ms`` |
    | ``may_fail`` | how many members may fail while the rest still serves; None: a minority |
    | ``tolerates`` | optional fault variants, such as ``disk:lost``, that this system tolerates |
    | ``outlast`` | whether the cluster is real, so that faults outlast a failover and wait for restarts |
    | ``places`` | the groups and nodes that a name may aim at, as in ``kill:worker`` |
    | ``aim_at_leader`` | whether the harness learns who leads; if not, only variants that are named aim at a leader |
    | ``take_turns`` | whether the names take turns, as suits an application (nemeses/turns.py) |

    If a name has no variant, variants are chosen at random. Names with a duration get the end of the run
    (nemeses/durations.py), and are never cut short, even by the time limit. Raises ValueError
    if a name is unknown, or if a variant needs more nodes or a leader.
    """
    hold_ms = outlasting_ms(scale_ms) if outlast and led and scale_ms else 0
    succession = led and not (hold_ms and SUCCESSION * (scale_ms or 0) > time_limit_ms)
    aims = [(name, aim(name, places or {})) for name in nemesis]
    variants = partial(_variants, nodes=len(nodes), led=led, succession=succession, tolerates=tolerates)
    turns = [variants(name, one) for name, one in aims if not one.length_ms]
    timed = [(*variants(name, one), one.length_ms) for name, one in aims if one.length_ms]
    pace_ms = scale_ms or interval_ms
    lengths_ms = [length_ms for *_, length_ms in timed]
    rounds = 0
    if timed:
        rounds = durations.rounds(lengths_ms, time_limit_ms, pace_ms, has_others=bool(turns))
        time_limit_ms -= rounds * durations.round_ms(lengths_ms, pace_ms) + pace_ms
        time_limit_ms = max(0, time_limit_ms) if turns else 0
    if take_turns:
        faults = [*in_turns(turns, tuple(nodes), time_limit_ms, pace_ms, stream)]
    else:
        pace = _Pace(time_limit_ms, interval_ms, scale_ms, hold_ms)
        faults = _side_by_side(turns, nodes, pace, stream, liars, may_fail)
    if timed:
        lying = _liars(faults, stream.shuffle(nodes), liars)
        stated = [
            durations.Stated(
                family, shapes, tuple(n for n in nodes if n in lying or not family.liars), length
            )
            for family, shapes, length in timed
        ]
        later = durations.in_rounds(stated, rounds, time_limit_ms, pace_ms, stream)
        faults += [msgspec.structs.replace(fault, when_ready=take_turns) for fault in later]
    if not (aim_at_leader and led):
        faults = [*_leaderless(faults, [one for _, one in aims], len(nodes))]
    if outlast:
        faults = [*_awaiting_restarts(faults, [one.family for _, one in aims], len(nodes))]
    return Schedule(faults=faults)


def _awaiting_restarts(faults: Sequence[Fault], families: Sequence[Family], nodes: int) -> Iterator[Fault]:
    """Yield the faults. The first of each family waits until the cluster serves, if it follows a crash of all nodes.

    Real nodes may take longer to start than any planned gap, and could then miss every fault of a family. Its later
    faults do not wait, so they may still hit a recovery. Crashes never wait.
    """
    crashing = {family.name for family in families if LIFE in family.takes}
    waiting = {family.name for family in families} - crashing
    restart_ms = math.inf
    for fault in faults:
        if fault.family in crashing:
            is_total = nodes == 1 or fault.target == "all" or _names_all(fault, nodes)
            restart_ms = min(restart_ms, fault.end_ms) if is_total else restart_ms
        waits = fault.family in waiting and fault.trigger is None and restart_ms <= fault.start_ms
        waiting.discard(fault.family)
        yield msgspec.structs.replace(fault, when_ready=True) if waits else fault


def _names_all(fault: Fault, nodes: int) -> bool:
    return not isinstance(fault.target, str) and len(fault.target) == nodes


def _variants(
    name: str, aimed: Aim, *, nodes: int, led: bool, succession: bool, tolerates: Collection[str]
) -> Variants:
    """Return the family and the variants that a name stands for. Raises ValueError if there are none."""
    family, shape = aimed.family, aimed.shape
    if shape is not None:
        shapes = [shape if aimed.nodes and not shape.weight else _plannable(name, shape, nodes, led=led)]
    elif aimed.others:
        shapes = []
    else:
        shapes = drawable(family, nodes, led=succession, tolerates=tolerates)
    if aimed.length_ms and shapes:
        shapes = [one for one in shapes if one.series is single or family.liars]
        if not shapes:
            raise ValueError(f"nemesis {name!r}: this is a series of faults, so it takes no duration")
    return family, aimed_shapes(name, aimed, shapes) if aimed.nodes else shapes


def _liars(faults: Sequence[Fault], order: Sequence[str], count: int) -> Collection[str]:
    """Return the nodes that are Byzantine in ``faults``, or else the first ``count`` of ``order``."""
    return {node for fault in faults if parse(fault.family)[0].liars for node in fault.target} or order[
        :count
    ]


def _leaderless(faults: Sequence[Fault], aims: Sequence[Aim], nodes: int) -> Iterator[Fault]:
    """Yield the faults for a system whose leader is unknown. Only a variant that was named still aims at it."""
    named = {(one.family.name, one.shape.name) for one in aims if one.shape is not None}
    families = {one.family.name: one.family for one in aims}
    for fault in faults:
        if fault.when_ready:  # an application has no leader to name
            yield without_leader(families.get(fault.family) or parse(fault.family)[0], fault, nodes)
        elif (fault.family, fault.shape) in named:
            yield fault
        elif fault.trigger is None or fault.trigger.kind != "role":  # an election would never be seen
            yield without_leader(families.get(fault.family) or parse(fault.family)[0], fault, nodes)


class _Pace(NamedTuple):
    """The times from which a schedule follows. ``plan`` and ``_plan_track`` describe them."""

    time_limit_ms: int
    interval_ms: int
    scale_ms: int | None
    hold_ms: int


def _side_by_side(
    turns: Sequence[Variants],
    nodes: Sequence[str],
    pace: _Pace,
    stream: Draws,
    liars: int,
    may_fail: int | None,
) -> list[Fault]:
    """Plan the faults of each family throughout the run, so that those of different families may overlap."""
    time_limit_ms, interval_ms, scale_ms, hold_ms = pace
    wanted: dict[str, Variants] = {}
    for family, shapes in turns:
        wanted.setdefault(family.name, (family, []))[1].extend(shapes)
    families = list(wanted.values())
    tracks = [[rank] for rank in range(len(families))]
    if scale_ms is not None and len(families) > 1 and stream.chance(JOINT_PPM):
        tracks = [[0, 1], *tracks[2:]]
    found: list[tuple[int, Fault]] = []
    for track in tracks:
        on_track = []
        for rank in track:
            family, shapes = families[rank]
            hit = sorted(stream.shuffle(nodes)[:liars], key=nodes.index) if family.liars else nodes
            on_track.append(
                _PlannedFamily(rank, family, [(s, s.likelihood(len(nodes))) for s in shapes], tuple(hit))
            )
        spans: tuple[int, ...] = (interval_ms,)
        if scale_ms is not None:
            scaled = tuple(max(1, scale_ms * percent // 100) for percent in SCALES)
            spans = (time_limit_ms // 2,) if stream.chance(LONG_PPM) else scaled
        found.extend(_plan_track(on_track, time_limit_ms, spans, stream, scale_ms or 0, hold_ms))
    found.sort(key=lambda item: (item[1].start_ms, item[0]))
    if len(families) > 1:
        together = Together(len(nodes), (len(nodes) - 1) // 2 if may_fail is None else may_fail, stream)
        placed = ((rank, together.place(families[rank][0], fault)) for rank, fault in found)
        found = [(rank, fault) for rank, fault in placed if fault is not None]
        found.sort(key=lambda item: (item[1].start_ms, item[0]))
    return [fault for _, fault in found]


def _plannable(name: str, shape: Shape, nodes: int, *, led: bool) -> Shape:
    if shape.weight == 0:
        raise ValueError(f"nemesis {name!r} cannot be scheduled automatically; use it in a schedule file")
    if shape.succession and not led:
        raise ValueError(f"nemesis {name!r} waits for a new leader, but this system has no leader")
    if nodes < shape.nodes_min:
        raise ValueError(f"nemesis {name!r} needs at least {shape.nodes_min} nodes, got {nodes}")
    return shape


def drawable(family: Family, nodes: int, *, led: bool, tolerates: Collection[str]) -> list[Shape]:
    """Return the variants that a bare fault type stands for. Raises ValueError if there are none."""
    shapes = [
        s
        for s in family.shapes
        if s.weight and not s.by_name and s.nodes_min <= nodes and (led or not s.succession)
        if not s.if_tolerated or f"{family.name}:{s.name}" in tolerates
    ]
    if shapes:
        return shapes
    named = [f"{family.name}:{s.name}" for s in family.shapes if s.by_name and s.nodes_min <= nodes]
    if named:
        raise ValueError(f"nemesis {family.name!r}: for this system, name a variant, such as {named[0]}")
    fewest = min(s.nodes_min for s in family.shapes)
    raise ValueError(f"nemesis {family.name!r} needs at least {fewest} nodes, got {nodes}")


class _PlannedFamily(NamedTuple):
    """A fault family being scheduled: its index ``rank``, its weighted variants, and the nodes that it may target."""

    rank: int
    family: Family
    shapes: list[tuple[Shape, int]]
    nodes: tuple[str, ...]


def _plan_track(
    track: Sequence[_PlannedFamily],
    time_limit_ms: int,
    spans: tuple[int, ...],
    stream: Draws,
    scale_ms: int,
    hold_ms: int,
) -> list[tuple[int, Fault]]:
    """Plan faults of the one or two families in ``track`` up to the time limit. Return (family index, fault) pairs.

    Each interval between faults is picked at random from ``spans``. ``scale_ms`` is the system's recovery time (0 if
    unknown); a larger value allows longer fault-free gaps. ``hold_ms``, unless 0, is how long most faults that may
    hit the leader last at least.
    """
    out: list[tuple[int, Fault]] = []
    start = min(FIRST_MS, time_limit_ms // 4)
    start += stream.below(1 + min(spans[0] // 2, time_limit_ms // 4))
    if hold_ms:  # some writes come before the first fault, which must still fit
        start = max(min(scale_ms, time_limit_ms) // 5, min(start, time_limit_ms - hold_ms - FIRST_MS))
    while start + LENGTH_MS_MIN <= time_limit_ms:
        interval_ms = spans[0] if len(spans) == 1 else stream.choice(spans)
        least_ms = hold_ms if hold_ms and (not out or stream.chance(OUTLAST_PPM)) else 0
        planned_series = _next_series(track, start, interval_ms, time_limit_ms, stream, scale_ms, least_ms)
        out.extend(
            (planned.rank, f)
            for planned, series in planned_series
            for f in series
            if f.end_ms <= time_limit_ms
        )
        # Leave a fault-free gap, so that the effects of successive faults can be distinguished.
        end_ms = max(series[-1].end_ms for _, series in planned_series)
        healthy = end_ms + stream.between(20, max(20, interval_ms // 4, scale_ms))
        start = max(healthy, start + interval_ms * stream.between(70, 130) // 100)
    return out


def _next_series(
    track: Sequence[_PlannedFamily],
    start: int,
    interval_ms: int,
    time_limit_ms: int,
    stream: Draws,
    scale_ms: int,
    least_ms: int,
) -> list[tuple[_PlannedFamily, list[Fault]]]:
    """Plan the next fault, or series of faults, for each family in ``track``.

    With two families, their faults either start simultaneously or run back to back.
    """
    found: list[tuple[_PlannedFamily, list[Fault]]] = []
    length = 0
    for planned in track:
        shape = weighted(stream, planned.shapes)
        length = length or max(LENGTH_MS_MIN, interval_ms * stream.between(*shape.percent) // 100)
        if least_ms and may_depose(planned.family, shape):
            length = max(length, least_ms)
        elif least_ms and LIFE in planned.family.takes and all(way in NO_QUORUM for way, _ in shape.targets):
            length = min(length, least_ms // 4)  # nothing is served meanwhile, and the restart needs the time
        length = min(length, time_limit_ms - start)
        if length < LENGTH_MS_MIN:
            break
        slot = Slot(start, length, planned.nodes, stream, *([scale_ms] if scale_ms else []))
        found.append((planned, shape.series(planned.family.name, shape, slot)))
        if len(track) > 1 and stream.below(3) == 0:
            start = found[-1][1][-1].end_ms + stream.between(1, SOON_MS)
    if len(found) > 1 and all(len(series) == 1 and series[0].trigger is None for _, series in found):
        (one, [first]), (two, [second]) = found
        first, second = aimed((one.family, first), (two.family, second), two.nodes, stream)
        found = [
            (one, [with_early_restart(one.family, first, second)]),
            (two, [with_early_restart(two.family, second, first)]),
        ]
    return found


def may_depose(family: Family, shape: Shape) -> bool:
    """Return whether such a fault may take the leader away from a quorum that can replace it."""
    removes = not {LIFE, EXECUTION, MESSAGES}.isdisjoint(family.takes)
    return removes and any(way not in NO_SUCCESSOR for way, _ in shape.targets)


# --- YAML ---------------------------------------------------------------------------------------------------


# libyaml's dumper, if installed, writes the same text ten times as fast
_DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)


def to_yaml(schedule: Schedule) -> str:
    """Serialize the schedule as YAML. The output is identical on all Python versions."""
    return yaml.dump(msgspec.to_builtins(schedule), Dumper=_DUMPER, sort_keys=False, width=110)


def parse_yaml(text: str | bytes, source: str = "schedule") -> Schedule:
    """Parse a schedule. Raises MalformedScheduleError, which says where and what is wrong."""
    try:
        data = strict_yaml.load(text)
    except yaml.MarkedYAMLError as e:
        mark = e.problem_mark or e.context_mark
        line = f":{mark.line + 1}" if mark else ""
        why = " ".join((e.problem or e.context or "malformed").split())
        raise MalformedScheduleError(f"{source}{line}: invalid YAML: {why}") from e
    except (yaml.YAMLError, UnicodeDecodeError) as e:
        raise MalformedScheduleError(f"{source}: invalid YAML: {_one_line(e)}") from e
    if isinstance(data, dict) and "faults" in data:
        data["faults"] = with_plain_parameters(data["faults"], f"{source}: faults")
    try:
        schedule = msgspec.convert(data, Schedule, strict=False)
    except msgspec.ValidationError as e:
        raise MalformedScheduleError(f"{source}: {_one_line(e)}") from e
    check_faults(schedule.faults, f"{source}: faults")
    return schedule


def with_plain_parameters(faults: Any, source: str = "faults") -> Any:
    """Return faults as a user wrote them, but with the nodes of ``others`` as names between spaces.

    They may also be a list, or have commas. Raises MalformedScheduleError for a parameter of an impossible type.
    """
    if not isinstance(faults, list | tuple):
        return faults
    plain = list(faults)
    for number, fault in enumerate(faults):
        if isinstance(fault, dict) and isinstance(fault.get("parameters"), dict):
            where = f"{source}[{number}].parameters"
            values = {name: _plain(name, value, where) for name, value in fault["parameters"].items()}
            plain[number] = {**fault, "parameters": values}
    return plain


def _plain(name: str, value: Any, where: str) -> Any:
    if name == OTHERS:
        nodes = value if isinstance(value, list | tuple) else [value]
        if all(isinstance(node, str) for node in nodes):
            return " ".join(word for node in nodes for word in node.replace(",", " ").split())
    elif isinstance(value, int | str) and not isinstance(value, bool):
        return value
    expected = "node names, such as [n1, n2]" if name == OTHERS else "an integer or a string"
    raise MalformedScheduleError(f"{where}.{name}: {value!r:.60}, expected {expected}")


def check_faults(faults: Sequence[Fault], source: str = "faults") -> None:
    """Validate the faults' names, value ranges and order. Raises MalformedScheduleError."""
    for number, fault in enumerate(faults):
        _check(fault, f"{source}[{number}]")


def _check(fault: Fault, where: str) -> None:
    at = "family"
    try:
        family = parse(fault.family.partition(":")[0])[0]
        at = "shape"
        shape = parse(f"{family.name}:{fault.shape}")[1]
        at = "target"
        check(fault.target)
    except ValueError as e:
        raise MalformedScheduleError(f"{where}.{at}: {e}") from e
    assert shape is not None
    for problem in _parameter_problems(f"{family.name}:{shape.name}", shape, fault.parameters):
        raise MalformedScheduleError(f"{where}.{problem}")
    from_start = fault.permanent and not fault.start_ms and fault.trigger is None
    if (family.name, shape.name) == ("kill", NEVER_STARTS) and (
        isinstance(fault.target, str) or not from_start
    ):
        raise MalformedScheduleError(
            f"{where}: kill:{NEVER_STARTS} requires `permanent: true`, `start_ms: 0`, a list of nodes and no trigger"
        )
    if fault.permanent and family.visits:
        raise MalformedScheduleError(
            f"{where}.permanent: permanent `{family.name}` faults are not supported; set `permanent` to `false`"
        )
    if fault.permanent and family is upgrade.FAMILY:
        raise MalformedScheduleError(
            f"{where}.permanent: a node keeps its version until the next `upgrade` fault; set `permanent` to `false`"
        )
    if is_at_points(fault):
        _check_at_points(fault, where)
    if fault.stop_ms <= fault.start_ms:
        raise MalformedScheduleError(
            f"{where}.stop_ms: {fault.stop_ms} is not after start_ms {fault.start_ms}"
        )


def _check_at_points(fault: Fault, where: str) -> None:
    if isinstance(fault.target, str) and fault.target not in POINT_TARGETS:
        raise MalformedScheduleError(
            f"{where}.target: step:{fault.shape} needs a list of nodes or one of {', '.join(POINT_TARGETS)}"
        )
    if fault.permanent and fault.shape != CRASH_AT:
        raise MalformedScheduleError(
            f"{where}.permanent: step:{fault.shape} always ends; use step:{CRASH_AT}"
        )


def _parameter_problems(name: str, shape: Shape, values: Mapping[str, int | str]) -> Iterator[str]:
    known = {p.name: p for p in shape.parameters}
    for given in values:
        if given not in known:
            yield f"parameters.{given}: no such parameter; {name} accepts: {', '.join(known) or 'none'}"
    for parameter in shape.parameters:
        if parameter.name not in values:
            yield from () if parameter.optional else (f"parameters: {parameter.name} is missing",)
        elif wrong := parameter.wrong(values[parameter.name]):
            yield f"parameters.{parameter.name}: {wrong}"


def _one_line(error: Exception) -> str:
    return " ".join(str(error).split())
