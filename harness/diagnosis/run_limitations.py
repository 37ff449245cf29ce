"""Collects what the verdict of one run lacks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from checkers import labels, scope
from checkers.exemptions import exemptions
from checkers.result import Result
from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.repeated_lines import LoggedError, logged_errors
from harness.diagnosis.run_summary import starvation, warned
from harness.diagnosis.verdict_summary import reservations
from harness.limitations import Kind, Limitation
from harness.storage.logs import LOG_FILE
from nemeses.types.clock import ASKED_CLOCKS, BOTH, CLOCKS, WALL
from splitbrain_io.english import were


def of_pass(case: Case, faults: Sequence[Fault]) -> list[Limitation]:
    """Return what limits a valid run, apart from a lack of CPU time."""
    results = case.results
    unfelt = [Limitation(Kind.FAULTS_INEFFECTIVE, text) for text in reservations(faults)]
    return [
        *of_logs(case),
        *of_checkers(results),
        *unfelt,
        *of_faults(case, faults),
        *_unchecked(results),
        *_remarks(results),
        *(Limitation(Kind.EXCUSED, str(one)) for result in results for one in exemptions(result)),
        *(Limitation(Kind.TOLERATED, one.what) for result in results for one in result.tolerated),
    ]


def of_faults(case: Case, faults: Sequence[Fault]) -> list[Limitation]:
    """Return the faults that took effect, but not in the way that was asked for."""
    return [*missed_targets(case, faults), *fixed_monotonic_clocks(faults)]


def of_logs(case: Case) -> list[Limitation]:
    """Return the errors in the logs of a valid run that lasted until its end."""
    return [of_logged_error(error) for error in logged_errors(case)] if case.verdict == "valid" else []


def of_logged_error(error: LoggedError, where: str = "") -> Limitation:
    """Describe a lasting error. ``where`` begins the text, if that must name the run."""
    nodes = prose.listing(error.nodes)
    subject = f'{where}{nodes} kept logging an error after the last heal, until the run ended: "{error.line}"'
    remedy = f"look at nodes/{error.nodes[0]}/{LOG_FILE}, and if this node or a peer is broken, let `ready` see that"
    return Limitation(Kind.LASTING_ERROR, subject, remedy)


def of_load(summary: Mapping[str, Any], results: Sequence[Result]) -> list[Limitation]:
    """Return the run's lack of CPU time, if that can explain its ``results``."""
    starved = starvation(summary, results)
    return [Limitation(Kind.STARVED, starved)] if starved else []


def of_checkers(results: Sequence[Result]) -> list[Limitation]:
    """Return the checkers' warnings that the run tested little."""
    return [Limitation(Kind.CHECKER_WARNING, result.why) for result in warned(results)]


def missed_targets(case: Case, faults: Sequence[Fault]) -> Iterator[Limitation]:
    """Yield the faults that did not hit the node they were aimed at, in one limitation for each reason."""
    missed: dict[str, list[str]] = {}
    for fault in faults if case.roles.leader is not None else ():
        if isinstance(why := fault.detail.get("fallback"), str):
            missed.setdefault(why, []).append(str(fault.number))
    for why, group in missed.items():
        which = f"{'fault' if len(group) == 1 else 'faults'} {prose.listing(group, 12)} {were(group)}"
        subject = f"{which} aimed by role, but a random node stood in for the leader: {why}"
        yield Limitation(Kind.FAULTS_INEFFECTIVE, subject)


def fixed_monotonic_clocks(faults: Sequence[Fault]) -> Iterator[Limitation]:
    """Yield that drifts left the monotonic clock alone. That is a warning if they were meant to reach it."""
    drifts = [fault for fault in faults if CLOCKS in fault.detail]
    subject = "only the wall clock drifted, and not the monotonic clock"
    if any(ASKED_CLOCKS in fault.detail for fault in drifts):
        yield Limitation(Kind.FAULTS_INEFFECTIVE, subject, "drift the monotonic clock outside the guest")
    elif any(fault.detail[CLOCKS] == BOTH and fault.clocks_read == WALL for fault in drifts):
        remedy = "if the server uses that clock, link it dynamically"
        yield Limitation(Kind.FAULTS_INEFFECTIVE, subject, remedy)
    elif drifts and all(fault.detail[CLOCKS] == WALL for fault in drifts):
        yield Limitation(Kind.UNREACHED, "a drift of the monotonic clock", "promise a `drift_ppm`")


def _remarks(results: Sequence[Result]) -> Iterator[Limitation]:
    warnings = warned(results)
    for result in scope.remarked(results):
        if result not in warnings:
            yield Limitation(Kind.CHECKER_REMARK, f"{labels.label(result.checker)}: {result.why}")


def _unchecked(results: Sequence[Result]) -> Iterator[Limitation]:
    if skipped := scope.unchecked(result for result in results if scope.is_about_responses(result.checker)):
        yield Limitation(
            Kind.NOT_CHECKED, f"{', '.join(skipped)} (--verbose shows why)", names=tuple(skipped)
        )
