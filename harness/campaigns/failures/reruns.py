"""Plans the runs with which a campaign or a hunt begins: the reproducers of fixed and open failures.

An open failure that only its reproducer shows fails a campaign only if the campaign *covers* it. A campaign covers a
failure if one of its runs is expected to be valid and has the same system and workload. That run must also include
all the fault types, checkers and options of the reproducer, except the number of keys, which shrinking lowers. A hunt
covers every failure that it could have generated itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.executing.planned_run import Planned
from harness.failures.known import Known
from harness.failures.record import Record
from harness.failures.repeating import attempt
from harness.failures.stored_records import KNOWN_DIRECTORY
from harness.failures.systems import config_of, program_of
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.shrinking.real_candidates import KEY_OPTIONS
from harness.shrinking.real_search import REPEATS

FIRST_RERUN_NUMBER = -1_000_000
"""The number of the first run that tries a known failure. The next ones count downwards: -1,000,001 and so on."""
OPEN_MAX = 20
"""This many open failures of one system are retried. Those that still recur come first, then the newest."""
FIXED_ATTEMPTS_MAX = 10
"""The reproducer of a fixed failure gets as many attempts as its rate requires, but at most this many."""
OF_THE_CAMPAIGN = ("system", "bin", "args", "build", "version", "checks_from", "hosts")
"""A reproducer takes these fields from the campaign, because they say which copy of the system is tested."""


class Rerun(NamedTuple):
    """A known failure, and the run that tries it on the campaign's system."""

    record: Record
    spec: RunSpec

    @property
    def attempts(self) -> int:
        """How often it is tried until it shows. In simulation, the first attempt is exact."""
        if self.record.state == "fixed":
            return min(FIXED_ATTEMPTS_MAX, self.record.clearing_runs)
        return 1 if self.spec.simulated else REPEATS


def reruns_for(known: Known, setups: Iterable[tuple[str, RunSpec]]) -> list[Rerun]:
    """Return what a campaign retries, the fixed failures first. ``setups`` are its runs, each after its system."""
    found: dict[str, Rerun] = {}
    orphans: dict[str, Rerun] = {}
    for system, spec in setups:
        records = [record for record in known.records.values() if record.system == system]
        fitting = [rerun for record in records if (rerun := rerun_beside(spec, record))]
        fixed = [rerun for rerun in fitting if rerun.record.state == "fixed"]
        still_open = sorted((rerun for rerun in fitting if rerun.record.state == "open"), key=_urgency)
        found = {rerun.record.id: rerun for rerun in (*fixed, *still_open[-OPEN_MAX:])} | found
        orphans = {
            rerun.record.id: rerun for rerun in _fixed_under_other_settings(known, system, spec)
        } | orphans
    found = orphans | found
    return sorted(found.values(), key=lambda rerun: (rerun.record.state != "fixed", rerun.record.id))


def _fixed_under_other_settings(known: Known, system: str, spec: RunSpec) -> Iterator[Rerun]:
    """Yield the fixed failures of the same program with their own arguments and settings, so that none lapses."""
    for record in known.records.values():
        is_of_program = record.system != system and program_of(record.system) == program_of(system)
        if is_of_program and record.state == "fixed" and record.reproducer:
            own = record.reproducer.spec
            as_recorded = replace(spec, args=own.args, options=spec.options | {"config": config_of(own)})
            if rerun := rerun_beside(as_recorded, record):
                yield rerun


def _urgency(rerun: Rerun) -> tuple[bool, str]:
    record = rerun.record
    return not record.gone, record.first.at if record.first else ""


def rerun_beside(spec: RunSpec, record: Record) -> Rerun | None:
    """Return the rerun of a failure, unless it needs another real environment, an upgrade or other settings."""
    if record.reproducer is None:
        return None
    own = record.reproducer.spec
    settings = config_of(own)
    if any(settings.get(name, value) != value for name, value in config_of(spec).items()):
        return None
    if (not own.simulated and own.env != spec.env) or (own.upgrade_from and not spec.upgrade_from):
        return None
    rerun = replace(own, **{field: getattr(spec, field) for field in OF_THE_CAMPAIGN})
    rerun.upgrade_from = own.upgrade_from and spec.upgrade_from
    if own.env == spec.env:
        image = {name: value for name, value in spec.options.items() if name == IMAGE.name}
        rerun.options = {name: value for name, value in own.options.items() if name != IMAGE.name} | image
    else:
        rerun.hosts = None
    return Rerun(record, rerun)


def plan_reruns(reruns: Sequence[Rerun]) -> list[Planned]:
    """Plan the attempts. Once one shows its anomaly, the others of its cell are skipped."""
    planned: list[Planned] = []
    for index, rerun in enumerate(reruns):
        assert rerun.record.reproducer is not None
        for number in range(rerun.attempts):
            planned.append(
                Planned(
                    number=FIRST_RERUN_NUMBER - len(planned),
                    cell=rerun_cell(index),
                    group=KNOWN_DIRECTORY,
                    expect="invalid",
                    spec=attempt(rerun.spec, number),
                    signs=[rerun.record.reproducer.sign],
                )
            )
    return planned


def rerun_cell(index: int) -> int:
    """Return the cell of a failure's attempts. It is negative, so that no planned run has it."""
    return -1 - index


def is_rerun(number: int) -> bool:
    return number <= FIRST_RERUN_NUMBER


def covers(spec: RunSpec, failure: RunSpec) -> bool:
    """Return whether ``spec`` has ``failure``'s system and workload, and its fault types, checkers and options."""
    # Shrinking lowers the number of keys, so these options need not match.
    key_count_prefixes = tuple(f"workload.{name}=" for name in KEY_OPTIONS)
    required_options = {option for option in settings(failure) if not option.startswith(key_count_prefixes)}
    return (
        all(
            getattr(spec, field) == getattr(failure, field)
            for field in ("system", "bin", "args", "bug", "workload")
        )
        and families(failure) <= families(spec)
        and set(failure.checkers) <= set(spec.checkers)
        and required_options <= set(settings(spec))
    )


def families(spec: RunSpec) -> set[str]:
    """Return the fault types of a run, such as ``kill`` for ``kill:leader``."""
    return {name.partition(":")[0] for name in spec.disturbances()}


def settings(spec: RunSpec) -> Iterator[str]:
    """Yield the run's options as ``name=value`` strings, with dotted names for nested options."""
    for name, value in spec.options.items():
        if isinstance(value, dict):
            yield from (f"{name}.{key}={inner!r}" for key, inner in value.items())
        else:
            yield f"{name}={value!r}"
