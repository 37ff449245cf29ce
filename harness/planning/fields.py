"""From the fields that a user states to the specification of a run (``resolve``), and back (``fields_of``).

The command line, Python and campaigns all call ``resolve``. Their defaults differ only as ``EntryPoint`` says.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error
from harness.planning import functions, long_fault
from harness.planning.flags import FLAGS, HUNT_FLAGS, Argument, arguments, command_line
from harness.planning.promises import default_workload, with_fitting_workload
from harness.planning.random_settings import room_s
from harness.planning.spec import RunSpec, known
from harness.planning.stated_durations import schedule_s
from harness.planning.system_registry import under_test, with_groups
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.upgrades import lacks_upgrade, with_upgrade
from harness.planning.versions import pinned
from harness.systems.compose.project import is_compose
from harness.user_input import decode
from nemeses.schedule import MalformedScheduleError, with_plain_parameters
from nodes.systems import SYSTEMS
from workloads import drivers

Fields = Mapping[str, object]
"""fields of ``RunSpec`` as a user writes them: names, numbers, and lists and mappings of those"""

FAULTY_NODES_MIN = 3
"""A smaller cluster does not get the faults of its system's defaults, as it tolerates none."""
NAME_LISTS = ("nemesis", "checkers")
"""the fields for which a comma-separated text may stand in place of a list"""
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
"""the fields that can be stated for a hunt. It chooses the others for each run"""
NOT_REPEATED = ("format", "name", "groups")
"""the fields that ``fields_of`` leaves out: they do not affect the run, or its system determines them"""


class EntryPoint(msgspec.Struct, frozen=True, kw_only=True):
    """Which defaults a way of starting runs applies to the fields that are not stated.

    The differences were released. Removing one would change the runs of existing commands, programs and campaigns.
    """

    chooses_env: bool = True
    """A system that cannot be simulated runs as processes. Otherwise ``env`` is ``sim``, and it is rejected."""
    fits_workload: bool = True
    """A system that ``register`` does not fit gets a workload that does."""
    fits_pace: bool = True
    """Drivers and Compose files get their own workload, pace and environment."""
    fits_long_fault: bool = True
    """``time_limit`` leaves room for a fault that outlasts the allowance, if the system's groups call for one."""
    adds_long_fault: bool = False
    """``long_fault`` is on if the lengths of the faults are left open."""
    fits_schedule: bool = True
    """``time_limit`` lasts until the last of the listed ``faults`` has ended."""
    implies_upgrade: bool = True
    """``upgrade_from`` adds the fault ``upgrade``."""
    fits_recovery: bool = False
    """``time_limit`` leaves room for faults that outlast a stated ``recovery_s``."""
    system_defaults: bool = False
    """The system's own ``defaults`` apply: its workload, its config, and its faults if the run mentions none."""


TEST = EntryPoint(adds_long_fault=True, fits_recovery=True, system_defaults=True)
"""``splitbrain test``"""
PYTHON = EntryPoint()
"""``splitbrain.run``, the Hypothesis strategies, and commands that need only a base for their own runs"""
HUNT = EntryPoint(fits_workload=False, implies_upgrade=False)
"""a hunt, from the command line or Python. It chooses workloads and faults itself"""
CAMPAIGN = EntryPoint(chooses_env=False, fits_long_fault=False, adds_long_fault=True)
EXPECTED_UNDER_FAULTS = replace(CAMPAIGN, adds_long_fault=False)
"""a campaign's runs with ``expect: invalid`` and faults. They look for a failure, and vouch for no availability"""
EXPECTED_FAILURE = replace(CAMPAIGN, fits_workload=False)
"""a campaign's runs with ``expect: invalid`` and no faults. They expect the failure of an unfitting workload"""
EXACT = EntryPoint(
    chooses_env=False,
    fits_workload=False,
    fits_pace=False,
    fits_long_fault=False,
    fits_schedule=False,
    implies_upgrade=False,
)
"""``splitbrain test --exact``: only the defaults of ``RunSpec``"""


def resolve(fields: Fields, entry: EntryPoint, command: str = "") -> RunSpec:
    """Return the run that ``fields`` specify at this entry point. Raises UsageError.

    With a ``command``, errors begin with it and name a field by its flag.
    """
    return resolve_with_system(fields, entry, command)[0]


def resolve_with_system(
    fields: Fields, entry: EntryPoint, command: str = ""
) -> tuple[RunSpec, SystemUnderTest]:
    """Return what ``resolve`` does, and the run's system."""
    spec = functions.with_compose_settings(pinned(_decoded(fields, command)))
    sut = under_test(spec)
    stated = set(fields)
    if entry.system_defaults:
        own = _system_defaults(spec, stated, sut)
        typed = _decoded(own, command)
        spec = replace(spec, **{name: getattr(typed, name) for name in own})
        stated |= own.keys()
    if entry.chooses_env and "env" not in stated and not sut.can_simulate:
        spec.env = "process"  # unless the system's ``run_defaults`` name another
    has_open_length = "time_limit" not in stated
    if entry.fits_long_fault and has_open_length and spec.nemesis and long_fault.dispensable(sut):
        spec.time_limit = long_fault.TIME_LIMIT_S
    spec = with_groups(spec, stated, sut)
    spec = functions.with_functions(spec, stated if entry.fits_pace else RunSpec.__struct_fields__, sut)
    if entry.fits_workload:
        spec = with_fitting_workload(spec, stated, sut)
    if entry.fits_recovery and has_open_length and spec.recovery_s is not None:
        spec.time_limit = max(spec.time_limit, room_s(spec.nemesis, spec.recovery_s))
    if entry.fits_schedule and has_open_length:
        spec.time_limit = max(spec.time_limit, schedule_s(spec.faults))
    if entry.adds_long_fault and "long_fault" not in stated:
        spec.long_fault = long_fault.is_optional(spec)
    return (with_upgrade(spec) if entry.implies_upgrade else spec), sut


def fields_of(spec: RunSpec) -> dict[str, object]:
    """Return fields that ``resolve`` turns into ``spec`` again, except for its name. No user's file is run.

    They are those that differ from the defaults of ``RunSpec``, and those for which an entry point may have another.
    That suffices at every entry point, except that ``TEST`` may add node settings, and that only
    ``EXACT`` and ``HUNT`` take ``upgrade_from`` without its fault.
    """
    needed = {"system", "workload", "time_limit", "seed", "env"}
    if spec.bin is not None:
        needed.remove("system")
    if not spec.groups:
        needed.add("nodes")
    if spec.functions or spec.checks or spec.workload == drivers.NAME:
        needed.update(functions.DEFAULTS)
    if is_compose(spec.system):
        needed.add("interval")
    if long_fault.is_optional(spec):
        needed.add("long_fault")
    else:
        spec = replace(spec, long_fault=False)  # it has no effect, as in a shrunk run
    defaults = msgspec.to_builtins(RunSpec())
    return {
        name: value
        for name, value in msgspec.to_builtins(spec).items()
        if name not in NOT_REPEATED and (name in needed or value != defaults[name])
    }


def command_of(spec: RunSpec, schedule: str | None = None) -> str:
    """Return the ``splitbrain test`` command that makes this run. ``schedule`` is a file that has its ``faults``."""
    fields = fields_of(spec)
    own = []
    if schedule is not None and fields.pop("faults", None):
        own.append(Argument("--schedule", schedule))
    if _needs_exact(spec):
        own.append(Argument("--exact"))
    elif fields.get("long_fault"):
        del fields["long_fault"]  # the command's default
    return command_line(["test"], [*arguments(fields), *own])


def _needs_exact(spec: RunSpec) -> bool:
    """Return whether ``splitbrain test`` may add something to ``fields_of(spec)``: a node setting, or an upgrade.

    Only a built-in protocol of the working tree is known to have no other settings, without running a user's file.
    """
    if lacks_upgrade(spec):
        return True
    if spec.bin is not None or is_compose(spec.system):
        return False
    if spec.system not in SYSTEMS or spec.version is not None:
        return True
    config = spec.options.get("config")
    stated = config if isinstance(config, dict) else {}
    return any(name not in stated for name in SYSTEMS[spec.system].defaults.get("config", ()))


def split_names(text: str) -> list[str]:
    """Split ``partition,kill`` into a list; an empty text or ``none`` means no names."""
    names = [part.strip() for part in text.split(",")]
    return [] if names in ([""], ["none"]) else names


def with_lists(fields: Fields) -> dict[str, object]:
    """Return ``fields`` with a list for each text that stands in place of one, and ``faults`` in plain form."""
    if "faults" in fields:
        with as_usage_error(MalformedScheduleError):
            fields = {**fields, "faults": with_plain_parameters(fields["faults"])}
    return {
        name: split_names(value) if name in NAME_LISTS and isinstance(value, str) else value
        for name, value in fields.items()
    }


def _decoded(fields: Fields, command: str) -> RunSpec:
    """Convert fields to their types. They are validated one by one, so that an error can name the flag."""
    fields = with_lists(fields)
    for name, value in fields.items():
        try:
            decode({name: value}, RunSpec, "", known)
        except UsageError as e:
            problem = str(e).removeprefix(": ")
            if command and name in (HUNT_FLAGS if command == "hunt" else FLAGS):
                what = problem.partition(": ")[2] or problem
                got = "" if what.startswith("unknown") else f", got {value!r}"
                problem = f"{FLAGS[name].name}: {what}{got}"
            raise UsageError(f"{command}: {problem}" if command else problem) from e
    spec = decode(fields, RunSpec, command, known)
    if "" in spec.nemesis:
        where = f"{command}: --nemesis" if command else "nemesis"
        raise UsageError(
            f"{where}: empty name in {','.join(spec.nemesis)!r}; expected a comma-separated list of names"
        )
    return spec


def _system_defaults(spec: RunSpec, stated: set[str], sut: SystemUnderTest) -> dict[str, Any]:
    """Return the fields that the system's own ``defaults`` add to a run."""
    own: dict[str, Any] = {}
    if "workload" not in stated and not (spec.checks or spec.functions):
        own["workload"] = sut.defaults.get("workload") or default_workload(sut)
    config = spec.options.get("config", {})
    if "config" in sut.defaults and isinstance(config, dict):
        own["options"] = {**spec.options, "config": {**sut.defaults["config"], **config}}
    says_nothing_of_faults = (
        stated.isdisjoint(("nemesis", "faults", "time_limit"))
        and spec.heal == "all"
        and not spec.upgrade_from
    )
    if says_nothing_of_faults and spec.nodes >= FAULTY_NODES_MIN:
        own["faults"] = sut.defaults.get("faults", [])
    return own
