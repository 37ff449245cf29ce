"""Builds the searchable index entry of a run, without reading its history."""

from __future__ import annotations

import re
from pathlib import Path
from textwrap import shorten
from typing import Any

import msgspec
import yaml

from checkers.result import Result, Verdict
from harness.diagnosis import declared
from harness.diagnosis.run_summary import MORE, why
from harness.diagnosis.severity import signatures
from harness.executing.entries.journal_entry import BRIEF_MAX, Entry
from harness.storage.json_file import read_json
from harness.storage.store import RESULTS_FILE, RUN_FILE
from splitbrain_io import strict_yaml

_FIELD = re.compile(r"^(\w+):", re.MULTILINE)
_WANTED = ("system", "bin", "bug", "workload", "nemesis", "faults", "env", "seed")


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """The index entry of a run. ``folder`` and ``campaign`` are relative to the store; ``campaign`` is empty for a
    standalone run.

    ``when`` is the start time of the run or its campaign, formatted like ``20261122T174500Z``. ``text`` is the
    searchable text. ``verdict`` is None until the run has been checked.
    """

    folder: str
    campaign: str
    when: str
    number: int
    verdict: Verdict | None
    expected: bool
    sound: bool = True
    """whether it must be valid; False where a planted bug must be caught"""
    system: str
    workload: str
    nemesis: tuple[str, ...]
    env: str
    seed: int
    sign: str
    meaning: str
    why: str
    text: str


def of_entry(entry: Entry, campaign: str, when: str) -> Row:
    """Build an index row from a campaign journal entry."""
    return _row(
        folder=f"{campaign}/{entry.folder}",
        campaign=campaign,
        when=when,
        number=entry.number,
        verdict=entry.verdict,
        expected=entry.standing in ("valid", "expected") and not entry.failed,
        sound=entry.expect == "valid",
        system=f"{entry.system}, bug {entry.bug}" if entry.bug else entry.system,
        workload=entry.task,
        nemesis=tuple(entry.nemesis),
        env=entry.env,
        seed=entry.seed,
        signatures=[entry.sign, *entry.anomalies] if entry.verdict == "invalid" else [],
        meaning=entry.meaning,
        why=entry.brief,
    )


class _Judged(msgspec.Struct):
    verdict: Verdict
    results: list[Result] = []


def of_folder(folder: Path, name: str, when: str) -> Row:
    """Build an index row from the folder of a standalone run, which may be incomplete."""
    spec = _fields(folder / RUN_FILE)
    judged = read_json(folder / RESULTS_FILE, _Judged)
    system = Path(str(spec["bin"])).name if spec.get("bin") else str(spec.get("system", ""))
    faults = spec.get("nemesis") or [fault.get("family") for fault in _mappings(spec.get("faults"))]
    found = signatures(judged.results) if judged is not None and judged.verdict == "invalid" else []
    return _row(
        folder=name,
        campaign="",
        when=when,
        number=0,
        verdict=None if judged is None else judged.verdict,
        expected=judged is not None and judged.verdict == "valid",
        system=f"{system}, bug {spec['bug']}" if spec.get("bug") else system,
        workload=str(spec.get("workload", "")),
        nemesis=tuple(dict.fromkeys(map(str, faults if isinstance(faults, list) else []))),
        env=str(spec.get("env", "")),
        seed=seed if isinstance(seed := spec.get("seed"), int) else 0,
        signatures=found,
        meaning=declared.of_signature(found[0], judged.results).meaning if judged and found else "",
        why=""
        if judged is None
        else shorten(why(judged.results, judged.verdict), BRIEF_MAX, placeholder=MORE),
    )


def _row(*, signatures: list[str], **fields: Any) -> Row:
    meanings = [declared.of_signature(sign).meaning for sign in signatures]
    parts = (
        *(str(fields[name]) for name in ("folder", "verdict", "system", "workload", "env", "why", "meaning")),
        *fields["nemesis"],
        f"seed {fields['seed']}",
        day(fields["when"]),
        *signatures,
        *meanings,
    )
    return Row(**fields, sign=signatures[0] if signatures else "", text=" ".join(parts).casefold())


def day(when: str) -> str:
    """Write ``20261122T174500Z`` as ``2026-11-22 17:45``."""
    return f"{when[:4]}-{when[4:6]}-{when[6:8]} {when[9:11]}:{when[11:13]}" if len(when) > 12 else when


def _fields(path: Path) -> dict[str, Any]:
    """Parse only the needed top-level keys of ``run.yaml``, which is ten times faster than parsing all of it."""
    try:
        text = path.read_text("utf-8")
        starts = [*_FIELD.finditer(text)]
        ends = [*(match.start() for match in starts[1:]), len(text)]
        parts = (
            text[match.start() : end] for match, end in zip(starts, ends, strict=False) if match[1] in _WANTED
        )
        found = strict_yaml.load("".join(parts))
    except OSError, UnicodeDecodeError, yaml.YAMLError:
        return {}
    return found if isinstance(found, dict) else {}


def _mappings(value: Any) -> list[dict[str, Any]]:
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []
