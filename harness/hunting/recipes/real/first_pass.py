"""Plans the first pass of a hunt on real clusters: each fault type and each workload once, in short runs.

Several faults share a run. Each waits until the cluster acknowledges writes again, so the run needs no margins.
Crashes come first in a run, because a restart would revive a node that an earlier fault has left stuck.

After earlier hunts, the pass is short: it repeats only its most severe runs, and some of the others in turn.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from harness.executing.entries.journal_entry import Entry
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real_hunt_state import PassRun
from harness.hunting.search_space.earlier_hunts import PASSED, VARIANT, Tries, short_pass
from harness.hunting.search_space.roles import Role, aimed_name, node_count, roles, roles_for
from harness.hunting.search_space.space import AT_START, DRIFT, SearchSpace
from harness.hunting.search_space.workload_ranking import durable, favored, telling
from harness.planning.generated_faults import with_chosen_files
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nemeses.aiming import without_leader
from nemeses.family import LIFE, Family, Shape, Slot, single
from nemeses.fault import Fault
from nemeses.schedule import FIRST_MS, may_depose, outlasting_ms
from nemeses.types.disk import DELAY_US_MAX
from nemeses.types.power_loss import NONE, TORN_WRITES

RECIPE = "first-pass"
"""the recipe of these runs"""
LOST_WRITES, STALE_READS = 0, -1
"""the positions in ``telling`` of the workloads that best detect these defects"""
ISOLATION = ("partition:isolated-leader", "partition:isolated-node")
CRASH = ("kill:all",)
POWER_LOSS = ("power-loss:all",)
FAILOVER = ("kill:leader", "kill:one")
STALL = "disk:slow"
"""Here it blocks the leader's syncs for a whole failover. Unlike in a pause, its other threads go on."""
SEVERE = (
    (LOST_WRITES, ISOLATION),
    (STALE_READS, ISOLATION),
    (LOST_WRITES, POWER_LOSS),
    (LOST_WRITES, CRASH),
    (STALE_READS, CRASH),
    (STALE_READS, FAILOVER),
    (LOST_WRITES, FAILOVER),
    (LOST_WRITES, ("disk:failed-sync",)),
    (LOST_WRITES, ("disk:full",)),
    (STALE_READS, ("pause:leader", "pause:one")),
    (LOST_WRITES, ("restart:all",)),
    (STALE_READS, ("clock:jump",)),
)
"""what comes first: a workload, and fault variants of which it gets the first that the system has"""
SHARING = frozenset(
    {"partition", "link", "lose-reply", "kill", "power-loss", "restart", "pause", "clock", "disk", "resource"}
)
"""The fault types that can take turns in a run. Others need planning of their own, such as spare nodes."""
FAULTS_MAX, RUN_MS = 4, 25_000
"""the most fault variants in one run, and the time after which it gets no further one"""
ALWAYS_RUNS = 3
"""This many runs from the start of the pass are in every hunt."""
REPEATED_MS = 12_000
"""on a single node, the faults of a run are repeated as often as fits in this time"""
CRASH_MS, OTHER_MS, CALM_MS = 300, 2_000, 1_000
"""the lengths of a crash and of another fault that need not outlast a failover, and the time between two faults"""
LONG_MS = 4 * OTHER_MS
"""A gate later gives each type one fault of this length, because errors that add up need time to reach a limit."""
UNSYNCED_MS = 5_000
"""How long a cluster writes before it first loses power. Of a few blocks, some replica would often keep all."""
RATE = 100.0
"""the least rate for a third-party system, so that a brief fault meets requests"""
LATER_RATES = (RATE / 5, RATE / 5, RATE / 5, RATE)
"""The rates of the runs that follow the pass. Requests take most of a run's CPU time, so at a low rate, more clusters
fit on the machine."""


class FirstPassProgress:
    """How far a hunt has got with its first pass. It keeps the runs that have not begun in ``waiting``.

    ``share`` returns how much of the hunt a run takes.
    """

    def __init__(
        self,
        space: SearchSpace,
        waiting: list[PassRun],
        earlier: Tries | None = None,
        share: Callable[[PassRun], float] = lambda _: 1.0,
    ) -> None:
        self.tried = 0
        """the number of faults in the runs that have ended"""
        self._earlier = earlier if earlier and not space.nemesis else Counter()
        self._share = share
        runs = fault_runs(space)
        self._waiting = waiting
        self._waiting += short_pass(runs, self._passes, ALWAYS_RUNS, self._share)
        self._workloads = {run.workload for run in runs}
        self._running: dict[int, PassRun] = {}
        self.add_workloads(space)

    @property
    def unfinished(self) -> list[PassRun]:
        return [*self._running.values(), *self._waiting]

    def add_workloads(self, space: SearchSpace) -> None:
        """Add a run for each workload that has none yet."""
        runs = workload_runs(space, [name for name in space.workloads if name not in self._workloads])
        self._waiting += short_pass(runs, self._passes, share=self._share)
        self._workloads.update(space.workloads)

    def _passes(self, run: PassRun) -> int:
        return min(self._earlier[PASSED, run.workload, fault] for fault in run.faults)

    def prefer(self, can_begin: Callable[[PassRun], bool]) -> None:
        """Move the first run that can begin to the front."""
        if run := next(filter(can_begin, self._waiting), None):
            self._waiting.remove(run)
            self._waiting.insert(0, run)

    def begin(self, number: int) -> None:
        """Note that the first waiting run has begun under this number."""
        self._running[number] = self._waiting.pop(0)

    def put_back(self, number: int, dropped: Iterable[str]) -> None:
        """Let a run whose cluster did not start wait again, and forget the runs with a ``dropped`` fault type."""
        if run := self._running.pop(number, None):
            self._waiting.insert(0, run)
        self._waiting[:] = [run for run in self._waiting if run.types.isdisjoint(dropped)]

    def end(self, entry: Entry, must_repeat: Callable[[Entry, Sequence[str]], bool]) -> Tries:
        """Note the end of any run, and return what it has done. Faults that it did not reach get a new run."""
        if (run := self._running.pop(entry.number, None)) is None:
            return Counter()
        if must_repeat(entry, run.faults):
            self._waiting.append(run)
            return Counter()
        injected = {name for name, faults in entry.shapes.items() if faults.effective or faults.ineffective}
        left = tuple(name for name in run.faults if name not in injected)
        if left == run.faults:
            left = ()
        if left:
            self._waiting.insert(0, run._replace(faults=left))
        self.tried += len(run.faults) - len(left)
        return Counter((PASSED, run.workload, name) for name in run.faults if name not in left)


def fault_runs(space: SearchSpace) -> list[PassRun]:
    """Return runs that together have every fault type except sweeps, the most severe faults first."""
    best = telling(space.workloads)
    turns = [(best[goal], name) for goal, variants in SEVERE for name in _available(space, variants)]
    covered = {name for _, variant in turns for name in (variant, variant.partition(":")[0])}
    wanted = space.nemesis or [name for name in space.faults if name not in nemeses.SIMULATED]
    turns += [(best[LOST_WRITES], _usual_variant(space, name)) for name in wanted if name not in covered]
    turns += [(best[STALE_READS], name) for name in _available(space, (STALL,))]
    return [_aimed_at_writers(space, run) for run in _packed(space, dict.fromkeys(turns))]


def _aimed_at_writers(space: SearchSpace, run: PassRun) -> PassRun:
    """Aim each of a run's faults at its first role, unless it could also hit all nodes."""
    simple = [name for name in run.faults if _is_simple(space, name)]
    narrow = [name for name in simple if "all" not in dict(_parsed(name)[1].targets)]
    return run._replace(roles={name: role for name in narrow for role in roles_for(space, name)[:1]})


def workload_runs(space: SearchSpace, names: Sequence[str]) -> list[PassRun]:
    """Return a run for each of these workloads, with a crash and a partition if both fit.

    A ``durable`` workload gets another one, with the power loss that ``fault_runs`` gives only to the best.
    """
    faults = [*_available(space, CRASH), *_available(space, ISOLATION)]
    faults = faults or [run.faults[0] for run in fault_runs(space)[:1]]
    runs = [run for name in names for run in _packed(space, [(name, fault) for fault in faults])[:1]]
    others = durable(space)[1:]
    losses = [(name, loss) for name in names if name in others for loss in _available(space, POWER_LOSS)]
    runs += [run for run in _packed(space, losses) if run not in runs]
    return [_aimed_at_writers(space, run) for run in runs]


def untried_run(
    space: SearchSpace, tried: Container[str], draws: Stream, earlier: Mapping[tuple[str, ...], int] = {}
) -> PassRun | None:
    """Return a run like those of the pass, with variants or roles that are not ``tried``; None if there are none.

    Variants that have had no run come first, then the others' first roles, then their second ones. Within these,
    what ``earlier`` hunts have tried least comes first.
    """

    def tries(name: str) -> int:
        return earlier.get((VARIANT, name), 0)

    ranks: dict[str, tuple[int, int]] = {}
    aims: dict[str, Role] = {}
    for variant in sharing_variants(space):
        possible = roles_for(space, variant) if _is_planned_in_turn(space, (variant,)) else []
        if left := [role for role in possible if aimed_name(variant, role) not in tried]:
            _, position = min((tries(aimed_name(variant, role)), possible.index(role)) for role in left)
            aims[variant] = possible[position]
            ranks[variant] = position, tries(aimed_name(variant, possible[position]))
        if variant not in tried:
            ranks[variant] = -1, tries(variant)
    untried = sorted(draws.shuffle(list(ranks)), key=ranks.__getitem__)
    workload = draws.choice(favored(space))
    runs = _packed(space, [(workload, variant) for variant in untried])
    return runs[0]._replace(roles=aims) if runs else None


def long_run(space: SearchSpace, tried: Container[str]) -> PassRun | None:
    """Return a run with long faults of types that have had only brief ones; None if there are none."""
    usual = (_usual_variant(space, name) for name in space.faults)
    brief = (name for name in usual if _can_share(space, name) and _length_ms(space, name) == OTHER_MS)
    workload = telling(space.workloads)[LOST_WRITES]
    runs = _packed(space, [(workload, name) for name in brief if _long_name(name) not in tried])
    return runs[0]._replace(length_ms=LONG_MS) if runs and "time_limit" not in space.stated else None


def _long_name(variant: str) -> str:
    return f"long {variant}"


def sharing_variants(space: SearchSpace) -> list[str]:
    return [variant for name, variants in space.faults.items() if name in SHARING for variant in variants]


def aimed_variants(space: SearchSpace, spec: RunSpec) -> dict[str, str]:
    """Return the names of a run's variants at the roles that they are aimed at, and of its long ones.

    Each name maps to its variant.
    """
    faults = [(f"{fault.family}:{fault.shape}", fault) for fault in spec.faults]
    long = {_long_name(variant): variant for variant, one in faults if one.stop_ms - one.start_ms == LONG_MS}
    return long | {
        aimed_name(variant, role): variant
        for variant, fault in faults
        if _is_simple(space, variant)
        for role in roles_for(space, variant)
        if role.is_hit_by(fault)
    }


def _available(space: SearchSpace, variants: Sequence[str]) -> list[str]:
    """Return the first of these variants that the hunt may aim at any node; nothing if there is none."""
    if space.base.nodes == 1 and variants in (FAILOVER, (STALL,)):
        return []
    named = set(space.nemesis or space.faults)
    return [name for name in variants if space.has(name) and named & {name, name.partition(":")[0]}][:1]


def _usual_variant(space: SearchSpace, name: str) -> str:
    """Return the most frequent variant of a fault type that is a simple one, or else the name as it is."""
    variants = [variant for variant in space.faults.get(name, ()) if _is_simple(space, variant)]
    return max(variants, key=lambda variant: _parsed(variant)[1].weight, default=name)


def _parsed(variant: str) -> tuple[Family, Shape]:
    family, shape = nemeses.parse(variant)
    assert shape is not None
    return family, shape


def _can_share(space: SearchSpace, name: str) -> bool:
    """Return whether a fault can take turns with others. During an upgrade, none can wait for its turn."""
    return space.base.upgrade_from is None and _is_simple(space, name)


def _is_planned_in_turn(space: SearchSpace, names: Sequence[str]) -> bool:
    """Return whether a run has these faults one by one. Otherwise its schedule is random, and aims at no role."""
    if not all(_can_share(space, name) for name in names):
        return False
    return "time_limit" not in space.stated or _round_ms(space, names) <= _room_ms(space, RUN_MS)


def _is_simple(space: SearchSpace, name: str) -> bool:
    """Return whether a name stands for one fault that needs no further planning, and no larger cluster."""
    if not space.has(name) or name == DRIFT:
        return False
    family, shape = _parsed(name)
    is_simple = family.name in SHARING and nemeses.built_in(family.name) and shape.series is single
    return is_simple and shape.nodes_min <= node_count(space)


def _packed(space: SearchSpace, turns: Iterable[tuple[str, str]]) -> list[PassRun]:
    """Divide pairs of a workload and a fault among runs. Each goes into the earliest run that has room for it."""
    runs: list[PassRun] = []
    for workload, name in turns:
        for position, run in enumerate(runs):
            joined = PassRun(workload, (*run.faults, name))
            if run.workload == workload and _is_one_run(space, joined):
                runs[position] = joined
                break
        else:
            runs.append(PassRun(workload, (name,)))
    return runs


def _is_one_run(space: SearchSpace, run: PassRun) -> bool:
    """Return whether these faults fit in one run. If the system may not start under a type, that stays alone."""
    if len(run.faults) > FAULTS_MAX or not all(_can_share(space, name) for name in run.faults):
        return False
    is_risky = len(run.types) > 1 and not AT_START.isdisjoint(run.types)
    return not is_risky and _round_ms(space, run.faults) <= _room_ms(space, RUN_MS)


def _room_ms(space: SearchSpace, usual_ms: int) -> int:
    return round(1000 * space.base.time_limit) - FIRST_MS if "time_limit" in space.stated else usual_ms


def recovery_ms(spec: RunSpec) -> int:
    return round(1000 * (spec.recovery_s or 1.0))


def _length_ms(space: SearchSpace, name: str) -> int:
    family, shape = _parsed(name)
    if node_count(space) > 1 and may_depose(family, shape):
        return outlasting_ms(recovery_ms(space.base))
    if name == STALL:
        return _stall_ms(space) + CALM_MS
    return CRASH_MS if LIFE in family.takes else OTHER_MS


def _stall_ms(space: SearchSpace) -> int:
    return min(DELAY_US_MAX // 1000, outlasting_ms(recovery_ms(space.base)))


def _round_ms(space: SearchSpace, names: Sequence[str]) -> int:
    """Estimate the time for one fault of each name, with the waits after them."""
    return sum(_length_ms(space, name) + CALM_MS + _wait_ms(space.base) for name in names)


def _wait_ms(spec: RunSpec) -> int:
    """Estimate the wait for service after a fault. After about half of them, the cluster serves at once."""
    return recovery_ms(spec) // 2


def waiting_s(spec: RunSpec) -> float:
    """Estimate by how much a run's main phase outlasts its time limit, because its faults wait for service."""
    after_heals_ms = sum(fault.when_ready for fault in spec.faults) * _wait_ms(spec)
    under_faults_ms = sum(fault.after_write or fault.until_write for fault in spec.faults) * recovery_ms(spec)
    return (after_heals_ms + under_faults_ms) / 1000


def paced(space: SearchSpace, spec: RunSpec, draws: Stream) -> RunSpec:
    """Return a run that follows the pass with one of ``LATER_RATES``. Drivers keep their own pace.

    A pause of the leader tests the requests that it has half done, so it needs the full rate.
    """
    if spec.drivers:
        return spec
    pauses_leader = any((fault.family, fault.target) == ("pause", "leader") for fault in spec.faults)
    return space.unless_stated(spec, rate=RATE if pauses_leader else draws.choice(LATER_RATES))


def spec_of(space: SearchSpace, run: PassRun, seed: int) -> RunSpec:
    """Generate a run of the first pass. A fault that cannot share a run gets a random schedule."""
    usual = _usual_run(space, run, seed)
    if not _is_planned_in_turn(space, run.faults):
        return usual
    repeats = _room_ms(space, REPEATED_MS) // _round_ms(space, run.faults)
    if node_count(space) > 1:  # these restart slowly, and a second outage could hide what the first has lost
        repeats = 1
    if run.length_ms:
        repeats = 1
    names = sorted(run.faults * max(1, repeats), key=lambda name: LIFE not in _parsed(name)[0].takes)
    faults = list(_in_turn(space, usual.member_names(), names, run, Streams(seed).stream(RECIPE)))
    faults = with_chosen_files(faults, space.system, Streams(seed))
    # One fault without an effect does not waste the run. The hunt lists it as untested.
    checker = {"any_fault": True, **usual.options.get("checker", {})}
    spec = replace(usual, nemesis=[], faults=faults, options={**usual.options, "checker": checker})
    if space.system.is_probed and not spec.drivers:
        spec = space.unless_stated(spec, rate=max(RATE, spec.rate))
    return space.unless_stated(spec, time_limit=(faults[-1].end_ms + CALM_MS) / 1000)


def _usual_run(space: SearchSpace, run: PassRun, seed: int) -> RunSpec:
    """Return a run with random settings, but no random latency, for which the harness would carry every packet."""
    narrow = replace(space, workloads=[run.workload], nemesis=list(run.faults))
    if all(_is_simple(space, name) for name in run.faults):
        narrow = replace(
            narrow, base=replace(space.base, nodes=node_count(space)), stated=space.stated | {"nodes"}
        )
    spec = drawn(narrow, seed)
    if "latency" not in space.base.options:
        spec.options.pop("latency", None)
    return spec


def _in_turn(
    space: SearchSpace, nodes: tuple[str, ...], names: Iterable[str], run: PassRun, draws: Stream
) -> Iterator[Fault]:
    start_ms = FIRST_MS
    unsynced_ms = UNSYNCED_MS if len(nodes) > 1 and "time_limit" not in space.stated else 0
    for name in names:
        family, shape = _parsed(name)
        if family.name == "power-loss":
            start_ms += unsynced_ms
            unsynced_ms = 0
        length_ms = run.length_ms or _length_ms(space, name)
        [fault] = single(family.name, shape, Slot(start_ms, length_ms, nodes, draws))
        if name == STALL:
            target = roles(space)[0].target(draws)
            fault = replace(fault, target=target, parameters={"delay_us": 1000 * _stall_ms(space)})
        if name in POWER_LOSS and space.system.is_probed:
            # A node that refuses to start after a torn write would hide the writes that it has lost.
            fault = replace(fault, parameters={TORN_WRITES: NONE})
        if name in run.roles:
            fault = replace(fault, target=run.roles[name].target(draws))
        if not space.system.has_leader and name not in space.nemesis:
            fault = without_leader(family, fault, len(nodes))
        yield replace(fault, when_ready=True)
        start_ms = fault.end_ms + CALM_MS
