"""Reduces a failing run by delta debugging (Zeller and Hildebrandt, TSE 2002).

The run's random faults and operations are first converted to explicit lists. Then faults, operations, nodes and
clients are removed, and the remaining faults are weakened, as long as the same anomaly still occurs.

Each step keeps the first failing candidate in a fixed order, so parallel execution does not change the result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import combinations
from typing import Any

from msgspec.structs import replace

from checkers.faults import FINAL, PHASE, faults
from checkers.history import NEMESIS, Op
from checkers.result import Anomaly
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from nemeses.registry import get
from nemeses.schedule import Schedule
from nemeses.types import step
from nemeses.types.kill import NEVER_STARTS
from workloads.invocation import Invocation

Find = Callable[[Iterable[RunSpec]], RunSpec | None]
"""returns the first of the given runs that fails in the same way as the run that is shrunk"""

MS, US = 1_000_000, 1_000
SEEDS = 4
"""The number of seeds tried for a candidate that does not replay the original run, such as one with fewer nodes."""
FEW_FAULTS, MANY_SEEDS = 2, 24
"""Candidates with at most ``FEW_FAULTS`` faults fail with few seeds, so they are tried with ``MANY_SEEDS``."""
LAST_FAULTS_MAX = 4
"""The maximum number of faults that ``reseeded`` keeps from the end of the original schedule."""
BEGIN_MS = 500
ELECTION_MS = 300
"""a cluster needs this long to elect its first leader"""


def minimize[T](items: Sequence[T], first_failing: Callable[[Iterable[list[T]]], list[T] | None]) -> list[T]:
    """Return a sublist of ``items`` that still fails, and from which no single item can be removed.

    ``first_failing`` takes candidate sublists and returns the first that fails, or None. The full list is assumed to
    fail. Later items are removed first.
    """
    found, size = list(items), len(items)
    while size:
        end, fewer = len(found), False
        while end > 0:
            parts = (found[: max(0, stop - size)] + found[stop:] for stop in range(end, 0, -size))
            smaller = first_failing(parts)
            if smaller is None:
                break
            # Resume at the position of the removed chunk. The scan runs backwards, so later chunks were already
            # tried.
            end = next(
                (i for i, (a, b) in enumerate(zip(found, smaller, strict=False)) if a is not b), len(smaller)
            )
            found, fewer = smaller, True
        if size > 1 or not fewer:
            size //= 2
    return found


# --- a run as data ------------------------------------------------------------------------------------------


def pinned(spec: RunSpec, planned: Schedule, history: Sequence[Op]) -> RunSpec:
    """Return ``spec`` with the faults and client operations of ``history`` listed instead of drawn at random."""
    origin = next((op.time for op in history if op.f == PHASE), 0)
    written: list[Fault] = []
    for hit in faults(history):
        if hit.start is None or hit.number >= len(planned.faults):
            continue
        fault = planned.faults[hit.number]
        start_ms = 0 if fault.shape == NEVER_STARTS else (hit.start.time - origin) // MS
        ended = hit.stop or hit.kept
        stop_ms = (ended.time - origin) // MS if ended else fault.stop_ms
        same = replace(
            fault,
            start_ms=start_ms,
            stop_ms=max(start_ms + 1, stop_ms),
            target=tuple(hit.targets) or fault.target,
            trigger=None,
        )
        written += get(fault.family).shrinking.pinned(same, hit.detail)
    return replace(
        spec, nemesis=[], swarm=0, heal="all", faults=written, operations=list(_invocations(spec, history))
    )


def struck_singly(spec: RunSpec, history: Sequence[Op]) -> RunSpec:
    """Return the pinned run ``spec``, which gave ``history``, with a fault for each strike of a repeating trap."""
    singles = [
        single
        for hit in faults(history)
        if hit.start is not None
        for single in step.one_by_one(
            spec.faults[hit.number], hit.start.time, hit.evidence.get("strikes", [])
        )
    ]
    return replace(spec, faults=sorted(singles, key=lambda fault: fault.start_ms))


def _invocations(spec: RunSpec, history: Sequence[Op]) -> Iterator[Invocation]:
    origin, final = 0, False
    for op in history:
        if op.process == NEMESIS and op.f == PHASE:
            origin, final = op.time, op.value["name"] == FINAL
        elif op.type == "invoke" and isinstance(op.process, int):
            yield Invocation(
                at_us=(op.time - origin) // US,
                client=op.process % spec.clients(),
                f=op.f,
                key=op.key,
                value=op.value,
                node=op.node,
                final=final,
            )


def focused(spec: RunSpec, history: Sequence[Op], proof: Anomaly, until_ms: int) -> Iterator[RunSpec]:
    """Yield copies of ``spec`` cut off at ``until_ms``, the time at which the anomaly ``proof`` was observed.

    ``spec`` must list its operations explicitly. Three sets of operations are tried, in this order: those cited by
    the anomaly, those on the same keys, and all of them.
    """
    number, last, proving = -1, {}, set()
    for op in history:
        if op.type == "invoke":
            number += 1
            last[op.process] = number
        if op.index in proof.op_indexes and op.process in last:
            proving.add(last[op.process])
    invoked = spec.operations
    in_final = any(invoked[n].final for n in proving)
    early = [a for a in invoked if in_final or (not a.final and a.at_us < until_ms * 1_000)]
    keys = [invoked[n].key for n in proving]
    faults = [f for f in spec.faults if f.start_ms < until_ms]
    for operations in ([invoked[n] for n in sorted(proving)], [a for a in early if a.key in keys], early):
        for quiet in (0.0, spec.quiet) if operations else ():
            yield replace(spec, operations=operations, faults=faults, quiet=quiet)


def reseeded(
    spec: RunSpec, planned: Schedule, until_ms: int, faults_max: int = LAST_FAULTS_MAX
) -> Iterator[RunSpec]:
    """Yield short runs with only the last few faults before ``until_ms``, each with several seeds to try."""
    before = [fault for fault in planned.faults if fault.start_ms < until_ms]
    for count in range(1, faults_max + 1):
        few = before[-count:]
        by_ms = min((fault.start_ms for fault in few), default=BEGIN_MS) - BEGIN_MS
        short = replace(spec, nemesis=[], swarm=0, faults=few, quiet=0.0)
        end_ms = max((fault.end_ms for fault in few), default=0) - by_ms
        for offset in range(MANY_SEEDS if count <= FEW_FAULTS else SEEDS):
            seeded = replace(short, seed=spec.seed + offset, time_limit=end_ms / 1_000 + 1)
            yield _shift_earlier(seeded, max(0, by_ms))


# --- steps --------------------------------------------------------------------------------------------------


def shorter(spec: RunSpec, find: Find) -> RunSpec:
    """Return the shortest prefix of the run that still fails. The final reads are dropped too if possible."""
    while True:
        mains = [a for a in spec.operations if not a.final]
        end_ms = max([a.at_us // 1_000 for a in mains] + [f.start_ms for f in spec.faults], default=0)
        beginnings = (
            replace(
                spec,
                faults=[f for f in spec.faults if f.start_ms < end_ms * eighths // 8],
                operations=[
                    a
                    for a in spec.operations
                    if (a.final and final) or (not a.final and a.at_us < end_ms * eighths * 125)
                ],
            )
            for eighths in range(1, 9)
            for final in (False, True)
        )
        found = find(part for part in beginnings if part.operations and part != spec)
        if found is None:
            return spec
        spec = found


def fewer_faults(spec: RunSpec, find: Find) -> RunSpec:
    def first_failing(parts: Iterable[list[Fault]]) -> list[Fault] | None:
        found = find(replace(spec, faults=part) for part in parts)
        return None if found is None else found.faults

    return replace(spec, faults=minimize(spec.faults, first_failing))


def fewer_operations(spec: RunSpec, find: Find) -> RunSpec:
    """Remove operations that the failure does not need. Keep one, since an empty list means "generate randomly"."""

    def first_failing(parts: Iterable[list[Invocation]]) -> list[Invocation] | None:
        found = find(replace(spec, operations=part) for part in parts if part)
        return None if found is None else found.operations

    return replace(spec, operations=minimize(spec.operations, first_failing))


def fewer_clients(spec: RunSpec, find: Find) -> RunSpec:
    """Remove the clients that have no operations, if the run still fails without them."""
    numbers = {client: n for n, client in enumerate(sorted({invoked.client for invoked in spec.operations}))}
    operations = [replace(a, client=numbers[a.client]) for a in spec.operations]
    if len(numbers) == spec.clients():
        return spec
    return find([replace(spec, operations=operations, concurrency=len(numbers))]) or spec


def fewer_nodes(spec: RunSpec, find: Find) -> RunSpec:
    """Remove nodes while the run still fails. Pairs are tried first, to keep an odd cluster size odd."""
    while not spec.groups:  # a system states the sizes of its groups
        smaller = (
            replace(candidate, seed=spec.seed + offset)
            for removed in (2, 1)
            if spec.nodes > removed + 1
            for offset in range(SEEDS)
            for names in combinations(spec.node_names(), removed)
            if (candidate := _without_nodes(spec, names)) is not None
        )
        found = find(smaller)
        if found is None:
            break
        spec = found
    return spec


def _without_nodes(spec: RunSpec, removed: Sequence[str]) -> RunSpec | None:
    """Return ``spec`` without the ``removed`` nodes, renumbered; None if a fault would be left without targets."""
    smaller = replace(spec, nodes=spec.nodes - len(removed))
    left = [name for name in spec.node_names() if name not in removed]
    names = dict(zip(left, smaller.node_names(), strict=True))
    if own := NODE_CONFIG.of(spec):
        renamed = {names[node]: settings for node, settings in own.items() if node in names}
        smaller.options = {**spec.options, NODE_CONFIG.name: renamed}
    hit = []
    for fault in spec.faults:
        target = (
            fault.target
            if isinstance(fault.target, str)
            else tuple(names[n] for n in fault.target if n in names)
        )
        parameters = dict(fault.parameters)
        if "others" in parameters:
            parameters["others"] = " ".join(names[n] for n in str(parameters["others"]).split() if n in names)
        if not target or parameters.get("others") == "":
            return None
        hit.append(replace(fault, target=target, parameters=parameters))
    operations = [replace(a, node=names.get(a.node or "")) for a in spec.operations]
    return replace(smaller, faults=hit, operations=operations)


def weaker_faults(spec: RunSpec, find: Find) -> RunSpec:
    """Make each fault as short and as weak as possible, on as few links as possible."""
    for number in range(len(spec.faults)):
        while True:
            candidates = (
                replace(spec, faults=[*spec.faults[:number], fault, *spec.faults[number + 1 :]])
                for fault in _weaker(spec.faults[number], spec.node_names())
            )
            found = find(candidates)
            if found is None:
                break
            spec = found
    return spec


def _weaker(fault: Fault, nodes: Sequence[str]) -> Iterator[Fault]:
    """Yield the fault healed, with fewer targets, shorter, or with smaller parameters; the simplest first."""
    shrinking = get(fault.family).shrinking
    if fault.permanent and fault.shape != NEVER_STARTS:
        yield replace(fault, permanent=False)
    if not isinstance(fault.target, str):
        yield from shrinking.parts(fault, nodes)
        for name in fault.target if len(fault.target) > 1 else ():
            yield replace(fault, target=tuple(n for n in fault.target if n != name))
    length = fault.stop_ms - fault.start_ms
    for part in sorted({length // 2, length // 4, length // 8} - {0}, reverse=True):
        yield replace(fault, stop_ms=fault.stop_ms - part)
        if fault.shape != NEVER_STARTS:
            yield replace(fault, start_ms=fault.start_ms + part)
    for name, value in fault.parameters.items():
        if isinstance(value, int) and abs(value) >= 10:
            for less in (0, int(value / 10)):
                left = {**fault.parameters, name: less}
                if shrinking.works(left):
                    yield replace(fault, parameters=left)


def simpler_settings(spec: RunSpec, find: Find) -> RunSpec:
    """Remove settings that the failure does not need, and time in which nothing happens."""
    defaults = RunSpec()
    last_ms = max(
        [f.stop_ms for f in spec.faults] + [a.at_us // 1_000 for a in spec.operations if not a.final],
        default=0,
    )
    changes: tuple[dict[str, Any], ...] = (
        {"quiet": 0.0},
        {"time_limit": last_ms // 1_000 + 1.0},
        {"rate": defaults.rate, "interval": defaults.interval, "liars": 0},
        {"operations": [replace(a, at_us=a.at_us // 1_000 * 1_000) for a in spec.operations]},
    )
    for change in changes:
        spec = find([replace(spec, **change)]) or spec
    for name in tuple(spec.options):
        others = {other: value for other, value in spec.options.items() if other != name}
        spec = find([replace(spec, options=others)]) or spec
    return earlier(spec, find)


def earlier(spec: RunSpec, find: Find) -> RunSpec:
    """Shorten the time before the first fault and the first operation."""
    begins = [f.start_ms for f in spec.faults] + [a.at_us // 1_000 for a in spec.operations if not a.final]
    idle = min(begins, default=0) - ELECTION_MS
    candidates = (_shift_earlier(spec, by) for by in (idle, idle // 2) if by > ELECTION_MS)
    return find(candidates) or spec


def _shift_earlier(spec: RunSpec, by_ms: int) -> RunSpec:
    return replace(
        spec,
        faults=[replace(f, start_ms=f.start_ms - by_ms, stop_ms=f.stop_ms - by_ms) for f in spec.faults],
        operations=[a if a.final else replace(a, at_us=a.at_us - by_ms * 1_000) for a in spec.operations],
    )


STEPS = (shorter, fewer_faults, fewer_operations, fewer_clients, simpler_settings, fewer_nodes, weaker_faults)


def shrunk(spec: RunSpec, find: Find) -> RunSpec:
    """Apply all reductions in ``STEPS`` repeatedly until none makes the run smaller, and return the result."""
    while True:
        before = spec
        for reduce in STEPS:
            spec = reduce(spec, find)
        if spec == before:
            return spec
