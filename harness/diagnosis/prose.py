"""Format values, times, counts and anomaly types as plain text. HTML escaping is left to the templates."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Any

import msgspec

import nemeses.phrases
from checkers.history import Op
from checkers.result import Anomaly

SECOND = 1_000_000_000
QUOTE_MAX = 400

# Re-exported so that reports and fault descriptions format counts, lists and durations alike.
count, listing, duration = nemeses.phrases.count, nemeses.phrases.listing, nemeses.phrases.duration

# A plain-language description of each anomaly type. Lookups ignore case, spaces, dashes and underscores. Sources:
# Adya 1999 (G0..G2), Jepsen, and figure 3 of the Raft paper.
_MEANINGS: dict[str, str] = {
    "nonlinearizable": "the results do not match any order of operations that respects real time",
    "linearizability": "the results do not match any order of operations that respects real time",
    "nopossibleorder": "the results do not match any order of operations that respects real time",
    "compareandsetthatcannothavesucceeded": "a compare-and-set succeeded although the register cannot have held "
    "the expected value",
    "resurrectedvalueawritetookeffecttwice": "an overwritten value reappeared: either its write took effect twice "
    "or the newer write was undone",
    "incompleteread": "a read missed data that existed before the read began",
    "lostwrite": "an acknowledged write was missing from every later read",
    "lostupdate": "an acknowledged update was overwritten by an update that was based on an older value",
    "staleread": "a read returned a value that had already been overwritten",
    "dirtyread": "a read returned a value that was never committed",
    "phantomread": "a read returned a value that was never written",
    "lost": "acknowledged elements are missing from the final reads",
    "lostelement": "an acknowledged element is missing from the final reads",
    "stale": "acknowledged elements were temporarily missing from reads",
    "unexpected": "a read returned an element that was never added",
    "decidedtwice": "the same value was decided at two log indexes",
    "duplicate": "an element appears more than once",
    "duplicates": "an element appears more than once",
    "duplicateappend": "an append was applied more than once",
    "duplicateelements": "an element appears more than once in a list",
    "incompatibleorder": "two reads saw the same list in incompatible orders",
    "internal": "a transaction contradicted its own earlier reads or writes",
    "g0": "transactions overwrote each other in a cycle (dirty write)",
    "g1a": "a transaction read a value written by a failed transaction (dirty read)",
    "g1b": "a transaction read another transaction's intermediate value (intermediate read)",
    "g1c": "transactions depend on each other in a cycle (circular information flow)",
    "fracturedread": "a transaction saw only some of another transaction's writes (fractured read)",
    "causalityviolation": "a transaction saw an effect but missed its cause (causality violation)",
    "gsingle": "a transaction saw one effect of another transaction but missed an earlier one (read skew)",
    "gcursor": "a transaction read one version and then overwrote a later version that it never saw (lost update)",
    "thinairread": "a read returned a value that was never written",
    "cyclicco": "operations causally depend on each other in a cycle",
    "writecoinitread": "a read returned no value, although it causally depended on a write",
    "writecoread": "a read returned an old value, although it causally depended on a newer write",
    "cycliccf": "no single order of the concurrent writes explains the reads",
    "g2item": "transactions missed each other's writes (write skew)",
    "g2": "transactions missed each other's writes (write skew)",
    "g0realtime": "transactions overwrote each other in an order that contradicts real time",
    "g1crealtime": "transactions depend on each other in a cycle that contradicts real time",
    "gsinglerealtime": "a transaction missed a write that completed before it began (stale read)",
    "g2itemrealtime": "transactions missed writes, creating dependencies that contradict real-time order",
    "gnonadjacent": "each transaction in a long cycle missed an effect of the next one (long fork)",
    "gnonadjacentrealtime": "transactions form an anti-dependency cycle that contradicts real time",
    "g0process": "transactions overwrote each other in an order that contradicts process order",
    "g1cprocess": "transactions depend on each other in a cycle that contradicts process order",
    "gsingleprocess": "a process failed to see a write that it had made or seen earlier (stale read)",
    "gnonadjacentprocess": "transactions form an anti-dependency cycle that contradicts process order",
    "g2itemprocess": "transactions missed writes, creating dependencies that contradict process order",
    "dirtyupdate": "a committed write was based on a write from a failed transaction",
    "futureread": "a transaction read its own write before making that write",
    "garbageread": "a read returned a value that was never written",
    "cyclicversions": "the versions of a register are ordered in a cycle",
    "splitbrain": "two nodes acted as leader in the same term",
    "electionsafety": "two nodes became leader in the same term",
    "leaderappendonly": "a leader overwrote or removed entries of its own log",
    "logmatching": "two logs contained the same entry but differed in earlier entries",
    "leadercompleteness": "a new leader's log lacked an entry that had been committed",
    "statemachinesafety": "two nodes applied different entries at the same log index",
    "committedisdurable": "a committed entry was not durably stored on a majority of the nodes",
    "electionrestriction": "a node voted for a candidate whose log was less up to date than its own",
    "executedonce": "a request was executed twice",
    "isolatedleader": "a leader responded to a request while it was cut off from the majority",
    "isolatedcandidate": "a node incremented its term although it could not have won a pre-vote",
    "losttransfer": "the final balances do not match the acknowledged transfers",
    "currenttermcommit": "a leader committed an entry from an earlier term by counting replicas",
    "singlevote": "a node voted for two candidates in the same term",
    "monotoniccommit": "a node's commit index went backwards",
    "monotonicterm": "a node's term went backwards",
    "divergence": "replicas did not agree after every fault was healed",
    "notconverged": "replicas did not agree after every fault was healed",
    "convergence": "replicas did not agree after every fault was healed",
    "duplicateid": "the same ID was issued twice",
    "slowrecovery": "the system took too long to recover after a fault was healed",
    "noprogressafterheal": "no operation succeeded after the last fault was healed",
    "deadkey": "requests for one key kept failing after the last fault was healed, while other keys worked",
    "didnotbite": "a fault was injected but had no observable effect on its targets",
    "duplicated": "an element was returned more often than it was added",
    "readyourwrites": "a client read a value older than its own write",
    "monotonicreads": "a client read a value older than one it had already read",
    "monotonicwrites": "two writes by the same client took effect in reverse order",
    "writesfollowreads": "a client's write took effect before a write that the client had already seen",
    "resurrected": "an element reappeared after it was removed",
    "resurrectedelement": "an element reappeared after it was removed",
    "missingupdate": "an acknowledged update is missing from the final state",
    "phantomelement": "the final state contains an element that was never added",
    "counterovershoot": "a counter was higher than the sum of all attempted increments",
    "counterundershoot": "a counter was lower than the sum of the acknowledged increments",
    "lwwwrongwinner": "a register did not hold the last value written to it",
    "supersededvalue": "a register still held an old value after it had been overwritten",
    "toolate": "the nodes took longer to converge than allowed",
    "liveseendead": "a member was running, but other members considered it dead",
    "deadseenalive": "a member had stopped, but other members considered it alive",
    "backfromthedead": "a stopped member was marked as alive again after being declared dead",
    "falsepositive": "members were declared dead although they never stopped running",
    "fork": "two honest nodes decided different values at the same height",
    "uncertified": "a node decided a value without a quorum of votes",
    "unasked": "the nodes decided a value that no client had requested",
    "unaccounted": "the chain forked, but the evidence does not identify all the nodes that caused the fork",
    "equivocation": "an honest node signed two conflicting messages in the same round",
    "amnesia": "an honest node was locked on one value but voted for another",
    "unproved": "an honest node accepted a proposal on the basis of votes that were never cast",
    "framed": "an honest node accused another node without proof",
    "forged": "a node accepted a forged message",
    "unboundedlog": "a node took no snapshot, so its log grew without bound",
    "unboundedmemory": "a node's memory use grew far beyond the size of its log and snapshot",
    "exception": "a node crashed with an exception in its protocol code",
    "toomanyrounds": "the nodes kept voting without reaching a decision, although no fault was active",
    "currenttermchange": "a leader changed the membership before it had committed an entry from its own term",
    "latestconfiguration": "a node used an outdated membership configuration",
    "staleleader": "a deposed leader kept serving requests",
    "hastyleader": "a new leader served requests before it could know which entries were committed",
    "clingingleader": "a leader did not step down after losing its majority",
    "disturbedleader": "a node disrupted a healthy leader by starting an election",
    "statedivergence": "nodes that applied the same log ended up with different data",
    "failedwritetookeffect": "a read returned a value whose write had failed (dirty read)",
    "valueneverwritten": "a read returned a value that was never written",
    "valuereadbeforeitwaswritten": "a read returned a value before its write was invoked",
    "twocompareandsetsofonevalue": "two compare-and-sets both replaced the same version of a register",
    "standstill": "the cluster took too long to serve clients again after the leader failed",
    "leftbehind": "a node did not catch up with the others",
    "olderincarnation": "a node's view of a member went back to an older incarnation",
    "impossiblevalue": "a counter's value could not be explained by any order of the updates",
    "leadercampaigned": "a leader started an election without stepping down first",
    "deadsuccessor": "leadership was transferred to a node that was down",
    "storm": "nodes exchanged messages endlessly (message storm)",
    "wrongecho": "a response did not echo the payload of its request",
    "twoholders": "two clients held the same lock or task at the same time",
    "useafterexpiry": "a lease was used after it had expired",
    "renewedafterexpiry": "a lease was renewed after it had expired",
    "outlivedlease": "a value still existed after its lease had expired",
    "expiredearly": "a value disappeared before its lease had expired",
    "releasewithoutacquire": "a lock was released by a client that did not hold it",
    "duplicatetoken": "the same fencing token was issued twice",
    "tokennotmonotonic": "fencing tokens did not increase from one holder to the next",
    "staletokenaccepted": "a request was accepted from a client that no longer held the lock or task",
    "claimedtooearly": "a task was assigned before one of its dependencies was done",
    "finishedtwice": "two results were accepted for the same task",
    "reopened": "a finished task was reopened",
    "heldbynobody": "a task was listed with a claim that had never been granted",
    "losttask": "a task was added and then lost",
    "withheld": "workers were told that no task was ready, although a task was available",
    "cancelignored": "a task was still treated as active after it was cancelled",
    "cycleaccepted": "a dependency was accepted although it created a cycle",
    "halfadded": "only some of the tasks in an atomic request were added",
    "retriedtoosoon": "a task was reassigned during its backoff",
}

_OUTCOMES = {
    "ok": "ok",
    "fail": "failed: did not take effect",
    "info": "unknown: may take effect at any later time",
}


def meaning(kind: str) -> str:
    """Return the meaning of an anomaly type, or an empty string for an unknown one."""
    plain = "".join(c for c in kind.casefold() if c.isalnum())
    return _MEANINGS.get(plain, "")


def outcomes(counts: Mapping[str, int]) -> str:
    """Return the counts in words, as in ``1,002 (1,000 ok, 2 without a response)``."""
    named = (("ok", "ok"), ("fail", "failed"), ("info", "unknown"), ("open", "without a response"))
    parts = [f"{counts[kind]:,} {name}" for kind, name in named if counts[kind]]
    return f"{sum(counts.values()):,} ({', '.join(parts)})" if parts else "0"


def outcome(kind: str | None) -> str:
    """Return the completion's type in words. None means that no completion was recorded."""
    return "no response" if kind is None else _OUTCOMES.get(kind, kind)


def compact(value: Any) -> str:
    """Return the value as JSON on one line, or as Python's repr if JSON cannot express it."""
    try:
        return msgspec.json.encode(value).decode()
    except (TypeError, ValueError):
        return repr(value)


def shorten(text: str, limit: int) -> str:
    """Truncate ``text`` to ``limit`` characters. If it was longer, append an ellipsis and its original length."""
    return text if len(text) <= limit else f"{text[:limit]}\u2026 ({len(text)} characters)"


def value(f: str, v: Any) -> str:
    """Return an op's value in words: ``1 -> 2`` for a cas, ``append 1 5, r 1 = [5]`` for a transaction."""
    if v is None:
        return ""
    if isinstance(v, str):
        return v or '""'
    if f == "cas" and isinstance(v, list) and len(v) == 2:
        return f"{compact(v[0])} \u2192 {compact(v[1])}"
    if isinstance(v, list) and v and all(is_step(step) for step in v):
        return ", ".join(_step(step) for step in v)
    return compact(v)


def value_of(op: Op) -> str:
    """Return the value of an op in words. A read that found nothing gives ``null``."""
    return seen(op.f, op.value, ok=op.type == "ok")


def seen(f: str, v: Any, *, ok: bool) -> str:
    """Format the value ``v`` of an operation with function ``f``. A successful read of None gives ``null``."""
    return "null" if v is None and ok and f == "read" else value(f, v)


def is_step(step: Any) -> bool:
    return isinstance(step, list) and len(step) == 3 and isinstance(step[0], str)


def _step(step: list[Any]) -> str:
    f, key, v = step
    if v is None:
        return f"{f} {compact(key)}"
    return f"{f} {compact(key)} {'= ' if f == 'r' else ''}{compact(v)}"


def brief(f: str, v: Any) -> str:
    """Format an operation's value as a short label. Long lists show only their tail, where they usually differ."""
    if isinstance(v, list) and v and all(is_step(step) for step in v):
        text = ", ".join(_step([name, key, _tail(item)]) for name, key, item in v)
    else:
        text = value(f, _tail(v))
    return text.replace('["\u2026",', "[\u2026 ")


def _tail(v: Any) -> Any:
    return ["\u2026", *v[-3:]] if isinstance(v, list) and len(v) > 5 else v


def error(e: Any) -> str:
    if e is None:
        return ""
    if isinstance(e, list) and len(e) == 2 and isinstance(e[0], int) and isinstance(e[1], str):
        return f"{e[1].rstrip(': ')}, code {e[0]}"  # an error as Maelstrom's protocol writes it
    return e if isinstance(e, str) else compact(e)


def seconds(ns: int, digits: int = 3) -> str:
    """Format nanoseconds as seconds: 4,103,900,000 gives ``4.103``.

    The value is truncated rather than rounded, to match the times in the checkers' explanations.
    """
    unit = SECOND // 10**digits
    scaled = abs(ns) // unit
    whole, part = divmod(scaled, 10**digits)
    sign = "\u2212" if ns < 0 and scaled else ""
    return f"{sign}{whole}.{part:0{digits}d}" if digits else f"{sign}{whole}"


def span(start: int, stop: int | None, digits: int = 1) -> str:
    """Return a span of time, as in ``4.1\u20136.0 s``. ``stop`` is None if it never ended."""
    if stop is None:
        return f"from {seconds(start, digits)} s to the end"
    a, b = seconds(start, digits), seconds(stop, digits)
    if digits < 3 and (a == b or stop - start < SECOND // 2):
        return span(start, stop, 3)
    return f"{a} s" if a == b else f"{a}\u2013{b} s"


def measure(name: str, v: Any) -> tuple[str, str]:
    """Format a checker statistic as (label, text), using the unit in its name: ``ok_ppm`` 930388 gives ("ok", "93.04
    %").
    """
    if isinstance(v, int) and name.endswith("_ppm"):
        return _plain(name.removesuffix("_ppm")), f"{v / 10_000:.2f} %"
    if isinstance(v, int) and name.endswith("_rate_milli"):
        return _plain(name.removesuffix("_milli")), f"{v / 1000:,.1f} per second"
    if isinstance(v, list) and len(v) == 2 and name.endswith("_ns"):
        return _plain(name.removesuffix("_ns")), span(*v)
    return _plain(name), figure(v)


def _plain(name: str) -> str:
    return name.replace("_", " ")


def figure(v: Any) -> str:
    """Format a statistic without a unit. Show only the keys of nested dicts, and the length of lists of dicts."""
    if isinstance(v, bool):
        return "yes" if v else "no"
    if isinstance(v, int):
        return f"{v:,}"
    if isinstance(v, float):
        return f"{v:,.3f}".rstrip("0").rstrip(".")
    if isinstance(v, list) and any(isinstance(item, dict) for item in v):
        return count(len(v), "entry", "entries")
    if isinstance(v, dict):
        parts = [str(k) if isinstance(item, dict) else f"{k} {figure(item)}" for k, item in v.items()]
        return listing(parts, 12) or "none"
    return "none" if v == [] else shorten(value("", v), 160)


def quote(anomaly: Anomaly) -> str:
    """Return the checker's own words on one line, without a final period, and cut to ``QUOTE_MAX`` characters."""
    return textwrap.shorten(
        anomaly.summary or anomaly.explanation, QUOTE_MAX, placeholder=" \u2026"
    ).removesuffix(".")


def sentence(text: str) -> str:
    """Capitalize ``text`` and ensure that it ends in punctuation. A leading identifier such as n2 stays lowercase."""
    first = text.split(" ", 1)[0]
    begun = text[0].upper() + text[1:] if first.isalpha() else text
    return begun if begun.endswith((".", "!", "?", ":", ";")) else f"{begun}."
