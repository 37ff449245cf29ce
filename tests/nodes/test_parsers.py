"""The properties of ``parsers.py`` hold for their seeds, for mutations of these, and for arbitrary bytes."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest

from nodes.host import Draws
from tests.nodes.parsers import TARGETS
from tests.sample_size import sized

ODD = b"\x00\x01\x7f\x80\xc0\xc1\xff"


def mutated(data: bytes, draws: Draws) -> bytes:
    """Overwrite, insert or delete bytes in a few places."""
    for _ in range(draws.between(1, 3)):
        at, size = draws.below(len(data) + 1), draws.between(0, 1) + 8 * (draws.below(4) == 0)
        new = bytes(draws.below(256) if draws.below(2) else ODD[draws.below(len(ODD))] for _ in range(size))
        data = data[:at] + new + data[at + draws.between(0, 1) :]
    return data


@pytest.mark.parametrize("name", TARGETS)
@pytest.mark.parametrize("count", [sized(100, 400), pytest.param(20_000, marks=pytest.mark.nightly)])
def test_a_parser_keeps_its_property(name: str, count: int) -> None:
    target, draws = TARGETS[name], Draws(count)
    inputs = [
        *target.seeds,
        *(mutated(target.seeds[draws.below(len(target.seeds))], draws) for _ in range(count)),
        *(bytes(draws.below(256) for _ in range(draws.below(80))) for _ in range(count // 4)),
    ]
    with closing(asyncio.new_event_loop()) as loop:
        for data in inputs:
            try:
                target.run(loop, data)
            except Exception as e:
                e.add_note(f"input: {data!r}")
                raise
