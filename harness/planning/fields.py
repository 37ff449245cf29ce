"""Turns the fields that a user states into the specification of a run (``resolve``), and back (``fields_of``).

The command line, Python and campaigns all call ``resolve``, so the same fields give the same run in each.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error
from harness.planning import functions, long_fault, versions
from harness.planning.flags import FLAGS, HUNT_FLAGS, Argument, arguments, command_line
from harness.planning.promises import with_fitting_workload
from harness.planning.random_settings import room_s
from harness.planning.spec import RunSpec
from harness.planning.spec import known as spelling_candidates
from harness.planning.stated_durations import schedule_s
from harness.planning.system_registry import under_test, with_groups
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.upgrades import with_upgrade
from harness.user_input import decode
from nemeses.aiming import with_nodes
from nemeses.schedule import MalformedScheduleError, with_plain_parameters

Fields = Mapping[str, object]
"""These are fields of ``RunSpec`` as a user writes them: names, numbers, and lists and mappings of those"""

FAULTY_NODES_MIN = 3
"""A cluster with fewer nodes than this tolerates no fault, so it does not get its system's default faults."""
NAME_LISTS = ("nemesis", "checkers")
"""For these fields, a comma-separated text may stand in place of a list."""
HUNT_FIELDS = (
    *HUNT_FLAGS,
    "invariants",
    "setup",
    "drivers",
    "always",
    "eventually",
    "histories",
    "transport",
)
"""These fields can be stated for a hunt. The hunt chooses the others for each run."""
NOT_REPEATED = ("format", "name", "groups")
"""``fields_of`` leaves these fields out, because they do not affect the run or because its system determines them."""
ALWAYS_REPEATED = ("system", "workload", "time_limit", "seed", "env")
"""``fields_of`` includes these fields even if they have their defaults, because a reader wants to see them."""


def resolve(fields: Fields, command: str = "") -> RunSpec:
    """Return the run that ``fields`` specify. Raises UsageError.

    With a ``command``, errors begin with it and name a field by its flag.
    """
    return resolve_with_system(fields, command)[0]


def resolve_with_system(fields: Fields, command: str = "") -> tuple[RunSpec, SystemUnderTest]:
    """Return the specification that ``resolve`` returns, together with the run's system.

    Unless ``exact`` is set, the fields that are not stated are adjusted to the system and to the stated ones.
    """
    spec, sut = resolve_base(fields, command)
    _check_exemptions(spec, sut)
    if spec.exact:
        return replace(spec, exact=False), sut
    spec = with_fitting_workload(spec, fields, sut)
    spec = _with_system_defaults(spec, fields, sut, command)
    if "time_limit" not in fields:
        spec.time_limit = max(spec.time_limit, _room_s(spec, sut))
    if "long_fault" not in fields:
        spec.long_fault = long_fault.field_has_effect(spec)
    return with_upgrade(spec), sut


def resolve_base(fields: Fields, command: str = "") -> tuple[RunSpec, SystemUnderTest]:
    """Return what ``fields`` say about the system, its nodes and its clients, and that system. Raises UsageError.

    This is the first half of ``resolve``, for the commands that choose workloads and faults themselves.
    """
    spec = _decoded(fields, command)
    spec = versions.pinned(spec)  # Git refs become commits.
    spec = functions.with_compose_settings(spec)  # The file of the user's check functions may declare some.
    sut = under_test(spec)
    fixed = RunSpec.__struct_fields__ if spec.exact else fields
    if "env" not in fixed and not sut.can_simulate:
        spec.env = "process"  # unless the system's ``run_defaults`` name another
    spec = with_groups(spec, fields, sut)
    return functions.with_functions(spec, fixed, sut), sut


def _check_exemptions(spec: RunSpec, sut: SystemUnderTest) -> None:
    """Raise UsageError for a listed fault that planning would take out, or take nodes out of."""
    nodes = spec.node_names()
    for number, fault in enumerate(spec.faults if sut.exemptions else ()):
        if why := sut.exemptions.why_not_listed(with_nodes(fault, sut.places(nodes)), nodes):
            raise UsageError(f"faults[{number}]: {why}")


def _with_system_defaults(spec: RunSpec, stated: Fields, sut: SystemUnderTest, command: str) -> RunSpec:
    """Add the node settings of the system's ``defaults``, and their faults if the run says nothing of faults."""
    config = spec.options.get("config", {})
    if "config" in sut.defaults and isinstance(config, dict):
        spec = replace(spec, options={**spec.options, "config": {**sut.defaults["config"], **config}})
    says_nothing_of_faults = (
        stated.keys().isdisjoint(("nemesis", "faults", "time_limit"))
        and spec.heal == "all"
        and not spec.upgrade_from
    )
    if says_nothing_of_faults and spec.nodes >= FAULTY_NODES_MIN:
        spec = replace(spec, faults=_decoded({"faults": sut.defaults.get("faults", [])}, command).faults)
    return spec


def _room_s(spec: RunSpec, sut: SystemUnderTest) -> float:
    """Return the time limit that the run's faults need."""
    needed_s = [schedule_s(spec.faults)]
    recovery_s = spec.recovery_s
    if spec.nemesis and recovery_s is None and spec.interval is None and not sut.can_simulate:
        recovery_s = sut.recovery_s({}) if sut.recovery_s else None
    if recovery_s is not None:
        needed_s.append(room_s(spec.nemesis, recovery_s))
    if spec.nemesis and long_fault.dispensable_nodes(sut):
        # The system claims to serve without these nodes, so leave room for a long fault that tests the claim.
        needed_s.append(long_fault.TIME_LIMIT_S)
    return max(needed_s)


def fields_of(spec: RunSpec) -> dict[str, object]:
    """Return fields that ``resolve`` turns into ``spec`` again, except for its name. No user's file is run."""
    if not long_fault.field_has_effect(spec):
        spec = replace(spec, long_fault=False)
    shown = set(ALWAYS_REPEATED)
    if spec.bin is not None:
        shown.remove("system")
    if not spec.groups:
        shown.add("nodes")
    defaults = msgspec.to_builtins(RunSpec())
    return {
        name: value
        for name, value in msgspec.to_builtins(replace(spec, exact=True)).items()
        if name not in NOT_REPEATED and (name in shown or value != defaults[name])
    }


def command_of(spec: RunSpec, schedule: str | None = None) -> str:
    """Return the ``splitbrain test`` command that makes this run. ``schedule`` is a file that has its ``faults``."""
    fields = fields_of(spec)
    from_file = [Argument("--schedule", schedule)] if schedule and fields.pop("faults", None) else []
    return command_line(["test"], [*arguments(fields), *from_file])


def split_names(text: str) -> list[str]:
    """Split ``partition,kill`` into a list; an empty text or ``none`` means no names."""
    names = [part.strip() for part in text.split(",")]
    if names in ([""], ["none"]):
        return []
    return names


def with_lists(fields: Fields) -> dict[str, object]:
    """Return ``fields`` with a list for each text that stands in place of one, and ``faults`` in plain form."""
    if "faults" in fields:
        with as_usage_error(MalformedScheduleError):
            fields = {**fields, "faults": with_plain_parameters(fields["faults"])}
    converted = dict(fields)
    for name in NAME_LISTS:
        value = fields.get(name)
        if isinstance(value, str):
            converted[name] = split_names(value)
    return converted


def _decoded(fields: Fields, command: str) -> RunSpec:
    """Convert fields to their types. They are validated one by one, so that an error can name the flag."""
    fields = with_lists(fields)
    for name, value in fields.items():
        try:
            decode({name: value}, RunSpec, source="", fields=spelling_candidates)
        except UsageError as error:
            raise UsageError(_describe_bad_field(name, value, error, command)) from error
    spec = decode(fields, RunSpec, source=command, fields=spelling_candidates)
    if "" in spec.nemesis:
        where = f"{command}: --nemesis" if command else "nemesis"
        raise UsageError(
            f"{where}: empty name in {','.join(spec.nemesis)!r}; expected a comma-separated list of names"
        )
    return spec


def _describe_bad_field(name: str, value: object, error: UsageError, command: str) -> str:
    """Reword the error of decoding one field. If the ``command`` has a flag for that field, name the flag."""
    problem = str(error).removeprefix(": ")
    if not command:
        return problem
    flags = HUNT_FLAGS if command == "hunt" else FLAGS
    if name not in flags:
        return f"{command}: {problem}"
    _field, _, reason = problem.partition(": ")
    if not reason:
        reason = problem
    if not reason.startswith("unknown"):  # Such a reason quotes the value already.
        reason += f", got {value!r}"
    return f"{command}: {FLAGS[name].name}: {reason}"
