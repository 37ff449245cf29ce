"""Directs a hunt's short runs at a change to the protocol.

A run can only show the harm of a change after the changed code has acted differently from the base version. So the
hunt collects every run's features (run_features.py), keeps the runs that came nearest to that
(rare_behaviours.py), and generates runs that go on from them, or that resemble them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from harness.hunting.recipes.rare_behaviours import Corpus, CorpusEntry, Feature, Kind
from harness.hunting.recipes.recipe import Draft, Generated, Recipe, generate
from harness.hunting.recipes.simulated.stepped_runs import branched_run
from harness.hunting.search_space.varied_settings import varied_settings
from harness.planning.random_streams import Stream, Streams
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec

COMMON, SAMPLE_PPM = 4, 250_000
"""If less than one in ``COMMON`` runs reaches the change, or most differ, only this share of them is compared."""
SEEDS_MAX = 40
"""how many runs are generated in search of one that varies a setting"""
CANDIDATES = 12
"""how many runs are generated in search of one that resembles a feature's entries in the corpus"""
BRANCHED_PPM = 600_000
"""the share of the focused runs that go on from their entry in the corpus, if they can"""
RECOVERIES_MAX = 14
"""No run goes on from a later step than this many recovery times, because it must first repeat all earlier ones."""


def is_compared(corpus: Corpus, draws: Stream, *, is_focused: bool) -> bool:
    """Return whether to compare a run with the base. That is slow, and pays only if it may find a rare difference."""
    is_profiled = corpus.reaching or corpus.features[Kind.NEARBY]
    may_reach = is_focused or not is_profiled or corpus.reaching * COMMON >= corpus.runs
    return (may_reach and corpus.seldom_differs) or draws.chance(SAMPLE_PPM)


def _other_run(recipes: Sequence[Recipe], draft: Draft, draws: Stream) -> Generated:
    other = Draft(draft.space, Streams(draws.below(1 << 31)), draft.make_usual, draft.corpus)
    return generate(recipes, other)


def run_with_setting(recipes: Sequence[Recipe], draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run of ``recipes`` that varies one of the settings that the change reads; None if none is found.

    The protocol itself chooses the value, because only it knows which values suit the network and the other settings.
    """
    name = draws.choice(draft.space.focused_settings)
    for _ in range(SEEDS_MAX):
        run = _other_run(recipes, draft, draws)
        if varied_settings(draft.space, run.spec).get(name):
            draft.origin = run.origin
            return run.spec
    return None


def focused_ppm(draft: Draft) -> int:
    """Return the share of the runs that start from the corpus, which is greatest if few runs differ from the base."""
    corpus = draft.corpus
    if corpus.rare(Kind.DIFFERENCE) and corpus.seldom_differs:
        return 700_000
    if any(map(corpus.rare, Kind)):
        return 500_000
    return 250_000 if corpus.features[Kind.DIFFERENCE] else 0


def focused_run(recipes: Sequence[Recipe], draft: Draft, draws: Stream) -> RunSpec:
    """Go on from a corpus entry, repeat it with another seed, or return a similar run of ``recipes``."""
    feature = draft.corpus.choose(draws)
    entry = draws.choice(feature.entries)
    draft.origin = entry.origin
    parent = entry.spec()
    if draws.chance(BRANCHED_PPM) and (spec := _branch(draft, parent, entry, draws)):
        return spec
    if parent.short_ns and draws.below(2):
        return replace(parent, seed=draft.streams.seed)
    same = [recipe._replace(share_ppm=None) for recipe in recipes if recipe.name == entry.origin.recipe]
    candidates = [_other_run([*same, *recipes], draft, draws) for _ in range(CANDIDATES)]
    run = most_similar(candidates, feature)
    draft.origin = run.origin
    return run.spec


def _branch(draft: Draft, parent: RunSpec, entry: CorpusEntry, draws: Stream) -> RunSpec | None:
    """Return a run that branches at the entry's step, or a little earlier. Only a run in rounds can branch."""
    if rounds_of(parent) is None:
        return None
    recovery_us = parent.short_ns // 1_000
    us = entry.us if draws.below(4) else max(0, entry.us - draws.below(recovery_us))
    if us > RECOVERIES_MAX * recovery_us:
        return None
    end_us = round(parent.time_limit * 1e6)
    return branched_run(draft.space, parent, min(us + 1, end_us), draws, entry.node)


def most_similar(candidates: Sequence[Generated], feature: Feature) -> Generated:
    """Return the candidate with the most traits that the feature's entries share, and that few other candidates have.

    This is directed swarm testing (Alipour et al., ISSTA 2016).
    """
    shared = Counter(trait for entry in feature.entries for trait in _traits(entry.spec()))
    traits = [_traits(run.spec) for run in candidates]
    usual = Counter(trait for some in traits for trait in some)
    scores = [sum(shared[one] ** 4 * (len(candidates) - usual[one]) for one in some) for some in traits]
    return candidates[scores.index(max(scores))]


def _traits(spec: RunSpec) -> set[tuple[str, object]]:
    """Return a run's workload, size, types of faults, options and settings."""
    values = {**spec.options, **spec.options.get("config", {}), "run": spec.workload, "nodes": spec.nodes}
    traits: set[tuple[str, object]] = {(name, None) for name in values}
    traits.update((name, value) for name, value in values.items() if isinstance(value, str | int))
    traits.update((fault.family, shape) for fault in spec.faults for shape in (fault.shape, ""))
    return traits
