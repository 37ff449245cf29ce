"""Parses a campaign file (docs/campaigns.md) and expands systems x workloads x nemeses x seeds into ordered runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from itertools import product
from pathlib import Path
from typing import Annotated, Any, Literal, get_args

import msgspec

from checkers import registry as checkers
from checkers.runs.assertions import ANY_FAILED, SUFFIX
from harness.campaigns.criteria.pass_criteria import LIMITS, Gate
from harness.campaigns.defining.key_hints import check_keys
from harness.campaigns.defining.matrix_labels import settings
from harness.campaigns.defining.run_limits import Limits
from harness.errors import UsageError, as_usage_error, nearest
from harness.planning.fields import (
    CAMPAIGN,
    EXPECTED_FAILURE,
    EXPECTED_UNDER_FAULTS,
    Fields,
    resolve_with_system,
    with_lists,
)
from harness.planning.random_settings import varied
from harness.planning.spec import INTERVAL_S, EnvName, RunSpec, known
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.user_input import decode, load_yaml
from nemeses import registry as nemeses
from nemeses.fault import Fault, Trigger

Expect = Literal["valid", "invalid"]
Keep = Literal["failing", "all"]

RUNS_MAX = 100_000
"""the most runs that one campaign may have"""

READY = Path(__file__).parents[1] / "built_in"
"""campaigns that come with the package; they are named without a path"""

FIXED = ("format", "name", "seed")
"""fields of a RunSpec that a campaign sets by itself"""

Count = Annotated[int, msgspec.Meta(ge=1, le=RUNS_MAX)]
Seed = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]
Name = Annotated[str, msgspec.Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,79}$")]
CLUSTERS_MAX = 64


class Seeds(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A range of ``count`` consecutive seeds beginning at ``start``."""

    start: Seed = 1
    count: Count = 1


class Group(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A group of runs in a campaign file. Omitted fields default to the campaign-level values."""

    name: Name | None = None
    """The name by which ``--group`` selects these runs."""
    defaults: dict[str, Any] = {}
    """The fields of these runs, in addition to the campaign's ``defaults``."""
    matrix: dict[str, Any] | None = None
    seeds: Count | Seeds | list[Seed] | None = None
    expect: Expect | None = None
    signs: list[str] | None = None
    vary: bool | None = None
    table: dict[str, str] | None = None


class Campaign(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A campaign file."""

    name: Name
    """The campaign's directory in the store."""
    defaults: dict[str, Any] = {}
    """The fields that all runs share."""
    matrix: dict[str, Any] = {}
    """A list of values for each field that varies. Every combination, or cell, runs once per seed."""
    seeds: Count | Seeds | list[Seed] = Seeds()
    """A count, ``{start, count}`` or a list of seeds."""
    expect: Expect = "valid"
    """The expected verdict. With ``invalid``, each cell must fail for some seed."""
    signs: list[str] | None = None
    """The anomalies that an expected failure must show, as ``checker:anomaly``."""
    vary: bool = False
    """Whether each seed randomises unspecified network, disk, timeout, cluster and client settings."""
    table: dict[str, str] = {}
    """The rows of the table of systems by faults: a label for each fault type or variant."""
    keep: Keep = "failing"
    """Which runs keep their history, their trace and their nodes' data."""
    baseline: bool = True
    """Whether to add a run without faults for each system, workload, environment and cluster size."""
    gate: Gate = Gate()
    """The pass criteria. A file has them under ``criteria``, or under ``gate``, their only key up to 0.7.0."""
    limits: Limits = Limits()
    """The wall-clock time and memory beyond which a simulated run is unknown."""
    clusters: Annotated[int, msgspec.Meta(ge=1, le=CLUSTERS_MAX)] = 1
    """How many runs on real clusters execute at once."""
    runs: list[Group] | None = None
    """Groups of runs that have settings of their own."""

    @property
    def has_matrix(self) -> bool:
        return bool(self.matrix) or any(group.matrix for group in self.runs or ())


class _Criteria(msgspec.Struct):
    """The key ``criteria`` of a campaign file, which is decoded by itself so that errors name it."""

    criteria: Gate


class Overrides(msgspec.Struct, frozen=True, kw_only=True):
    """Command-line overrides for a campaign. ``seeds`` is a count; ``groups`` names the groups to run."""

    env: EnvName | None = None
    seeds: int | None = None
    seed: int | None = None
    time_limit: float | None = None
    groups: tuple[str, ...] = ()


class Planned(msgspec.Struct, frozen=True):
    """A planned run. ``number`` is its index in the plan, and ``cell`` identifies its combination of matrix
    values.

    ``signs`` lists the ``checker:anomaly`` pairs that runs of this cell must produce for an expected bug to count
    as caught.
    """

    number: int
    cell: int
    group: str
    expect: Expect
    spec: RunSpec
    signs: list[str] = []
    setting: str = ""
    """the settings in which the run's cell differs from the other cells of the matrix"""
    rows: dict[str, str] = {}
    """the rows of the campaign's ``table`` whose faults the run may inject"""
    recipe: str = ""


_TOP_KEYS = (*Campaign.__struct_fields__, "criteria")
_SPEC_FIELDS = tuple(f for f in RunSpec.__struct_fields__ if f not in FIXED)
_DEFAULTS = msgspec.structs.asdict(RunSpec())

_KNOWN: dict[str, tuple[str, ...]] = {
    "": _TOP_KEYS,
    "runs": Group.__struct_fields__,
    "criteria": Gate.__struct_fields__,
    "gate": Gate.__struct_fields__,
    "seeds": Seeds.__struct_fields__,
    "defaults": _SPEC_FIELDS,
    "matrix": _SPEC_FIELDS,
    "faults": Fault.__struct_fields__,
    "trigger": Trigger.__struct_fields__,
    "env": known("env"),
    "transport": known("transport"),
    "expect": get_args(Expect),
    "keep": get_args(Keep),
}
_PLACES = {
    "under `defaults`, or a list of alternatives under `matrix`": _SPEC_FIELDS,
    "at the top level": _TOP_KEYS,
    "under `criteria`": Gate.__struct_fields__,
}


def _known(place: str) -> Iterable[str]:
    return _KNOWN.get(place.rpartition(".")[2].partition("[")[0], ())


def ready() -> dict[str, Path]:
    """Return the campaigns that come with the package, by name."""
    return {path.stem: path for path in sorted(READY.glob("*.yaml"))}


def load(path: Path) -> Campaign:
    """Load a campaign from a file, or a built-in campaign by name. Raises UsageError if it is invalid."""
    if path.name == str(path) and not path.suffix and not path.exists():
        if path.name not in ready():
            raise UsageError(f"unknown campaign {path.name!r}{nearest(path.name, ready())}")
        path = ready()[path.name]
    data = load_yaml(path, "a campaign file")
    if not isinstance(data, dict):
        raise UsageError(f"{path}: expected a mapping with the keys `name`, `matrix`, `seeds` and `criteria`")
    if "name" not in data:
        raise UsageError(f"{path}: `name` is missing; every campaign needs a name")
    if "criteria" in data and "gate" in data:
        raise UsageError(f"{path}: `gate` is the old name of `criteria`; give only one")
    key = "gate" if "gate" in data else "criteria"
    if isinstance(gate := data.get(key), dict) and "min_bite" in gate:  # its name up to 0.4.0
        if "min_effective" in gate:
            raise UsageError(f"{path}: {key}: `min_bite` is the old name of `min_effective`; give only one")
        gate["min_effective"] = gate.pop("min_bite")
    _check_places(data, path)
    others = {name: value for name, value in data.items() if name != "criteria"}
    content = decode(others, Campaign, str(path), _known)
    if "criteria" in data:
        content.gate = decode(data, _Criteria, str(path), _known).criteria
    for family in content.gate.min_effective if isinstance(content.gate.min_effective, dict) else ():
        if family not in nemeses.names() and not family.endswith(".py"):
            hint = nearest(nemeses.SYNONYMS.get(family, family).partition(":")[0], nemeses.names())
            raise UsageError(f"{path}: {key}.min_effective: unknown nemesis {family!r}{hint}")
    return content


def _check_places(data: dict[Any, Any], path: Path) -> None:
    """Raise UsageError for a key of the campaign or of a group that belongs elsewhere."""
    check_keys(data, _TOP_KEYS, _PLACES, str(path))
    groups = data.get("runs")
    if isinstance(groups, int):
        raise UsageError(f"{path}: runs: expected a list, got an integer; for a number of runs, use `seeds`")
    for number, group in enumerate(groups if isinstance(groups, list) else ()):
        if isinstance(group, dict):
            check_keys(group, Group.__struct_fields__, _PLACES, f"{path}: runs[{number}]")


def _fields(given: dict[str, Any], place: str, source: str) -> None:
    """Validate the fields of ``given`` one at a time, so that an error can name the invalid field."""
    for name, value in given.items():
        if name in FIXED:
            raise UsageError(
                f"{source}: {place}.{name}: this field cannot be set, because the campaign assigns it"
            )
        check_keys({name: value}, _SPEC_FIELDS, _PLACES, f"{source}: {place}")
        if name not in _SPEC_FIELDS:
            raise UsageError(f"{source}: {place}: unknown key {name!r}{nearest(name, _SPEC_FIELDS)}")
        try:
            decode(with_lists({name: value}), RunSpec, "", _known)
        except UsageError as e:
            raise UsageError(f"{source}: {place}.{str(e).removeprefix(': ')}") from e


def _cells(matrix: dict[str, Any], place: str, source: str) -> list[dict[str, Any]]:
    check_keys(matrix, (*_SPEC_FIELDS, *FIXED), _PLACES, f"{source}: {place}")
    cells = 1
    for name, values in matrix.items():
        if not isinstance(values, list):
            raise UsageError(f"{source}: {place}.{name}: expected a list of values, got {values!r}")
        if not values:
            raise UsageError(f"{source}: {place}.{name}: the list is empty; expected at least one value")
        for value in values:
            if _DEFAULTS.get(name) == [] and not isinstance(with_lists({name: value})[name], list):
                raise UsageError(
                    f"{source}: {place}.{name}: expected a list of lists, one for each cell, got {value!r} in it"
                )
            _fields({name: value}, place, source)
        cells *= len(values)
        if cells > RUNS_MAX:
            raise UsageError(f"{source}: {place}: more than {RUNS_MAX} combinations")
    names = list(matrix)
    return [dict(zip(names, row, strict=True)) for row in product(*matrix.values())]


def _names(campaign: Campaign, groups: Sequence[Group], overrides: Overrides, source: str) -> list[str]:
    """Return the name of each group of runs. An unnamed group is named by its 1-based position."""
    names = [group.name or (str(n) if campaign.runs is not None else "") for n, group in enumerate(groups, 1)]
    for name in overrides.groups:
        if name not in names:
            raise UsageError(f"{source}: unknown group {name!r}{nearest(name, [n for n in names if n])}")
    for name in names:
        if names.count(name) > 1:
            raise UsageError(f"{source}: runs: two groups are named {name!r}")
    return names


def _seeds(campaign: Campaign, group: Group, overrides: Overrides, place: str, source: str) -> Sequence[int]:
    """Return the seeds for a group of runs. The command line takes precedence over the group, then the campaign."""
    seeds = _counted(campaign.seeds if group.seeds is None else group.seeds, overrides)
    if not seeds:
        raise UsageError(
            f"{source}: {place if group.seeds is not None else ''}seeds: the list is empty; expected at "
            "least one seed"
        )
    if seeds[-1] >= 1 << 63:
        raise UsageError(f"{source}: seeds: the last seed, {seeds[-1]}, exceeds 2**63 - 1")
    return seeds


def _counted(seeds: int | Seeds | list[int], overrides: Overrides) -> Sequence[int]:
    if overrides.seed is not None:
        return (overrides.seed,)
    if isinstance(seeds, int):
        seeds = Seeds(count=seeds)
    if isinstance(seeds, Seeds):
        return range(seeds.start, seeds.start + (overrides.seeds or seeds.count))
    if overrides.seeds is not None and overrides.seeds > len(seeds):
        first = seeds[0] if seeds else 1
        return range(first, first + overrides.seeds)
    return seeds[: overrides.seeds]


def plan(campaign: Campaign, overrides: Overrides, source: str) -> list[Planned]:
    """Expand the campaign into a list of runs. Raises UsageError, citing the file ``source``, if it is invalid.

    Runs are ordered by group, then by parameter combination (the last matrix field varies fastest), then by seed.
    """
    groups = [Group()] if campaign.runs is None else campaign.runs
    names = _names(campaign, groups, overrides, source)
    _fields(campaign.defaults, "defaults", source)
    planned: list[Planned] = []
    cell = 0
    for n, (name, group) in enumerate(zip(names, groups, strict=True)):
        place = f"runs[{n}]."
        _fields(group.defaults, f"{place}defaults", source)
        own = group.matrix is not None
        matrix = campaign.matrix if group.matrix is None else group.matrix
        cells = _cells(matrix, f"{place}matrix" if own else "matrix", source)
        seeds = _seeds(campaign, group, overrides, place, source)
        if len(planned) + len(cells) * len(seeds) > RUNS_MAX:
            raise UsageError(f"{source}: the campaign exceeds the limit of {RUNS_MAX} runs")
        signatures = _signatures(campaign, group, place, source)
        expect = group.expect or campaign.expect
        vary = campaign.vary if group.vary is None else group.vary
        table = campaign.table if group.table is None else group.table
        for values, setting in zip(cells, settings(matrix, cells), strict=True):
            cell += 1
            if overrides.groups and name not in overrides.groups:
                continue
            fields = {"name": campaign.name, **campaign.defaults, **group.defaults, **values}
            if overrides.env is not None:
                fields["env"] = overrides.env
            if overrides.time_limit is not None:
                fields["time_limit"] = overrides.time_limit
            spec, sut = _resolved(fields, expect, source)
            if expect == "valid":
                spec = _with_thresholds(campaign.gate, spec)
            seeded = (msgspec.structs.replace(spec, seed=seed) for seed in seeds)
            planned += [
                Planned(
                    len(planned) + i,
                    cell,
                    name,
                    expect,
                    varied(one, sut, fields) if vary and sut else one,
                    _signatures_of(spec, sut) if signatures is None else signatures,
                    setting,
                    _rows(table, spec),
                )
                for i, one in enumerate(seeded)
            ]
    if not planned:
        raise UsageError(f"{source}: the campaign has no runs; expected at least one")
    if not overrides.groups:
        _check_table(campaign, planned, source)
    return planned


def _rows(table: dict[str, str], spec: RunSpec) -> dict[str, str]:
    """Return the rows of ``table`` whose faults a run may inject. It may choose any variant of a bare type."""
    return {
        label: fault
        for label, fault in table.items()
        if any(is_variant_of(name, fault) or is_variant_of(fault, name) for name in spec.disturbances())
    }


def _check_table(campaign: Campaign, planned: Sequence[Planned], source: str) -> None:
    """Raise UsageError for a row of a ``table`` whose fault no run injects."""
    used = {row for run in planned for row in run.rows.items()}
    injected = sorted({name for run in planned for name in run.spec.disturbances()})
    for table in (campaign.table, *(group.table or {} for group in campaign.runs or ())):
        for label, fault in table.items():
            if (label, fault) not in used:
                raise UsageError(
                    f"{source}: table: {label!r}: no run of this row injects {fault!r}{nearest(fault, injected)}"
                )


def _signatures(campaign: Campaign, group: Group, place: str, source: str) -> list[str] | None:
    """Validate and return the ``checker:anomaly`` pairs that a group expects, or None if the file specifies none."""
    own = group.signs is not None
    signatures = group.signs if own else campaign.signs
    at = f"{source}: {place if own else ''}signs"
    if signatures and (group.expect or campaign.expect) == "valid" and (own or campaign.runs is None):
        raise UsageError(f"{at}: this key is allowed only with `expect: invalid`")
    for signature in signatures or ():
        name, _, anomaly = signature.partition(":")
        with as_usage_error(LookupError, f"{at}: {signature!r}: "):
            found = checkers.create(name).anomalies
        if anomaly not in found and not (ANY_FAILED in found and anomaly.endswith(SUFFIX)):
            raise UsageError(f"{at}: checker {name} has no anomaly type {anomaly!r}{nearest(anomaly, found)}")
    return signatures


def _resolved(fields: Fields, expect: Expect, source: str) -> tuple[RunSpec, SystemUnderTest | None]:
    spec = decode(with_lists(fields), RunSpec, source, _known)
    try:
        under_test(spec)
    except UsageError:  # it is reported, with its place in the campaign, when the runs are checked
        return spec, None
    expected = EXPECTED_UNDER_FAULTS if has_faults(spec) else EXPECTED_FAILURE
    entry = CAMPAIGN if expect == "valid" else expected
    with as_usage_error(UsageError, f"{source}: "):
        return resolve_with_system(fields, entry)


def has_faults(spec: RunSpec) -> bool:
    return bool(spec.disturbances() or spec.upgrade_from)


def without_faults(spec: RunSpec) -> RunSpec:
    return msgspec.structs.replace(spec, nemesis=[], faults=[], heal="all", upgrade_from=None)


def _signatures_of(spec: RunSpec, sut: SystemUnderTest | None) -> list[str]:
    bug = sut.bugs.get(spec.bug) if sut and spec.bug else None
    return [":".join(signature) for signature in bug.caught_by] if bug is not None else []


def _with_thresholds(gate: Gate, spec: RunSpec) -> RunSpec:
    """Add the campaign's pass thresholds (``gate``) to the run's checker options. Options set on the run take
    precedence.
    """
    limits = {name: limit for name in LIMITS if (limit := getattr(gate, name)) is not None}
    own = spec.options.get("checker", {})
    if not limits or not isinstance(own, dict):
        return spec
    return msgspec.structs.replace(spec, options={**spec.options, "checker": {**limits, **own}})


def baselines(planned: Sequence[Planned]) -> list[RunSpec]:
    """Return the baseline runs (no faults, no planted bug): one per system, workload, environment and cluster
    size.

    Real-time baselines are kept short. A run that is expected to be invalid without a planted bug gets no
    baseline, because its settings allow anomalies (such as stale reads) even without faults.
    """
    found: dict[str, RunSpec] = {}
    for run in planned:
        spec = run.spec
        if run.expect == "invalid" and spec.bug is None:
            continue
        key = msgspec.json.encode(
            [
                spec.system,
                spec.bin,
                spec.args,
                spec.workload,
                spec.env,
                spec.nodes,
                spec.functions,
                spec.version,
            ]
        ).decode()
        if key not in found:
            limit = spec.time_limit if spec.simulated else min(spec.time_limit, 5.0)
            found[key] = msgspec.structs.replace(without_faults(spec), bug=None, time_limit=limit)
    return list(found.values())


LATER = (
    *("checkers", "histories", "invariants", "liars", "operations", "recovery_s", "spares"),
    *("promises", "groups", "drivers", "always", "eventually", "checks", "version", "upgrade_from", "setup"),
    "checks_from",
)
"""Run keys added by later versions. The digest omits empty ones, so that older campaigns can be continued."""


def digest(planned: Sequence[Planned]) -> str:
    """Compute the SHA-256 of the plan. An interrupted campaign can be resumed only if its plan is still the same."""
    content: list[dict[str, Any]] = msgspec.to_builtins(list(planned))
    for run in content:
        del run["setting"], run["rows"], run["recipe"]  # labels, which do not change a run
        del run["spec"]["long_fault"]  # campaigns that began before it was a default can be continued
        run["spec"] = {key: value for key, value in run["spec"].items() if value or key not in LATER}
        if run["spec"]["heal"] == "all":
            del run["spec"]["heal"]
        # Hash an unset fault interval as its default, as older releases did, so that their campaigns can be resumed.
        run["spec"]["interval"] = run["spec"]["interval"] or INTERVAL_S
    return sha256(msgspec.json.encode(content)).hexdigest()


def is_variant_of(variant: str, fault: str) -> bool:
    """Return whether ``variant``, such as ``kill:leader``, is ``fault`` or one of its variants."""
    return fault in (variant, variant.partition(":")[0])
