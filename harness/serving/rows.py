"""Builds the searchable index entry of a run, without reading its history."""

from __future__ import annotations

import re
import string
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from textwrap import shorten
from typing import Any, Final, Literal, NamedTuple

import msgspec
import yaml
from msgspec.structs import replace

from checkers.result import Result, Verdict
from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity, identities
from harness.diagnosis.run_summary import MORE, why
from harness.diagnosis.severity import signatures
from harness.executing.entries.journal_entry import BRIEF_MAX, Entry
from harness.executing.entries.verdict_counts import LABELS, RunTally, Standing
from harness.failures.record import Record
from harness.planning.traits import traits_of
from harness.storage.json_file import read_json
from harness.storage.run_ids import id_in_store
from harness.storage.store import RESULTS_FILE, RUN_FILE
from splitbrain_io import strict_yaml

UNFINISHED: Final = "unfinished"

_TO_SPACES = str.maketrans(dict.fromkeys(string.punctuation + string.whitespace, " "))
_FIELD = re.compile(r"^(\w+):", re.MULTILINE)
_WANTED = ("system", "bin", "bug", "workload", "nemesis", "faults", "env", "seed")


class Named(NamedTuple):
    """A failure of a run. It has no ``id`` if an earlier release has stored the run, or no record names the run."""

    id: str
    key: str
    title: str


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """The index entry of a run. ``folder`` and ``campaign`` are relative to the store; ``campaign`` is empty for a
    single run.

    ``when`` is the start time of the run or its campaign, formatted like ``20261122T174500Z``. ``text`` has the
    searchable ``words``.
    """

    folder: str
    campaign: str
    when: str
    number: int = 0
    standing: Standing | Literal["unfinished"]
    count: int = 1
    """A row without a ``folder`` stands for this many short runs of a hunt, which have no files."""
    system: str = ""
    workload: str = ""
    nemesis: tuple[str, ...] = ()
    env: str = ""
    seed: int | None = None
    failures: tuple[Named, ...] = ()
    meaning: str = ""
    why: str = ""
    text: str = ""

    @property
    def id(self) -> str:
        return id_in_store(self.folder) if self.folder else ""

    @property
    def where(self) -> str:
        return traits_of(self.env).where

    def shows(self, record: Record) -> bool:
        key = record.key if record.system == self.system else None
        return any(named.id == record.id if named.id else named.key == key for named in self.failures)

    def with_failure(self, record: Record) -> Row:
        named = Named(record.id, record.key, record.title)
        by_key = {failure.key: failure for failure in (*self.failures, named)}
        text = self.text + words(f"{record.id} {record.title}")
        return replace(self, failures=tuple(by_key.values()), text=text)


def words(text: str) -> str:
    """Return a text as it is searched: in lower case, with a space before each word and no punctuation."""
    return " " + text.casefold().translate(_TO_SPACES).strip()


def of_entry(entry: Entry, campaign: str, when: str) -> Row:
    """Build an index row from a campaign journal entry."""
    row = Row(
        folder=f"{campaign}/{entry.folder}",
        campaign=campaign,
        when=when,
        number=entry.number,
        standing=entry.standing,
        system=f"{entry.system}, bug {entry.bug}" if entry.bug else entry.system,
        workload=entry.task,
        nemesis=tuple(dict.fromkeys(entry.nemesis)),
        env=entry.env,
        seed=entry.seed,
        failures=_named(entry.failures),
        meaning=entry.meaning or (declared.of_signature(entry.sign).meaning if entry.sign else ""),
        why=entry.brief,
    )
    anomalies = [entry.sign, *entry.anomalies] if entry.verdict == "invalid" else []
    return _searchable(row, anomalies, *(failure.description for failure in entry.failures))


def _named(failures: Iterable[Identity]) -> tuple[Named, ...]:
    return tuple(Named(failure.id, failure.key, failure.title) for failure in failures)


def of_short_runs(
    short: ShortRuns, tally: RunTally, rows: Sequence[Row], hunt: str, when: str
) -> Iterator[Row]:
    """Yield a row for each verdict of the runs that a hunt's ``tally`` has beyond its ``rows``."""
    listed = Counter(row.standing for row in rows)
    reasons = "; ".join(f"seed {reason.seed}: {reason.why}" for reason in short.unknowns.values())
    for standing in LABELS:
        if (count := getattr(tally, standing) - listed[standing]) > 0:
            why = shorten(reasons, BRIEF_MAX, placeholder=MORE) if standing == "unknown" else ""
            row = Row(folder="", campaign=hunt, when=when, number=-1, standing=standing, count=count, why=why)
            yield _searchable(row, [], hunt, "short")


class _Summary(msgspec.Struct):
    failures: list[Identity] = []


class _Judged(msgspec.Struct):
    verdict: Verdict
    results: list[Result] = []
    summary: _Summary | None = None

    @property
    def failures(self) -> list[Identity]:
        return (self.summary.failures if self.summary else []) or identities(self.results)


def of_folder(folder: Path, name: str, when: str) -> Row:
    """Build an index row from the folder of a standalone run, which may be incomplete."""
    spec = _fields(folder / RUN_FILE)
    judged = read_json(folder / RESULTS_FILE, _Judged)
    system = Path(str(spec["bin"])).name if spec.get("bin") else str(spec.get("system", ""))
    faults = spec.get("nemesis") or [fault.get("family") for fault in _mappings(spec.get("faults"))]
    found = signatures(judged.results) if judged is not None and judged.verdict == "invalid" else []
    row = Row(
        folder=name,
        campaign="",
        when=when,
        standing=UNFINISHED if judged is None else judged.verdict,
        system=f"{system}, bug {spec['bug']}" if spec.get("bug") else system,
        workload=str(spec.get("workload", "")),
        nemesis=tuple(dict.fromkeys(map(str, faults if isinstance(faults, list) else []))),
        env=str(spec.get("env", "")),
        seed=seed if isinstance(seed := spec.get("seed"), int) else 0,
        failures=_named(judged.failures) if judged and found else (),
        meaning=declared.of_signature(found[0], judged.results).meaning if judged and found else "",
        why=""
        if judged is None
        else shorten(why(judged.results, judged.verdict), BRIEF_MAX, placeholder=MORE),
    )
    return _searchable(row, found)


def _searchable(row: Row, anomalies: Sequence[str], *more: str) -> Row:
    parts = (
        *(row.id, row.folder, row.system, row.workload, row.env, row.why, row.meaning),
        *row.nemesis,
        *(f"{named.id} {named.title}" for named in row.failures),
        f"{row.when[:4]}-{row.when[4:6]}-{row.when[6:8]}",
        *anomalies,
        *(declared.of_signature(sign).meaning for sign in anomalies),
        *more,
    )
    return replace(row, text=words(" ".join(parts)))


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
