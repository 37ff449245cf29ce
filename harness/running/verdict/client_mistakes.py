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
"""so many requests must go the same wrong way before the client is blamed"""
ANSWERS_MIN = 40
"""the same for an outcome that is often right, such as a failed comparison"""
RESULTS = ("read", "dequeue")
"""the operations whose result is data that others have stored"""
NUMBER = re.compile(r"-?\d{1,18}\s{0,2}")
CREDENTIALS = re.compile(
    r"noauth|wrongpass|authenticat|authoriz|password|credential|access denied|permission denied|\b40[13]\b",
    re.IGNORECASE,
)


def text_for_integer(history: Sequence[Op]) -> str:
    """Say so if a result has text or bytes in place of an integer that was stored."""
    sent = [leaf for op in _clients(history, "invoke") for leaf in _leaves(op.value)]
    numbers = {leaf for leaf in sent if type(leaf) is int}
    texts = {leaf for leaf in sent if isinstance(leaf, str)}
    for op in _clients(history, "ok"):
        for leaf in _leaves(op.value):
            if not isinstance(leaf, str) or leaf in texts:
                continue
            for shown, digits in ((repr(leaf), leaf), _as_bytes(leaf)):
                if NUMBER.fullmatch(digits) and int(digits) in numbers:
                    kind = "text" if digits == leaf else "bytes"
                    return (
                        f"the client's `{op.f}` returned the {kind} {shown} for the integer {int(digits)}; "
                        "convert it with int()"
                    )
    return ""


def with_type_hint(result: Result, history: Sequence[Op]) -> Result:
    """Return a result whose anomalies say so if the client returned text for integers."""
    if result.verdict != "invalid" or not (hint := text_for_integer(history)):
        return result
    return replace(
        result, anomalies=[replace(one, data={**one.data, ASSUMPTION: hint}) for one in result.anomalies]
    )


def never_served(history: Sequence[Op]) -> str:
    """Say so if a kind of operation has never succeeded in a run without faults, and quote its error."""
    by_kind: defaultdict[str, list[Op]] = defaultdict(list)
    for op in _clients(history, "ok", "fail", "info"):
        by_kind[op.f].append(op)
    failing = {f: ops for f, ops in by_kind.items() if all(op.type != "ok" for op in ops)}
    unanswered = {f: ops for f, ops in failing.items() if not any(map(answers, ops))}
    has_peers = len({op.node for op in _clients(history, "invoke")}) > 1
    if by_kind and failing == by_kind and unanswered:
        failed = [op for ops in unanswered.values() for op in ops]
        return f"no request succeeded: {_explained(failed, has_peers=has_peers)}"
    for f, ops in unanswered.items():
        if len(ops) >= ATTEMPTS_MIN:
            return f"no `{f}` succeeded: {_explained(ops, has_peers=has_peers)}"
    for f, ops in failing.items():
        if sum(map(answers, ops)) >= ANSWERS_MIN:
            return _missing_results(history) or f"no `{f}` succeeded: {common_error(ops)}"
    return ""


def wrong_results(history: Sequence[Op]) -> str:
    """Name a mistake that would explain why a history without faults is not valid; "" if none is evident."""
    rules = (text_for_integer, _missing_results, _separate_stores, _other_type, _false_for_empty)
    return next(filter(None, (rule(history) for rule in rules)), "")


def undeclared_refusals(history: Sequence[Op], reads: frozenset[str]) -> Iterator[str]:
    """Say so if a node serves no writes in a run without faults, and the client reports that in a wrong way."""
    by_node: defaultdict[str | None, list[Op]] = defaultdict(list)
    for op in _clients(history, "ok", "fail", "info"):
        if op.f not in reads:
            by_node[op.node].append(op)
    remedy = 'if it is a follower, raise RefusedError(11, "not the leader") for'
    for node, ops in by_node.items():
        unknown = [op for op in ops if op.type == "info"]
        compared = [op for op in ops if op.f == "cas" and REJECTED in str(op.error)]
        if any(op.type == "ok" for op in ops):
            continue
        if len(unknown) >= ATTEMPTS_MIN:
            yield f"writes through {node} have unknown outcomes ({common_error(unknown)}); {remedy} that response"
            return
        if compared and len(ops) - len(compared) >= ATTEMPTS_MIN:
            yield f"{node} accepts no writes, yet `cas` returns False, which claims another value; {remedy} `cas` too"
            return


def writing_nodes(history: Sequence[Op], reads: frozenset[str]) -> set[str | None]:
    """Return the nodes that have acknowledged a write."""
    return {op.node for op in _clients(history, "ok") if op.f not in reads}


def common_error(ops: Sequence[Op]) -> str:
    """Return the text of the most frequent error of these operations."""
    texts = Counter(str(op.error[-1] if isinstance(op.error, list | tuple) else op.error) for op in ops)
    return texts.most_common(1)[0][0]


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
    done = _clients(history, "ok")
    results = [op for op in done if op.f in RESULTS]
    if min(len(results), len(done) - len(results)) < ATTEMPTS_MIN:
        return ""
    if any(op.value not in (None, []) for op in results):
        return ""
    return (
        f"every `{results[0].f}` returned nothing, although writes were acknowledged; check that `invoke` has a "
        "`return` for the value, and that it raises an error if the server rejects a request"
    )


def _separate_stores(history: Sequence[Op]) -> str:
    """Recognize nodes that only ever return what was sent to themselves."""
    sent: defaultdict[str | None, set[tuple[str, Any]]] = defaultdict(set)
    seen: defaultdict[str | None, set[tuple[str, Any]]] = defaultdict(set)
    for op in _clients(history, "ok", "info"):
        values = {(str(op.key), leaf) for leaf in _leaves(op.value) if leaf is not None}
        (seen if op.f in RESULTS else sent)[op.node] |= values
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
    types = {type(op.value) for op in _clients(history, "invoke") if op.f == "write"}
    for op in _clients(history, "ok") if types else ():
        if op.f == "read" and op.value is not None and type(op.value) not in types:
            return f"the client's `read` returned {op.value!r}; return the integer itself, or None for a missing key"
    return ""


def _false_for_empty(history: Sequence[Op]) -> str:
    ended = [op for op in _clients(history, "ok", "fail") if op.f == "dequeue"]
    rejected = [op for op in ended if REJECTED in str(op.error)]
    if len(rejected) < ATTEMPTS_MIN or any(op.type == "ok" and op.value is None for op in ended):
        return ""
    return "`dequeue` never found the queue empty, but returned False, which means rejected; return None then"


def _clients(history: Sequence[Op], *types: str) -> list[Op]:
    return [op for op in history if op.type in types and op.process != NEMESIS]


def _leaves(value: Any) -> Iterator[Any]:
    if isinstance(value, dict | list | tuple):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _leaves(part)
    else:
        yield value


def _as_bytes(text: str) -> tuple[str, str]:
    """Return how Python shows the bytes that a history would store as this text, and their content."""
    try:
        content = base64.b64decode(text, validate=True)
    except ValueError:
        return "", ""
    return repr(content), content.decode(errors="replace")
