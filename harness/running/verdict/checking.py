"""Runs the checkers of a run, and converts their errors into results."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from checkers import check
from checkers import options as of_checkers
from checkers import registry as checkers
from checkers.exemptions import Exemption, with_exemptions
from checkers.history import Op
from checkers.honest_trace import ByzantineFilter, liars
from checkers.lost_disks import checked
from checkers.record import Checker, Record, TraceEvent
from checkers.requests import resolved
from checkers.result import UNREADABLE, Result
from checkers.stepwise import Stepwise
from harness import old_imports
from harness.errors import HarnessError, UsageError, one_line
from harness.planning.plan import Plan
from harness.planning.spec import RunSpec
from harness.planning.version_loader import checker_at
from harness.running.verdict.self_checks import vacuous
from harness.systems.port import HISTORIES

__getattr__ = old_imports.attributes_of(__name__)


class Monitors:
    """Checkers that read the trace once, in order, and keep only what they need of it."""

    def __init__(self, planned: Plan, options: dict[str, Any]) -> None:
        found = [checkers.online(name, options) for name in planned.sut.monitors]
        self.all = [monitor for monitor in found if isinstance(monitor, Stepwise)]
        self._reading = [monitor for monitor in self.all if monitor.is_traced()]
        self._filter = ByzantineFilter()

    def read(self, events: Sequence[TraceEvent]) -> None:
        """Pass the next trace events to all monitors, except those from nodes that were made Byzantine.

        One monitor reads them all before the next begins, which is much faster than taking turns at each event.
        """
        accepted = self._filter.accepted(events)
        try:
            for monitor in self._reading:
                observe = monitor.observe_trace
                for event in accepted:
                    observe(event)
        except Exception as e:
            what = f"checker {monitor.name}: cannot read the {event.kind!r} event of {event.node}"
            raise HarnessError(f"{what}: {type(e).__name__}: {one_line(str(e))}") from e

    def counted(self) -> dict[str, Sequence[str]]:
        """Map each monitor's name to the event kinds that it counts, for verifying that it missed no trace event."""
        return {monitor.name: monitor.counted for monitor in self.all}


def judge(names: Sequence[str], record: Record, monitors: Sequence[Stepwise]) -> list[Result]:
    """Run the named checkers on ``record``, and append the results of ``monitors``, which have already consumed
    the trace.
    """
    watching = {monitor.name for monitor in monitors}
    distinct = dict.fromkeys(checkers.RELEASED_NAMES.get(name, name) for name in names)
    found: list[Checker] = [checkers.create(name) for name in distinct if name not in watching]
    results = [judged(checker.name, partial(_checked, checker, record)) for checker in found]
    concluded = [judged(monitor.name, partial(_concluded, monitor, record.history)) for monitor in monitors]
    lying = liars(record.history) if monitors else ()
    ignored = Exemption(len(lying), len({*record.nodes, *lying}), "node trace", "the node was made Byzantine")
    return results + [with_exemptions(result, ignored) for result in concluded]


def with_other_version(
    spec: RunSpec, results: Sequence[Result], input_of: Callable[[str], Record]
) -> list[Result]:
    """Return the ``results``, with the failures that their checkers report in the version ``checks_from``."""
    assert spec.checks_from is not None
    found = []
    for own in results:
        checker = None if own.verdict == "invalid" else checker_at(spec, spec.checks_from, own.checker)
        other = judged(own.checker, partial(_checked, checker, input_of(own.checker))) if checker else own
        if other.reason == UNREADABLE != own.reason:
            raise UsageError(f"checks_from: that version of the checker {own.checker} {other.why}")
        found.append(other if other.verdict == "invalid" else own)
    return found


def _checked(checker: Checker, record: Record) -> Result:
    return checkers.with_declarations(checked(checker, record), checker, record.options)


def _concluded(monitor: Stepwise, history: Sequence[Op]) -> Result:
    """Feed the history to a trace monitor and return its final result."""
    monitor.observe_all(history)
    return checkers.with_declarations(resolved(monitor.result(), history), monitor, monitor.options)


def own_histories(spec: RunSpec, folder: Path) -> list[Result]:
    """Check the extra history files written by client code, each with the checker given in ``spec.histories``."""
    given = spec.options.get("checker", {})
    found = []
    for name, judge in spec.histories.items():
        path = folder / HISTORIES / name
        label = f"{Path(judge).stem} of {name}"
        if not path.is_file():
            found.append(Result("unknown", label, why=f"no client wrote {HISTORIES}/{name}"))
            continue
        options = {key: value for key, value in given.items() if of_checkers.accepts(judge, key)}
        result = judged(label, partial(check, path, judge, **options))
        result.checker = label
        # ``op_indexes`` must refer to the run's main history. These refer to a separate file, so move them to
        # ``data``.
        for anomaly in result.anomalies:
            anomaly.data = {**anomaly.data, "ops": anomaly.op_indexes}
            anomaly.op_indexes = []
        found.append(result)
    return found


def judged(name: str, check: Callable[[], Result]) -> Result:
    """Call ``check`` and return its result. ValueError gives an ``unknown`` verdict; other exceptions are checker
    bugs.
    """
    try:
        return vacuous(check())
    except ValueError as e:
        return Result(
            "unknown", name, why=f"could not check this history: {one_line(str(e))}", reason=UNREADABLE
        )
    except Exception as e:
        raise HarnessError(f"checker {name}: {type(e).__name__}: {one_line(str(e))}") from e
