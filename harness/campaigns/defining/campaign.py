"""Parses a campaign file (docs/campaigns.md) and expands systems x workloads x nemeses x seeds into ordered runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from itertools import product
from pathlib import Path
from typing import Annotated, Any, get_args

import msgspec

from checkers import registry as checkers
from checkers.runs.assertions import ANY_FAILED, FINAL_SUFFIX, SUFFIX
from harness.campaigns.criteria.pass_criteria import LIMITS, Gate
from harness.campaigns.defining.key_hints import check_keys
from harness.campaigns.defining.matrix_labels import settings
from harness.errors import UsageError, as_usage_error, nearest
from harness.executing.planned_run import (
    CLUSTERS_MAX,
    Expect,
    Keep,
    Limits,
    Planned,
    without_faults,
)
from harness.planning.fields import Fields, resolve_with_system, with_lists
from harness.planning.project import Project
from harness.planning.random_settings import varied
from harness.planning.spec import INTERVAL_S, EnvName, RunSpec, known
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.working_build import with_build
from harness.user_input import decode
from nemeses import registry as nemeses
from nemeses.fault import Fault, Trigger
from nodes.description import no_tuning
from splitbrain_io.user_files import load_yaml

RUNS_MAX = 100_000
"""A campaign may have at most this many runs."""
SEED_MAX = 2**63 - 1
REAL_BASELINE_S_MAX = 5.0
"""The workload of a baseline run on a real cluster lasts at most this many seconds."""

BUILT_IN_DIRECTORY = Path(__file__).parents[1] / "built_in"
"""The campaigns in this directory come with the package, and can be named without a path."""

FIXED = ("format", "name", "seed")
"""A campaign assigns these fields of a RunSpec itself, so its file cannot set them."""

Count = Annotated[int, msgspec.Meta(ge=1, le=RUNS_MAX)]
Seed = Annotated[int, msgspec.Meta(ge=0, le=SEED_MAX)]
Name = Annotated[str, msgspec.Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,79}$")]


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
    """A count, ``{start, count}`` or a list of seeds. The default is the seed 1 alone."""
    expect: Expect = "valid"
    """The expected verdict. With ``invalid``, each cell must fail for some seed, and its remaining seeds are then
    skipped. No pass criterion applies to runs that are meant to fail.
    """
    signs: list[str] | None = None
    """The anomalies that an expected failure must show, as ``checker:anomaly``. By default, the planted bug
    determines them.
    """
    vary: bool = False
    """If true, each seed chooses the settings that you left out: latency, disk speed, timeouts, batch sizes, cluster
    size, retries and load.
    """
    table: dict[str, str] = {}
    """Chooses and names the rows of the table of systems by faults, as in ``{Crashes: kill}``. ``summary.md`` then
    has the table too.
    """
    keep: Keep = "failing"
    """``failing`` deletes the history and trace of passing simulated runs, and the nodes' data of passing real runs.
    ``all`` keeps them.
    """
    baseline: bool = True
    """Whether to add a run without faults or planted bugs for each system, workload, environment and cluster size."""
    criteria: Gate = Gate()
    """The pass criteria."""
    limits: Limits = Limits()
    """A simulated run is stopped if it exceeds ``real_s`` seconds (default: 1800) or ``memory_mb`` (default: 4096).
    It is then invalid if its history so far shows harm, and otherwise unknown. On Linux, time spent waiting for a CPU
    does not count.
    """
    clusters: Annotated[int, msgspec.Meta(ge=1, le=CLUSTERS_MAX)] | None = None
    """How many runs on real clusters execute at once; by default, as many as fit."""
    runs: list[Group] | None = None
    """Groups of runs. Each can have a ``name``, and its own ``defaults``, ``matrix``, ``seeds``, ``expect``,
    ``signs``, ``vary`` and ``table``.
    """

    @property
    def has_matrix(self) -> bool:
        return bool(self.matrix) or any(group.matrix for group in self.runs or ())


class Overrides(msgspec.Struct, frozen=True, kw_only=True):
    """Command-line overrides for a campaign. ``seeds`` is a count; ``groups`` names the groups to run."""

    env: EnvName | None = None
    seeds: int | None = None
    seed: int | None = None
    time_limit: float | None = None
    groups: tuple[str, ...] = ()


_TOP_KEYS = Campaign.__struct_fields__
_SPEC_FIELDS = tuple(name for name in RunSpec.__struct_fields__ if name not in FIXED)
_LIST_FIELDS = {name for name, default in msgspec.structs.asdict(RunSpec()).items() if default == []}

_ALLOWED_UNDER: dict[str, tuple[str, ...]] = {
    "": _TOP_KEYS,
    "runs": Group.__struct_fields__,
    "criteria": Gate.__struct_fields__,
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
"""Each key of a campaign file allows these keys or values under it. Errors suggest the nearest one."""

_KEYS_BY_SECTION = {
    "under `defaults`, or a list of alternatives under `matrix`": _SPEC_FIELDS,
    "at the top level": _TOP_KEYS,
    "under `criteria`": Gate.__struct_fields__,
}
"""The error for a misplaced key uses this table to say where the key belongs."""


def _allowed_at(key_path: str) -> Iterable[str]:
    """Return the keys or values that are allowed at a path such as ``runs[0].defaults.faults[2]``."""
    last_part = key_path.rsplit(".", maxsplit=1)[-1]
    key, _, _index = last_part.partition("[")
    return _ALLOWED_UNDER.get(key, ())


def ready() -> dict[str, Path]:
    """Return the campaigns that come with the package, by name."""
    return {path.stem: path for path in sorted(BUILT_IN_DIRECTORY.glob("*.yaml"))}


def load(path: Path) -> Campaign:
    """Load a campaign from a file, or a built-in campaign by name. Raises UsageError if it is invalid."""
    is_bare_name = path.name == str(path) and not path.suffix
    if is_bare_name and not path.exists():
        path = _built_in_path(path.name)
    data = load_yaml(path, "a campaign file")
    if not isinstance(data, dict):
        raise UsageError(f"{path}: expected a mapping with the keys `name`, `matrix`, `seeds` and `criteria`")
    if "name" not in data:
        raise UsageError(f"{path}: `name` is missing; every campaign needs a name")
    _upgrade(data, path)
    _check_key_placement(data, path)
    campaign = decode(data, Campaign, str(path), _allowed_at)
    _check_fault_types(campaign.criteria, f"{path}: criteria")
    return campaign


def _built_in_path(name: str) -> Path:
    built_in = ready()
    if name not in built_in:
        raise UsageError(f"unknown campaign {name!r}{nearest(name, built_in)}")
    return built_in[name]


def _upgrade(data: dict[Any, Any], path: Path) -> None:
    """Rename the keys that earlier releases had, since users keep their campaign files."""

    def rename(section: object, old: str, new: str) -> None:
        if isinstance(section, dict) and old in section:
            if new in section:
                raise UsageError(f"{path}: `{old}` is the old name of `{new}`; give only one")
            section[new] = section.pop(old)

    rename(data, "gate", "criteria")
    rename(data.get("criteria"), "min_bite", "min_effective")


def _check_key_placement(data: dict[Any, Any], path: Path) -> None:
    """Raise UsageError for a key of the campaign or of a group that belongs elsewhere."""
    check_keys(data, _TOP_KEYS, _KEYS_BY_SECTION, str(path))
    groups = data.get("runs")
    if isinstance(groups, int):
        raise UsageError(f"{path}: runs: expected a list, got an integer; for a number of runs, use `seeds`")
    if not isinstance(groups, list):
        return
    for index, group in enumerate(groups):
        if isinstance(group, dict):
            check_keys(group, Group.__struct_fields__, _KEYS_BY_SECTION, f"{path}: runs[{index}]")


def _check_fault_types(criteria: Gate, location: str) -> None:
    """Raise UsageError if ``min_effective`` names something that is neither a fault type nor a user's file."""
    if not isinstance(criteria.min_effective, dict):
        return
    for name in criteria.min_effective:
        if name in nemeses.names() or name.endswith(".py"):
            continue
        meant_type, _, _variant = nemeses.SYNONYMS.get(name, name).partition(":")
        hint = nearest(meant_type, nemeses.names())
        raise UsageError(f"{location}.min_effective: unknown nemesis {name!r}{hint}")


def plan(
    campaign: Campaign, overrides: Overrides, source: str, project: Project | None = None
) -> list[Planned]:
    """Expand the campaign into a list of runs. Raises UsageError, citing the file ``source``, if it is invalid.

    The ``project`` supplies the fields that the campaign does not state.

    Runs are ordered by group, then by parameter combination (the last matrix field varies fastest), then by seed.
    """
    groups = [Group()] if campaign.runs is None else campaign.runs
    group_names = _group_names(campaign, overrides, source)
    _check_fields(campaign.defaults, "defaults", source)
    planned: list[Planned] = []
    cell = 0
    for index, (group_name, group) in enumerate(zip(group_names, groups, strict=True)):
        group_path = f"runs[{index}]"
        _check_fields(group.defaults, f"{group_path}.defaults", source)
        matrix = campaign.matrix if group.matrix is None else group.matrix
        matrix_path = "matrix" if group.matrix is None else f"{group_path}.matrix"
        combinations = _expand_matrix(matrix, matrix_path, source)
        seeds = _group_seeds(campaign, group, overrides, group_path, source)
        if len(planned) + len(combinations) * len(seeds) > RUNS_MAX:
            raise UsageError(f"{source}: the campaign exceeds the limit of {RUNS_MAX} runs")
        stated_signatures = _stated_signatures(campaign, group, group_path, source)
        if overrides.groups and group_name not in overrides.groups:
            cell += len(combinations)  # Cells keep their numbers, whichever groups are selected.
            continue
        expect = group.expect or campaign.expect
        vary = campaign.vary if group.vary is None else group.vary
        table = campaign.table if group.table is None else group.table
        for combination, setting in zip(combinations, settings(matrix, combinations), strict=True):
            cell += 1
            fields = _cell_fields(campaign, group, combination, overrides)
            fields = with_build(fields if project is None else project.fields(fields))
            cell_spec, system = _resolve_spec(fields, source)
            if expect == "valid":
                cell_spec = _with_thresholds(campaign.criteria, cell_spec)
            signatures = (
                _bug_signatures(cell_spec, system) if stated_signatures is None else stated_signatures
            )
            rows = _table_rows(table, cell_spec)
            if vary and system is not None:
                cell_spec = _without_varied_defaults(cell_spec, system, fields)
            for seed in seeds:
                spec = msgspec.structs.replace(cell_spec, seed=seed)
                if vary and system is not None:
                    spec = varied(spec, system, fields)
                planned.append(
                    Planned(
                        number=len(planned),
                        cell=cell,
                        group=group_name,
                        expect=expect,
                        spec=spec,
                        signs=signatures,
                        setting=setting,
                        rows=rows,
                    )
                )
    if not planned:
        raise UsageError(f"{source}: the campaign has no runs; expected at least one")
    if not overrides.groups:
        _check_table(campaign, planned, source)
    return planned


def _group_names(campaign: Campaign, overrides: Overrides, source: str) -> list[str]:
    """Return the name of each group of runs, and check that the selected groups exist.

    An unnamed group is named by its position, counted from 1. A campaign without ``runs`` is one group named "".
    """
    if campaign.runs is None:
        names = [""]
    else:
        names = [group.name or str(position) for position, group in enumerate(campaign.runs, 1)]
    for selected in overrides.groups:
        if selected not in names:
            hint = nearest(selected, [name for name in names if name])
            raise UsageError(f"{source}: unknown group {selected!r}{hint}")
    for name in names:
        if names.count(name) > 1:
            raise UsageError(f"{source}: runs: two groups are named {name!r}")
    return names


def _check_fields(fields: dict[str, Any], key_path: str, source: str) -> None:
    """Validate the fields of a run one at a time, so that an error can name the invalid field."""
    location = f"{source}: {key_path}"
    for name, value in fields.items():
        if name in FIXED:
            raise UsageError(f"{location}.{name}: this field cannot be set, because the campaign assigns it")
        check_keys({name: value}, _SPEC_FIELDS, _KEYS_BY_SECTION, location)
        if name not in _SPEC_FIELDS:
            raise UsageError(f"{location}: unknown key {name!r}{nearest(name, _SPEC_FIELDS)}")
        try:
            decode(with_lists({name: value}), RunSpec, "", _allowed_at)
        except UsageError as error:
            field_and_problem = str(error).removeprefix(": ")
            raise UsageError(f"{location}.{field_and_problem}") from error


def _expand_matrix(matrix: dict[str, Any], key_path: str, source: str) -> list[dict[str, Any]]:
    """Validate a matrix, and return every combination of its values."""
    location = f"{source}: {key_path}"
    check_keys(matrix, (*_SPEC_FIELDS, *FIXED), _KEYS_BY_SECTION, location)
    combination_count = 1
    for name, values in matrix.items():
        if not isinstance(values, list):
            raise UsageError(f"{location}.{name}: expected a list of values, got {values!r}")
        if not values:
            raise UsageError(f"{location}.{name}: the list is empty; expected at least one value")
        for value in values:
            if name in _LIST_FIELDS and not _is_read_as_list(name, value):
                raise UsageError(
                    f"{location}.{name}: expected a list of lists, one for each cell, got {value!r} in it"
                )
            _check_fields({name: value}, key_path, source)
        combination_count *= len(values)
        if combination_count > RUNS_MAX:
            raise UsageError(f"{location}: more than {RUNS_MAX} combinations")
    return [dict(zip(matrix, values, strict=True)) for values in product(*matrix.values())]


def _is_read_as_list(name: str, value: object) -> bool:
    """Return whether a field's value is a list, or a shorthand that ``with_lists`` turns into one."""
    expanded = with_lists({name: value})
    return isinstance(expanded[name], list)


def _group_seeds(
    campaign: Campaign, group: Group, overrides: Overrides, group_path: str, source: str
) -> Sequence[int]:
    """Return the seeds for a group of runs. The command line takes precedence over the group, then the campaign."""
    if group.seeds is None:
        seeds = _expand_seeds(campaign.seeds, overrides)
        key_path = "seeds"
    else:
        seeds = _expand_seeds(group.seeds, overrides)
        key_path = f"{group_path}.seeds"
    if not seeds:
        raise UsageError(f"{source}: {key_path}: the list is empty; expected at least one seed")
    if seeds[-1] > SEED_MAX:
        raise UsageError(f"{source}: seeds: the last seed, {seeds[-1]}, exceeds 2**63 - 1")
    return seeds


def _expand_seeds(seeds: int | Seeds | list[int], overrides: Overrides) -> Sequence[int]:
    if overrides.seed is not None:
        return (overrides.seed,)
    if isinstance(seeds, int):
        seeds = Seeds(count=seeds)
    if isinstance(seeds, Seeds):
        count = overrides.seeds or seeds.count
        return range(seeds.start, seeds.start + count)
    if overrides.seeds is None:
        return seeds
    if overrides.seeds <= len(seeds):
        return seeds[: overrides.seeds]
    # The list is too short for ``--seeds``, so consecutive seeds replace it.
    first = seeds[0] if seeds else 1
    return range(first, first + overrides.seeds)


def _stated_signatures(campaign: Campaign, group: Group, group_path: str, source: str) -> list[str] | None:
    """Validate and return the signatures that a group expects, or None if the file specifies none."""
    if group.signs is None:
        signatures = campaign.signs
        location = f"{source}: signs"
    else:
        signatures = group.signs
        location = f"{source}: {group_path}.signs"
    # A group that is expected to be valid may inherit signatures, because they may be meant for other groups.
    is_inherited = group.signs is None and campaign.runs is not None
    expect = group.expect or campaign.expect
    if signatures and expect == "valid" and not is_inherited:
        raise UsageError(f"{location}: this key is allowed only with `expect: invalid`")
    for signature in signatures or ():
        _check_signature(signature, location)
    return signatures


def _check_signature(signature: str, location: str) -> None:
    """Raise UsageError unless ``signature`` names a checker and one of its anomaly types."""
    checker, _, anomaly = signature.partition(":")
    with as_usage_error(LookupError, f"{location}: {signature!r}: "):
        anomaly_types = checkers.create(checker).anomalies
    # The anomaly of a failed assertion is named after the user's function, so only its suffix is known.
    is_failed_assertion = ANY_FAILED in anomaly_types and anomaly.endswith((SUFFIX, FINAL_SUFFIX))
    if anomaly not in anomaly_types and not is_failed_assertion:
        hint = nearest(anomaly, anomaly_types)
        raise UsageError(f"{location}: checker {checker} has no anomaly type {anomaly!r}{hint}")


def _bug_signatures(spec: RunSpec, system: SystemUnderTest | None) -> list[str]:
    """Return the signatures by which the run's planted bug is caught; empty if it has no such bug."""
    if system is None or not spec.bug:
        return []
    bug = system.bugs.get(spec.bug)
    if bug is None:
        return []
    return [":".join(signature) for signature in bug.caught_by]


def _cell_fields(
    campaign: Campaign, group: Group, combination: dict[str, Any], overrides: Overrides
) -> Fields:
    """Merge the fields of a cell's runs. Later sources take precedence."""
    fields = {"name": campaign.name, **campaign.defaults, **group.defaults, **combination}
    if overrides.env is not None:
        fields["env"] = overrides.env
    if overrides.time_limit is not None:
        fields["time_limit"] = overrides.time_limit
    return fields


def _resolve_spec(fields: Fields, source: str) -> tuple[RunSpec, SystemUnderTest | None]:
    """Fill in the defaults of a cell's runs. Return their spec and their system (None if it cannot load)."""
    spec = decode(with_lists(fields), RunSpec, source, _allowed_at)
    try:
        under_test(spec)  # This loads the system.
    except UsageError:  # Checking the plan reports this later, with the name of the group.
        return spec, None
    with as_usage_error(UsageError, f"{source}: "):
        return resolve_with_system(fields)


def _without_varied_defaults(spec: RunSpec, system: SystemUnderTest, fields: Fields) -> RunSpec:
    """Take back the system's default ``config`` if ``vary`` chooses node settings, which it would override."""
    if system.tuned is no_tuning or "config" not in system.defaults:
        return spec
    stated = decode({"options": fields.get("options", {})}, RunSpec, "", _allowed_at).options
    options = {name: value for name, value in spec.options.items() if name != "config"}
    if "config" in stated:
        options["config"] = stated["config"]
    return msgspec.structs.replace(spec, options=options)


def _with_thresholds(criteria: Gate, spec: RunSpec) -> RunSpec:
    """Add the thresholds of the pass criteria to a run's checker options. The run's own options take precedence."""
    thresholds = {name: getattr(criteria, name) for name in LIMITS if getattr(criteria, name) is not None}
    own_options = spec.options.get("checker", {})
    if not thresholds or not isinstance(own_options, dict):
        return spec
    checker_options = {**thresholds, **own_options}
    return msgspec.structs.replace(spec, options={**spec.options, "checker": checker_options})


def _table_rows(table: dict[str, str], spec: RunSpec) -> dict[str, str]:
    """Return the rows of ``table`` whose faults a run may inject. A run with ``kill`` may inject ``kill:leader``."""
    return {
        label: fault
        for label, fault in table.items()
        if any(is_variant_of(name, fault) or is_variant_of(fault, name) for name in spec.disturbances())
    }


def is_variant_of(variant: str, fault: str) -> bool:
    """Return whether ``variant``, such as ``kill:leader``, is ``fault`` or one of its variants."""
    fault_type, _, _ = variant.partition(":")
    return fault in (variant, fault_type)


def _check_table(campaign: Campaign, planned: Sequence[Planned], source: str) -> None:
    """Raise UsageError for a row of a ``table`` whose fault no run injects."""
    used_rows = {row for run in planned for row in run.rows.items()}
    injected = sorted({name for run in planned for name in run.spec.disturbances()})
    group_tables = [group.table for group in campaign.runs or () if group.table]
    for table in (campaign.table, *group_tables):
        for label, fault in table.items():
            if (label, fault) not in used_rows:
                hint = nearest(fault, injected)
                raise UsageError(f"{source}: table: {label!r}: no run of this row injects {fault!r}{hint}")


def baselines(planned: Sequence[Planned]) -> list[RunSpec]:
    """Return a run without faults or planted bug for each system, workload, environment and cluster size.

    A run that is expected to be invalid without a planted bug gets no baseline, because its settings allow
    anomalies (such as stale reads) even without faults.
    """
    by_subject: dict[bytes, RunSpec] = {}
    for run in planned:
        spec = run.spec
        if run.expect == "invalid" and spec.bug is None:
            continue
        system = [spec.system, spec.bin, spec.args, spec.functions, spec.version]
        subject = msgspec.json.encode([system, spec.workload, spec.env, spec.nodes])  # Lists cannot be keys.
        if subject not in by_subject:
            time_limit = spec.time_limit if spec.simulated else min(spec.time_limit, REAL_BASELINE_S_MAX)
            by_subject[subject] = msgspec.structs.replace(
                without_faults(spec), bug=None, time_limit=time_limit
            )
    return list(by_subject.values())


LATER_FIELDS = (
    "always",
    "build",
    "checkers",
    "checks",
    "checks_from",
    "drivers",
    "eventually",
    "exact",
    "groups",
    "histories",
    "invariants",
    "liars",
    "operations",
    "promises",
    "recovery_s",
    "setup",
    "spares",
    "upgrade_from",
    "version",
)
"""These fields of a RunSpec were added after the first release. The digest omits them if they are empty."""


def digest(planned: Sequence[Planned]) -> str:
    """Compute the SHA-256 of the plan. An interrupted campaign can be resumed only if its plan is still the same."""
    runs: list[dict[str, Any]] = msgspec.to_builtins(list(planned))
    for run in runs:
        del run["setting"], run["rows"], run["recipe"]  # These are labels, which do not change a run.
        run["spec"] = _as_older_releases_hashed(run["spec"])
    return sha256(msgspec.json.encode(runs)).hexdigest()


def _as_older_releases_hashed(spec: dict[str, Any]) -> dict[str, Any]:
    """Return a run's fields in the form that older releases hashed, so that their campaigns can be resumed."""
    fields = {name: value for name, value in spec.items() if value or name not in LATER_FIELDS}
    del fields["long_fault"]
    if fields["heal"] == "all":
        del fields["heal"]
    if not fields["interval"]:
        fields["interval"] = INTERVAL_S
    return fields
