"""Packs the steps that led to a failure for the page's sequence diagram, within a limit on their size."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from harness.diagnosis.case import Case
from harness.diagnosis.findings import Findings
from harness.diagnosis.sequence.selection import steps_to_failure
from harness.storage.messages_file import read_messages
from harness.storage.steps_file import Patch, Step, Steps, encoded, read_steps

BUDGET = 300_000
"""characters of payload for one run"""


class Diagram(NamedTuple):
    """``data`` is empty if the run has no steps to show, and ``replay`` if no command can replay it."""

    name: str
    data: str = ""
    replay: str = ""


def diagram(name: str, case: Case, found: Findings, command: str) -> Diagram:
    """Return the diagram of a failed run: from its stored steps, or else from its messages and without states."""
    if case.verdict != "invalid" or case.directory is None:
        return Diagram(name)
    steps = read_steps(case.directory) or steps_to_failure(read_messages(case.directory), found)
    data = packed(steps, BUDGET) if steps and steps.steps else ""
    return Diagram(name, data, command if command.startswith("splitbrain replay") else "")


def packed(steps: Steps, budget: int) -> str:
    """Return the fullest version of the steps that fits ``budget``; "" if not even one step does."""
    payloads = (base64.b64encode(zlib.compress(encoded(one))).decode() for one in _versions(steps))
    return next((payload for payload in payloads if len(payload) <= budget), "")


def _versions(steps: Steps) -> Iterator[Steps]:
    """Yield ever fewer steps, down to the key steps. Then do without the states, down to one step."""
    key_steps = sum(step.relevance == "key" for step in steps.steps)
    yield from _thinned(steps, max(key_steps, 1))
    bare = [replace(step, earlier={}, changed={}) for step in steps.steps]
    yield from _thinned(replace(steps, steps=bare, has_states=False), 1)


def _thinned(steps: Steps, fewest: int) -> Iterator[Steps]:
    yield steps
    while len(steps.steps) > fewest:
        steps = replace(steps, steps=_most_relevant(steps.steps, max(fewest, len(steps.steps) * 2 // 3)))
        yield steps


def _most_relevant(steps: list[Step], count: int) -> list[Step]:
    """Keep ``count`` steps. Each takes over the changes of those that are dropped before it."""

    def relevance(position: int) -> tuple[int, ...]:
        step = steps[position]
        is_news = step.relevance == "past" and not step.is_periodic
        return step.is_violation, step.relevance == "key", is_news, position

    wanted = set(sorted(range(len(steps)), key=relevance)[-count:])
    kept = []
    earlier: dict[str, Patch] = {}
    omitted = 0
    for position, step in enumerate(steps):
        omitted += step.omitted
        for node, patch in step.earlier.items():
            earlier.setdefault(node, {}).update(patch)
        if position in wanted:
            kept.append(replace(step, earlier=earlier, omitted=omitted))
            earlier = {}
            omitted = 0
        else:
            earlier.setdefault(step.node, {}).update(step.changed)
            omitted += 1
    return kept
