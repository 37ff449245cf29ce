"""Recognizes the usual mistakes of a client file in a history."""

from __future__ import annotations

import base64
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from checkers.errors import ErrorKind, classify
from checkers.history import NEMESIS, Op
from checkers.result import Result
from checkers.runs.stats import answers
from harness.planning.promises import ASSUMPTION
from harness.systems.user_client import REJECTED
from workloads.replies import MALFORMED_REPLY

ATTEMPTS_MIN = 5
"""At least this many requests must go wrong in the same way before the client is blamed."""
ANSWERS_MIN = 40
"""An outcome that is often legitimate, such as a failed comparison, must occur this often to blame the client."""
RESULTS = ("read", "get", "dequeue")
"""These operations return data that other operations have stored."""
NUMBER = re.compile(r"-?\d{1,18}\s{0,2}")
CREDENTIALS = re.compile(
    r"noauth|wrongpass|authenticat|authoriz|password|credential|access denied|permission denied|\b40[13]\b",
    re.IGNORECASE,
)


def text_for_integer(history: Sequence[Op]) -> str:
    """Return a hint if a result has text or bytes in place of an integer that was stored, or else ""."""
    sent = [leaf for op in _client_ops(history, "invoke") for leaf in _leaves(op.value)]
    numbers = {leaf for leaf in sent if type(leaf) is int}
    texts = {leaf for leaf in sent if isinstance(leaf, str)}
    for op in _client_ops(history, "ok"):
        for leaf in _leaves(op.value):
            if not isinstance(leaf, str) or leaf in texts:
                continue
            # The history stores bytes as base64 text, so the client may have returned either.
            for kind, shown, digits in (("text", repr(leaf), leaf), ("bytes", *_as_bytes(leaf))):
                if NUMBER.fullmatch(digits) and int(digits) in numbers:
                    return (
                        f"the client's `{op.f}` returned the {kind} {shown} for the integer {int(digits)}; "
                        "convert it with int()"
                    )
    return ""


def with_type_hint(result: Result, history: Sequence[Op]) -> Result:
    """Return a result whose anomalies say so if the client returned text for integers."""
    if result.verdict != "invalid":
        return result
    hint = text_for_integer(history)
    if not hint:
        return result
    return replace(
        result,
        anomalies=[replace(anomaly, data={**anomaly.data, ASSUMPTION: hint}) for anomaly in result.anomalies],
    )


def never_served(history: Sequence[Op]) -> str:
    """Return a hint if a kind of operation never succeeded in a run without faults, or else ""."""
    by_kind: defaultdict[str, list[Op]] = defaultdict(list)
    for op in _client_ops(history, "ok", "fail", "info"):
        by_kind[op.f].append(op)
    failing = {kind: ops for kind, ops in by_kind.items() if all(op.type != "ok" for op in ops)}
    unanswered = {kind: ops for kind, ops in failing.items() if not any(map(answers, ops))}
    has_peers = len({op.node for op in _client_ops(history, "invoke")}) > 1
    every_kind_fails = len(failing) == len(by_kind)
    if every_kind_fails and unanswered:
        failed = [op for ops in unanswered.values() for op in ops]
        return f"no request succeeded: {_explained(failed, has_peers=has_peers)}"
    for kind, ops in unanswered.items():
        if len(ops) >= ATTEMPTS_MIN:
            return f"no `{kind}` succeeded: {_explained(ops, has_peers=has_peers)}"
    for kind, ops in failing.items():
        if sum(map(answers, ops)) >= ANSWERS_MIN:
            return _missing_results(history) or f"no `{kind}` succeeded: {common_error(ops)}"
    return ""


def wrong_results(history: Sequence[Op]) -> str:
    """Name a mistake that would explain why a history without faults is not valid; "" if none is evident."""
    rules = (text_for_integer, _missing_results, _separate_stores, _other_type, _false_for_empty)
    for rule in rules:
        hint = rule(history)
        if hint:
            return hint
    return ""


def undeclared_refusals(history: Sequence[Op], reads: frozenset[str]) -> Iterator[str]:
    """Yield one hint if a node serves no writes in a run without faults, and the client misreports its rejections."""
    by_node: defaultdict[str | None, list[Op]] = defaultdict(list)
    for op in _client_ops(history, "ok", "fail", "info"):
        if op.f not in reads:
            by_node[op.node].append(op)
    remedy = 'if it is a follower, raise RefusedError(11, "not the leader") for'
    for node, ops in by_node.items():
        unknown = [op for op in ops if op.type == "info"]
        rejected_cas = [op for op in ops if op.f == "cas" and REJECTED in str(op.error)]
        if any(op.type == "ok" for op in ops):
            continue
        if len(unknown) >= ATTEMPTS_MIN:
            yield f"writes through {node} have unknown outcomes ({common_error(unknown)}); {remedy} that response"
            return
        if rejected_cas and len(ops) - len(rejected_cas) >= ATTEMPTS_MIN:
            yield f"{node} accepts no writes, yet `cas` returns False, which claims another value; {remedy} `cas` too"
            return


def writing_nodes(history: Sequence[Op], reads: frozenset[str]) -> set[str | None]:
    """Return the nodes that have acknowledged a write."""
    return {op.node for op in _client_ops(history, "ok") if op.f not in reads}


def common_error(ops: Sequence[Op]) -> str:
    """Return the text of the most frequent error of these operations."""
    texts = Counter(_error_text(op) for op in ops)
    [(most_frequent, _count)] = texts.most_common(1)
    return most_frequent


def _error_text(op: Op) -> str:
    """Return the text of an operation's error, which is either a text or a pair of a code and a text."""
    if isinstance(op.error, list | tuple):
        return str(op.error[-1])
    return str(op.error)


def _explained(failed: Sequence[Op], *, has_peers: bool) -> str:
    """Quote the usual error of operations that the nodes should have served, and say what causes it."""
    error = common_error(failed)
    if any(isinstance(op.error, list | tuple) and op.error[0] == MALFORMED_REPLY for op in failed):
        advice = "return the type that the workload expects (see `splitbrain list workloads NAME`)"
    elif CREDENTIALS.search(error):
        advice = "the server asks for authentication, so log in when the client opens, or turn that off"
    elif re.search("connection refused|no route|unreachable|not known", error, re.IGNORECASE):
        advice = (
            "the node does listen, so connect to the `host` and `port` that `open` gets, not to fixed ones"
        )
    elif error.endswith(REJECTED):
        advice = "`invoke` returned False each time; raise OSError with the server's response to see why"
    elif ErrorKind.TIMEOUT in classify(error) or "timeout" in error.lower():
        advice = "check that the client sends whole requests"
        if has_peers:
            advice += ", and that the nodes reach each other"
    elif ErrorKind.UNAVAILABLE in classify(error):
        serving = "the nodes form a cluster" if has_peers else "the node is set up to serve alone"
        advice = f"check that {serving}, and that `ready` waits for that"
    else:
        return error
    return f"{error}; {advice}"


def _missing_results(history: Sequence[Op]) -> str:
    """Recognize a client whose reads all return nothing, although its writes succeed."""
    done = _client_ops(history, "ok")
    results = [op for op in done if op.f in RESULTS]
    writes = [op.f for op in done if op.f not in RESULTS]
    if len(results) < ATTEMPTS_MIN or len(writes) < ATTEMPTS_MIN:
        return ""
    if any(op.value not in (None, []) for op in results):
        return ""
    kinds = " and ".join(f"`{kind}`" for kind in sorted(set(writes)))
    return (
        f"every `{results[0].f}` returned nothing, although writes were acknowledged; check that `invoke` has a "
        f"`return` for the value, that it handles {kinds}, and that it raises an error for a rejected request"
    )


def _separate_stores(history: Sequence[Op]) -> str:
    """Recognize nodes that only ever return what was sent to themselves."""
    sent: defaultdict[str | None, set[tuple[str, Any]]] = defaultdict(set)
    seen: defaultdict[str | None, set[tuple[str, Any]]] = defaultdict(set)
    for op in _client_ops(history, "ok", "info"):
        values = {(str(op.key), leaf) for leaf in _leaves(op.value) if leaf is not None}
        if op.f in RESULTS:
            seen[op.node] |= values
        else:
            sent[op.node] |= values
    if len(seen) < 2 or sum(map(len, seen.values())) < ATTEMPTS_MIN:
        return ""
    if not all(values <= sent[node] for node, values in seen.items()):
        return ""
    return (
        "no node ever returned what was written through another, so the nodes have not formed one cluster; tell them "
        "their peers from `place.addresses` or in `setup`, or declare __splitbrain__ = {'nodes': 1}"
    )


def _other_type(history: Sequence[Op]) -> str:
    """Recognize a register's read that returns a row or a whole response in place of the value."""
    written_types = {type(op.value) for op in _client_ops(history, "invoke") if op.f == "write"}
    if not written_types:
        return ""
    for op in _client_ops(history, "ok"):
        if op.f == "read" and op.value is not None and type(op.value) not in written_types:
            return f"the client's `read` returned {op.value!r}; return the integer itself, or None for a missing key"
    return ""


def _false_for_empty(history: Sequence[Op]) -> str:
    """Recognize a client whose ``dequeue`` returns False, instead of None, for an empty queue."""
    ended = [op for op in _client_ops(history, "ok", "fail") if op.f == "dequeue"]
    rejected = [op for op in ended if REJECTED in str(op.error)]
    if len(rejected) < ATTEMPTS_MIN or any(op.type == "ok" and op.value is None for op in ended):
        return ""
    return "`dequeue` never found the queue empty, but returned False, which means rejected; return None then"


def _client_ops(history: Sequence[Op], *types: str) -> list[Op]:
    return [op for op in history if op.type in types and op.process != NEMESIS]


def _leaves(value: Any) -> Iterator[Any]:
    """Yield the scalars in a nested value."""
    if isinstance(value, dict):
        for part in value.values():
            yield from _leaves(part)
    elif isinstance(value, list | tuple):
        for part in value:
            yield from _leaves(part)
    else:
        yield value


def _as_bytes(text: str) -> tuple[str, str]:
    """Decode base64 text. Return the ``repr`` of the bytes and their text, or two empty texts if it is not base64."""
    try:
        content = base64.b64decode(text, validate=True)
    except ValueError:
        return "", ""
    return repr(content), content.decode(errors="replace")
