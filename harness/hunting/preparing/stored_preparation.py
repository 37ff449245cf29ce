"""Keeps what a hunt's preparation has found on real clusters, so that the next hunt of the same build can skip it.

Only a preparation that found nothing against the system is kept. A failure, a rejected workload, a fault type that
was left out or a failover that was not seen are all looked for again. Nor is a starved preparation kept.

It is reused for a day, by hunts of local processes whose settings, variables, programs and repository are unchanged.
"""

from __future__ import annotations

import os
import platform
import shutil
import time
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Literal

import msgspec
from msgspec.structs import replace

from harness.campaigns.calibration.recovery_time import NO_FAILOVER_S
from harness.errors import UsageError
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.search_space.space import SearchSpace
from harness.planning import working_build
from harness.planning.system_registry import sources
from harness.running.recording.resource_use import Use
from harness.storage.json_file import read_json
from harness.storage.ownership import return_at_exit
from harness.storage.provenance import inputs_of, made_by, named_files, system_identity
from harness.storage.store import cached_sha256, create_root, slug, write_atomic

DIRECTORY = ".preparations"
KEPT_S = 86_400
"""An older preparation is made again, as a build may depend on files that the harness does not know."""
SHELL_VARIABLES = frozenset({"_", "OLDPWD", "PYTEST_CURRENT_TEST"})
"""These variables change from one command to the next."""


class _PreparationFile(msgspec.Struct, kw_only=True):
    format: Literal[1] = 1
    key: str
    made_at: float
    trials: Trials
    use: Use
    workloads: list[str]
    recovery_s: float | None
    may_lose: int | None
    writers: tuple[str, ...]
    has_fixed_primary: bool


class StoredPreparation:
    """The last preparation of a system in ``store``. ``space`` is the search space before any trial.

    Create this before the trials, so that a file which is edited meanwhile counts as changed.
    """

    def __init__(self, store: Path, space: SearchSpace, *, defers: bool) -> None:
        self._file = store / DIRECTORY / f"{slug(space.base.name)}.json"
        self._space = space
        self._key = _key(space, defers=defers)

    def read(self) -> tuple[SearchSpace, Trials, Use] | None:
        """Return the prepared space, the trials and what their clusters used; None if the hunt must prepare."""
        stored = read_json(self._file, _PreparationFile)
        if stored is None or stored.key != self._key or not 0 <= time.time() - stored.made_at < KEPT_S:
            return None
        return self._applied(stored), stored.trials, stored.use

    def _applied(self, stored: _PreparationFile) -> SearchSpace:
        return replace(
            self._space,
            base=replace(self._space.base, recovery_s=stored.recovery_s),
            workloads=stored.workloads,
            may_lose=stored.may_lose,
            writers=stored.writers,
            has_fixed_primary=stored.has_fixed_primary,
        )

    def write(self, prepared: SearchSpace, trials: Trials, use: Use) -> None:
        """Keep a preparation, unless it found something against the system."""
        if self._key is None or use.is_starved or not self._is_clean(prepared, trials):
            return
        stored = _PreparationFile(
            key=self._key,
            made_at=time.time(),
            trials=replace(trials, logs={}),
            use=replace(use, idle=None),
            workloads=prepared.workloads,
            recovery_s=prepared.base.recovery_s,
            may_lose=prepared.may_lose,
            writers=prepared.writers,
            has_fixed_primary=prepared.has_fixed_primary,
        )
        if self._applied(stored) != prepared:  # It has a failure, or lacks a fault.
            return
        with suppress(OSError, UsageError):  # The hunt reports a store that cannot be written.
            create_root(self._file.parent.parent)
            self._file.parent.mkdir(0o700, exist_ok=True)
            return_at_exit(self._file.parent)
            write_atomic(self._file, msgspec.json.encode(stored))

    def _is_clean(self, prepared: SearchSpace, trials: Trials) -> bool:
        before = self._space
        if trials.observed_failures or trials.left_out or trials.unserved or trials.undecided:
            return False
        if before.base.recovery_s is not None:
            return True
        # All times that are assumed, because no recovery was seen, are at least ``NO_FAILOVER_S``.
        has_recovered = (prepared.base.recovery_s or 0.0) < NO_FAILOVER_S
        return has_recovered and (prepared.may_lose != 0 or before.base.nodes == 1)


def _key(space: SearchSpace, *, defers: bool) -> str | None:
    """Return a checksum of the test, the build and the machine; None if the harness cannot see all of the build."""
    traits = space.base.traits
    if traits.has_containers or traits.has_remote_hosts or traits.is_guest:
        return None
    try:
        facts = [defers, *_facts(space)]
    except UsageError:  # The user's files are in no repository.
        return None
    return sha256(ascii(facts).encode()).hexdigest()


def _facts(space: SearchSpace) -> Iterator[object]:
    base = space.base
    yield base, space.workloads, space.faults, space.nemesis
    yield made_by(), platform.uname(), os.geteuid(), os.process_cpu_count(), Path.cwd()
    yield sorted(item for item in os.environ.items() if item[0] not in SHELL_VARIABLES)
    yield system_identity(base, space.system)
    _, programs, client_files = sources(base)
    named = [*programs, *client_files, *inputs_of([base])]
    yield [(name, cached_sha256(shutil.which(name) or name)) for name in named]
    if named_files(base) or base.version or base.upgrade_from:
        yield working_build.tree_state()
