"""One check of a history with given options: what ``checkers.rechecks.settle`` repeats with other options."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np

from checkers import answers, functions, initial_state, registry
from checkers.absent_reads import with_absent_reads
from checkers.columns import NEMESIS, History
from checkers.formats import Meant
from checkers.formats._numbers import retyped
from checkers.models import MODELS, Model
from checkers.options import FINAL_FROM, declared
from checkers.rechecks import Checked
from checkers.record import Checker
from checkers.result import Result, merge
from checkers.synonyms import synonym
from checkers.unused import ANY, INVALID, Options, Then, Unused

LINEARIZABILITY = "linearizability"
READ_REGISTERS = frozenset({"causal", "sessions"})
"""the other checkers for which a read of nil means that the key is absent"""


def meant_by(options: Options) -> Meant:
    """Return the options that say how to read a file. Raises ValueError for a switch that is not a boolean."""
    for name in ("keys", "numbers"):
        if options.get(name) not in (True, False, None):
            raise ValueError(f"{name}: expected true or false, got {options[name]!r}")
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
    """Fit a history to ``judges`` (replaceable if ``guessed``), check it with ``run``, and list what is unused."""
    names = [judge.name for judge in judges]
    passed = {name: value for name, value in options.items() if name not in (*Meant._fields, "workload")}
    if FINAL_FROM.name in history.stated and FINAL_FROM.name in declared(filter(registry.is_built_in, names)):
        passed.setdefault(FINAL_FROM.name, history.stated[FINAL_FROM.name][1])
    model = options.get("model")
    spec = getattr(judges[0], "model", None) or model or "cas-register" if LINEARIZABILITY in names else None
    spec = MODELS.get(spec) if isinstance(spec, str) else spec
    known = {
        *options.get("fs", ()),
        *(f for judge in judges for f in getattr(judge, "functions", None) or ()),
    }
    history = functions.in_words_of(history, known | spec.functions if isinstance(spec, Model) else known)
    unused = [*stated_model(history, model, guessed=guessed), *history.unused]
    is_start_open = not options.keys() & {"initial", "prefilled"}
    if is_start_open:
        unused += initial_state.stated(history, names, spec if isinstance(spec, Model) else None)
    name = None
    is_built_in = isinstance(spec, Model) and MODELS.get(spec.name) is spec
    is_known = all(map(registry.is_built_in, names)) and (is_built_in or LINEARIZABILITY not in names)
    if not history.has_processes and ("lock" in names or (isinstance(spec, Model) and spec.owned)):
        what = "no operation has a process field, so lock holders cannot be identified"
        unused.append(Unused(what, INVALID, Then.ASK))
    try:
        if is_known:
            name = spec.name if isinstance(spec, Model) else None
            if name in answers.REGISTERS or READ_REGISTERS.intersection(names):
                history = with_absent_reads(history, as_text=name == "append-kv")
            unused += answers.unused(history, judges, name, options, guessed=guessed)
        fitted = functions.fitted(history, judges, model, passed)
        results = run(fitted, passed)
        if is_start_open and name in answers.REGISTERS - {"append-kv"} and merge(results) == "invalid":
            unused += initial_state.of_registers(history)
        if is_start_open and registry.is_built_in(names[0]) and results[0].verdict == "invalid":
            unused += initial_state.doubted(fitted, results[0], name)
        found = Checked(fitted, results, unused, options=options)
    except ValueError as e:
        found = Checked(history, [], unused, error=e)
    if is_known and found.verdict != "valid" and "numbers" not in options:
        return found._replace(unused=[*unused, *retyped(found.history)])
    return found


def stated_model(history: History, model: object, *, guessed: bool) -> Iterator[Unused]:
    """Describe the model that the file names, unless it is ``model``. It replaces a guess if it has the functions."""
    field, name = history.stated.get("model", ("", None))
    if name is None or name == model:
        return
    what = f"the file specifies the {field} {name!r:.40}"
    known = MODELS[name].functions if name in MODELS else frozenset()
    used = np.unique(history.f[history.process != NEMESIS]).tolist()
    if guessed and known and all(synonym(history.fs[f], known) for f in used):
        yield Unused(what, ANY, Then.USE, [{"model": name}])
    else:
        yield Unused(f"{what}, but this check does not use it")
