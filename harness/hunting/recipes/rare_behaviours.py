"""Decides which behaviours near a change are rare, and chooses a run with one to go on from (directed_runs.py).

Each such behaviour is a *feature*, and the *corpus* keeps a few runs for each.

The rarest features get the most runs. These count too, so the choice soon moves on, often to a feature that one of
them was the first to have. A long chain of coincidences is thus found link by link, as in greybox fuzzing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable
from enum import Enum
from typing import NamedTuple

import msgspec

from harness.hunting.search_space.steering import Steering
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from nemeses.draws import weighted

ENTRIES_MAX = 4
"""how many runs are kept for a feature"""
FEATURES_MAX = 2_000
"""how many features of each kind are kept"""


class Kind(Enum):
    """A kind of feature: its weight among the kinds, and the share of the runs below which one is rare."""

    DIFFERENCE = 12, 0.6
    """the base would have sent or stored something else"""
    STATE = 6, 0.3
    """a field of the base would have had another value"""
    VALUE = 3, 0.15
    """a class of values in a changed statement"""
    PATH = 2, 0.04
    """those of one step together, and the event that it handled"""
    NEARBY = 2, 0.05
    """a class of values in the surroundings of the change"""

    def __init__(self, weight: int, rare_share: float) -> None:
        self.weight = weight
        self.rare_share = rare_share


class Origin(NamedTuple):
    """What a run has in common with all that descend from it."""

    recipe: str
    seed: int


class CorpusEntry(msgspec.Struct, array_like=True, gc=False):
    """A run as msgpack, with the number of its steps; and one step, with its time in the main phase."""

    run: bytes
    origin: Origin
    steps: int
    us: int
    node: str

    def spec(self) -> RunSpec:
        return msgspec.msgpack.decode(self.run, type=RunSpec)


class Feature(msgspec.Struct, array_like=True):
    entries: list[CorpusEntry] = []
    """of different origins, so that the hunt does not consist of the descendants of one run"""
    runs: int = 0
    """how many runs have had it"""
    effort: int = 0
    """what the runs that went on from it have cost, in usual runs"""


class Corpus:
    """What a series of short runs has shown: its rates of messages, and in a hunt of a change its features."""

    def __init__(self, steering: Steering | None = None) -> None:
        self.steering = steering
        """If this is set, the series steers around its frequent failures."""
        self.features: dict[Kind, dict[Hashable, Feature]] = {kind: {} for kind in Kind}
        self.runs = self.steps = 0
        self.reaching = 0
        """how many runs have executed a changed statement"""
        self.compared = self.differing = 0
        """how many runs were compared with the base, and in how many it would have acted differently"""
        self.sent: Counter[str] = Counter()
        """how many messages of each type were sent, in the runs that are not in rounds"""
        self.recoveries = 0.0
        """how long these runs lasted together, in recovery times"""

    @property
    def rates(self) -> dict[str, float]:
        """How many messages of each type a run sends in one recovery time."""
        return {tag: count / self.recoveries for tag, count in self.sent.items()}

    @property
    def seldom_differs(self) -> bool:
        return 2 * self.differing <= self.compared

    def add(self, kind: Kind, key: Hashable, entry: CorpusEntry, draws: Stream) -> None:
        """Count a feature of a run."""
        features = self.features[kind]
        if key not in features and len(features) >= FEATURES_MAX:
            return
        feature = features.setdefault(key, Feature())
        feature.runs += 1
        for position, known in enumerate(feature.entries):
            if known.origin == entry.origin:
                if entry.us != known.us and entry.steps < 2 * known.steps and draws.below(2):
                    feature.entries[position] = entry
                return
        feature.entries = [entry, *feature.entries][:ENTRIES_MAX]

    def rare(self, kind: Kind) -> list[Feature]:
        runs = self.compared if kind in (Kind.DIFFERENCE, Kind.STATE) else self.runs
        limit = kind.rare_share * runs
        return [one for one in self.features[kind].values() if max(one.runs, one.effort) < limit]

    def choose(self, draws: Stream) -> Feature:
        """Return a rare feature, or any difference. There must be one of these."""
        groups = [(rare, kind.weight) for kind in Kind if (rare := self.rare(kind))]
        if differences := list(self.features[Kind.DIFFERENCE].values()):
            groups.append((differences, Kind.VALUE.weight))
        features = weighted(draws, groups)
        feature = weighted(draws, [(one, 1 + (1 << 30) // (one.runs + one.effort) ** 2) for one in features])
        feature.effort += max(1, feature.entries[0].steps * self.runs // max(1, self.steps))
        return feature
