"""Finds the step of a failing run at which known hunks do their harm, and says what each version does there."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

import msgspec

from harness.gating.simulated.cause.mixtures import (
    CoreCall,
    Interference,
    MixtureRun,
    Mixtures,
    OutOfTimeError,
)
from harness.gating.simulated.cause.related_hunks import Group
from harness.planning.spec import MS, RunSpec
from harness.sim.step_faults import tag_of
from nodes import kernel

SHOWN_MAX, TEXT_MAX = 3, 80
"""how many actions are listed for a version, and the length of each"""
CONTEXT = 16
"""how many characters are shown before the first difference in a value"""
CLOSING = {"(": ")", "[": "]", "{": "}"}
TOKEN = re.compile(r"""(?:(?<!\w)|(?<=\bb))(['"])(?:\\.|(?!\1)[^\\])*\1|[][(){}]""")
"""a string as ``repr`` writes it, or a bracket"""


class DivergentStep(msgspec.Struct, frozen=True):
    """A step that the two versions reach alike, and at which they act differently."""

    node: str
    step: int
    """its number in the trace"""
    time_ns: int
    event: str
    changed: str
    """what only the change does there; may be empty"""
    base: str
    """what only the base's code does there; may be empty"""
    is_last_chance: bool
    """True: reverting from this step on avoids the failure, and from the next one does not. False: it is only the
    first step that differs
    """


def harmful_step(
    mixtures: Mixtures,
    spec: RunSpec,
    aside: Group,
    harmful: Group,
    runs: tuple[MixtureRun, MixtureRun],
    is_cured: Callable[[MixtureRun], bool],
) -> DivergentStep | None:
    """Return the step. ``runs`` are those with and without the hunks ``harmful``; both revert the hunks ``aside``."""
    with suppress(OutOfTimeError):
        if all(hunk.is_in_body for hunk in harmful):

            def switched(at: float, inspect: int = -1) -> MixtureRun:
                return mixtures.run(spec, aside, Interference(switch_at=at, inspect=inspect), harmful)

            if (divergence := _last_chance(switched, len(runs[0].steps), is_cured)) is not None:
                return divergence
    divergences = (_divergence(own, other) for own, other in zip(runs[0].steps, runs[1].steps, strict=False))
    return next(filter(None, divergences), None)


def _last_chance(
    switched: Callable[..., MixtureRun], end: int, is_cured: Callable[[MixtureRun], bool]
) -> DivergentStep | None:
    """Bisect for the last step from which the base's code avoids the failure."""
    steps = switched(end).switchable
    low, high = 0, len(steps)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if is_cured(switched(steps[middle])) else (low, middle)
    if not steps or steps[low] >= end:
        return None
    at = steps[low]
    own, other = switched(at + 1, at), switched(at, at)
    if is_cured(own) or not is_cured(other) or min(len(own.steps), len(other.steps)) <= at:
        return None
    divergence = _divergence(own.steps[at], other.steps[at]) or _in_state(
        own.steps[at], own.state, other.state
    )
    return divergence and msgspec.structs.replace(divergence, is_last_chance=True)


def _divergence(own: CoreCall, other: CoreCall) -> DivergentStep | None:
    """Describe what two versions did in a step; None if it was the same."""
    actions, others = list(_actions(own)), list(_actions(other))
    if actions == others:
        return None
    only_own, only_other = [a for a in actions if a not in others], [a for a in others if a not in actions]
    if not only_own and not only_other:  # the order or the number differs
        only_own, only_other = actions, others
    shown = _listed(only_own, only_other), _listed(only_other, only_own)
    return DivergentStep(own.node, own.number, own.time_ns, _event(own.event), *shown, is_last_chance=False)


def _in_state(step: CoreCall, own: dict[str, str], other: dict[str, str]) -> DivergentStep | None:
    paths = [path for path in {**own, **other} if own.get(path) != other.get(path)][:SHOWN_MAX]
    if not paths:
        return None
    changed, base = (
        "leaves " + ", ".join(_short(f"{p} = {state[p]}" if p in state else f"no {p}") for p in paths)
        for state in (own, other)
    )
    return DivergentStep(
        step.node, step.number, step.time_ns, _event(step.event), changed, base, is_last_chance=False
    )


Action = tuple[str, dict[str, str]]
"""what was done, and the values of its fields"""


def _actions(step: CoreCall) -> Iterator[Action]:
    if step.error:
        yield f"raises {step.error}", {}
    for effect in step.effects:
        match effect:
            case kernel.Send(to, message, after):
                yield f"sends {tag_of(type(message))} to {to}", {**_fields(message), "after": repr(after)}
            case kernel.Reply(client, _, body, after):
                yield f"replies to {client}", {**_fields(body), "after": repr(after)}
            case kernel.Persist(_, records, sync):
                yield from (
                    (f"writes {tag_of(type(r))}", {**_fields(r), "sync": repr(sync)}) for r in records
                )
            case kernel.SetTimer(name, low, high):
                span = f"{low / MS:g}" if low == high else f"{low / MS:g} to {high / MS:g}"
                yield f"sets the timer {name} to {span} ms", {}
            case kernel.CancelTimer(name):
                yield f"cancels the timer {name}", {}
            case kernel.Trace(kind, data):
                yield f"reports {kind}", _fields(data)


def _fields(value: Any) -> dict[str, str]:
    fields = msgspec.structs.asdict(value) if isinstance(value, msgspec.Struct) else value
    return {str(k): repr(v) for k, v in fields.items()} if isinstance(fields, dict) else {}


def _listed(actions: Sequence[Action], others: Sequence[Action]) -> str:
    """List a version's own ``actions``. Where the other has a like one, show only the fields that differ."""
    texts = []
    for what, fields in actions[:SHOWN_MAX]:
        like = next((theirs for name, theirs in others if name == what), {"after": "None", "sync": "True"})
        differing = (name for name, value in fields.items() if like.get(name) != value)
        shown = ", ".join(
            f"{name}={_from_difference(fields[name], like.get(name, ''))}" for name in differing
        )
        texts.append(_short(f"{what} ({shown})" if shown else what))
    more = len(actions) - len(texts)
    return "; ".join(texts) + (f"; and {more} more" if more else "")


def _from_difference(text: str, other: str) -> str:
    """Leave out most of a long beginning that two values share."""
    shared = next((n for n, (a, b) in enumerate(zip(text, f"{other}\0", strict=False)) if a != b), len(text))
    if shared <= CONTEXT:
        return text
    first = shared - CONTEXT
    return "".join(_open_at(text, first)) + "\u2026" + text[first:]


def _event(event: Any) -> str:
    match event:
        case [*events]:
            return f"a batch of {len(events)} events, the last of them {_event(events[-1])}"
        case kernel.Receive(src, message):
            return f"{tag_of(type(message))} from {src}"
        case kernel.Request(client, _, body):
            return _short(f"the request {body.get('type')} from {client}")
        case kernel.Timer(name):
            return _short(f"the timer {name}")
        case kernel.Stored():
            return "the end of a write"
    return "its shutdown" if event is None else "its start"


def _short(text: str) -> str:
    """Cut a long text, if possible after an item of a list, and close the brackets and quotes that are open there."""
    if len(text) <= TEXT_MAX:
        return text
    comma = text.rfind(", ", TEXT_MAX // 2, TEXT_MAX)
    end = TEXT_MAX - 1 if comma < 0 else comma + len(", ")
    closing = (CLOSING.get(opening, opening) for opening in reversed(_open_at(text, end)))
    return text[:end] + "\u2026" + "".join(closing)


def _open_at(text: str, end: int) -> list[str]:
    """Return the brackets and the quote that are open before the position ``end``, outermost first."""
    opened: list[str] = []
    for token in TOKEN.finditer(text):
        if token.start() >= end:
            break
        first = token[0][0]
        if first in CLOSING or token.end() > end:
            opened.append(first)
        elif opened and CLOSING[opened[-1]] == first:
            opened.pop()
    return opened
