"""A *recipe* generates one kind of run. A hunt goes down a table of them, and takes the first that gives a run."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.repeating import SEEDS
from harness.hunting.recipes.rare_behaviours import Corpus, Origin
from harness.hunting.recipes.real_hunt_state import RealState
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.steering import Detour
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade, upgrade_faults
from nemeses.aiming import aim
from nemeses.types import upgrade

DETOUR_SEEDS, SEED_STRIDE = 20, 10**12


@dataclass
class Draft:
    """What the recipes know of the run that is to be generated. ``streams.seed`` is its seed."""

    space: SearchSpace
    streams: Streams
    make_usual: Callable[[SearchSpace, Streams], RunSpec]
    corpus: Corpus = field(default_factory=Corpus)
    """what the earlier short runs of the series have shown"""
    hunt: RealState = field(default_factory=RealState)
    """on real clusters, what the hunt has done so far"""
    origin: Origin | None = None
    """A recipe sets this if it takes its run from another recipe, or from an earlier run."""

    @cached_property
    def usual(self) -> RunSpec:
        """The seed's run with a random workload, settings and faults, which a recipe may start from."""
        return self.make_usual(self.space, self.streams)


class Recipe(NamedTuple):
    """One kind of run. If ``build`` returns None, the recipes below it are tried."""

    name: str
    build: Callable[[Draft, Stream], RunSpec | None]
    share_ppm: int | Callable[[Draft], int] | None = None
    """its share of the runs that the recipes above it leave, or on real clusters of the time; None: all"""
    applies: Callable[[Draft], bool] = lambda _: True
    sets: tuple[str, ...] = ()
    """the fields of a run that it must set. It is skipped if the user has fixed one of them"""
    stream: str = ""
    """the stream for its share and ``build``, if it has none of its own. Another name gives seeds other runs"""

    def is_possible(self, draft: Draft) -> bool:
        return draft.space.stated.isdisjoint(self.sets) and self.applies(draft)

    def share_in(self, draft: Draft) -> int | None:
        return self.share_ppm(draft) if callable(self.share_ppm) else self.share_ppm

    def draws(self, draft: Draft) -> Stream:
        return draft.streams.stream(self.stream or f"recipe {self.name}")


class Generated(NamedTuple):
    """A run, and the name of its recipe."""

    recipe: str
    spec: RunSpec

    @property
    def origin(self) -> Origin:
        return Origin(self.recipe, self.spec.seed)


def generate(recipes: Iterable[Recipe], draft: Draft) -> Generated:
    """Generate a run by the first recipe that applies and is chosen. The last must take every run."""
    for recipe in recipes:
        if not recipe.is_possible(draft):
            continue
        draws, share_ppm = recipe.draws(draft), recipe.share_in(draft)
        is_chosen = share_ppm is None or (share_ppm > 0 and draws.chance(share_ppm))
        if is_chosen and (spec := recipe.build(draft, draws)):
            if "op_timeout" in draft.space.stated:
                spec.op_timeout = draft.space.base.op_timeout
            return Generated(recipe.name, upgrading(draft.space, spec))
    raise AssertionError("no recipe gave a run")


def on_detour(
    space: SearchSpace, detour: Detour, run: Generated, of_seed: Callable[[int], Generated]
) -> Generated | None:
    """Return a simulated run without a detour's triggers. If it needs one, distant seeds are tried instead."""
    others = (of_seed((run.spec.seed + number * SEED_STRIDE) % SEEDS) for number in range(1, DETOUR_SEEDS))
    for candidate in chain([run], others) if detour.triggers else ():
        if spec := detour.applied(space, candidate.spec):
            return candidate._replace(spec=spec)
    return None


def upgrading(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Return the run with an upgrade: among its types of faults, or in its list of faults if it has one."""
    if spec.upgrade_from is None or any(map(is_upgrade, spec.disturbances())):
        return spec
    names = [*filter(is_upgrade, space.nemesis)] or [upgrade.NAME]
    if not (spec.faults or spec.short_ns):
        return replace(spec, nemesis=[*spec.nemesis, *names])
    aims = [aim(name, space.places) for name in names]
    added = upgrade_faults(spec, aims, int(spec.time_limit * 1000), Streams(spec.seed))
    return replace(spec, faults=sorted([*spec.faults, *added], key=lambda fault: fault.start_ms))
