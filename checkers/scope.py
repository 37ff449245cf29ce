"""The scope of a verdict: the guarantees that were checked, and what the checkers saw but tolerated.

A checker whose guarantee depends on its options has a method ``guarantee_for(options)``. One that counts something
suspicious without failing adds it to its result:

    return tolerating(result, Tolerated("stale", 3, "reads were out of date", {"linearizable": True}))
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from checkers.declarations import Topic
from checkers.labels import label
from checkers.registry import BUILT_IN, checker_of
from checkers.result import NOT_CHECKED, SHORT_FAULTS, Result, Tolerated

_INTERNALS = ("checkers.liveness.", "checkers.runs.", "checkers.replicas.", "checkers.byzantine.")
_ABOUT_RESPONSES = frozenset({"assertions", "convergence", "crdt"})
"""the checkers in the packages ``_INTERNALS`` that check what clients were told"""
_SUBJECTS = {
    "availability": "faults",
    "bite": "faults",
    "leadership": "events",
    "spreading": "updates",
    "takeover": "leaders_hit",
}
"""checker -> the entry of its coverage that counts what it checks"""


def tolerating(result: Result, *found: Tolerated) -> Result:
    """Return ``result`` with those of ``found`` that occurred at least once."""
    occurred = [one for one in found if one.count > 0]
    return msgspec.structs.replace(result, tolerated=[*result.tolerated, *occurred]) if occurred else result


def is_about_responses(checker: str) -> bool:
    """Return whether a checker examines what clients were told, and not the nodes, the timing or the run itself."""
    if checker == "bite":
        return False
    return checker in _ABOUT_RESPONSES or not BUILT_IN.get(checker, "").startswith(_INTERNALS)


def was_idle(result: Result) -> bool:
    """Return whether a result is valid only because its checker had nothing to check, such as no failover."""
    counted = _SUBJECTS.get(result.checker)
    is_empty = counted is not None and result.coverage.get(counted) in (0, [])
    return result.verdict == "valid" and (result.reason == NOT_CHECKED or is_empty)


def unchecked(results: Iterable[Result]) -> list[str]:
    """Return the labels of the checkers that had nothing to check. A summary already says if there were no faults."""
    return [label(r.checker) for r in results if was_idle(r) and _SUBJECTS.get(r.checker) != "faults"]


def remarked(results: Sequence[Result]) -> list[Result]:
    """Return the results whose ``why`` qualifies a valid verdict, except those about the run itself."""
    guarantees = "\n".join(held(results).values()).lower()
    return [
        result
        for result in results
        if result.why.lower() not in guarantees and result.reason not in (NOT_CHECKED, SHORT_FAULTS)
        if checker_of(result).topic is not Topic.RUN
    ]


def held(results: Iterable[Result]) -> dict[str, str]:
    """Map each checker that found the responses valid to the guarantee that it checked."""
    return {
        result.checker: result.guarantee
        for result in results
        if result.verdict == "valid" and result.reason != NOT_CHECKED
        if result.guarantee and result.topic is Topic.CORRECTNESS and is_about_responses(result.checker)
    }


def declaration(tolerated: Tolerated, *, is_run: bool = True) -> str:
    """Return the flags that make ``tolerated`` a failure, for a run or else for ``splitbrain check``; "" if none."""
    values = {name: _written(value) for name, value in tolerated.options.items()}
    if not is_run:
        return " ".join(_flag_of_check(name, value) for name, value in values.items())
    if tolerated.promise:
        return f"--promise {shlex.quote(tolerated.promise)}"
    return f"--option {shlex.quote(f'checker={_mapping(tolerated)}')}" if values else ""


def setting(tolerated: Tolerated) -> str:
    """Return the line of a campaign file that makes ``tolerated`` a failure; "" if there is none."""
    if tolerated.promise:
        return f"promises: {{{tolerated.promise.replace('=', ': ', 1)}}}"
    return f"options: {{checker: {_mapping(tolerated)}}}" if tolerated.options else ""


def _mapping(tolerated: Tolerated) -> str:
    pairs = (f"{name}: {_written(value)}" for name, value in tolerated.options.items())
    return f"{{{', '.join(pairs)}}}"


def _written(value: Any) -> str:
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def _flag_of_check(name: str, value: str) -> str:
    return (
        f"--model {shlex.quote(value)}" if name == "model" else f"--option {shlex.quote(f'{name}={value}')}"
    )


def tolerated_line(tolerated: Tolerated, remedy: str) -> str:
    """Describe what a checker tolerated in one line. ``remedy`` is a declaration or a setting."""
    return "; ".join(filter(None, (f"tolerated: {tolerated.what}{extent(tolerated)}", advice(remedy))))


def extent(tolerated: Tolerated, where: str = "") -> str:
    """Return what follows the description of a tolerated thing: how often it occurred, and an example.

    ``where`` follows the count, as in ``" in 3 runs"``.
    """
    times = "once" if tolerated.count == 1 else f"{tolerated.count:,} times"
    example = f"; {tolerated.example}" if tolerated.example else ""
    return f" ({times}{where}){example}"


def advice(remedy: str) -> str:
    """Return the clause that recommends a declaration or a setting; "" if there is none."""
    return remedy and f"to make this a failure, {'pass' if remedy.startswith('--') else 'set'} {remedy}"


def tolerated_lines(results: Iterable[Result], *, is_run: bool = True) -> list[str]:
    """Return a line for each thing that the checkers of a run or a history tolerated."""
    return [
        tolerated_line(one, declaration(one, is_run=is_run)) for result in results for one in result.tolerated
    ]
