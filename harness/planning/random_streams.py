"""Deterministic random number streams derived from one seed.

Each combination of purpose (such as latency) and entity (such as one link) has its own stream, so an extra draw from
one stream never affects another. The generator is SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). It uses only
integers, so results are identical on all Python versions.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import blake2b
from typing import TYPE_CHECKING, TypeVar

try:
    import numpy as np
except ImportError:  # this module also runs on remote hosts, which have no numpy
    np = None  # type: ignore[assignment]

if TYPE_CHECKING:
    import numpy.typing as npt

T = TypeVar("T")

MASK = (1 << 64) - 1
GAMMA = 0x9E3779B97F4A7C15
FEW, MANY = 4, 128
"""how many draws are made one by one at first, and the size of a batch after that"""

if np is not None:  # constants as arrays, because numpy would convert a number anew for each operation
    _STEPS = np.arange(MANY, dtype=np.uint64) * np.uint64(GAMMA)
    _SHIFTS = [np.array(n, dtype=np.uint64) for n in (30, 27, 31)]
    _FACTORS = [np.array(n, dtype=np.uint64) for n in (0xBF58476D1CE4E5B9, 0x94D049BB133111EB)]


def mix(z: int) -> int:
    """Apply SplitMix64's finalizer: 64 bits in, 64 bits out."""
    z = ((z ^ (z >> 30)) * 0xBF58476D1CE4E5B9) & MASK
    z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & MASK
    return z ^ (z >> 31)


def mix_many(z: npt.NDArray[np.uint64]) -> npt.NDArray[np.uint64]:
    """Apply ``mix`` to each element; products wrap at 64 bits."""
    z = (z ^ (z >> _SHIFTS[0])) * _FACTORS[0]
    z = (z ^ (z >> _SHIFTS[1])) * _FACTORS[1]
    return z ^ (z >> _SHIFTS[2])


class Stream:
    """A deterministic random stream. If ``overrides`` has the key n, the nth draw (from 1) returns that value."""

    __slots__ = ("_ahead", "_drawn", "_key", "_overrides")

    def __init__(self, key: int, overrides: Mapping[int, int] | None = None) -> None:
        self._key = key
        self._overrides = overrides
        self._drawn = 0
        self._ahead: list[int] = []
        """draws made but not given out yet, the next one at the end"""

    @property
    def count(self) -> int:
        """The number of random values consumed so far."""
        return self._drawn - len(self._ahead)

    def bits(self) -> int:
        """Draw 64 uniform bits."""
        return (self._ahead or self._draw_ahead()).pop()

    def _draw_ahead(self) -> list[int]:
        """Refill the buffer of random values, and return it.

        A stream's first few values are computed singly. Later ones come in numpy batches, which is ten times faster.
        """
        first = self._drawn + 1
        if first <= FEW or np is None:
            draws = [mix((self._key + first * GAMMA) & MASK)]
        else:
            draws = mix_many(_STEPS + np.uint64((self._key + first * GAMMA) & MASK)).tolist()
        self._drawn += len(draws)
        if self._overrides:
            draws = [self._overrides.get(first + i, z) for i, z in enumerate(draws)]
        draws.reverse()
        self._ahead = draws
        return draws

    def below(self, n: int) -> int:
        """Draw uniformly from [0, n). The bias is at most n / 2**64."""
        return (self.bits() * n) >> 64

    def between(self, low: int, high: int) -> int:
        """Draw uniformly from [low, high], both included."""
        return low + ((self.bits() * (high - low + 1)) >> 64)

    def chance(self, ppm: int) -> bool:
        """Return True with probability ppm / 1,000,000."""
        return (self.bits() * 1_000_000) >> 64 < ppm

    def choice(self, items: Sequence[T]) -> T:
        return items[self.below(len(items))]

    def shuffle(self, items: Sequence[T]) -> list[T]:
        """Return a new list in random order (Fisher and Yates)."""
        out = list(items)
        for i in range(len(out) - 1, 0, -1):
            j = self.below(i + 1)
            out[i], out[j] = out[j], out[i]
        return out


class Streams:
    """The named random number streams derived from one seed. Each is created on first use and then reused."""

    def __init__(self, seed: int, overrides: Mapping[str, Mapping[int, int]] | None = None) -> None:
        self.seed = seed
        self._overrides = overrides or {}
        self._streams: dict[str, Stream] = {}

    def stream(self, purpose: str, entity: str = "") -> Stream:
        name = f"{purpose}/{entity}"
        found = self._streams.get(name)
        if found is None:
            digest = blake2b(f"{self.seed}/{name}".encode(), digest_size=8).digest()
            found = self._streams[name] = Stream(int.from_bytes(digest, "big"), self._overrides.get(name))
        return found

    def counts(self) -> dict[str, int]:
        """Return the number of values consumed from each stream, which helps locate where two runs diverged."""
        return {name: self._streams[name].count for name in sorted(self._streams)}
