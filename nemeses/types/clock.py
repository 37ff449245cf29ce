"""Clock faults: the wall clock jumps, or wall and monotonic clocks drift. Readings on the node confirm the effect."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any

from msgspec.structs import replace

from nemeses.draws import Draws, magnitude
from nemeses.family import (
    CLOCK,
    EXECUTION,
    LIFE,
    STABILITY,
    Effect,
    Family,
    Parameter,
    Shape,
    Shrinking,
    Slot,
    Words,
    each,
    linger,
)
from nemeses.fault import Fault
from nemeses.phrases import Phrase, number, of_nodes
from nemeses.port import ClockPort, NodeState, WallClockPort
from nemeses.targets import resolve
from splitbrain_io.english import duration, listing, were

MS = 1_000_000
OFFSET_MS_MAX = 300_000
HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS
RATE_PPM_MAX = 900_000
CLOCKS, BOTH, WALL = "clocks", "both", "wall"
"""the parameter that says which clocks drift, and its values. A third-party system's record has it too: in
the detail for the clocks that were set, and in the evidence for those that a server read"""
MONOTONIC = "monotonic"
NAMES = {WALL: "wall clock", MONOTONIC: "monotonic clock", BOTH: "wall and monotonic clocks"}
ASKED_CLOCKS = "asked_clocks"
"""in the record of a drift that could not reach the monotonic clock, although it was meant to"""
UNREAD = (
    "the process that serves requests on {} did not read the shifted clock; if it uses that clock, raise the "
    "rate, or check that it is started with its environment intact, and gets its requests directly"
)


def _rate(stream: Draws) -> int:
    """Pick a random clock drift in ppm. Small drift rarely exposes bugs, so the maximum has probability 2/3."""
    if stream.below(3):
        return stream.choice((-RATE_PPM_MAX, RATE_PPM_MAX))
    return magnitude(stream, 1_000, RATE_PPM_MAX)


def within_drift(faults: Iterable[Fault], most_ppm: int) -> list[Fault]:
    """Return ``faults`` with their clock drift limited to ``most_ppm``. If that is 0, drifts are left out."""
    kept = []
    for fault in faults:
        rate = fault.parameters.get("rate_ppm")
        if fault.family != FAMILY.name or not isinstance(rate, int):
            kept.append(fault)
        elif limited := max(-most_ppm, min(most_ppm, rate)):
            kept.append(replace(fault, parameters={**fault.parameters, "rate_ppm": limited}))
    return kept


def of_wall_clocks(faults: Iterable[Fault]) -> list[Fault]:
    """Return ``faults`` with drifts that leave the monotonic clock alone."""
    return [
        replace(fault, parameters={**fault.parameters, CLOCKS: WALL}) if is_drift(fault) else fault
        for fault in faults
    ]


def is_drift(fault: Fault) -> bool:
    return fault.family == FAMILY.name and "rate_ppm" in fault.parameters


def _drifting(fault: Fault, states: Iterable[NodeState]) -> dict[str, str]:
    """Return the entry of a drift's record that says which clocks of a third-party system drift."""
    abilities = {state.can_drift_monotonic for state in states}
    if not is_drift(fault) or None in abilities:
        return {}
    if fault.parameters.get(CLOCKS) == WALL:
        return {CLOCKS: WALL}
    return {CLOCKS: BOTH} if all(abilities) else {CLOCKS: WALL, ASKED_CLOCKS: BOTH}


@asynccontextmanager
async def applied(fault: Fault, port: WallClockPort, stream: Draws) -> AsyncIterator[Effect]:
    chosen = await resolve(fault.target, port, stream)
    before = chosen.states
    offset_ns = int(fault.parameters.get("offset_ms", 0)) * MS
    rate_ppm = int(fault.parameters.get("rate_ppm", 0))
    drifting = _drifting(fault, before.values())
    effect = Effect(
        list(chosen.nodes),
        {"shape": fault.shape, **chosen.detail, "offset_ns": offset_ns, "rate_ppm": rate_ppm, **drifting},
    )

    async def skew(offset_ns: int, rate_ppm: int) -> None:
        if drifting.get(CLOCKS) == WALL:
            await each(port, chosen.nodes, lambda node: port.drift_wall_clock(node, rate_ppm))
        else:
            await each(port, chosen.nodes, lambda node: port.set_clock(node, offset_ns, rate_ppm))

    since = port.now()
    try:
        await skew(offset_ns, rate_ppm)
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        is_monotonic = drifting.get(CLOCKS) == BOTH
        nodes = {n: evidence(before[n], after[n], is_monotonic=is_monotonic) for n in chosen.nodes}
        # A node that was down at both ends may have crashed at its start, before it read any clock.
        running = [n for n in chosen.nodes if before[n].up or after[n].up or nodes[n].get("read")]
        shifted = [n for n in running if _moved(nodes[n], offset_ns=offset_ns, rate_ppm=rate_ppm)]
        effect.evidence = {"nodes": nodes, "bit": any(nodes[n].get("read", True) for n in shifted)}
        if shifted and not effect.evidence["bit"]:
            effect.evidence["idle"] = UNREAD.format(listing(shifted))
        if read := {nodes[n][CLOCKS] for n in shifted if CLOCKS in nodes[n]}:
            effect.evidence[CLOCKS] = read.pop() if len(read) == 1 else BOTH
    finally:
        await skew(0, 0)


def evidence(before: NodeState, after: NodeState, *, is_monotonic: bool = False) -> dict[str, Any]:
    """Return a node's clock offset and drift before and during the fault, as evidence of its effect.

    ``is_monotonic`` says that the fault skews the monotonic clock too, so that readings of it count.
    """
    read = [WALL] if (after.clock_reads or 0) > (before.clock_reads or 0) else []
    if is_monotonic and after.monotonic_reads > before.monotonic_reads:
        read.append(MONOTONIC)
    return {
        **({} if after.clock_reads is None else {"read": bool(read)}),
        **({CLOCKS: read[0] if len(read) == 1 else BOTH} if read else {}),
        "offset_ns": after.clock_offset_ns,
        "rate_ppm": after.clock_rate_ppm,
        "offset_ns_before": before.clock_offset_ns,
        "rate_ppm_before": before.clock_rate_ppm,
    }


def _moved(node: dict[str, int], **asked: int) -> bool:
    """Return whether the clock's offset or rate changed by at least 0.1 % of the requested amount; less is noise."""
    changes = {reading: abs(node[reading] - node[f"{reading}_before"]) for reading in asked}
    return any(change and change * 1000 >= abs(asked[reading]) > 0 for reading, change in changes.items())


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    offset, rate = number(detail, "offset_ns"), number(detail, "rate_ppm")
    parts = []
    if offset:
        parts.append(f"jumped {'forward' if offset > 0 else 'back'} by {duration(abs(offset))}")
    if rate:
        parts.append(f"ran {abs(rate):,} ppm too {'fast' if rate > 0 else 'slow'}")
    clocks = "clocks" if targets and were(targets) == "were" else "clock"
    if detail.get(CLOCKS) == WALL:
        clocks = f"wall {clocks}"
    return Phrase(f"the {clocks} of {listing(targets) or 'a node'}", "", listing(parts) or "was skewed")


def _observed(evidence: dict[str, Any]) -> str:
    parts = []
    for name, state in of_nodes(evidence):
        moved = state.get("offset_ns", 0) - state.get("offset_ns_before", 0)
        rate = state.get("rate_ppm", 0) - state.get("rate_ppm_before", 0)
        shifted = [f"moved by {duration(moved)}"] if moved else []
        shifted += [f"ran {rate:,} ppm faster" if rate > 0 else f"ran {-rate:,} ppm slower"] if rate else []
        parts.append(
            f"{name}'s {NAMES.get(state.get(CLOCKS, ''), 'clock')} {' and '.join(shifted) or 'was unchanged'}"
        )
        if shifted and state.get("read") is False:
            parts[-1] = f"{name} did not read the shifted clock"
    return "; ".join(parts)


def _strobe(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan a clock strobe: the clocks of some nodes alternate between a fixed offset and the correct time."""
    stream = slot.stream
    period = stream.between(25, max(25, min(150, slot.length_ms // 4)))
    nodes = tuple(stream.shuffle(slot.nodes)[: stream.between(1, len(slot.nodes))])
    parameters = shape.draw(stream)
    return [
        Fault(
            start_ms=at,
            stop_ms=at + period,
            family=family,
            shape=shape.name,
            target=nodes,
            parameters=dict(parameters),
        )
        for at in range(slot.start_ms, slot.start_ms + slot.length_ms - period + 1, 2 * period)
    ]


_JUMP = "how far the wall clock is set ahead"
# the range is Jepsen's: jumps of 4 ms to 262 s
_OFFSET = Parameter("offset_ms", -OFFSET_MS_MAX, OFFSET_MS_MAX, lambda s: magnitude(s, 4, 262_000), doc=_JUMP)
_RATE = Parameter("rate_ppm", -RATE_PPM_MAX, RATE_PPM_MAX, _rate, doc="how much faster the clocks run")
_CLOCKS = Parameter(
    CLOCKS,
    0,
    0,
    lambda _: BOTH,
    choices=(BOTH, WALL),
    doc="which clocks of a third-party system drift (default: `both`)",
    optional=True,
)
_AHEAD = Parameter(
    "offset_ms", HOUR_MS, 10 * YEAR_MS, lambda s: s.choice((HOUR_MS, 24 * HOUR_MS, YEAR_MS)), doc=_JUMP
)
_TARGETS = (("one", 2), ("leader", 3), ("minority", 2), ("majority", 1), ("random", 2), ("all", 1))

FAMILY = Family(
    "clock",
    "clocks jump or drift",
    (
        Shape("jump", "the wall clock jumps by an offset", 3, _TARGETS, (_OFFSET,)),
        Shape("drift", "clocks run too fast or too slow", 3, _TARGETS, (_RATE, _CLOCKS)),
        Shape(
            "far",
            "one node's wall clock is ahead by hours, days or years",
            1,
            parameters=(_AHEAD,),
            if_tolerated=True,
        ),
        Shape("strobe", "the wall clock jumps back and forth", 1, parameters=(_OFFSET,), series=_strobe),
    ),
    applied,
    takes=(CLOCK,),
    needs=(LIFE, STABILITY, EXECUTION, CLOCK),
    uses=(ClockPort,),
    words=Words(_phrase, _observed, rank=70),
    shrinking=Shrinking(works=lambda _: True),
    evidence="the process that serves requests read the shifted clock",
    details="A drift affects the wall clock and the monotonic clock. Generated drifts keep within a declared "
    "`drift_ppm`, and most of them reach it. Correct leases assume such a bound, so for a third-party system that "
    "declares none, they affect only the wall clock. So do all drifts in the guest. The evidence names the "
    "[clocks](systems.md#clocks) that each server read.",
)
