"""Loads one side of a comparison from a campaign's journal and its runs' ``results.json``, without the histories."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.campaigns.pruning import PRUNED_FILE
from harness.campaigns.results.duplicate_runs import without_repeats
from harness.campaigns.results.journal import read_journal
from harness.campaigns.runner import read_state
from harness.comparing.metrics import COSTS
from harness.errors import UsageError, nearest
from harness.executing.entries.journal_entry import Entry
from harness.planning.spec import SECOND
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, Store
from splitbrain_io.user_files import load_yaml

_CHOICE = re.compile(r"(?P<campaign>.+?):(?P<field>[A-Za-z_][\w.-]*)=(?P<value>.*)", re.DOTALL)

PPM = 1_000_000
DELIVERED = "delivered"
"""the figure of delivered messages per operation, which includes requests and replies"""


class Measured(msgspec.Struct, frozen=True):
    """A run's journal entry and its available metrics, by name."""

    entry: Entry
    figures: dict[str, float]


class Side(msgspec.Struct):
    """One of the two sets of runs being compared, loaded from the campaign in ``folder``.

    ``name`` is the command-line argument that selected the runs, and ``chosen`` its optional (field, value) filter.
    ``hunt`` is true if the runs had random settings.
    """

    name: str
    folder: Path
    runs: list[Measured]
    chosen: tuple[str, str] = ("", "")
    hunt: bool = False

    def label(self, other: Side) -> str:
        """Return a short name that distinguishes this side from the other one."""
        choice = "=".join(filter(None, self.chosen))
        campaign, execution = self.folder.resolve().parts[-2:]
        if choice and self.folder == other.folder:
            return choice
        if campaign == other.folder.resolve().parts[-2]:
            campaign = f"{campaign}/{execution}"
        return f"{campaign} with {choice}" if choice else campaign


class _Checked(msgspec.Struct):
    checker: str
    coverage: msgspec.Raw = msgspec.Raw(b"{}")


class _World(msgspec.Struct):
    delivered: int | None = None
    direct: bool = False
    """whether the nodes connect to each other, so that ``delivered`` has only the packets that a fault diverted"""
    costs: dict[str, int] = {}
    idle: dict[str, int] = {}


class _Summary(msgspec.Struct):
    world: _World = msgspec.field(default_factory=_World)
    failover_s: float | None = None
    quorum_recovery_s: float | None = None


class _Results(msgspec.Struct):
    results: list[_Checked] = []
    summary: _Summary = msgspec.field(default_factory=_Summary)


WORST_UNANSWERED = "worst_unanswered"
"""the share of unserved requests for the type that has most, among those with ``REQUESTS_MIN``"""
REQUESTS_MIN = 10


class _Requests(msgspec.Struct):
    invoke: int = 0
    answered: int = 0


class _Stats(msgspec.Struct):
    ok_ppm: int | None = None
    by_f: dict[str, _Requests] = {}
    latency_ms: dict[str, float] = {}


class _Availability(msgspec.Struct):
    longest_gap_ms: float | None = None


_RESULTS = msgspec.json.Decoder(_Results)


def side(store: Store, text: str) -> Side:
    """Load the runs of ``campaign`` or ``campaign:field=value``. Raises UsageError if there are none."""
    choice = _CHOICE.fullmatch(text)
    folder = campaign_folder(store, choice["campaign"] if choice else text)
    if (folder / PRUNED_FILE).is_file():
        raise UsageError(f"{text}: runs of this campaign were pruned, with their measurements; run it again")
    _, journal = read_journal(folder)
    # Skip baseline runs and reruns of known failures, which have negative numbers.
    ended = {entry.number: entry for entry in journal if entry.number >= 0}
    entries = [entry for entry in ended.values() if not (entry.failed or entry.refused)]
    state = read_state(folder)
    hunt = state is not None and state.tried is not None
    if choice:
        entries = _chosen(folder, entries, choice["field"], choice["value"], text)
    if not entries:
        raise UsageError(f"{text}: the campaign has no finished runs")
    independent = without_repeats(sorted(entries, key=lambda e: e.number))
    runs = [Measured(entry, figures_of(folder, entry)) for entry in independent]
    return Side(text, folder, runs, (choice["field"], choice["value"]) if choice else ("", ""), hunt)


def campaign_folder(store: Store, text: str) -> Path:
    """Resolve a path, the word ``latest``, or a campaign's name (its newest results) to a result folder."""
    if "/" not in text and (found := store.campaigns(text)):
        return found[0]
    folder = store.find(text)
    if not (folder / CAMPAIGN_FILE).is_file():
        raise UsageError(f"{text}: this is a single run; expected a campaign")
    return folder


def _chosen(folder: Path, entries: list[Entry], field: str, value: str, text: str) -> list[Entry]:
    """Return the runs whose setting ``field`` equals ``value``. Raises UsageError if there are none."""
    cells: dict[int, set[str]] = {}
    for entry in entries:
        if entry.cell not in cells:
            cells[entry.cell] = _values(folder, entry, field)
    chosen = [entry for entry in entries if value in cells[entry.cell]]
    if not chosen:
        known = {shown for values in cells.values() for shown in values}
        if not known:
            raise UsageError(
                f"{text}: the runs have no field {field!r}; docs/run-reference.md lists the fields"
            )
        raise UsageError(f"{text}: no run has {field}={value}{nearest(value, known)}")
    return chosen


def _values(folder: Path, entry: Entry, field: str) -> set[str]:
    """Return the run's setting ``field`` as a set of one string, or an empty set if it has none."""
    if field == "group":
        return {entry.group}
    value: Any = load_yaml(folder / entry.folder / RUN_FILE, "a run's run.yaml file")
    for name in field.split("."):
        if not isinstance(value, Mapping) or name not in value:
            return set()
        value = value[name]
    return {_text(value)}


def _text(value: Any) -> str:
    if value is None:
        return "none"
    if isinstance(value, list):
        return ",".join(map(_text, value)) or "none"
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def figures_of(folder: Path, entry: Entry) -> dict[str, float]:
    """Load the metrics of one run. Times are in seconds."""
    found: dict[str, float | None] = {
        "invalid": entry.verdict == "invalid",
        "unknown": entry.verdict == "unknown",
        "recovery": entry.max_recovery_s,
        "convergence": entry.max_convergence_s,
    }
    with suppress(OSError, msgspec.MsgspecError):
        stored = _RESULTS.decode((folder / entry.folder / "results.json").read_bytes())
        found |= {"failover": stored.summary.failover_s, "quorum_recovery": stored.summary.quorum_recovery_s}
        found |= _costs(stored.summary.world, entry.ok)
        coverage = {result.checker: result.coverage for result in stored.results}
        if "stats" in coverage:
            stats = msgspec.json.decode(coverage["stats"], type=_Stats)
            for name in ("p50", "p99"):
                if name in stats.latency_ms:
                    found[f"latency_{name}"] = stats.latency_ms[name] / 1000
            if stats.ok_ppm is not None:
                found["unanswered"] = 1 - stats.ok_ppm / PPM
            shares = (
                1 - one.answered / one.invoke for one in stats.by_f.values() if one.invoke >= REQUESTS_MIN
            )
            found[WORST_UNANSWERED] = max(shares, default=None)
        if "availability" in coverage:
            gap_ms = msgspec.json.decode(coverage["availability"], type=_Availability).longest_gap_ms
            found["gap"] = None if gap_ms is None else gap_ms / 1000
    return {name: value for name, value in found.items() if value is not None}


def _costs(world: _World, ok: int) -> dict[str, float]:
    """Return a run's costs, per successful operation and per second of its quiet period."""
    totals: dict[str, float | None] = {name: world.costs.get(name) for name in (*COSTS, "packets")}
    if "cpu_ns" in world.costs:
        totals["cpu"] = world.costs["cpu_ns"] / SECOND
    if not world.direct:
        totals[DELIVERED] = world.delivered or None
    found = {name: total / ok for name, total in totals.items() if total is not None and ok}
    if idle_s := world.idle.get("ns", 0) / SECOND:
        found |= {f"idle_{name}": world.idle[name] / idle_s for name in COSTS if name in world.idle}
    return found


def kinds(sides: tuple[Side, Side]) -> tuple[list[tuple[str, ...]], list[tuple[str, ...]]]:
    """Return a configuration key for every run on both sides; only runs with equal keys are compared.

    The key consists of the settings that vary within a side, such as the workload. Settings that are constant
    within each side are excluded, since they may be the very difference under test.
    """
    if any(part.hunt for part in sides):
        return (
            [(run.entry.workload,) for run in sides[0].runs],
            [(run.entry.workload,) for run in sides[1].runs],
        )
    rows = [[_traits(run.entry, part.chosen[0]) for run in part.runs] for part in sides]
    kept = [n for n in range(len(rows[0][0])) if any(len({row[n] for row in part}) > 1 for part in rows)]
    first, second = ([tuple(row[n] for n in kept) for row in part] for part in rows)
    return first, second


def _traits(entry: Entry, chosen: str) -> tuple[str, ...]:
    name = chosen.removeprefix("options.")
    setting = ", ".join(part for part in entry.setting.split(", ") if part.partition("=")[0] != name)
    nemesis = ", ".join(entry.nemesis) or "no faults"
    return entry.group, entry.system, entry.bug or "", entry.workload, setting, nemesis, entry.env
