"""The table of recipes for short runs. CONTRIBUTING.md shows how to add one.

A seed takes the first row that applies and is chosen. A row's number is its chance, in millionths of the seeds that
the rows above leave. Most seeds end at ``steps``. Only a gate's hunt uses ``focused`` and ``setting``.
"""

from __future__ import annotations

from harness.hunting.recipes.recipe import Draft, Recipe
from harness.hunting.recipes.simulated.dense_runs import DENSE_STREAM, dense_ppm, dense_run
from harness.hunting.recipes.simulated.directed_runs import focused_ppm, focused_run, run_with_setting
from harness.hunting.recipes.simulated.request_burst_runs import (
    may_be_overloaded,
    overloaded_run,
)
from harness.hunting.recipes.simulated.short_runs import FRESH_RECIPES
from harness.hunting.recipes.simulated.slow_link_runs import heavy_run, may_be_heavy
from harness.hunting.recipes.simulated.stepped_runs import may_be_stepped, stepped_ppm, stepped_run
from harness.hunting.recipes.simulated.tampered_runs import tampered_run
from harness.hunting.search_space.space import tampers
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec

CLIENTS = ("rate", "time_limit", "concurrency", "op_timeout")
"""the fields of a run that say how its clients behave"""


def _dense(draft: Draft, _: Stream) -> RunSpec:
    return dense_run(draft.space, draft.streams.seed, draft.corpus.rates)


def _focused(draft: Draft, draws: Stream) -> RunSpec:
    independent = [recipe for recipe in RECIPES if recipe.name not in ("focused", "setting")]
    return focused_run(independent, draft, draws)


def _with_setting(draft: Draft, draws: Stream) -> RunSpec | None:
    with_new_settings = [recipe for recipe in RECIPES if recipe.name in ("steps", "dense", "fresh")]
    return run_with_setting(with_new_settings, draft, draws)


RECIPES = (
    Recipe("large-values", heavy_run, 12_000, may_be_heavy, sets=("op_timeout",), stream="strained"),
    Recipe("focused", _focused, focused_ppm, stream="derive"),
    Recipe("setting", _with_setting, 300_000, lambda draft: bool(draft.space.focused_settings)),
    Recipe("overload", overloaded_run, 25_000, may_be_overloaded, sets=CLIENTS),
    Recipe("tamper", tampered_run, 250_000, lambda draft: tampers(draft.space)),
    Recipe("steps", stepped_run, stepped_ppm, may_be_stepped, sets=CLIENTS),
    Recipe("dense", _dense, dense_ppm, stream=DENSE_STREAM),
    *FRESH_RECIPES,
)
