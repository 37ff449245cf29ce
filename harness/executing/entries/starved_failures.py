"""Decides whether a lack of CPU may explain the failure of a run on a real cluster."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from functools import partial
from itertools import filterfalse
from typing import NamedTuple

from msgspec.structs import replace

from checkers.result import Result
from checkers.runs.assertions import anomaly_type
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry, recovery_s
from harness.planning.functions import name_of
from harness.planning.spec import SECOND, RunSpec
from harness.planning.system_registry import is_embedded, under_test
from harness.running.recording.resource_use import STARVED, STARVED_MIN_S, Use
from nemeses.crash_points import SWEEPS

OVERLOAD_CONTENTION = 3.0
"""A machine is overloaded if a run's ``Use.contention`` exceeds this."""
STARVED_MARGIN = 2
"""One second of CPU starvation may prolong an outage by this many seconds."""
RECOVERY_SPREAD = 4
"""CPU starvation may make one recovery this many times as long as the slowest of the run's other recoveries."""


def is_doubtful(entry: Entry, spec: RunSpec) -> bool:
    """Return whether a lack of CPU may explain all anomalies of a run."""
    use = entry.use
    if entry.verdict != "invalid" or use is None or use.starved < STARVED:
        return False

    # A node could not restart after a sweep crashed it. That counts at once, as a rerun may miss the crash point.
    is_sweep = any(name in SWEEPS for name in spec.nemesis)
    if is_sweep and "startup:panic" in entry.anomalies:
        return False

    # A single node waits for no other, so slowness does not explain an error that lasts.
    if spec.nodes == 1 and _has_lasting_error(entry, spec):
        return False

    explainable_delay_s = spec.op_timeout + STARVED_MARGIN * max(STARVED_MIN_S, use.starved_s)
    if entry.overdue_s > explainable_delay_s:
        return False

    # An application's drivers and ``eventually`` checks have generous timeouts, which only an overload can exceed.
    if spec.drivers and under_test(spec).is_application and not is_overloaded(use):
        return False
    doubted_checks = spec.eventually if is_overloaded(use) else ()
    return all(is_timing(signature, doubted_checks, entry.timing) for signature in entry.anomalies)


def _has_lasting_error(entry: Entry, spec: RunSpec) -> bool:
    return any(failure.is_lasting_error(is_embedded=is_embedded(spec)) for failure in entry.failures)


def outlasts_slowdown(entry: Entry) -> bool:
    """Return whether a run's outage is out of proportion to how the cluster recovered under the same load.

    Starvation slows all recoveries of a run, so it does not explain one that is far longer than the others. Passing
    repetitions cannot dismiss such a failure, because it may need a rare timing. But the load may have come in a
    burst, so the failure is still doubtful, and counts only if it recurs.
    """
    return entry.outage_s > RECOVERY_SPREAD * max(STARVED_MIN_S, entry.other_recovery_s)


class Outage(NamedTuple):
    """A period without service that is an anomaly, and the time that was allowed for it."""

    began_ns: int
    ended_ns: int
    allowance_ns: int


def _outages(results: Iterable[Result]) -> list[Outage]:
    facts = (
        anomaly.facts for result in results if result.verdict == "invalid" for anomaly in result.anomalies
    )
    # The allowance begins with the outage or, if that is later, when the last fault was healed.
    return [
        Outage(max(one.since_ns or 0, one.healthy_since_ns or 0), one.until_ns, one.allowance_ns)
        for one in facts
        if one.until_ns and one.allowance_ns
    ]


def add_outages(entry: Entry, results: Sequence[Result]) -> None:
    """Add the measurements that show whether a lack of CPU can explain the outages of a run."""
    outages = _outages(results)
    if not outages:
        return
    overdue_ns = max(outage.ended_ns - outage.began_ns - outage.allowance_ns for outage in outages)
    longest_ns = max(outage.ended_ns - outage.began_ns for outage in outages)
    periods = [(outage.began_ns, outage.ended_ns) for outage in outages]
    entry.overdue_s = round(max(0, overdue_ns) / SECOND, 3)
    entry.outage_s = round(longest_ns / SECOND, 3)
    entry.other_recovery_s = round(recovery_s(results, outside=periods) or 0.0, 3)


def without_starved(failures: Sequence[Identity], entry: Entry, spec: RunSpec) -> list[Identity]:
    """Return a run's failures. Beside the worst, leave out the anomalies that a lack of CPU may explain.

    They would need a rerun to be confirmed, and a run with a worse failure gets none.
    """
    if not failures or not _is_starved(entry):
        return list(failures)
    doubted_checks = spec.eventually if entry.use and is_overloaded(entry.use) else ()
    is_slow = partial(is_timing, eventually=doubted_checks, recorded=entry.timing)
    worst, *others = failures
    if not is_slow(worst.sign):
        worst = replace(worst, also=tuple(filterfalse(is_slow, worst.also)))
    return [worst, *(failure for failure in others if failure.has_cause or not is_slow(failure.sign))]


def _is_starved(entry: Entry) -> bool:
    return entry.use is not None and entry.use.is_starved


def is_overloaded(use: Use) -> bool:
    return use.contention > OVERLOAD_CONTENTION


def is_timing(signature: str, eventually: Iterable[str], recorded: Container[str] = ()) -> bool:
    """Return whether a slow machine can cause the anomaly with this signature.

    It can if the anomaly is the failure of one of the checks in ``eventually``, or if its checker declares so.
    ``recorded`` is the run's ``Entry.timing``. Without it, only the declarations of built-in checkers are known.
    """
    check_signatures = {f"assertions:{anomaly_type(name_of(check))}" for check in eventually}
    if signature in check_signatures or signature in recorded:
        return True
    return declared.of_signature(signature).is_timing
