"""Says what ``splitbrain check`` guessed, and names the models that fit the same operations as a guessed one."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from checkers import registry
from checkers.answers import REGISTERS
from checkers.columns import OK, History
from checkers.formats import AUTO
from checkers.formats._keyed import APART
from checkers.linearizability.descriptions import value
from checkers.models import MODELS, thaw
from checkers.rechecks import Checked
from checkers.result import UNUSED
from checkers.unused import INVALID, VALID, Options, Then, Unused, flags, merged
from harness.checking.request import Request

_REPLICAS: list[Options] = [{"workload": "causal"}, {"workload": "sessions"}]
_COUNTERS: list[Options] = [{"workload": "pn-counter", "quiet": True}]
_LEVELS: list[Options] = [
    {"model": name}
    for name in ("strong-session-serializable", "serializable", "snapshot-isolation", "read-committed")
]
WEAKER: dict[str, list[Options]] = {
    **dict.fromkeys(("cas-register", "kv"), _REPLICAS),
    **dict.fromkeys(("list-append", "rw-register"), _LEVELS),
    "counter": _COUNTERS,
    "mutex": [{"model": "reentrant-mutex"}],
    "fenced-mutex": [{"model": "reentrant-fenced-mutex"}, {"model": "mutex"}],
    "set": [{"workload": "set-full"}],
    "total-queue": [{"at_least_once": True}],
}
"""model or checker -> weaker ones for the same operations, the strongest first"""

STRONGER = {
    "counter": ("whether reads agree on the order of the updates", "counter"),
    "pn-counter": ("whether reads are up to date", "counter"),
    "set-full": ("whether reads are up to date", "set"),
    "total-queue": ("the order of the elements", "fifo-queue"),
}
"""checker -> what it does not check, and the model that does"""

STARTS = {
    **dict.fromkeys(("set", "unordered-queue"), "empty"),
    **dict.fromkeys(("fenced-mutex", "reentrant-fenced-mutex"), "free"),
    "counter": "0",
    "multi-register": "the result of the first read",
}
"""model -> its initial state in words"""


def alternatives(checker: str, model: str | None, history: History, given: Options) -> Iterator[Unused]:
    """Describe a guessed checker or model by the others that the user may have meant."""
    if (model or checker) in WEAKER:
        yield Unused(
            "a weaker model also applies to these operations", INVALID, Then.HINT, WEAKER[model or checker]
        )
    if checker == "rw-register" and "initial" not in given and (first := _read_first(history)) is not None:
        what = f"{value(first)} was read before any write had completed, so it may be the initial value"
        yield Unused(what, INVALID, Then.ASK, [{"initial": first}], quiet=True)
    if checker in STRONGER:
        what, stronger = STRONGER[checker]
        yield Unused(f"not checked: {what}", VALID, Then.TELL, [{"model": stronger}], quiet=True)
    if model == "cas-register" and "cas" in history.fs and history.error.kind.any():
        yield Unused(
            "failed compare-and-sets are not checked", VALID, Then.HINT, [{"model": "cas-register-strict"}]
        )


def _read_first(history: History) -> int | str | None:
    """Return what the first successful transaction read first, if it begins with a read."""
    done = np.flatnonzero((history.type == OK) & (history.f == history.code_of("txn")))
    match history[int(done[0])].value if len(done) else None:
        case [["r", _, int() | str() as first], *_]:
            return first
    return None


def described(request: Request, found: Checked, given: Options) -> Iterator[str]:
    """Yield a line for each thing that the user did not say: format, model, initial state and order."""
    history = found.history
    if request.form == AUTO and history.form:
        yield f"format (guessed): {history.form}"
    if not found.results:
        return
    checker = found.results[0].checker
    model = str(found.results[0].coverage.get("model") or found.options.get("model") or checker)
    if request.model is None and (request.workload is None or model != checker):
        yield f"model (guessed): {model}"
    if not {*given, *found.options} & {"initial", "prefilled", "balance", "total"}:
        if checker == "linearizability" and model in MODELS:
            yield f"initial state (assumed): {STARTS.get(model) or value(thaw(MODELS[model].initial))}"
        elif registry.is_built_in(checker) and (
            start := getattr(registry.create(checker), "initial_state", "")
        ):
            yield f"initial state (assumed): {start}"
    yield f"order (assumed): {history.order}"


def pinned(request: Request, found: Checked, given: Options) -> str:
    """Return the arguments that repeat a check without a guess. They confirm nothing that is still in doubt."""
    history, chosen = found.history, found.options
    renamed = (given.get("names") or {}).values()
    names = {f: other for f, other in history.assumed.get("names", {}).items() if f not in renamed}
    options = merged({name: one for name, one in {**history.assumed, "names": names}.items() if one}, chosen)
    if len(found.results) > 1 or "workload" in options:  # a model alone would choose other checkers
        options.pop("model", None)
    if all(result.reason != UNUSED for result in found.results):
        confirmed = {"keys": APART in history.notes, "fields": dict.fromkeys(history.unread)}
        if chosen.get("model") in REGISTERS and not chosen.get("prefilled"):
            confirmed["initial"] = thaw(MODELS[chosen["model"]].initial)
        options = merged(confirmed, options)
        levels = [result.coverage.get("model") for result in found.results]
        if request.workload is None and "workload" in options and len(levels) == 1 and levels[0]:
            options = merged(options, {"model": levels[0]})
    elif request.workload is None:
        options.pop("workload", None)
    form = request.form if request.form != AUTO else history.form.partition(",")[0] or AUTO
    return f"--format {form} {flags({}, {name: one for name, one in options.items() if one != {}})}"
