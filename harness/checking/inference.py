"""Infers the workload or model of a history from its operations."""

from __future__ import annotations

from pathlib import Path

import numpy as np

from checkers.columns import FLOAT, INT, INVOKE, LIST, MAP, NEMESIS, NIL, OK, OTHER, STR, History
from checkers.formatting import canonical
from checkers.functions import as_transactions, in_words_of, proposal
from checkers.synonyms import LIKELY, SYNONYMS, meant
from checkers.unused import flags
from harness.errors import UsageError

REGISTER = frozenset({"read", "write", "cas"})
STORE = REGISTER | {"put", "append", "delete", "contains"}
SET = frozenset({"add", "insert", "delete", "contains", "read"})
WATCH = "watch"

# (operation name, workload that it implies); the first match wins
WORKLOAD_BY_FUNCTION = (
    ("send", "kafka"),
    ("transfer", "bank"),
    ("insert", "adya-g2"),
    ("txn", "txn-list-append"),
    ("claim", "tasks"),
    ("grant", "lease"),
    ("acquire", "lock"),
    ("broadcast", "broadcast"),
    ("increment", "pn-counter"),
    ("decrement", "pn-counter"),
    ("add", "g-set"),
    ("enqueue", "total-queue"),
    ("generate", "unique-ids"),
    ("echo", "echo"),
    (WATCH, "watch"),
    ("cas", "register"),
    ("write", "register"),
    ("read", "register"),
)

# Maps a transaction's write micro-operation to the workload that it implies.
WORKLOAD_BY_WRITE = {"append": "txn-list-append", "w": "txn-rw-register"}

NUMBERS = {INT, FLOAT, OTHER, STR}
"""what a read of a counter may return, unlike that of a set; some stores return numbers as text"""

KNOWN = {*dict(WORKLOAD_BY_FUNCTION), "inc", "dec", "dequeue", "release", "remove", *STORE - {"put"}}


def functions(ops: History) -> set[str]:
    """Return the clients' operation names, from invocations or, if there are none, from completions."""
    client = ops.process != NEMESIS
    invoked = client & (ops.type == INVOKE)
    invoked = invoked if invoked.any() else client
    return {ops.fs[code] for code in np.flatnonzero(np.bincount(ops.f[invoked])).tolist()}


def model_of(ops: History) -> str | None:
    """Infer the history's model, such as ``cas-register``, from its operation names. Return None if ambiguous."""
    ops = in_words_of(ops, {group[0] for group in SYNONYMS} | {"put", "insert"})
    seen = functions(ops)
    micro = _first_micro_op(ops, ("txn", "read", "write"))
    if micro in ("read", "write") or (micro in ("r", "w") and "txn" not in seen and not _writes_once(ops)):
        return "multi-register"
    if seen <= REGISTER and "read" in seen and _is_versioned(ops):
        return "versioned-register"
    if seen <= REGISTER and not {LIST, MAP} & (_kinds(ops, "read", OK) | _kinds(ops, "write", INVOKE)):
        return "cas-register" if seen else None
    if seen == {"append", "read"} and _kinds(ops, "read", OK) == {LIST}:
        return "append-list"
    if seen <= SET and ("contains" in seen or {"insert", "delete"} <= seen) and seen & {"add", "insert"}:
        return "set"
    if seen <= STORE and "write" in seen and not seen <= REGISTER:
        return "kv"
    if "acquire" in seen:
        return "mutex" if seen <= {"acquire", "release"} else None
    return "kv" if seen & {"put", "append"} else None


def with_transactions(ops: History) -> History:
    """Return the history with operations renamed to ``txn`` if their values are lists of micro-operations.

    ``read`` and ``write`` keep their names unless they contain appends, because those names identify the long-fork
    and multi-register workloads.
    """
    plain = ("read", "write")
    return as_transactions(ops, () if _first_micro_op(ops, plain, besides="r") == "append" else plain)


def without_watches(ops: History) -> History:
    return ops.rows(ops.f != ops.code_of(WATCH))


def is_unwritten(ops: History) -> bool:
    """Return whether the history contains only reads, at least one of which returned a non-nil value."""
    return functions(ops) == {"read"} and bool(_kinds(ops, "read", OK))


def workload_of(path: Path, ops: History) -> str:
    """Infer the workload from the operations' names and value types. Raises UsageError if it is unclear."""
    ops = in_words_of(ops, KNOWN)
    seen = functions(ops)
    if "inc" in seen and _kinds(ops, "read", OK) <= NUMBERS:
        return "counter"
    for f, workload in WORKLOAD_BY_FUNCTION:
        if f not in seen:
            continue
        if f == "txn":
            return WORKLOAD_BY_WRITE.get(writes(ops), workload)
        kinds = _kinds(ops, "read", OK)
        if f == "add" and kinds and kinds <= NUMBERS:
            return "pn-counter" if "final_from" in ops.stated else "counter"
        if workload == "register" and not seen <= REGISTER:
            break
        if f == "read" and kinds == {MAP}:
            return "bank"
        if _first_micro_op(ops, ("read", "write")) in ("r", "w"):
            return "long-fork"
        if f == "write" and kinds == {LIST} and LIST not in _kinds(ops, "write", INVOKE):
            return "causal-reverse"
        return workload
    if not seen:
        raise UsageError(f"{path}: no client operations found; expected a history")
    if seen == {"push", "pop"}:
        raise UsageError(
            f"{path}: `push` and `pop` could belong to a stack or a queue. For a stack, pass --model stack. "
            "For a queue, map them to known functions: "
            + flags({}, {"names": {f: LIKELY[f] for f in sorted(seen)}})
        )
    what = ", ".join(sorted(seen)[:8])
    unknown = [f for f in sorted(seen - KNOWN) if meant(f, KNOWN)] or sorted(seen - KNOWN or seen)[:8]
    is_coded = all(f.isdecimal() or f in ("True", "False") for f in seen)
    option = flags({}, {"names": _by_values(ops, sorted(seen))}) if is_coded else proposal(unknown, KNOWN)
    raise UsageError(
        f"{path}: cannot infer the workload from its functions ({what}); pass --workload or --model, or map "
        f"them to known functions: {option}"
    )


def _by_values(ops: History, fs: list[str]) -> dict[str, str]:
    """Propose names for numbered functions, by whether they have arguments and results."""
    names, updates = {}, iter(("put", "append"))
    for f in fs:
        kinds = {op.type for op in ops.picked(np.flatnonzero(ops.f == ops.code_of(f))[:2000]) if op.value}
        names[f] = next(updates, "NAME") if "invoke" in kinds else "get" if "ok" in kinds else "delete"
    return names


def _is_versioned(ops: History) -> bool:
    """Return whether every client invocation carries a ``[version, value]`` pair with a null version."""
    invoked = (ops.type == INVOKE) & (ops.process != NEMESIS)
    if not invoked.any() or not (ops.value.kind[invoked] == LIST).all():
        return False
    places = ops.value.word[invoked]
    return bool(((ops.pool.word[places] == 2) & (ops.pool.kind[places + 1] == NIL)).all())


def _writes_once(ops: History) -> bool:
    """Return whether all writes have one micro-operation, and each key is written once."""
    keys = set()
    writes = (ops.type == INVOKE) & (ops.process != NEMESIS) & (ops.f == ops.code_of("write"))
    for count, at in enumerate(np.flatnonzero(writes).tolist(), 1):
        match ops[at].value:
            case [["w", key, _]]:
                keys.add(canonical(key))
        if len(keys) < count:
            return False
    return True


def _kinds(ops: History, f: str, kind: int) -> set[int]:
    """Return the type tags of the non-nil values in client operations named ``f`` with event type ``kind``."""
    those = (ops.type == kind) & (ops.process != NEMESIS) & (ops.f == ops.code_of(f))
    return set(np.flatnonzero(np.bincount(ops.value.kind[those])).tolist()) - {NIL}


def writes(ops: History) -> str:
    """Return the name of the micro-operation that writes, such as ``append`` or ``w``; "" if there is none."""
    return _first_micro_op(ops, ("txn",), besides="r")


def _first_micro_op(ops: History, fs: tuple[str, ...], besides: str = "") -> str:
    """Return the name of the first micro-operation not in ``besides``, among the operations ``fs``; or ""."""
    wanted = np.isin(ops.f, [ops.code_of(f) for f in fs]) & (ops.type == INVOKE) & (ops.value.kind == LIST)
    for at in np.flatnonzero(wanted).tolist():
        for micro in ops[at].value:
            if isinstance(micro, list) and micro and isinstance(micro[0], str) and micro[0] != besides:
                return micro[0]
        if not besides:
            return ""
    return ""


def absent_is_text(ops: History) -> bool:
    """Return whether the history represents a missing key as "" rather than nil, as Porcupine's histories do."""
    if "" not in ops.strings:
        return False
    ops = in_words_of(ops, {"get"})
    empty = (ops.value.kind == STR) & (ops.value.word == ops.strings.index(""))
    got = (ops.type == OK) & (ops.f == ops.code_of("get"))
    put = (ops.type == INVOKE) & (ops.f != ops.code_of("get"))
    return bool((got & empty).any()) and not bool(
        (got & (ops.value.kind == NIL)).any() or (put & empty).any()
    )


def operations(ops: History) -> int:
    """Return the number of operations that clients invoked."""
    return int(((ops.type == INVOKE) & (ops.process != NEMESIS)).sum())


def has_final_reads(ops: History) -> bool:
    """Return whether the history marks a phase of final reads."""
    marks = np.flatnonzero((ops.process == NEMESIS) & (ops.f == ops.code_of("phase"))).tolist()
    return any(ops[at].value == {"name": "final"} for at in marks)
