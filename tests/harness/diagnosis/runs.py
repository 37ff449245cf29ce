"""Small failed runs made up by hand, and their summaries."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import yaml

from checkers import history, registry
from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly, Result
from harness.diagnosis.case import of_run
from harness.diagnosis.console import run_headline
from harness.diagnosis.findings import findings
from harness.diagnosis.headline import Headline, headline
from harness.storage import run_reader
from tests.harness.diagnosis.support import unsupported

S = 1_000_000_000
MS = S // 1000
STEP = 100 * MS
NODES = ["n0", "n1", "n2"]
CUT = {"targets": ["n0"], "detail": {"groups": [["n0"], ["n1", "n2"]]}}


class Run:
    """Ops and trace events in order of time. ``does`` returns the indexes of both lines."""

    def __init__(self) -> None:
        self.ops: list[Op] = []
        self.trace: list[dict[str, Any]] = []
        for node in NODES:
            self.event(0, node, "started", last_index=0)

    def event(self, time: int, node: str, kind: str, **data: Any) -> int:
        index = len(self.trace)
        self.trace.append({"index": index, "time": time, "node": node, "kind": kind, "data": data})
        return index

    def does(
        self, start: int, stop: int, node: str, f: str, value: Any, answer: Any = None, type_: Any = "ok"
    ) -> list[int]:
        process = len(self.ops)
        for time, kind, told in (
            (start, "invoke", value),
            (stop, type_, value if answer is None else answer),
        ):
            self.ops.append(Op(len(self.ops), time, process, kind, f, None, told, node))  # type: ignore[arg-type]
        return [process, process + 1]

    def fault(self, number: int, time: int, phase: str, family: str = "partition", **value: Any) -> int:
        told = {"fault": number, "phase": phase, **(value or CUT)}
        self.ops.append(Op(len(self.ops), time, NEMESIS, "info", family, value=told))
        return len(self.ops) - 1

    def write(self, folder: Any, *results: Result) -> list[str]:
        """Write the run's folder, and return the report's first lines."""
        history.write(folder / "history.jsonl", self.ops)
        lines = [msgspec.json.encode({"step": 0, "hash": 0, **event}) + b"\n" for event in self.trace]
        (folder / "trace.jsonl").write_bytes(b"".join(lines))
        judged = {"verdict": "invalid", "seed": 1, "results": results}
        (folder / "results.json").write_bytes(msgspec.json.encode(judged))
        (folder / "run.yaml").write_text(yaml.safe_dump({"nodes": 3, "seed": 1, "system": "raft"}))
        return run_headline(folder)


def summary(folder: Any) -> Headline:
    case = of_run(run_reader.read(folder))
    found = headline(case, findings(case, []))
    assert found is not None
    return found


def assert_supported(folder: Path) -> Headline:
    """Return the summary of a run, after checking each sentence against the records that it refers to."""
    told = summary(folder)
    wrong = unsupported(folder, told)
    assert not wrong, wrong
    return told


def invalid(checker: str, *anomalies: Anomaly, **coverage: Any) -> Result:
    return Result("invalid", checker, list(anomalies), "found", coverage)


def cut(node: str) -> dict[str, Any]:
    return {"targets": [node], "detail": {"groups": [[node], [n for n in NODES if n != node]]}}


def sets(
    folder: Path,
    faults: list[tuple[str, float, float, dict[str, Any]]],
    missing: Mapping[str, Sequence[int]],
    *,
    writer: str = "n1",
    outcome: str = "ok",
    checker: str = "set-full",
) -> Any:
    """Summarize a run that adds element n at n * 0.1 s, and whose final reads at 200 s lack the ``missing`` ones."""
    run = Run()
    for n in range(200):
        is_missing = any(n in some for some in missing.values())
        run.does(n * STEP + MS, n * STEP + 2 * MS, writer, "add", n, type_=outcome if is_missing else "ok")
    for number, (family, start, stop, value) in enumerate(faults):
        lost = {"nodes": {node: {"lost_bytes": 99} for node in value["targets"]}}
        run.fault(number, int(start * S), "start", family, **value)
        run.fault(number, int(stop * S), "stop", family, **value, evidence={"bit": True, **lost})
    run.ops.append(Op(0, 199 * S, NEMESIS, "info", "phase", value={"name": "final"}))
    for at, node in enumerate(NODES, 200):
        run.does(
            at * S, at * S + MS, node, "read", None, [n for n in range(200) if n not in missing.get(node, ())]
        )
    run.ops.sort(key=lambda op: op.time)
    for index, op in enumerate(run.ops):
        op.index = index
    run.write(folder, registry.create(checker).check(Record(run.ops, [], NODES, {})))
    return summary(folder)


def odd(run: Run, folder: Path) -> Headline:
    """End a run with an anomaly of a third-party checker, in a read on n0 from 3 to 4 s."""
    run.write(folder, invalid("mine", Anomaly("odd", run.does(3 * S, 4 * S, "n0", "read", None, 1))))
    return summary(folder)


def kill(run: Run, number: int, start: int, node: str = "n0") -> None:
    """Take a node down for 100 ms."""
    run.fault(number, start, "start", "kill", targets=[node], takes=["life"])
    run.fault(number, start + STEP, "stop", "kill", targets=[node])


def story(found: Headline) -> str:
    return "\n".join(found.event_lines())


def fault_times(found: Headline) -> list[float]:
    """Return when the listed faults began, in seconds."""
    return [event.time / S for event in found.events if event.link.startswith("#fault")]
