"""A sampling profiler: records the main thread's innermost frame every ms of processor time.

It is cheap enough to be left on under load, where a tracing profiler would triple the cost of small functions. Time
in C code is attributed to its Python caller. Time in the event loop is attributed to the next Python function that
runs.
"""

from __future__ import annotations

import signal
from collections import Counter
from pathlib import Path
from types import FrameType

import msgspec

PERIOD_S = 0.001


class Sampler:
    """A context manager that profiles its body, and then writes ``[[file, function, samples], ...]`` to ``path``."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._counts: Counter[tuple[str, str]] = Counter()

    def __enter__(self) -> None:
        signal.signal(signal.SIGPROF, self._sample)
        signal.setitimer(signal.ITIMER_PROF, PERIOD_S, PERIOD_S)

    def __exit__(self, *exc: object) -> None:
        signal.setitimer(signal.ITIMER_PROF, 0)
        rows = [[file, name, count] for (file, name), count in self._counts.most_common()]
        self._path.write_bytes(msgspec.json.encode(rows))

    def _sample(self, number: int, frame: FrameType | None) -> None:
        del number
        if frame is not None:
            self._counts[frame.f_code.co_filename, frame.f_code.co_name] += 1
