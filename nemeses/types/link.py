"""Link faults, which delay, drop, duplicate or reorder messages. Per-link counters confirm their effect."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any

import msgspec

from nemeses.draws import Draws
from nemeses.family import (
    BETWEEN,
    REACHABLE,
    TIMELY_MESSAGES,
    Effect,
    Family,
    Parameter,
    Shape,
    Shrinking,
    Words,
    linger,
)
from nemeses.fault import Fault
from nemeses.links import OTHERS, Touching, counted, frames, idle, messages, named, on_one_link
from nemeses.phrases import Phrase, mapping
from nemeses.port import EACH_MAX, LinkRule, NodeState, TrafficPort
from nemeses.targets import resolve
from splitbrain_io.english import duration, listing

IDLE = "no message on these links was affected; more clients or a higher rate would produce more messages"
"""the reason that a report gives for a fault without effect"""
US_MAX = 60_000_000
PPM = 1_000_000
FELT_US = 1_000
"""messages that are delayed by less than this do not count as delayed"""
_MEANINGS = {
    "delay_us": "the extra delay of each message",
    "jitter_us": "the maximum random delay that is added to `delay_us`",
    "loss_ppm": "the fraction of messages that are lost",
    "duplicate_ppm": "the fraction of messages that are duplicated",
    "reorder_ppm": "the fraction of messages that are held back",
    "reorder_us_max": "the maximum time for which a message is held back",
    "corrupt_ppm": "the fraction of messages that are corrupted",
}


def _us(name: str, low: int, high: int) -> Parameter:
    return Parameter(name, 0, US_MAX, lambda s: s.between(low, high), doc=_MEANINGS[name])


def _ppm(name: str, low: int, high: int) -> Parameter:
    return Parameter(name, 0, PPM, lambda s: s.between(low, high), doc=_MEANINGS[name])


@asynccontextmanager
async def applied(fault: Fault, port: TrafficPort, stream: Draws) -> AsyncIterator[Effect]:
    side = await resolve(fault.target, port, stream)
    between = OTHERS in fault.parameters
    links = named(side.nodes, fault.parameters) if between else Touching(port.nodes, side.nodes)
    rule = msgspec.convert(fault.parameters, LinkRule)
    effect = Effect(list(side.nodes), {"shape": fault.shape, **side.detail, **fault.parameters})
    before, delivered = frames(port, links, "altered"), frames(port, links, "delivered")
    since = port.now()
    handle = await port.shape(links, rule)
    try:
        yield effect
        await linger(fault, port, since)
        await port.refresh()
        after = frames(port, links, "altered")
        altered = {name: after[name] - before[name] for name in after}
        used = [name for name, n in altered.items() if n > 0]
        effective = bool(used)
        # Messages count as altered when they are sent, even if the receiver is cut off or down.
        if effective and any(delivered.values()) and not _withholds(rule, port.now() - since):
            later = frames(port, links, "delivered")
            effective = any(later[name] > delivered[name] for name in used)
        effective = effective and await _has_running_receiver(port, used, side.states)
        effect.evidence = {"altered": altered, "bit": effective, **({} if effective else idle(port, IDLE))}
    finally:
        await port.release(handle)


async def _has_running_receiver(port: TrafficPort, used: list[str], before: Mapping[str, NodeState]) -> bool:
    """Return whether one of these links leads to a node that has sent on another, or has been up all along.

    Packets from a node that has been down all along are only its kernel's rejections, and do not count.
    """
    if len(port.nodes) > EACH_MAX:
        return True
    links = [name.split(">") for name in used]
    senders = {src for src, _ in links}
    if any(before[src].up and before[dst].up and dst in senders for src, dst in links):
        return True
    after = await port.observe()
    restarted = {node for node in port.nodes if after[node].incarnation > before[node].incarnation}
    running = restarted | {node for node in port.nodes if before[node].up}
    steady = {node for node in running - restarted if after[node].up}
    return any(src in running and dst in steady | (running & senders) for src, dst in links)


def _withholds(rule: LinkRule, length_ns: int) -> bool:
    """Return whether a rule may keep every message from arriving within a fault of this length."""
    delay_us = rule.delay_us + rule.jitter_us + rule.reorder_us_max
    return bool(rule.loss_ppm or rule.corrupt_ppm or rule.rate_bytes_s) or 2_000 * delay_us > length_ns


# Report wording for each LinkRule field: (field name, template for its value, short label, unit). The unit is in
# nanoseconds for durations, and None for probabilities (ppm).
_RULES = (
    ("delay_us", "delayed by {}", "delayed", 1000),
    ("jitter_us", "given {} of jitter", "", 1000),
    ("loss_ppm", "lost ({})", "lost", None),
    ("duplicate_ppm", "duplicated ({})", "duplicated", None),
    ("reorder_ppm", "reordered ({})", "reordered", None),
    ("corrupt_ppm", "corrupted ({})", "corrupted", None),
)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    rule = mapping(detail.get("rule")) or detail
    parts, brief = [], []
    # A rate that would print as 0.0 % is left out, unless the fault has no higher one.
    rates = [n for field, *_, ns in _RULES if not ns and isinstance(n := rule.get(field), int)]
    least_ppm = 500 if max(rates, default=0) >= 500 else 1
    for field, figures, word, ns in _RULES:
        n = rule.get(field)
        if isinstance(n, int) and n >= (1 if ns else least_ppm):
            parts.append(
                figures.format(duration(n * ns) if ns else f"{n / 10_000:.{1 if n >= 500 else 4}f} %")
            )
            brief += [word] if word else []
    rate = rule.get("rate_bytes_s")
    if isinstance(rate, int) and rate > 0:
        parts.append(f"throttled to {rate:,} bytes per second")
        brief.append("throttled")
    whose = f"messages to or from {listing(targets) or 'some nodes'}"
    if isinstance(others := detail.get(OTHERS), str):
        whose = messages(targets, others.split(), detail.get("direction"))
    return Phrase(whose, "were", listing(parts) or "disturbed", listing(brief))


def _on_one_link(fault: Fault, nodes: Sequence[str]) -> Iterator[Fault]:
    """Yield single-link candidates for minimizing a fault: each drops or delays the messages on one link."""
    return on_one_link(fault, nodes, delay_us=min((fault.stop_ms - fault.start_ms) * 1_000, US_MAX))


def _works(parameters: Mapping[str, int | str]) -> bool:
    """Return whether a link fault's parameters, such as delay or loss rate, are large enough to matter.

    Minimization rejects smaller values. Even a negligible link fault lets messages be reordered, so the run
    might still fail, and the report would blame the wrong cause.
    """
    numbers = {name: value for name, value in parameters.items() if isinstance(value, int)}
    delays_us = [numbers.pop(name, 0) for name in ("delay_us", "jitter_us")]
    return any(numbers.values()) or max(delays_us) >= FELT_US


_RATE = Parameter("rate_bytes_s", 1, 1 << 30, lambda s: s.between(2_000, 50_000), doc="bytes per second")
_TARGETS = (("all", 3), ("leader", 2), ("minority", 1), ("one", 1))


def _shape(name: str, doc: str, weight: int, *parameters: Parameter, by_name: bool = False) -> Shape:
    return Shape(name, doc, weight, _TARGETS, parameters, nodes_min=2, by_name=by_name)


FAMILY = Family(
    "link",
    "messages are delayed, lost, duplicated or reordered",
    (
        _shape(
            "delay",
            "extra delay and jitter on top of the normal latency",
            2,
            _us("delay_us", 5000, 250000),
            _us("jitter_us", 0, 150000),
        ),
        _shape("loss", "a fraction of the messages is lost", 2, _ppm("loss_ppm", 50000, 700000)),
        _shape(
            "duplication",
            "a fraction of the messages is duplicated",
            1,
            _ppm("duplicate_ppm", 100000, 500000),
        ),
        _shape(
            "reordering",
            "a fraction of the messages is delivered out of order",
            2,
            _ppm("reorder_ppm", 100000, 500000),
            _us("reorder_us_max", 20000, 400000),
        ),
        _shape(
            "mixed",
            "a mix of delay, loss, duplication and reordering",
            2,
            _us("delay_us", 1000, 100000),
            _us("jitter_us", 0, 100000),
            _ppm("loss_ppm", 10000, 400000),
            _ppm("duplicate_ppm", 10000, 200000),
            _ppm("reorder_ppm", 10000, 300000),
            _us("reorder_us_max", 5000, 200000),
        ),
        _shape(
            "corruption",
            "a fraction of the messages is corrupted in transit; receivers that verify messages drop those",
            1,
            _ppm("corrupt_ppm", 50000, 500000),
            by_name=True,
        ),
        _shape("throttle", "bandwidth is limited, and excess traffic is queued", 1, _RATE, by_name=True),
        Shape(
            "between",
            "messages between the named nodes and the nodes in `others` are delayed",
            0,
            parameters=(_us("delay_us", 50_000, 500_000), *BETWEEN),
            nodes_min=2,
        ),
    ),
    applied,
    takes=(TIMELY_MESSAGES,),
    needs=REACHABLE,
    uses=(TrafficPort,),
    words=Words(_phrase, counted("altered", "affected"), "delayed, lost and corrupted messages", rank=80),
    shrinking=Shrinking(parts=_on_one_link, works=_works),
    evidence="a message was lost, delayed or otherwise altered",
    details="The fault affects all links to and from its targets, and overlapping faults add up. For a "
    "third-party system, link faults require `/dev/net/tun`, and root unless it runs in containers. They act on IPv4 "
    "packets, including multicast and broadcast. A run warns if the kernel lacks the iptables modules for those two, "
    "as the guest of `--env vm` does.",
)
