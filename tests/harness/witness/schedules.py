"""Schedules for the witness. As text, one is written like ``kill n0,n1 0.5-3; pause n0 1-2``, with names of rules."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st

from nemeses.fault import Fault
from tests.harness.witness.rules import NODES, RULES

TIME_LIMIT_S = 5


class Planned(NamedTuple):
    rule: str
    nodes: tuple[str, ...]
    start_s: float
    stop_s: float

    def fault(self) -> Fault:
        rule = RULES[self.rule]
        return Fault(
            start_ms=round(self.start_s * 1000),
            stop_ms=round(self.stop_s * 1000),
            family=rule.family,
            shape=rule.variant.partition(":")[2],
            target=self.nodes,
            parameters=dict(rule.parameters),
        )

    def __str__(self) -> str:
        return f"{self.rule} {','.join(self.nodes)} {self.start_s:g}-{self.stop_s:g}"


def parse(text: str) -> list[Planned]:
    faults = []
    for rule, nodes, times in map(str.split, filter(None, text.split(";"))):
        start, stop = map(float, times.split("-"))
        faults.append(Planned(rule, tuple(nodes.split(",")), start, stop))
    return sorted(faults, key=lambda fault: fault.start_s)


def text_of(faults: Sequence[Planned]) -> str:
    return "; ".join(map(str, faults))


OVERLAPS = (
    "kill n0 0.5-4; kill n0 1-1.5",
    "kill n0 0.5-4; restart n0 1-1.5",
    "pause n0 0.5-4; kill n0 1-1.5",
    "kill n0 0.5-1.5; pause n0,n1 1-4",
    "pause n0 0.5-4; pause n0 1-1.5",
    "ahead n0 0.5-4; behind n0 1.5-2.5",
    "ahead n0 0.5-4; kill n0 1-1.5",
    "slow-disk n0 0.5-4; full n0 1.5-2",
    "slow-cpu n0 0.5-4; slow-cpu n0 1-1.5",
    "withhold n0 0.5-4; corrupt n0 1.5-2.5",
    "kill n0 1-2; ahead n0 1.5-4",
    "kill n0 1-3; upgrade n0 2-4",
    "pause n0 1-3; ahead n0 1.5-2",
    "kill n0 1-3; burst n0 2-2.5",
    "kill n0 1-4; delay n0 2-3",
    "corrupt n0 1-2; withhold n0 1-2",
    "full n0 0.5-2.5; fast n0 1.5-4.5; failed-sync n0 2-5",
    "full n0 2-3.5; slow-disk n0 2-3.5; slow-disk n0 3-4",
    "partition n0 6-7",
)
"""schedules that every sample begins with"""


@st.composite
def _faults(draw: st.DrawFn, rules: Sequence[str]) -> list[Planned]:
    """Draw up to four faults. Most hit n0 and overlap, many have the first one's type, and some end late."""
    faults: list[Planned] = []
    for _ in range(draw(st.integers(1, 4))):
        alike = [name for name in rules if faults and RULES[name].family == RULES[faults[0].rule].family]
        rule = draw(st.sampled_from(alike if alike and draw(st.booleans()) else rules))
        targets = [("n0",), ("n0",), ("n1",), ("n0", "n1")]
        if RULES[rule].family in ("kill", "power-loss", "pause", "clock", "link"):
            targets.append(NODES)
        start = draw(st.sampled_from([0.5, 1, 1.5, 2, 2.5, 3, TIME_LIMIT_S + 0.5]))
        length = draw(st.sampled_from([1, 1.5, 2, 3]))
        faults.append(Planned(rule, draw(st.sampled_from(targets)), start, start + length))
    return sorted(faults, key=lambda fault: fault.start_s)


def generated(rules: Sequence[str], count: int, number: int) -> list[str]:
    """Return ``count`` different schedules for the seed ``number``.

    They are spread over many of Hypothesis's examples, because neighbouring ones are similar.
    """
    examples: dict[str, None] = {}

    @seed(number)
    @settings(
        max_examples=10 * count + 10,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(_faults(rules))
    def collect(faults: list[Planned]) -> None:
        examples[text_of(faults)] = None

    collect()
    return list(examples)[5::8][:count]
