"""Puts the result of a bisection into words."""

from __future__ import annotations

from collections.abc import Iterator

from harness.planning.versions import label
from harness.storage.bisection import Bisection, Commit, Counts
from splitbrain_io.english import count

LISTED_MAX = 10


def headline(bisection: Bisection) -> str:
    good, bad, suspects = label(bisection.good.hash), label(bisection.bad.hash), bisection.suspects
    match bisection.outcome:
        case "found":
            return f"Commit {label(suspects[0].hash)} brought the failure: {suspects[0].subject}"
        case "range":
            older = "" if bisection.cleared else ", or an older one"
            return f"No commit is named: one of these {len(suspects)} brought the failure{older}."
        case "older" if suspects[0].hash == bisection.good.hash:
            return f"No commit is named: the good commit {good} has the failure too."
        case "older":
            return (
                f"No commit is named: {label(suspects[0].hash)}, an ancestor of {good}, has the failure too."
            )
        case "absent" if _is_unclear(bisection.bad):
            return f"No commit is named: the runs of the bad commit {bad} could not tell."
        case "absent":
            return f"No commit is named: the failure did not show at the bad commit {bad}."


def _is_unclear(commit: Commit) -> bool:
    return commit.counts is None or commit.counts.passed <= commit.counts.runs / 2


def evidence(bisection: Bisection) -> Iterator[str]:
    """Yield the commits on which the result rests, each with its counts."""
    suspects = bisection.suspects or [bisection.bad]
    for commit in suspects[:LISTED_MAX]:
        yield from _lines(commit, "")
    if len(suspects) > LISTED_MAX:
        yield f"  and {count(len(suspects) - LISTED_MAX, 'older commit')}"
    for commit in bisection.cleared[:LISTED_MAX]:
        yield from _lines(commit, "parent " if bisection.outcome == "found" else "after ")
    if bisection.merge is not None and bisection.outcome == "found":
        yield f"  merged by {label(bisection.merge.hash)} {bisection.merge.subject}"


def _lines(commit: Commit, role: str) -> Iterator[str]:
    yield f"  {role}{label(commit.hash)} {commit.subject}"
    if commit.counts is not None:
        yield f"    {counted(commit.counts)}"


def counted(counts: Counts) -> str:
    """Describe the runs of a commit, as in ``the failure showed in 3 of 14 runs``."""
    if not counts.runs:
        return f"skipped: {counts.problem}" if counts.problem else "no run has ended"
    parts = [f"the failure showed in {counts.failed} of {count(counts.runs, 'run')}"]
    parts += [f"{runs} ended early with {failure}" for failure, runs in counts.ended_by.items()]
    if counts.unknown:
        parts.append(f"{counts.unknown} could not tell: {counts.problem}")
    return "; ".join(parts)


def advice(bisection: Bisection, failure: str) -> str:
    """Say what to do next; empty if there is nothing."""
    if bisection.outcome == "older":
        return (
            f"next: splitbrain bisect {failure} --bad {label(bisection.suspects[0].hash)} --good AN_OLDER_REF"
        )
    if bisection.is_complete:
        is_clear = bisection.outcome == "absent" and not _is_unclear(bisection.bad)
        return "Name a commit that has it with --bad." if is_clear else ""
    if not bisection.suspects:
        return "The search was stopped; give it more --minutes."
    good = bisection.cleared[0] if len(bisection.cleared) == 1 else bisection.good
    ends = f"--good {label(good.hash)} --bad {label(bisection.suspects[0].hash)}"
    return f"The search was stopped. Continue it with: splitbrain bisect {failure} {ends}"
