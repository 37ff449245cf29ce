"""No released name, argument or flag disappears. ``interface.json`` lists those of 0.4.0 and later."""

from __future__ import annotations

import inspect
import json

import pytest

from tests.released import interface

RELEASED = json.loads(interface.RECORD.read_text())


def test_every_released_name_exists():
    assert list(interface.missing_names(RELEASED["names"])) == []


def test_every_released_call_still_fits():
    assert list(interface.broken_calls(RELEASED["calls"])) == []


def test_every_released_command_flag_key_and_component_exists():
    assert list(interface.missing_words(RELEASED["words"], interface.words())) == []


def test_a_removal_is_found():
    names = {"splitbrain": ["run", "walk"], "splitbrain:Outcome": ["verdict", "mood"], "splitbrain.no": ["a"]}
    assert [line.split()[-1] for line in interface.missing_names(names)] == ["walk", "mood", "a"]
    assert len(list(interface.broken_calls({"splitbrain:walk": [], "splitbrain:check": []}))) == 2
    words = {"test": ["--seed", "--fast"], "walk": []}
    assert list(interface.missing_words(words, {"test": ["--seed"]})) == ["test: --fast", "walk"]


@pytest.mark.parametrize(
    ("later", "fits"),
    [
        (lambda a, b=1, d=3, *, c=2: (a, b, c, d), True),
        (lambda a, b=1, **rest: (a, b, rest), True),
        (lambda a, b=1: (a, b), False),
        (lambda a, b, *, c=2: (a, b, c), False),
        (lambda a, d=3, b=1, *, c=2: (a, b, c, d), False),
        (lambda a, *, b=1, c=2: (a, b, c), False),
        (lambda a, b=1, *, c=2, d: (a, b, c, d), False),
        (lambda x, b=1, *, c=2: (x, b, c), False),
    ],
)
def test_a_changed_signature_must_accept_the_earlier_calls(later, fits):
    earlier = interface.arguments(inspect.signature(lambda a, b=1, *, c=2: (a, b, c)))
    assert (interface.misfit(earlier, inspect.signature(later)) == "") is fits
