"""A run's folder as read from disk (docs/formats.md). It may be incomplete, if the harness was killed."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

import msgspec
import numpy as np
lazy import yaml

from checkers import history
from checkers.columns import History
from checkers.formats import jsonl
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Result
from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.planning.traits import Traits, traits_of
from harness.storage.earlier_runs import upgrade_made_by, upgrade_results
from nemeses.phrases import mapping
lazy from splitbrain_io import strict_yaml


class Run(msgspec.Struct):
    """The contents of a run's folder. ``notes`` are warnings about missing or truncated files."""

    folder: Path
    spec: dict[str, Any]
    made_by: dict[str, Any]
    history: History
    results: list[Result]
    verdict: str
    summary: dict[str, Any]
    schedule: list[dict[str, Any]]
    notes: list[str]

    @property
    def traits(self) -> Traits:
        """The traits of the run's environment. A run that names none was simulated."""
        return traits_of(str(self.spec.get("env", "sim")))

    def lanes(self) -> int:
        """Return the number of client threads. Process p belongs to thread p mod that number."""
        shape = self._cluster_spec("spares")
        if shape is not None:
            return shape.clients()
        process = self.history.process
        return min(max(len(np.unique(process[process >= 0])), 1), 64)

    def nodes(self) -> list[str]:
        shape = self._cluster_spec()
        if shape is not None:
            return list(shape.node_names())
        return nodes_in(self.history)

    def _cluster_spec(self, *more: str) -> RunSpec | None:
        """Return a ``RunSpec`` with only this run's node and client counts, or None if they are missing or invalid.

        ``more`` names further fields to use. Others are ignored: another version may have written them.
        """
        names = ("nodes", "concurrency", "groups", *more)
        known = {name: self.spec[name] for name in names if name in self.spec}
        try:
            return msgspec.convert(known, RunSpec) if known else None
        except msgspec.ValidationError:
            return None


def nodes_in(history: History) -> list[str]:
    """Return the nodes to which ops were sent."""
    return sorted(history.strings[code] for code in np.unique(history.node).tolist() if code >= 0)


def read(folder: Path) -> Run:
    """Read a run's folder. Raises UsageError if it is not one."""
    if not folder.is_dir():
        raise UsageError(
            f"{folder}: no such directory; expected a run directory (run.yaml, history.jsonl, ...)"
        )
    if not any((folder / name).is_file() for name in ("run.yaml", "history.jsonl")):
        raise UsageError(f"{folder}: not a run directory: it contains neither run.yaml nor history.jsonl")
    notes: list[str] = []
    spec = mapping(_yaml(folder / "run.yaml", notes))
    made_by = spec.pop("made_by", None)
    found = _history(folder / "history.jsonl", notes)
    judged = _json(folder / "results.json", notes)
    results, verdict = _results(judged, folder / "results.json", notes)
    run = Run(
        folder=folder,
        spec=spec,
        made_by=mapping(made_by),
        history=found,
        results=results,
        verdict=verdict,
        summary=mapping(judged.get("summary")),
        schedule=_schedule(folder / "schedule.yaml", notes),
        notes=notes,
    )
    run.made_by = upgrade_made_by(run.made_by, spec, run.nodes())
    return run


def _history(path: Path, notes: list[str]) -> History:
    if not path.is_file():
        notes.append(
            "history.jsonl is missing: campaigns delete this file when a run passes. Replay the "
            "run to restore the file."
        )
        return History.from_ops(())
    try:
        return jsonl.read(path)
    except history.MalformedHistoryError:
        pass  # fall back to reading line by line, up to the first malformed one
    try:
        return History.from_ops(_ops(path, notes))
    except history.MalformedHistoryError as e:
        notes.append(f"history.jsonl cannot be shown: {e}.")
        return History.from_ops(())


def _ops(path: Path, notes: list[str]) -> Iterator[Op]:
    """Yield the ops before the first bad line."""
    count = 0
    try:
        for count, op in enumerate(history.read(path), 1):  # noqa: B007
            yield op
    except history.MalformedHistoryError:
        notes.append(
            f"history.jsonl is truncated or corrupt after line {count:,}; only the operations up to that "
            "line are shown."
        )


def statements(path: Path, indexes: Collection[int]) -> dict[int, list[str]]:
    """Return the SQL statements that a history file records for the ops with these indexes."""
    found = {}
    with suppress(OSError, msgspec.MsgspecError), path.open("rb") as file:
        for index, line in enumerate(islice(file, max(indexes, default=-1) + 1)):
            if index in indexes and isinstance(sent := history.decode(line).statements, list):
                found[index] = [str(statement) for statement in sent]
    return found


def _results(judged: dict[str, Any], path: Path, notes: list[str]) -> tuple[list[Result], str]:
    try:
        results = upgrade_results(msgspec.convert(judged.get("results", []), list[Result]))
    except msgspec.ValidationError as e:
        notes.append(f"{path.name} is not a list of results ({e}): the run is treated as unchecked.")
        return [], "unknown"
    verdict = judged.get("verdict")
    return results, verdict if verdict in ("valid", "invalid", "unknown") else "unknown"


def _json(path: Path, notes: list[str]) -> dict[str, Any]:
    try:
        return mapping(msgspec.json.decode(path.read_bytes()))
    except FileNotFoundError:
        notes.append(f"{path.name} is missing: the run was not checked.")
    except msgspec.MsgspecError as e:
        notes.append(f"{path.name} is corrupt ({e}): the run is treated as unchecked.")
    return {}


def _yaml(path: Path, notes: list[str]) -> Any:
    try:
        return strict_yaml.load(path.read_text("utf-8"))
    except FileNotFoundError:
        notes.append(f"{path.name} is missing.")
    except yaml.YAMLError, UnicodeDecodeError:
        notes.append(f"{path.name} is corrupt.")
    return None


def _schedule(path: Path, notes: list[str]) -> list[dict[str, Any]]:
    """Return the planned faults. The file is a list, or a mapping with a list under ``faults``."""
    found = _yaml(path, notes)
    if isinstance(found, dict):
        found = found.get("faults")
    return [fault for fault in found if isinstance(fault, dict)] if isinstance(found, list) else []


class _Line(msgspec.Struct, gc=False):
    """A trace event whose data is decoded only if needed."""

    index: int
    time: int
    node: str
    kind: str
    data: msgspec.Raw = msgspec.Raw(b"{}")
    step: int = 0


def trace(
    path: Path, kinds: frozenset[str] | None, indexes: frozenset[int], notes: list[str]
) -> Iterator[TraceEvent]:
    """Yield the trace events of these kinds (None: all) or indexes, one by one, as a trace can be very large."""
    decoder = msgspec.json.Decoder(_Line)
    try:
        file = path.open("rb")
    except FileNotFoundError:
        notes.append(f"{path.name} is missing: the nodes' roles and terms are unknown.")
        return
    with file:
        for number, line in enumerate(file, 1):
            try:
                event = decoder.decode(line)
                if kinds is None or event.kind in kinds or event.index in indexes:
                    data = msgspec.json.decode(event.data)
                    yield TraceEvent(event.index, event.time, event.node, event.kind, data, event.step)
            except msgspec.MsgspecError:
                notes.append(f"{path.name} is truncated or corrupt at line {number:,}.")
                return
