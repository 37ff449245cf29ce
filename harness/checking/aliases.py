"""Maps the model, checker and workload names used by other tools to Splitbrain's names."""

from __future__ import annotations

from checkers import registry
from checkers.declarations import Topic
from checkers.models import MODELS, user_file
from harness.errors import UsageError, nearest
lazy from checkers.txn.isolation import ALIASES, FORBIDDEN
lazy from workloads import registry as workloads

# names of workloads, checkers and models elsewhere (Jepsen, Knossos, elle-cli, Maelstrom) -> the name here
OTHERS = {
    "append": "list-append",
    "wr": "rw-register",
    "lin-kv": "register",
    "linearizable-register": "register",
    "adya": "adya-g2",
    "g2": "adya-g2",
    "comments": "causal-reverse",
}

# names of other tools' models for which no single checker exists here -> what to use instead
INSTEAD = {
    "sequential": "use --workload sessions, or --model strong-session-serializable for transactions",
}


def named(model: str | None, workload: str | None) -> tuple[str | None, str | None]:
    """Translate ``--model`` and ``--workload`` to Splitbrain's names. Raises UsageError if there is no equivalent.

    A name given to the wrong flag is accepted, because elle-cli and Knossos also use the term "model" for checkers
    and workloads.
    """
    for flag, name in (("--model", model), ("--workload", workload)):
        if name in INSTEAD:
            raise UsageError(f"check: {flag}: {name!r} is not supported; {INSTEAD[name]}")
    name = workload if model is None else model
    if name is None or user_file.is_in_file(name):
        return model, workload
    is_model = name in MODELS or name in FORBIDDEN or name in ALIASES
    if model is not None and is_model:
        return model, None
    name = OTHERS.get(name, name)
    is_checker = name not in workloads.names() and (registry.is_built_in(name) or name in registry.names())
    if is_checker and registry.describe(name).topic is Topic.RUN:
        raise UsageError(
            f"check: the {name} checker evaluates a test run, not the correctness of a history; see the "
            "run's report for the result"
        )
    if name in workloads.names() or is_checker:
        return None, name
    if is_model:
        return name, None
    return model, workload


def checker_of_model(name: str, write: str) -> str:
    """Return the name of the checker for the model ``name``, which is a data type or an isolation level.

    For isolation levels, the choice depends on ``write``, the history's write micro-operation: ``w`` or ``append``.
    """
    if user_file.is_in_file(name):
        return "linearizability"
    if name.lower().startswith("lineari"):
        raise UsageError(
            f"check: --model: {name!r} needs a data type: pass one of {', '.join(MODELS)}; for transactions, pass "
            "strict-serializable"
        )
    if name not in MODELS and name not in FORBIDDEN and name not in ALIASES:
        known = (*MODELS, *FORBIDDEN, *ALIASES)
        raise UsageError(f"check: --model: unknown model {name!r}{nearest(name, known)}")
    if name in MODELS:
        return "linearizability"
    return "rw-register" if write == "w" else "list-append"
