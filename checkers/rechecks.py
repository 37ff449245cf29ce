"""Checks a history again with the evidence that a check did not use (checkers/unused.py).

``settle`` is the only place where unused evidence changes an answer. Checks that can only add a note are limited to
100,000 history entries and two seconds. A longer valid history gets the note without the check.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from checkers.history import MalformedHistoryError
from checkers.result import UNUSED, Result, merge
from checkers.unused import ERROR, INVALID, NOT_INVALID, VALID, Options, Then, Unused, flags, merged

if TYPE_CHECKING:
    from checkers.columns import History

REMARK_BUDGET_S = 2.0
REMARK_OPS_MAX = 100_000
"""limits of a check that only adds a remark"""
NONE: Options = MappingProxyType({})


class Checked(NamedTuple):
    """One check of a history. If the checkers rejected it, ``error`` says why, and there are no results."""

    history: History
    results: list[Result]
    unused: Sequence[Unused] = ()
    notes: tuple[str, ...] = ()
    error: Exception | None = None
    options: Options = NONE
    """the options of the reader and the checkers"""

    @property
    def verdict(self) -> str:
        return ERROR if self.error is not None else merge(self.results)


Attempt = Callable[[Options], Checked]
"""Checks the history with the given options. Raises ValueError if it cannot be read with them."""


def settle(attempt: Attempt, options: Options) -> Checked:
    """Check a history, and account for everything that the check did not use.

    Raises ValueError if the history is rejected. Its message has the option that works, if one is known.
    """
    found = _settled(attempt, options, attempt(options))
    if found.error is not None:
        raise found.error
    return found


def _settled(
    attempt: Attempt, options: Options, found: Checked, *, remarks: bool = True, assumed: Options = NONE
) -> Checked:
    """``assumed`` is the part of ``options`` that the user did not give, and that a proposed command must repeat."""
    notes: list[str] = []
    for part in sorted(found.unused, key=lambda part: part.then.value):
        if found.verdict not in part.could_change:
            notes += [] if part.then is Then.HINT or part.quiet else [part.what]
        elif part.then in (Then.TELL, Then.HINT):
            notes += _remark(attempt, options, found, part, assumed) if remarks else []
        elif part.then in (Then.USE, Then.TRY):
            if (used := _used(attempt, options, part, assumed, remarks=remarks)) is not None:
                return used
            found = _withheld(found, options, part, part.readings[0])
        elif part.then is Then.SHOW:
            used = _used(attempt, options, part, assumed, remarks=True) if remarks else None
            if used is not None and used.verdict == found.verdict:
                return used
        elif not part.readings:
            found = _withheld(found, options, part)
        elif (other := _differing(attempt, options, found, part.readings, _doubts(part))) is not None:
            return _withheld(found, options, part, *other)
        elif not part.quiet:
            notes.append(part.what)
    return found._replace(notes=tuple(dict.fromkeys((*found.notes, *notes))))


def _tried(
    attempt: Attempt, options: Options, *, remarks: bool = False, assumed: Options = NONE
) -> Checked | None:
    try:
        return _settled(attempt, options, attempt(options), remarks=remarks, assumed=assumed)
    except ValueError:
        return None


def _used(
    attempt: Attempt, options: Options, part: Unused, assumed: Options, *, remarks: bool
) -> Checked | None:
    """Return the check that uses ``part``, or None if no reading explains it."""
    chosen = None
    for reading in part.readings:
        other = _tried(attempt, merged(options, reading), remarks=remarks, assumed=merged(assumed, reading))
        if other is None and chosen is None:
            break  # the likeliest reading was rejected, so no other may make the history invalid
        if other is not None and (other.verdict == "valid" or (chosen is None and part.then is not Then.TRY)):
            chosen = other._replace(
                notes=(
                    *other.notes,
                    f"{part.what}: the check was run as if you had passed {flags(options, reading)}",
                )
            )
            if other.verdict == "valid":
                break
    return chosen


def _doubts(part: Unused) -> frozenset[str]:
    """Return the verdicts of another reading that put the first one in doubt.

    A field that is tried in a wrong place often makes the verdict unknown, which is no reason to reject a file.
    """
    return VALID | INVALID if part.then is Then.REFUSE else NOT_INVALID | INVALID


def _differing(
    attempt: Attempt,
    options: Options,
    found: Checked,
    readings: Sequence[Options],
    verdicts: frozenset[str] = VALID | INVALID,
) -> tuple[Options, str] | None:
    """Return the first reading that gives one of ``verdicts`` where ``found`` does not, and that verdict."""
    tried = ((one, other.verdict) for one in readings if (other := _tried(attempt, merged(options, one))))
    differing = (one for one in tried if one[1] in verdicts - {found.verdict})
    if found.verdict in (ERROR, "unknown"):  # of several readings, a valid one is then the likeliest
        return min(differing, key=lambda one: one[1] != "valid", default=None)
    return next(differing, None)


def _remark(attempt: Attempt, options: Options, found: Checked, part: Unused, assumed: Options) -> list[str]:
    is_too_long = len(found.history) > REMARK_OPS_MAX
    if part.readings and not is_too_long:
        limited = {**options, "budget_s": min(options.get("budget_s", REMARK_BUDGET_S), REMARK_BUDGET_S)}
        if (other := _differing(attempt, limited, found, part.readings)) is not None:
            return [
                f"{part.what}: with {flags(options, merged(assumed, other[0]))} the history is {other[1]}"
            ]
    if part.then is Then.HINT and not (is_too_long and found.verdict == "valid"):
        return []
    return [part.what + (f"; see {flags(options, part.readings[0])}" if part.readings else "")]


def _withheld(
    found: Checked, options: Options, part: Unused, reading: Options | None = None, verdict: str = ""
) -> Checked:
    """Replace the verdict by unknown, or by an error, with the options that decide the matter."""
    advice = []
    if reading is not None:
        given = flags(options, reading)
        advice.append(f"{given} makes the history {verdict}" if verdict else f"pass {given} to check this")
    if found.error is not None:
        error = MalformedHistoryError("; ".join([str(found.error), part.what, *advice]))
        return found._replace(error=error, unused=()) if verdict else found
    if part.ignore is not None:
        advice.append(f"pass {flags(options, part.ignore)} to ignore this")
    if verdict == "unknown" and "types" in (reading or ()):
        advice.reverse()  # guessed outcomes that leave nothing to check are the less likely reading
    why = "; ".join([part.what, *advice])
    if part.then is Then.REFUSE:
        raise MalformedHistoryError(why)
    return found._replace(
        results=[
            msgspec.structs.replace(r, verdict="unknown", anomalies=[], why=why, reason=UNUSED)
            if r.verdict == found.verdict
            else r
            for r in found.results
        ]
    )
