"""Validates a run's ``options`` mapping up front: every option must be known and have a valid value.

| option | belongs to | read by |
|---|---|---|
| `workload` | the workload's generator | `workloads/` |
| `config` | the system's nodes | `nodes/systems.py`, `harness/systems/` |
| `checker` | checkers | `checkers/` |
| `latency` | links without faults | `harness/sim/network.py`, `harness/live/links/stdio_network.py` |
| `disk` | simulated disks | `harness/sim/node.py` |
| `wake` | simulated nodes: what they handle first after a pause | `harness/sim/node.py` |
| `batch_us` | simulated nodes: how long they collect messages and requests for one batch | `harness/sim/node.py` |
| `malformed` | simulated clients: how many malformed requests they send at the end | `harness/sim/malformed.py` |
| `short` | simulated runs: whether they end as soon as the system is well again | `harness/running/early_end.py` |
| `retries` | clients: whether they repeat a request at another node | `harness/running/phases.py` |
| `burst` | clients: how many requests they send at once | `harness/running/requests.py` |
| `agree_s` | final reads of third-party systems | `harness/running/requests.py` |
| `eventually_s`, `settling_s`, `check_timeout_s` | a user's checks | `harness/running/functions.py` |
| `init_timeout_s` | live nodes' start | `harness/live/cluster.py` |
| `write_back_s` | disks of third-party systems that may lose power | `harness/live/third_party/processes.py` |
| `base_image` | containers | `harness/live/containers/image.py` |
| `links`, `link_faults` | containers | `harness/live/containers/environment.py` |
| `image` | containers of third-party systems | `harness/live/third_party/pods.py` |
| `compose` | a Compose file | `harness/systems/compose/project.py` |
| `reply_pattern` | lost replies | `harness/live/third_party/cluster.py` |
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable
from typing import Any

import msgspec

from checkers import options as of_checkers
from checkers import registry as checkers
from checkers.linearizability.engines import engine_named
from checkers.record import Record
from harness.errors import UsageError, nearest, one_line
from harness.planning.functions import TIMES
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from workloads.port import Workload

MAPPINGS = ("workload", "config", "checker", "latency", "disk", "compose")
SIMULATED = ("short", "malformed")
"""options that would be ignored on a real cluster"""

WAYS = ("inside", "gateway")
"""Where link faults between containers are injected: inside their network namespaces, or at a gateway."""
MEANS = ("netem", "proxies")
"""How link faults are injected inside a container's network namespace."""
WAKES = ("in-order", "timers-first")
"""What a simulated node handles first after a pause: all events in arrival order, or its timers."""
INIT_TIMEOUT_S_MAX = 3600
AGREE_S_MAX = 3600
BURST_MAX = 10_000


def _is_time(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value <= INIT_TIMEOUT_S_MAX


def _is_name(value: Any) -> bool:
    return isinstance(value, str) and bool(value)


def _is_pattern(value: Any) -> bool:
    try:
        return _is_name(value) and bool(re.compile(value.encode()))
    except re.error:
        return False


SCALARS: dict[str, tuple[str, Callable[[Any], bool]]] = {
    "retries": ("true or false", lambda value: isinstance(value, bool)),
    "short": ("true or false", lambda value: isinstance(value, bool)),
    "burst": (f"1 to {BURST_MAX} requests", lambda value: type(value) is int and 1 <= value <= BURST_MAX),
    "batch_us": ("0 to 1000000 microseconds", lambda value: type(value) is int and 0 <= value <= 1_000_000),
    "malformed": (f"0 to {BURST_MAX} requests", lambda value: type(value) is int and 0 <= value <= BURST_MAX),
    "wake": (" or ".join(WAKES), lambda value: value in WAKES),
    "agree_s": (
        f"0 to {AGREE_S_MAX} seconds",
        lambda value: type(value) in (int, float) and 0 <= value <= AGREE_S_MAX,
    ),
    **dict.fromkeys(TIMES, (f"more than 0 and at most {INIT_TIMEOUT_S_MAX} seconds", _is_time)),
    "init_timeout_s": (f"more than 0 and at most {INIT_TIMEOUT_S_MAX} seconds", _is_time),
    "write_back_s": (f"more than 0 and at most {INIT_TIMEOUT_S_MAX} seconds", _is_time),
    "base_image": ("an image name", _is_name),
    "links": (" or ".join(WAYS), lambda value: value in WAYS),
    "link_faults": (" or ".join(MEANS), lambda value: value in MEANS),
    "reply_pattern": ("a regular expression", _is_pattern),
    "image": ("an image name", _is_name),
}
"""option name -> (description of the valid values, validator)"""

CLIENTS_MAX = 10_000
"""client threads in one run; a larger number is a typing error"""


def check_options(spec: RunSpec, workload: Workload) -> None:
    """Raise UsageError for an unknown option or an invalid option value."""
    for name, value in spec.options.items():
        if name not in MAPPINGS and name not in SCALARS:
            raise UsageError(f"options: unknown option {name!r}{_meant(name, spec, workload)}")
        if name in MAPPINGS and not isinstance(value, dict):
            raise UsageError(f"options.{name}: expected a mapping, got {value!r}")
        if name in SCALARS and not SCALARS[name][1](value):
            raise UsageError(f"options.{name}: expected {SCALARS[name][0]}, got {value!r}")
        try:
            msgspec.json.encode(value)
        except (TypeError, ValueError) as e:
            raise UsageError(f"options.{name}: expected a JSON-compatible value, got {value!r}") from e
    for name in SIMULATED if not spec.simulated else ():
        if spec.options.get(name):
            raise UsageError(
                f"options.{name}: this option works only in simulation; set `env` to `sim` instead of "
                f"`{spec.env}`"
            )
    _check_checkers(spec, workload)
    given = spec.options.get("workload", {})
    try:
        workload.generator(given)
        if workload.final is not None:
            workload.final(given)
    except (ValueError, TypeError) as e:
        raise UsageError(f"options.workload: {e}") from e
    if spec.clients() > CLIENTS_MAX:
        raise UsageError(f"concurrency: {spec.clients()} clients; expected at most {CLIENTS_MAX}")
    if spec.bin is not None and spec.bug is not None:
        raise UsageError(
            f"bug: {spec.bug!r} can be enabled only in the built-in systems, not in the program {spec.bin}"
        )


def _meant(name: str, spec: RunSpec, workload: Workload) -> str:
    """Return a hint for an unknown option: the mapping that it belongs in, or else the nearest name."""
    mapping, _, inner = name.rpartition(".")
    if not mapping and inner in {option.name for option in workload.options}:
        mapping = "workload"
    elif not mapping and inner in of_checkers.declared((*checkers.BUILT_IN, *spec.checkers)):
        mapping = "checker"
    if mapping in MAPPINGS:
        return f"; set it as `{mapping}={{{inner}: VALUE}}`, or under `{mapping}:` in a file"
    return nearest(name, (*MAPPINGS, *SCALARS))


def check_read(runs: Iterable[Subject], besides: Container[str] = ()) -> None:
    """Raise UsageError if a checker option is unused in all of ``runs``. Options in ``besides`` are exempt.

    The runs are checked together because a campaign may set an option that only some of its runs use.
    """
    read: set[str] = set()
    unread: dict[str, str] = {}
    for run in runs:
        names = (
            *run.checkers,
            *run.spec.histories.values(),
            "bite",
            *run.sut.monitors,
        )
        for name in run.spec.options.get("checker", {}):
            try:
                of_checkers.check_read((name,), names)
            except ValueError as e:
                unread[name] = one_line(str(e))
            else:
                read.add(name)
    for name, why in unread.items():
        if name not in read and name not in besides:
            raise UsageError(f"options.checker.{why}")


def _check_checkers(spec: RunSpec, workload: Workload) -> None:
    """Validate the checker options by running each checker on an empty history. Raises UsageError."""
    given = spec.options.get("checker", {})
    if not given:
        return
    names = (*workload.checkers, *spec.checkers, *spec.histories.values(), "bite")
    try:
        of_checkers.check(given, names)
    except ValueError as e:
        raise UsageError(f"options.checker.{one_line(str(e))}") from e
    try:
        if "engine" in given:
            engine_named(given["engine"])
        for name in names:
            checkers.create(name).check(Record([], options={**workload.checker_options, **given}))
    except ValueError as e:
        raise UsageError(f"options.checker: {one_line(str(e))}") from e
