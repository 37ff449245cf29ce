"""How fast gossip spreads, finds dead members and spares living ones, beside theory; and 10,000 members at once.

python benchmarks/gossip.py [spread] [probes] [lifeguard] [many] [--runs N] [--svg FILE]

Without a name it runs all four parts. The members are those of ``nodes/gossip``, on a simulated network in which
messages take a millisecond and are lost with a given probability.

| part | measures | beside |
|---|---|---|
| `spread` | rounds until 99 % and all have an update, by gossip rounds alone | a simulation of push gossip |
| `probes` | periods from a failure to the first failed probe; messages at rest | 1.58 aligned, 1 with random phases |
| `lifeguard` | healthy members declared dead while others pause | at least 50 times fewer with Lifeguard |
| `many` | 10,000 members: memory, simulated seconds a second, one update to all | |
"""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from heapq import heappop, heappush
from math import comb, exp, log10, sqrt
from pathlib import Path
from statistics import mean, stdev

from harness.campaigns.limits import resident_mb
from harness.planning.random_streams import Stream, Streams
from nodes import kernel
from nodes.gossip.config import GossipConfig
from nodes.gossip.core import Gossip
from nodes.gossip.messages import Ping
from nodes.kernel import (
    CancelTimer,
    Now,
    Persist,
    Receive,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)

MS = 1_000_000
HOUR_MS = 3_600_000
DELAY_MS = 1
LOSS_PERCENT = (0, 30)
RUNS = {100: 5, 1_000: 1, 10_000: 0.2}
"""size -> runs as a multiple of `--runs`: larger clusters differ less and take longer"""
SIZES = tuple(RUNS)
PUBLISHED = {  # rounds to 99 %, to all, and to all at 30 % loss: aligned rounds; random phases
    100: ((5.3, 5.7, 7.2), (3.4, 4.8)),
    1_000: ((7.0, 8.2, 10.5), (4.9, 7.1)),
    10_000: ((9.0, 10.6, 13.6), (6.5, 9.5)),
}


class Town:
    """Members on a simulated network. ``asleep``: the paused members, each with the events that wait for it."""

    def __init__(self, n: int, seed: int, loss_percent: int = 0, **settings: object) -> None:
        self.names = tuple(f"n{i}" for i in range(n))
        build = self.builder(settings)
        streams = Streams(seed)
        self.draw = streams.stream("town")
        self.loss_ppm = loss_percent * 10_000
        self.now = 0
        self.heap: list[tuple[int, int, str, object]] = []
        self.pushed = 0
        self.armed: dict[tuple[str, str], int] = {}
        self.asleep: dict[str, list[object]] = {}
        self.dead: set[str] = set()
        self.sent: Counter[str] = Counter()
        self.heard: dict[str, int] = {}
        """member -> when it received the update"""
        self.verdicts: list[tuple[str, str]] = []
        """(member, other member) that it declared dead by its own judgement"""
        self.failed_probe: int | None = None
        self.members = {}
        for name in self.names:
            self.members[name] = build(name, self.names)
            self.feed(name, Start((), streams.stream("choices", name)))

    def builder(self, settings: dict[str, object]) -> Callable[[str, tuple[str, ...]], kernel.Core]:
        return partial(Gossip, config=GossipConfig(**settings))  # type: ignore[arg-type]

    def feed(self, name: str, event: kernel.Event) -> None:
        now = Now(self.now, self.now)
        for effect in self.members[name].handle(event, now):
            kind = type(effect)
            if kind is Send:
                self.send(name, effect)
            elif kind is SetTimer:
                spread = effect.delay_ns_max - effect.delay_ns_min
                due = self.now + effect.delay_ns_min + (self.draw.below(spread + 1) if spread else 0)
                self.push(due, name, effect.name)
                self.armed[name, effect.name] = self.pushed
            elif kind is CancelTimer:
                self.armed.pop((name, effect.name), None)
            elif kind is Persist:
                self.feed(name, Stored(effect.token))
            elif kind is Trace:
                self.trace(name, effect)

    def push(self, due: int, name: str, what: object) -> None:
        self.pushed += 1
        heappush(self.heap, (due, self.pushed, name, what))

    def send(self, name: str, effect: Send) -> None:
        kind = type(effect.message)
        self.sent[kind.__name__] += 1
        if effect.to in self.dead and kind is Ping and self.failed_probe is None:
            self.failed_probe = self.now
        if not self.loss_ppm or not self.draw.chance(self.loss_ppm):
            self.push(self.now + DELAY_MS * MS, effect.to, Receive(name, effect.message))

    def trace(self, name: str, effect: Trace) -> None:
        if effect.kind in ("update", "learned"):
            self.heard.setdefault(name, self.now)
        elif effect.kind == "member" and effect.data["state"] == "dead" and effect.data["from"] == name:
            self.verdicts.append((name, effect.data["member"]))

    def run(self, until: int) -> None:
        heap, armed = self.heap, self.armed
        while heap and heap[0][0] <= until:
            self.now, number, name, what = heappop(heap)
            if type(what) is str:
                if armed.get((name, what)) != number:
                    continue
                del armed[name, what]
                what = Timer(what)
            if name in self.asleep:
                self.asleep[name].append(what)
            elif name not in self.dead:
                self.feed(name, what)  # type: ignore[arg-type]
        self.now = until

    def wake(self, name: str) -> None:
        """Resume a member: first its timers that are due, then the messages that have arrived."""
        for event in sorted(self.asleep.pop(name), key=lambda event: type(event) is not Timer):
            self.feed(name, event)  # type: ignore[arg-type]

    def add(self, name: str) -> None:
        self.feed(name, Request("c", 1, {"type": "add", "element": 1}))


# --- spreading ------------------------------------------------------------------------------------------------


def quiet(*, aligned: bool) -> dict[str, object]:
    """Return settings with gossip rounds alone: no news on probes, and no comparisons."""
    rarely = dict.fromkeys(("probe_interval_ms", "push_pull_interval_ms", "reconnect_interval_ms"), HOUR_MS)
    return {**rarely, "aligned": aligned, "lifeguard": False}


def spread(n: int, seed: int, loss: int, *, aligned: bool) -> tuple[float, float | None, float]:
    """Return the rounds until 99 % have an update, until all have it (None: never), and messages a member."""
    town = Town(n, seed, loss, **quiet(aligned=aligned))
    town.run(250 * MS)  # all have joined
    town.sent.clear()
    start, round_ns = (200 if aligned else 250) * MS, 200 * MS
    town.add(town.names[town.draw.below(n)])
    town.run(start + 40 * round_ns)
    times = sorted(town.heard.values())
    need = -(-99 * n // 100)
    # an update that comes in the round k arrives DELAY_MS after it began
    rounds = [(at - start) / round_ns for at in times]
    if aligned:
        rounds = [float(int(r)) for r in rounds]
    return (
        rounds[need - 1] if len(rounds) >= need else float("inf"),
        rounds[-1] if len(rounds) == n else None,
        town.sent["News"] / n,
    )


def model(n: int, draw: Stream, loss: int, *, aligned: bool, fanout: int = 3) -> tuple[float, float | None]:
    """Simulate push gossip as numbers: each member tells ``fanout`` others a round, 4 * ceil(log10(n + 1)) in all."""
    budget = 4 * len(str(n))
    heard = {0: 0.0}
    heap = [(1.0 if aligned else draw.below(1 << 30) / (1 << 30), 0, budget)]
    while heap:
        now, who, left = heappop(heap)
        told: set[int] = set()
        while len(told) < min(fanout, left):
            other = draw.below(n)
            if other != who:
                told.add(other)
        for other in sorted(told):
            if other not in heard and not draw.chance(loss * 10_000):
                heard[other] = now
                phase = 1.0 if aligned else draw.below(1 << 30) / (1 << 30)
                heappush(heap, (now + phase, other, budget))
        if left > fanout:
            heappush(heap, (now + 1, who, left - fanout))
    times = sorted(heard.values())
    need = -(-99 * n // 100)
    return (times[need - 1] if len(times) >= need else float("inf"), times[-1] if len(times) == n else None)


def table_of_spreading(runs: int, sizes: Sequence[int]) -> list[tuple[int, int, str, float, float]]:
    print(
        "rounds of 200 ms until everybody has an update, on gossip rounds alone; in brackets until 99 % have"
    )
    print(
        f"{'n':>6} {'loss':>5} {'phases':>8} {'members':>14} {'Monte Carlo':>14} "
        f"{'published':>10} {'complete':>9} {'sends':>6}"
    )
    rows = []
    for n in sizes:
        few = max(1, int(runs * RUNS[n]))
        for aligned in (True, False):
            for loss in LOSS_PERCENT:
                found = [spread(n, seed, loss, aligned=aligned) for seed in range(few)]
                draw = Streams(n).stream("model", f"{loss}/{aligned}")
                expected = [model(n, draw, loss, aligned=aligned) for _ in range(max(40, 40_000 // n))]
                own = mean(r[1] for r in found if r[1] is not None)
                theirs = mean(r[1] for r in expected if r[1] is not None)
                published = PUBLISHED[n][not aligned][(-1 if loss else (1 if aligned else 0))]
                whole = sum(r[1] is not None for r in found)
                phases = "aligned" if aligned else "random"
                print(
                    f"{n:>6} {loss:>4}% {phases:>8} {own:>6.2f} ({mean(r[0] for r in found):.2f})"
                    f" {theirs:>6.2f} ({mean(r[0] for r in expected):.2f}) {published:>10} {whole:>4}/{few:<4}"
                    f" {mean(r[2] for r in found):>6.1f}",
                    flush=True,
                )
                rows.append((n, loss, phases, own, theirs))
    return rows


# --- the failure detector -------------------------------------------------------------------------------------


def detection(n: int, seed: int, *, aligned: bool) -> float:
    """Return the periods from a failure to the first failed probe. Aligned periods are counted whole."""
    town = Town(n, seed, aligned=aligned)
    town.run(3 * 1000 * MS)
    failed = town.now + town.draw.below(1000 * MS)
    town.run(failed)
    town.dead.add(town.names[town.draw.below(n)])
    while town.failed_probe is None:
        town.run(town.now + 10 * MS)
    second = 1000 * MS
    if aligned:
        return float(town.failed_probe // second - failed // second)
    return (town.failed_probe - failed) / second


def table_of_probes(runs: int) -> None:
    few = 10 * runs
    for aligned, theory in ((True, 1 / (1 - exp(-1))), (False, 1.0)):
        found = [detection(200, seed, aligned=aligned) for seed in range(few)]
        error = 1.96 * stdev(found) / sqrt(few)
        phases = "aligned" if aligned else "random phases"
        print(
            f"first failed probe after {mean(found):.2f} +- {error:.2f} periods, {phases}; theory {theory:.2f}"
        )
    for n in SIZES:
        town = Town(n, 1)
        town.run(5 * 1000 * MS)
        town.sent.clear()
        town.run(10 * 1000 * MS)
        print(
            f"{n:>6} members at rest: {town.sent.total() / n / 5:.2f} messages a member and second",
            dict(town.sent),
        )


# --- Lifeguard ------------------------------------------------------------------------------------------------

CROWD, SLOW, ASLEEP_MS, AWAKE_MS, LASTS_S = 128, 16, 16_384, 1, 120
"""the paper's interval experiment: so many of 128 stand still, wake for a moment, and stand still again"""


def healthy_declared_dead(seed: int, *, lifeguard: bool) -> int:
    """Return how often members that never paused were declared dead."""
    town = Town(CROWD, seed, lifeguard=lifeguard)
    slow = town.names[:SLOW]
    town.run(5 * 1000 * MS)
    end = town.now + LASTS_S * 1000 * MS
    while town.now < end:
        for name in slow:
            town.asleep[name] = []
        town.run(town.now + ASLEEP_MS * MS)
        for name in slow:
            town.wake(name)
        town.run(town.now + AWAKE_MS * MS)
    return sum(member not in slow for _, member in town.verdicts)


def largest_share(found: int, among: int) -> float:
    """Return the upper bound of a 95 % confidence interval for a share (Clopper and Pearson, 1934)."""
    low, high = 0.0, 1.0
    for _ in range(50):
        share = (low + high) / 2
        likely = sum(comb(among, k) * share**k * (1 - share) ** (among - k) for k in range(found + 1))
        low, high = (share, high) if likely > 0.025 else (low, share)
    return high


def table_of_lifeguard(runs: int) -> None:
    few = max(1, runs // 20)
    without, given = (
        sum(healthy_declared_dead(seed, lifeguard=lifeguard) for seed in range(few))
        for lifeguard in (False, True)
    )
    share = largest_share(given, without + given)
    ratio = f"{without / given:.0f} times fewer" if given else "none"
    print(
        f"healthy members declared dead, {SLOW} of {CROWD} standing still for {ASLEEP_MS} ms again and again, "
        f"{few} times {LASTS_S} s: {without} without Lifeguard, {given} with it: {ratio}, "
        f"at least {(1 - share) / share:.0f} times fewer (97.5 %)"
    )


# --- many -----------------------------------------------------------------------------------------------------


def table_of_many(n: int = 10_000) -> None:
    before = resident_mb()
    started = time.process_time()
    town = Town(n, 1)
    made = time.process_time()
    town.run(5 * 1000 * MS)
    ran = time.process_time()
    town.heard.clear()
    start = town.now
    town.add("n17")
    while len(town.heard) < n:
        town.run(town.now + 10 * MS)
    told = time.process_time()
    grown = resident_mb() - before
    print(
        f"{n} members in one process: {grown} MB, made in {made - started:.1f} s, "
        f"{5 / (ran - made):.2f} simulated seconds a second of processor time at rest; one update reached all after "
        f"{(max(town.heard.values()) - start) / 1e9:.2f} simulated seconds, {told - ran:.1f} s of processor time"
    )


# --- drawing --------------------------------------------------------------------------------------------------

COLOURS = {
    (0, "aligned"): "#1b6ca8",
    (30, "aligned"): "#b3541e",
    (0, "random"): "#5aa469",
    (30, "random"): "#8e5ea2",
}


def draw(rows: list[tuple[int, int, str, float, float]], path: Path) -> None:
    """Draw the rounds until all have an update, by size: members as points, the simulation as lines."""

    def x(n: float) -> float:
        return 60 + 260 * (log10(n) - 2)

    def y(rounds: float) -> float:
        return 380 - 24 * rounds

    parts = [
        '<svg xmlns="http://www.w3.org/2000/svg" width="720" height="430" font-family="sans-serif" font-size="13">',
        '<rect width="720" height="430" fill="white"/>',
        '<text x="60" y="24">Rounds until all have an update: members (points), Monte Carlo (lines)</text>',
    ]
    parts += [
        f'<path d="M60 {y(r)}H580" stroke="#ddd"/><text x="34" y="{y(r) + 4}">{r}</text>'
        for r in range(0, 15, 2)
    ]
    parts += [f'<text x="{x(n) - 16}" y="405">{n:,}</text>' for n in SIZES]
    for place, ((loss, phases), colour) in enumerate(COLOURS.items()):
        own = [
            (n, measured, model) for n, lost, kind, measured, model in rows if (lost, kind) == (loss, phases)
        ]
        line = " ".join(f"{x(n):.1f},{y(expected):.1f}" for n, _, expected in own)
        parts.append(f'<polyline points="{line}" fill="none" stroke="{colour}" stroke-width="2"/>')
        parts += [f'<circle cx="{x(n):.1f}" cy="{y(r):.1f}" r="5" fill="{colour}"/>' for n, r, _ in own]
        parts.append(f'<text x="592" y="{120 + 22 * place}" fill="{colour}">{phases}, {loss} % loss</text>')
    path.write_text("\n".join([*parts, "</svg>"]) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="*", help="spread, probes, lifeguard, many; default: all")
    parser.add_argument("--runs", type=int, default=40, help="the more, the closer; 40 takes minutes")
    parser.add_argument("--sizes", type=int, nargs="+", default=SIZES, choices=SIZES, help="of `spread`")
    parser.add_argument("--svg", type=Path, default=None, help="where to draw the rounds")
    args = parser.parse_args()
    parts = args.parts or ["spread", "probes", "lifeguard", "many"]
    if "spread" in parts:
        rows = table_of_spreading(args.runs, args.sizes)
        if args.svg is not None:
            draw(rows, args.svg)
    if "probes" in parts:
        table_of_probes(args.runs)
    if "lifeguard" in parts:
        table_of_lifeguard(args.runs)
    if "many" in parts:
        table_of_many()


if __name__ == "__main__":
    main()
