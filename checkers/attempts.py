"""One check of a history with given options: what ``checkers.unused.settle`` repeats with other options."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np

from checkers import answers, functions, registry
from checkers.columns import INT, INVOKE, NEMESIS, NIL, OK, STR, History
from checkers.formats import Meant
from checkers.models import MODELS, Model
from checkers.record import Checker
from checkers.result import Result
from checkers.synonyms import usual
from checkers.unused import INVALID, Checked, Options, Then, Unused

LINEARIZABILITY = "linearizability"


def meant_by(options: Options) -> Meant:
    """Return the options that say how to read a file."""
    return Meant(*(options.get(name) for name in Meant._fields))


def remembering(read: Callable[[Meant], History]) -> Callable[[Options], History]:
    """Return a function that reads a history with given options, but only once with the same ones."""
    found: dict[str, History] = {}

    def history(options: Options) -> History:
        meant = meant_by(options)
        if repr(meant) not in found:
            found[repr(meant)] = read(meant)
        return found[repr(meant)]

    return history


def attempt(
    history: History,
    judges: Sequence[Checker],
    options: Options,
    run: Callable[[History, dict[str, Any]], list[Result]],
    *,
    guessed: bool = False,
) -> Checked:
    """Fit a history to ``judges``, check it with ``run``, and list what they did not use.

    ``guessed`` says whether the checkers and the model were guessed, so that others may take their place.
    """
    names = [judge.name for judge in judges]
    passed = {name: value for name, value in options.items() if name not in (*Meant._fields, "workload")}
    model = options.get("model")
    spec = getattr(judges[0], "model", None) or model or "cas-register" if LINEARIZABILITY in names else None
    spec = MODELS.get(spec) if isinstance(spec, str) else spec
    known = {
        *options.get("fs", ()),
        *(f for judge in judges for f in getattr(judge, "functions", None) or ()),
    }
    history = functions.in_words_of(history, known | spec.functions if isinstance(spec, Model) else known)
    unused = list(history.unused)
    if not history.has_processes and ("lock" in names or (isinstance(spec, Model) and spec.owned)):
        unused.append(Unused("no op has a process, so the holders of locks are unknown", INVALID, Then.ASK))
    try:
        is_built_in = isinstance(spec, Model) and MODELS.get(spec.name) is spec
        if all(name in registry.BUILT_IN for name in names) and (is_built_in or LINEARIZABILITY not in names):
            name = spec.name if isinstance(spec, Model) else None
            unused += answers.unused(history, names, name, options, guessed=guessed)
            if "initial" not in options and (name in answers.REGISTERS - {"append-kv"}):
                unused += _initial_values(history)
        fitted = functions.fitted(history, judges, model, passed, keys=meant_by(options).keys)
        return Checked(fitted, run(fitted, passed), unused, options=passed)
    except ValueError as e:
        return Checked(history, [], unused, error=e)


def _initial_values(history: History) -> Iterator[Unused]:
    """Describe the guess that registers start as nil, if no read returns nil and one returns 0 or an empty text."""
    kind, word = history.value
    done = (history.type == OK) & (history.process != NEMESIS)
    reads = done & np.array([usual(f) == "read" for f in history.fs] or [False])[history.f]
    if (kind[reads] == NIL).any():
        return
    empty = history.strings.index("") if "" in history.strings else -1
    for value, those in ((0, (kind == INT) & (word == 0)), ("", (kind == STR) & (word == empty))):
        if (those & done).any():
            # A value that is also written may be a stale one, so then the verdict stands.
            is_written = (those & (history.type == INVOKE) & ~np.isin(history.f, history.f[reads])).any()
            what = f"no read returns nil, so the initial value may be {value!r}"
            yield Unused(
                what, INVALID, Then.HINT if is_written else Then.ASK, [{"initial": value}], quiet=True
            )
