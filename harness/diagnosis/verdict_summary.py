"""Describes a run's verdict in sentences, which the terminal (``console.py``) and the report share."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from checkers import labels, registry, scope
from checkers.byzantine.evidence import Guilty
from checkers.declarations import Topic
from checkers.result import Result
from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.run_summary import warned


def heading(case: Case) -> str:
    """Return a few words to follow the verdict of a run that has no anomaly to show."""
    if case.verdict != "valid":
        return (
            "a checker rejected the history" if case.verdict == "invalid" else "the checkers could not decide"
        )
    return "no anomalies found, but with a warning" if warned(case.results) else "no anomalies found"


def sentence(case: Case, faults: Sequence[Fault]) -> str:
    """Summarize the run in one sentence, which the page prints below its heading."""
    if case.verdict == "invalid":
        blamed = [result for result in case.results if result.verdict == "invalid"]
        why = "; ".join(_strip_period(result.why) for result in blamed if result.why)
        return f"{why or 'a checker rejected the history without naming an anomaly'}."
    if case.verdict == "unknown":
        return _unknown(case.results)
    untested = next((_strip_period(r.why) for r in warned(case.results)), "")
    return f"{untested}. Otherwise, {judged(case, faults)}" if untested else judged(case, faults)


def _strip_period(text: str) -> str:
    return text.strip().rstrip(".")


def _unknown(results: Sequence[Result]) -> str:
    reasons = [
        f"{_strip_period(result.why)} ({labels.label(result.checker)} checker)"
        for result in results
        if result.verdict == "unknown" and result.why
    ]
    if not reasons:
        return (
            "a checker could not decide and gave no reason." if results else "no checker ran on this history."
        )
    return "; ".join(reasons[:3]) + f"; and {len(reasons) - 3} more reasons" * (len(reasons) > 3) + "."


def correctness_checkers(case: Case) -> list[str]:
    """List the correctness checkers that ran. Fall back to those that assess test quality, such as ``stats``."""
    names = [result.checker for result in case.results if not scope.was_idle(result)]
    general = [r.checker for r in case.results if registry.checker_of(r).topic is not Topic.CORRECTNESS]
    return [name for name in names if name not in (*general, "harness")] or names


def passed(case: Case, faults: Sequence[Fault]) -> str:
    """Say in one line what a valid run has checked, and under how many faults. ``judged`` is the longer form."""
    names = list(scope.held(case.results)) or correctness_checkers(case)
    if names == ["health"]:
        return judged(case, faults)
    checkers = prose.listing([labels.label(name) for name in names], 3)
    under = _took_effect(faults) if faults else "no faults were planned"
    return f"{_operations(case)} passed {checkers}; {under}."


def judged(case: Case, faults: Sequence[Fault]) -> str:
    """Summarize a valid run: how many operations were checked, by which checkers, and under which faults."""
    checkers = prose.listing([labels.label(name) for name in correctness_checkers(case)])
    head = f"{_operations(case)} checked by {checkers}; no anomalies found"
    if checkers == "health" and len(case.operations):
        head = f"{_operations(case)}. With no checks, this run tested only that calls and services recover"
    elif checkers == "health":
        head = "No requests were sent. This run checked only that every service became healthy again"
    proofs = next((r.coverage.get("guilty") for r in case.results if r.checker == "accountability"), None)
    if proofs:
        guilty = [one.member for one in msgspec.convert(proofs, list[Guilty])]
        head += f", despite Byzantine behaviour by {prose.listing(guilty)}"
    if not faults and not case.is_run:
        return f"{head}."
    if not faults:
        return f"{head}. No faults were planned, so this run did not test fault tolerance."
    kinds = Counter(fault.family for fault in faults if fault.bite == "bit")
    named = f" ({prose.listing([f'{kinds[family]} {family}' for family in sorted(kinds)])})" if kinds else ""
    hidden = sum(fault.bite == "hidden" for fault in faults)
    behind = f"; {hidden} {'was' if hidden == 1 else 'were'} hidden by other faults" if hidden else ""
    counted = f"{_took_effect(faults)}{named}{behind}"
    return " ".join([f"{head}. {counted}.", *reservations(faults)])


def _operations(case: Case) -> str:
    ok = case.operations.outcomes()["ok"]
    return f"{prose.count(len(case.operations), 'operation')} ({ok:,} ok)"


def _took_effect(faults: Sequence[Fault]) -> str:
    effective = sum(fault.bite == "bit" for fault in faults)
    return f"{effective} of {prose.count(len(faults), 'fault')} took effect"


def reservations(faults: Sequence[Fault]) -> Iterator[str]:
    """Yield a sentence about the faults that had no effect for a known reason, and one about unobservable ones."""
    if unfelt := [fault for fault in faults if fault.why_not_felt]:
        last = unfelt[-1]
        yield f"A {last.family} fault had no effect: {last.why_not_felt}."
    if claimed := sorted({one.family for one in faults if one.bite == "bit" and not one.is_observable}):
        yield f"The effect of {prose.listing(claimed)} is not observable at the nodes, and was assumed."
