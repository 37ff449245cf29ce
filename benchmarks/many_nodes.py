"""What a partition in halves costs in simulation: seconds and memory to plan, cut and heal it.

    python benchmarks/many_nodes.py [--nodes 10000]

Each node sends a message to a drawn one four times a second: what is measured is the simulator and the nemesis.
"""

from __future__ import annotations

import argparse
import time
import tracemalloc
from collections.abc import Iterator
from contextlib import contextmanager

from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.sim.cluster import SimCluster
from nemeses.registry import get
from nemeses.schedule import plan
from nodes.description import System
from nodes.kernel import Choices, Effect, Event, Message, Now, Record, Send, SetTimer, Start, Timer

SECOND = 1_000_000_000
ROUND = SetTimer("round", 0, SECOND // 2)


class Hello(Message, frozen=True, tag="hello"):
    pass


class Talker:
    """A core that sends ``Hello`` to a random node now and then."""

    def __init__(self, names: tuple[str, ...]) -> None:
        self._names = names
        self._choices: Choices | None = None

    def handle(self, event: Event, now: Now) -> list[Effect]:
        del now
        if isinstance(event, Start):
            self._choices = event.choices
            return [ROUND]
        if isinstance(event, Timer) and self._choices is not None:
            return [Send(self._names[self._choices.below(len(self._names))], Hello()), ROUND]
        return []


SYSTEM = System(
    name="talkers",
    build=lambda _node, nodes, _bug, _config: Talker(nodes),
    messages=Hello,
    records=Record,
    requests=frozenset(),
)


class Meter:
    """The processor time of each step, and the memory that it needed in addition."""

    def __init__(self, *, memory: bool) -> None:
        self.figures: dict[str, float] = {}
        self._memory = memory

    @contextmanager
    def __call__(self, what: str) -> Iterator[None]:
        if self._memory:
            tracemalloc.reset_peak()
            before = tracemalloc.get_traced_memory()[0]
            yield
            self.figures[what] = (tracemalloc.get_traced_memory()[1] - before) / 2**20
        else:
            started = time.process_time()
            yield
            self.figures[what] = time.process_time() - started


def play(nodes: int, measured: Meter) -> dict[str, dict[str, int]]:
    """Partition the cluster in halves for a second, and return the fault's evidence."""
    spec, streams = RunSpec(nodes=nodes), Streams(1)
    with measured("plan"):
        schedule = plan(["partition:halves"], spec.node_names(), 10_000, 5_000, streams.stream("schedule"))
    with measured("make the cluster"):
        cluster = SimCluster(spec, SYSTEM, streams)
    found = {}

    async def scene() -> None:
        await cluster.start_all()
        with measured("a second before it"):
            await cluster.sleep_until(cluster.now() + SECOND)
        applied = get("partition").applied(schedule.faults[0], cluster, streams.stream("nemesis"))
        with measured("cut"):
            effect = await applied.__aenter__()
        with measured("a second in halves"):
            await cluster.sleep_until(cluster.now() + SECOND)
        with measured("heal, with its evidence"):
            await applied.__aexit__(None, None, None)
        found.update(effect.evidence)

    cluster.drive(scene())
    return found


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=10_000)
    nodes = parser.parse_args().nodes
    times, sizes = Meter(memory=False), Meter(memory=True)
    evidence = play(nodes, times)
    tracemalloc.start()
    play(nodes, sizes)
    for what, took in times.figures.items():
        print(f"{what:<24} {took:7.3f} s {sizes.figures[what]:7.1f} MB")
    print(evidence)


if __name__ == "__main__":
    main()
