"""``splitbrain test``: executes a single test run."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any

import msgspec
import typer
import yaml

from harness.campaigns.recovery_calibration import Recoveries
from harness.cli.common import (
    DEFAULT_STORE,
    BinOption,
    BugOption,
    EnvOption,
    HostsOption,
    ImageOption,
    PromiseOption,
    StoreOption,
    VerboseOption,
    open_store,
    say,
    say_results,
    status_line,
)
from harness.diagnosis.console import run_headline
from harness.errors import VERDICT_CODES, UsageError, nearest, one_line
from harness.planning import long_fault
from harness.planning.functions import with_functions
from harness.planning.options import check_read
from harness.planning.plan import Plan, make_plan
from harness.planning.promises import default_workload, with_fitting_workload
from harness.planning.random_settings import room_s
from harness.planning.spec import ENVIRONMENTS, SECOND, EnvName, RunSpec, known
from harness.planning.system_registry import under_test, with_groups
from harness.planning.timeouts import quiet_s
from harness.planning.upgrades import with_upgrade
from harness.planning.versions import pinned
from harness.running.run import execute
from harness.storage import node_data
from harness.storage.store import slug
from harness.systems.compose.project import is_compose
from harness.user_input import decode, in_words, read_text
from nemeses.schedule import Schedule, parse_yaml
from splitbrain_io import strict_yaml

FAULTY_NODES_MIN = 3
"""A smaller cluster does not get the faults of its system's defaults, as it tolerates none."""
FLAGS = {field: "--" + field.replace("_", "-") for field in RunSpec.__struct_fields__} | {"version": "--at"}

RecoveryOption = Annotated[
    float | None,
    typer.Option(
        "--recovery-s",
        help="Expected failover time in seconds. Fault durations and liveness timeouts scale with it.",
        metavar="S",
    ),
]

ChecksOption = Annotated[
    str | None,
    typer.Option(
        help="Python file with lists of functions named `drivers`, `always` and `eventually` (docs/drivers.md).",
        metavar="FILE",
    ),
]

AtOption = Annotated[
    str | None,
    typer.Option(
        "--at",
        help="Test the protocol as it is in this git ref or directory, not in the working tree.",
        metavar="REF",
    ),
]

UpgradeFromOption = Annotated[
    str | None,
    typer.Option(
        help="Start the nodes on the protocol in this git ref or directory, and upgrade them (docs/upgrades.md).",
        metavar="REF",
    ),
]


def register(app: typer.Typer) -> None:
    app.command("test")(one_run)


def one_run(
    system: Annotated[
        str,
        typer.Option(
            help="System under test, by name or file; see: splitbrain list systems.", metavar="NAME"
        ),
    ] = "raft",
    workload: Annotated[
        str | None,
        typer.Option(
            help="Workload to run. Defaults to `register` unless the system has its own default. See: "
            "splitbrain list workloads.",
            metavar="NAME",
        ),
    ] = None,
    nemesis: Annotated[
        list[str] | None,
        typer.Option(
            help="Faults to inject, such as `partition,kill:leader`; repeatable. See: splitbrain list nemeses.",
            metavar="NAMES",
        ),
    ] = None,
    checker: Annotated[
        list[str] | None,
        typer.Option(help="Additional checker, by name or file; repeatable.", metavar="NAME"),
    ] = None,
    nodes: Annotated[
        int | None,
        typer.Option(help="Number of nodes (default: 5, or those of the system's groups).", metavar="N"),
    ] = None,
    spares: Annotated[
        int | None,
        typer.Option(
            help="Number of extra nodes that may join (default: 1 to 3 with membership faults).", metavar="N"
        ),
    ] = None,
    time_limit: Annotated[
        float | None,
        typer.Option(
            help="Duration of the workload in seconds (default: 10, or enough for --recovery-s).", metavar="S"
        ),
    ] = None,
    seed: Annotated[
        int | None, typer.Option(help="Seed for the faults and operations (default: random).", metavar="N")
    ] = None,
    env: EnvOption = None,
    transport: Annotated[
        str,
        typer.Option(
            help="How processes reach each other: `stdio` (through the harness) or `tcp`.", metavar="NAME"
        ),
    ] = "stdio",
    hosts: HostsOption = None,
    schedule: Annotated[
        Path | None,
        typer.Option(
            help="Inject the faults listed in this file, such as a run's schedule.yaml.", metavar="FILE"
        ),
    ] = None,
    bug: BugOption = None,
    binary: BinOption = None,
    image: ImageOption = None,
    arg: Annotated[
        list[str] | None,
        typer.Option(help="Argument to pass to the --bin program; repeatable.", metavar="TEXT"),
    ] = None,
    concurrency: Annotated[
        str | None,
        typer.Option(help="Number of clients (default: `2n`, which means two per node).", metavar="N"),
    ] = None,
    rate: Annotated[
        float | None,
        typer.Option(help="Total operations per second across all clients (default: 200).", metavar="N"),
    ] = None,
    interval: Annotated[
        float | None, typer.Option(help="Mean time in seconds between faults of the same type.", metavar="S")
    ] = None,
    quiet: Annotated[
        float,
        typer.Option(help="Seconds between the end of the last fault and the final reads.", metavar="S"),
    ] = 2.0,
    op_timeout: Annotated[
        float | None, typer.Option(help="Client request timeout in seconds (default: 1).", metavar="S")
    ] = None,
    stop_on_violation: Annotated[
        bool, typer.Option("--stop-on-violation", help="Stop the run at the first violation.")
    ] = False,
    option: Annotated[
        list[str] | None,
        typer.Option(
            help="Set a workload, system or checker option (docs/campaigns.md); repeatable.",
            metavar="NAME=VALUE",
        ),
    ] = None,
    name: Annotated[
        str | None, typer.Option(help="Name of the run's directory in the store.", metavar="NAME")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
    heal: Annotated[
        str,
        typer.Option(
            help="What to heal at the end: `all` or `quorum`. With `quorum`, some nodes stay down or "
            "isolated, and the rest must keep serving.",
            metavar="WHAT",
        ),
    ] = "all",
    recovery_s: RecoveryOption = None,
    verbose: VerboseOption = False,
    promise: PromiseOption = None,
    checks: ChecksOption = None,
    liars: Annotated[
        int,
        typer.Option(
            help="Number of Byzantine nodes. 0: as many as the system tolerates, but at least one.",
            metavar="N",
        ),
    ] = 0,
    version: AtOption = None,
    upgrade_from: UpgradeFromOption = None,
) -> int:
    """Execute one test run, check its history, and return the exit code for the verdict."""
    env = default_env(system, binary) if env is None else one_of_envs(env, "test: --env")
    for flag, idle, partner in (
        ("--hosts", hosts is not None and env != "ssh", "--env ssh"),
        ("--image", image is not None and env != "docker", "--env docker"),
        ("--arg", bool(arg) and not binary, "--bin PATH"),
    ):
        if idle:
            raise UsageError(f"test: {flag} requires {partner}")
    texts = [nemesis] if isinstance(nemesis, str) else nemesis or []
    promises = options(promise or [], "--promise")
    usual = defaults_of(system, binary, promises, options(option or []))
    if workload is None and checks is None:
        workload = usual["workload"]
    shown = Path(binary).name if binary else system
    pace = {"concurrency": concurrency, "rate": rate, "interval": interval, "op_timeout": op_timeout}
    fields = {
        "name": slug(name or "-".join(part for part in (shown, bug, workload) if part)),
        "system": system,
        **({} if workload is None else {"workload": workload}),
        "checks": checks,
        "checkers": checker or [],
        "nemesis": [name for text in texts for name in split_names(text)],
        "heal": heal,
        **({} if nodes is None else {"nodes": nodes}),
        "promises": promises,
        "spares": spares,
        "liars": liars,
        **({} if time_limit is None else {"time_limit": time_limit}),
        "seed": secrets.randbelow(1 << 32) if seed is None else seed,
        "env": env,
        "transport": transport,
        "hosts": None if hosts is None else str(hosts.absolute()),
        "bug": bug,
        "version": version,
        "upgrade_from": upgrade_from,
        "bin": binary,
        "args": arg or [],
        **{field: value for field, value in pace.items() if value is not None},
        "recovery_s": recovery_s,
        "quiet": quiet,
        "stop_on_violation": stop_on_violation,
        "options": options(option or []) | ({} if image is None else {"image": image}),
    }
    chosen = fields["options"]
    if "config" in usual and isinstance(chosen, dict) and isinstance(chosen.get("config", {}), dict):
        chosen["config"] = {**usual["config"], **chosen.get("config", {})}
    if (any(texts), schedule, heal, time_limit, upgrade_from) == (False, None, "all", None, None) and (
        nodes is None or nodes >= FAULTY_NODES_MIN
    ):
        fields["faults"] = usual.get("faults", [])
    spec = spec_of(fields, "test")
    if time_limit is None and recovery_s is not None:
        spec.time_limit = max(spec.time_limit, room_s(spec.nemesis, recovery_s))
    if schedule is not None:
        spec = msgspec.structs.replace(spec, faults=load_schedule(schedule, spec).faults)
    return make_run(spec, store, verbose=verbose)


def plan_of(spec: RunSpec) -> Plan:
    """Plan a single run. In simulation its faults are scaled to the system's recovery time, as a campaign's are."""
    spec = with_upgrade(spec)
    planned = make_plan(spec)  # first, because a recovery time needs valid settings
    if spec.simulated and (timed := Recoveries().with_recovery_time(spec)) != spec:
        planned = make_plan(timed)
    check_read([planned])
    return planned


def make_run(spec: RunSpec, store: Path, *, verbose: bool = False) -> int:
    """Execute a run in a new folder under ``store``, print the outcome, and return the exit code."""
    planned = plan_of(spec)
    where = open_store(store)
    folder = where.new(spec.name, spec.seed)
    say(f"seed {spec.seed}; again: splitbrain replay {folder}")
    with node_data.bounded(where, folder), progress_reporter(spec, quiet_s(planned)) as progress:
        outcome = execute(planned, folder, on_progress=progress)
    if stop := outcome.summary.get("stopped"):
        say(f"stopped at op {stop['op']}: {stop['checker']} detected a violation")
    if late := outcome.summary.get("late_s"):
        say(f"faults were injected up to {late:.0f} s late because nodes or hosts were slow to respond")
    if skipped := outcome.summary.get("skipped"):
        say(f"not checked, because the system does not promise it: {', '.join(skipped)}")
    say_results(outcome.verdict, outcome.results, run_headline(folder), verbose=verbose)
    say(f"report: {folder / 'report.html'}")
    if outcome.verdict == "invalid":
        say(f"to minimize this failure: splitbrain shrink {folder}")
    return VERDICT_CODES[outcome.verdict]


def load_schedule(path: Path, spec: RunSpec) -> Schedule:
    """Load a fault schedule from a YAML file. Raises UsageError if it is invalid or ``spec`` also sets a nemesis."""
    try:
        schedule = parse_yaml(read_text(path, "a fault schedule, such as a run's schedule.yaml"), str(path))
    except UsageError as e:
        raise UsageError(f"test: --schedule: {e}") from e
    except ValueError as e:
        line, _, what = str(e).removeprefix(str(path)).partition(": ")
        # Reword the parse error for the user. The callback lists the allowed values of an enum field; a schedule's
        # only such field is ``format``, which must be 1.
        what = in_words(what, lambda _: ("1",))
        raise UsageError(one_line(f"test: --schedule: {path}{line}: {what}")) from e
    if spec.heal != "all":
        raise UsageError(
            "test: --schedule cannot be combined with --heal; set `permanent: true` on faults in the schedule instead"
        )
    if spec.nemesis:
        raise UsageError("test: --schedule and --nemesis are mutually exclusive")
    return schedule


@contextmanager
def progress_reporter(spec: RunSpec, quiet_s: float = 0.0) -> Iterator[Callable[[int, int], None] | None]:
    """Yield a callback that shows progress, live or in periodic lines; None for simulated runs, which are quick."""
    if spec.simulated:
        yield None
        return
    end_s = spec.time_limit + max(spec.quiet, quiet_s)

    def text(now_ns: int, lines: int) -> str:
        late = "; waiting for the final reads" if now_ns / SECOND > end_s else ""
        return f"{now_ns // SECOND} of about {end_s:.0f} s, about {lines // 2:,} operations{late}"

    with status_line("starting the nodes") as show:
        yield lambda now_ns, lines: show(text(now_ns, lines))


def spec_of(fields: dict[str, Any], command: str) -> RunSpec:
    """Build a RunSpec from command-line values. Fields are validated one by one so that errors name the flag."""
    for field, value in fields.items():
        try:
            decode({field: value}, RunSpec, "", known)
        except UsageError as e:
            if field not in FLAGS or field in ("faults", "operations"):  # only the Python API has these
                raise UsageError(f"{command}{e}") from e
            _, _, what = str(e).removeprefix(": ").partition(": ")
            got = "" if what.startswith("unknown") else f", got {value!r}"
            raise UsageError(f"{command}: {FLAGS[field]}: {what or e}{got}") from e
    spec = pinned(decode(fields, RunSpec, command, known))
    sut = under_test(spec)
    if "time_limit" not in fields and spec.nemesis and long_fault.dispensable(sut):
        spec.time_limit = long_fault.TIME_LIMIT_S
    spec = with_functions(with_groups(spec, fields, sut), fields, sut)
    return spec if command == "hunt" else with_fitting_workload(spec, fields, sut)  # a hunt chooses its own


def defaults_of(
    system: str, binary: str | None, promises: dict[str, Any], given: dict[str, Any]
) -> Mapping[str, Any]:
    """Return the system's own defaults for a run (``System.defaults``), with a workload that fits its promises."""
    sut = under_test(RunSpec(system=system, bin=binary, promises=promises, options=given))
    return {"workload": default_workload(sut), **sut.defaults}


def default_env(system: str, binary: str | None) -> str:
    """Return the simulator for a system that runs in it, Docker for a Compose file, and processes for any other."""
    if binary is None and is_compose(system):
        return "docker"
    return "sim" if under_test(RunSpec(system=system, bin=binary)).can_simulate else "process"


def one_of_envs(name: str, where: str) -> EnvName:
    if name not in ENVIRONMENTS:
        raise UsageError(f"{where}: unknown environment {name!r}{nearest(name, ENVIRONMENTS)}")
    return name


def split_names(text: str) -> list[str]:
    """Split ``partition,kill`` into a list; an empty text or ``none`` means no faults."""
    names = [part.strip() for part in text.split(",")]
    if names in ([""], ["none"]):
        return []
    if "" in names:
        raise UsageError(f"test: --nemesis: empty name in {text!r}; expected a comma-separated list of names")
    return names


def options(pairs: list[str], flag: str = "--option", command: str = "test") -> dict[str, Any]:
    """Parse ``name=value`` pairs. Values are read as YAML: ``8`` is a number, ``true`` a boolean."""
    found: dict[str, Any] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not name:
            raise UsageError(f"{command}: {flag}: expected NAME=VALUE, got {pair!r}")
        try:
            found[name] = strict_yaml.load(value)
        except (yaml.YAMLError, ValueError) as e:
            why = f" ({e.problem})" if isinstance(e, yaml.MarkedYAMLError) and e.problem else ""
            raise UsageError(f"{command}: {flag} {name}: invalid YAML value {value!r}{why}") from e
    return found
