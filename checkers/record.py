"""The input of a checker: the history, trace and options of a run, as plain data."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Protocol

import msgspec

from checkers.exemptions import Exemption
from checkers.history import Op
from checkers.result import Result


class TraceEvent(msgspec.Struct, gc=False):
    """One line of trace.jsonl.

    ``index`` is its line number from 0, ``step`` the run's event counter. ``hash`` is the rolling state hash of the
    cluster (simulation only): comparing it between two runs of one seed shows where they diverge. docs/formats.md
    documents the kinds and their ``data``.
    """

    index: int
    time: int
    node: str
    kind: str
    data: dict[str, Any]
    step: int = 0
    hash: int = 0


class Record(msgspec.Struct):
    """The history of a run, with the other inputs of a checker.

    ``trace`` can be iterated more than once (a list, or a reader that opens the file anew). ``options`` come from the
    workload and the campaign (name of the model, nodes, limits such as ``max_recovery_s``). The measured effects of
    faults are recorded in the history's nemesis ops (docs/formats.md).
    """

    history: Sequence[Op]
    trace: Iterable[TraceEvent] = ()
    nodes: tuple[str, ...] = ()
    options: dict[str, Any] = {}
    excused: tuple[Exemption, ...] = ()
    """the operations whose outcome was made unknown in ``history`` (checkers/lost_disks.py)"""


class Checker(Protocol):
    """The interface of a checker, which returns a verdict on a recorded run. It is selected by ``name``.

    ``anomalies`` lists every anomaly type that it can report, and ``checkers/pairs`` has a self-test for each. The
    other attributes are optional for third-party checkers, and declare:

    - ``summary``, ``guarantee``: the question that it answers; the property that it tests
    - ``guarantee_for(options)``: the property that it tests under these options, if that varies
    - ``accepts``: its options (checkers/declarations.py)
    - ``severity``: that of its anomalies, unless they declare their own
    - ``requires``, ``detects``: the promise under which it applies; the defects for which hunts choose it
    - ``functions``, ``bearing``: the operations that it understands (checkers/functions.py)
    - ``checked_results``: the updates whose results it checks (checkers/answers.py); True for all
    - ``initial_state``: the state that it assumes at the start, in words
    - ``final_violations``: True if later ops cannot undo a violation, which allows online checking

    If only some anomaly types are final, ``final_violations`` is a static method from the options to those types.
    """

    name: str
    anomalies: tuple[str, ...]

    def check(self, record: Record) -> Result: ...
