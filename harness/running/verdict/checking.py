"""Runs the checkers of a run, and converts their errors into results."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from checkers import check
from checkers import options as checker_options
from checkers import registry as checkers
from checkers.exemptions import Exemption, with_exemptions
from checkers.history import Op
from checkers.honest_trace import ByzantineFilter, liars
from checkers.large_values import with_values_cut
from checkers.lost_disks import checked
from checkers.record import Checker, Record, TraceEvent
from checkers.requests import resolved
from checkers.result import UNREADABLE, Result
from checkers.stepwise import Stepwise
from harness.errors import HarnessError, UsageError, one_line
from harness.planning.plan import Plan
from harness.planning.spec import RunSpec
from harness.planning.version_loader import checker_at
from harness.running.verdict.nothing_checked import vacuous
from harness.systems.port import HISTORIES


class Monitors:
    """Checkers that read the trace once, in order, and keep only what they need of it."""

    def __init__(self, planned: Plan, options: dict[str, Any]) -> None:
        online = [checkers.online(name, options) for name in planned.sut.monitors]
        self.all = [monitor for monitor in online if isinstance(monitor, Stepwise)]
        self._trace_readers = [monitor for monitor in self.all if monitor.is_traced()]
        self._filter = ByzantineFilter()

    def read(self, events: Sequence[TraceEvent]) -> None:
        """Pass the next trace events to all monitors, except those from nodes that were made Byzantine.

        One monitor reads them all before the next begins, which is much faster than taking turns at each event.
        """
        accepted = self._filter.accepted(events)
        try:
            for monitor in self._trace_readers:
                observe = monitor.observe_trace
                for event in accepted:
                    observe(event)
        except Exception as error:
            what = f"checker {monitor.name}: cannot read the {event.kind!r} event of {event.node}"
            raise HarnessError(f"{what}: {type(error).__name__}: {one_line(str(error))}") from error

    def counted(self) -> dict[str, Sequence[str]]:
        """Map each monitor's name to the event kinds that it counts, for verifying that it missed no trace event."""
        return {monitor.name: monitor.counted for monitor in self.all}


def run_checkers(names: Sequence[str], record: Record, monitors: Sequence[Stepwise] = ()) -> list[Result]:
    """Run the named checkers on ``record``, and append the results of ``monitors``, which have already consumed
    the trace.
    """
    monitor_names = {monitor.name for monitor in monitors}
    # A checker may be named as in an older release, or more than once.
    current_names = dict.fromkeys(checkers.RELEASED_NAMES.get(name, name) for name in names)
    created: list[Checker] = [checkers.create(name) for name in current_names if name not in monitor_names]
    results = [result_of(checker.name, partial(_run_checker, checker, record)) for checker in created]
    if not monitors:
        return results
    byzantine = liars(record.history)
    all_nodes = {*record.nodes, *byzantine}
    ignored_traces = Exemption(len(byzantine), len(all_nodes), "node trace", "the node was made Byzantine")
    for monitor in monitors:
        result = result_of(monitor.name, partial(_final_result, monitor, record.history))
        results.append(with_exemptions(result, ignored_traces))
    return results


def with_other_version(
    spec: RunSpec, results: Sequence[Result], input_of: Callable[[str], Record]
) -> list[Result]:
    """Repeat each check that did not fail with the checker's code from ``checks_from``, and adopt any failure."""
    return [_stricter_result(spec, result, input_of) for result in results]


def _stricter_result(spec: RunSpec, own: Result, input_of: Callable[[str], Record]) -> Result:
    """Return the result of the same checker in the version ``checks_from`` if only that fails, or else ``own``."""
    assert spec.checks_from is not None
    if own.verdict == "invalid":
        return own
    checker = checker_at(spec, spec.checks_from, own.checker)
    if not checker:
        return own
    other = result_of(own.checker, partial(_run_checker, checker, input_of(own.checker)))
    if other.reason == UNREADABLE and own.reason != UNREADABLE:
        raise UsageError(f"checks_from: that version of the checker {own.checker} {other.why}")
    return other if other.verdict == "invalid" else own


def _run_checker(checker: Checker, record: Record) -> Result:
    """Run one checker, and return its result with what the checker declares about its anomalies."""
    return checkers.with_declarations(checked(checker, record), checker, record.options)


def _final_result(monitor: Stepwise, history: Sequence[Op]) -> Result:
    """Feed the history to a trace monitor and return its final result."""
    monitor.observe_all(history)
    result = resolved(monitor.result(), history)  # This links its anomalies to the clients' operations.
    return checkers.with_declarations(result, monitor, monitor.options)


def own_histories(spec: RunSpec, directory: Path) -> list[Result]:
    """Check the extra history files written by client code, each with the checker given in ``spec.histories``."""
    stated_options = spec.options.get("checker", {})
    results = []
    for name, checker in spec.histories.items():
        path = directory / HISTORIES / name
        label = f"{Path(checker).stem} of {name}"
        if not path.is_file():
            results.append(Result("unknown", label, why=f"no client wrote {HISTORIES}/{name}"))
            continue
        options = {
            key: value for key, value in stated_options.items() if checker_options.accepts(checker, key)
        }
        result = result_of(label, partial(check, path, checker, **options))
        result.checker = label
        # ``op_indexes`` must refer to the run's main history. These refer to a separate file, so move them to
        # ``data``.
        for anomaly in result.anomalies:
            anomaly.data = {**anomaly.data, "ops": anomaly.op_indexes}
            anomaly.op_indexes = []
        results.append(result)
    return results


def result_of(name: str, check: Callable[[], Result]) -> Result:
    """Call ``check`` and return its result.

    The verdict is ``unknown`` if the check passes without examining anything (``vacuous``), or raises ValueError.
    Any other exception is a bug in the checker, and becomes a HarnessError.
    """
    try:
        return with_values_cut(vacuous(check()))
    except ValueError as error:
        return Result(
            "unknown", name, why=f"could not check this history: {one_line(str(error))}", reason=UNREADABLE
        )
    except Exception as error:
        raise HarnessError(f"checker {name}: {type(error).__name__}: {one_line(str(error))}") from error
