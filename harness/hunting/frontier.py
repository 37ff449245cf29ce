"""Remembers the situations that short runs have reached, and chooses where the search continues.

A deep defect needs several coincidences in a row, which independent runs seldom produce. So the search returns to the
situations that it has seen least, and adds a fault there: each coincidence is then found on its own. The method is
that of Go-Explore (Ecoffet et al., Nature 2021).
"""

from __future__ import annotations

from collections import Counter
from zlib import crc32

import msgspec

from harness.hunting.corpus import Corpus
from harness.hunting.situations import Moment, Situation, Situations
from harness.planning.random_streams import Stream
from harness.planning.spec import MS, RunSpec

SITUATIONS_MAX = 4_000
"""how many situations of each kind are remembered"""
RIVALS = (1, 4, 16, 64)
"""A choice takes the least tried of this many situations, so most choices go to rare ones, but not all."""
CHALLENGES_MAX = 24
"""how often a series tests early acknowledgements of one operation; some operations need no sync"""


class Start(msgspec.Struct, array_like=True, gc=False):
    """A run, as msgpack, with the number of its steps; and one of its moments, in milliseconds of its main phase."""

    run: bytes
    steps: int
    ms: int
    node: str
    message: str
    members: tuple[str, ...]
    unsynced: tuple[str, ...] = ()
    """if the moment is an early acknowledgement: the nodes that have synced nothing since the request"""

    def spec(self) -> RunSpec:
        return msgspec.msgpack.decode(self.run, type=RunSpec)


class Entry(msgspec.Struct, array_like=True, gc=False):
    """A situation: where it can be reached, and how many runs have passed through it or started from it."""

    key: int
    start: Start
    runs: int = 1
    used: bool = False
    """whether ``start`` has had its turn, and so gives way to the next run that reaches the situation. It
    always gives way to a much shorter one.
    """


class Table:
    """The situations of one kind."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self._by_key: dict[int, Entry] = {}

    def add(
        self, found: dict[Situation, list[Moment]], run: bytes, steps: int, origin_ns: int, draws: Stream
    ) -> None:
        """Count the situations of a run whose main phase began at ``origin_ns``."""
        for situation, moments in found.items():
            key = crc32(repr(situation).encode())
            entry = self._by_key.get(key)
            if entry is not None:
                entry.runs += 1
                if not entry.used and 2 * steps > entry.start.steps:
                    continue
            at = draws.choice(moments)
            start = Start(run, steps, (at.time_ns - origin_ns) // MS, at.node, at.message, at.members)
            if entry is not None:
                entry.start, entry.used = start, False
            else:
                self._admit(Entry(key, start), draws)

    def _admit(self, entry: Entry, draws: Stream) -> None:
        """Add a new situation. In a full table it takes the place of a rare one: the others would only come back."""
        self._by_key[entry.key] = entry
        if len(self.entries) < SITUATIONS_MAX:
            self.entries.append(entry)
            return
        place = self._rarest(draws, 4)
        del self._by_key[self.entries[place].key]
        self.entries[place] = entry

    def choose(self, draws: Stream) -> Start:
        entry = self.entries[self._rarest(draws, draws.choice(RIVALS))]
        entry.runs += 1
        entry.used = True
        return entry.start

    def _rarest(self, draws: Stream, rivals: int) -> int:
        entries = self.entries
        places = (draws.below(len(entries)) for _ in range(rivals))
        # Large clusters and long runs have the most situations, and would otherwise take all the time.
        return min(places, key=lambda i: entries[i].runs * entries[i].start.steps ** 3)


class Frontier:
    """The steps and the states that a series of short runs has reached."""

    def __init__(self) -> None:
        self.tables = (Table(), Table())
        self.corpus = Corpus()
        """what the runs have shown of a change to the protocol, if the hunt is directed at one"""
        self.sent: Counter[str] = Counter()
        """how many messages of each type the runs have sent"""
        self.recoveries = 0.0
        """how long these runs lasted together, in recovery times"""
        self._challenges: list[Start] = []
        self._challenged: dict[str, set[int]] = {}
        """operation -> the seeds of the runs in which its early acknowledgement was tested"""

    @property
    def rates(self) -> dict[str, float]:
        """How many messages of each type a run sends in one recovery time."""
        return {tag: count / self.recoveries for tag, count in self.sent.items()}

    def add(
        self, spec: RunSpec, situations: Situations, origin_ns: int, within: range, draws: Stream
    ) -> None:
        """Count a run's situations ``within`` these milliseconds of its main phase, which began at ``origin_ns``."""
        run = msgspec.msgpack.encode(spec)
        found = situations.between(origin_ns + within.start * MS, origin_ns + within.stop * MS)
        for table, of_table in zip(self.tables, found, strict=True):
            table.add(of_table, run, len(situations), origin_ns, draws)

    def challenge(self, function: str, seed: int, start: Start) -> None:
        """Go on next from ``start``, where a write was acknowledged that a majority of the nodes had not synced.

        Each seed gets one try, because it also decides which unsynced writes survive a power loss.
        """
        seeds = self._challenged.setdefault(function, set())
        if seed not in seeds and len(seeds) < CHALLENGES_MAX:
            seeds.add(seed)
            self._challenges.append(start)

    def choose(self, draws: Stream) -> Start | None:
        """Return where to add a fault next, or None if no run has reached anything yet."""
        if self._challenges:
            return self._challenges.pop()
        tables = [table for table in self.tables if table.entries]
        return draws.choice(tables).choose(draws) if tables else None
