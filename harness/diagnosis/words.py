"""Format values, times, counts and anomaly types as plain text. HTML escaping is left to the templates."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Any

import msgspec

import nemeses.words
from checkers.history import Op
from checkers.result import Anomaly

SECOND = 1_000_000_000
QUOTE_MAX = 400

# Re-exported so that reports and fault descriptions format counts, lists and durations alike.
count, listing, duration = nemeses.words.count, nemeses.words.listing, nemeses.words.duration

# A plain-language description of each anomaly type. Lookups ignore case, spaces, dashes and underscores. Sources:
# Adya 1999 (G0..G2), Jepsen, and figure 3 of the Raft paper.
_MEANINGS: dict[str, str] = {
    "nonlinearizable": "no order of the operations that respects real time explains what clients saw",
    "linearizability": "no order of the operations that respects real time explains what clients saw",
    "nopossibleorder": "no order of the operations that respects real time explains what clients saw",
    "compareandsetthatcannothavesucceeded": "a compare-and-set succeeded that cannot have found its expected value",
    "resurrectedvalueawritetookeffecttwice": "a value came back that had been replaced: its write took effect twice, "
    "or the newer one was undone",
    "incompleteread": "a read lacks what had been there before it began",
    "lostwrite": "an acknowledged write is missing from every later read",
    "lostupdate": "an acknowledged update was overwritten by one that never saw it",
    "staleread": "a read returned a value that had already been replaced",
    "dirtyread": "a read returned a value that was never committed",
    "phantomread": "a read returned a value that nobody wrote",
    "lost": "acknowledged elements are missing from the final reads",
    "lostelement": "an acknowledged element is missing from the final reads",
    "stale": "acknowledged elements were missing from later reads before they appeared",
    "unexpected": "a read returned an element that nobody added",
    "duplicate": "an element appears more than once",
    "duplicates": "an element appears more than once",
    "duplicateappend": "one append was applied more than once",
    "duplicateelements": "an element appears more than once in a list",
    "incompatibleorder": "two reads saw the same list in orders that contradict each other",
    "internal": "a transaction contradicts its own earlier steps",
    "g0": "transactions overwrote each other in a cycle (dirty write)",
    "g1a": "a transaction read a value of one that failed (dirty read)",
    "g1b": "a transaction read a value from the middle of another (intermediate read)",
    "g1c": "transactions depend on each other in a circle (circular information flow)",
    "fracturedread": "a transaction saw only a part of what another one wrote (fractured read)",
    "causalityviolation": "a transaction missed what came before something that it saw (broken causality)",
    "gsingle": "a transaction saw one effect of another but missed an earlier one (read skew)",
    "gcursor": "a transaction read one version and wrote over a later one, which it never saw (lost update)",
    "thinairread": "a read returned a value that nobody wrote",
    "cyclicco": "operations each depend on what the next one did, in a circle",
    "writecoinitread": "a read found nothing, although it depends on a write that had been there",
    "writecoread": "a read returned a value that had been replaced by something it depends on",
    "cycliccf": "no one order of the concurrent writes explains what was read",
    "g2item": "transactions each missed what the other wrote (write skew)",
    "g2": "transactions each missed what the other wrote (write skew)",
    "g0realtime": "transactions overwrote each other in an order that contradicts real time",
    "g1crealtime": "transactions depend on each other in a circle that contradicts real time",
    "gsinglerealtime": "a transaction missed an effect that was complete before it began (stale read)",
    "g2itemrealtime": "transactions each missed what the other wrote, in an order that contradicts real time",
    "gnonadjacent": "transactions each missed an effect of the next in a longer circle (long fork)",
    "gnonadjacentrealtime": "transactions missed each other's effects in a circle that contradicts real time",
    "g0process": "transactions overwrote each other in an order that contradicts that of one process",
    "g1cprocess": "transactions depend on each other in a circle that contradicts the order of one process",
    "gsingleprocess": "a process missed an effect of what it had done or seen before (stale read)",
    "gnonadjacentprocess": "transactions missed each other's effects, against the order of one process",
    "g2itemprocess": "transactions each missed what the other wrote, against the order of one process",
    "dirtyupdate": "a transaction that committed built on one that had failed",
    "futureread": "a transaction read what it wrote only later",
    "garbageread": "a read returned what nobody wrote",
    "cyclicversions": "values of a register each seem to come before the other",
    "splitbrain": "two members acted as the leader of one term",
    "electionsafety": "two members became leader in one term",
    "leaderappendonly": "a leader overwrote or removed entries of its own log",
    "logmatching": "two logs hold the same entry but differ before it",
    "leadercompleteness": "a new leader's log lacks an entry that had been committed",
    "statemachinesafety": "two members applied different entries at the same place of the log",
    "committedisdurable": "a committed entry was not safely stored on a majority of the members",
    "electionrestriction": "a member voted for a candidate whose log is less up to date than its own",
    "executedonce": "one request was executed twice",
    "isolatedleader": "a leader answered though no majority can have confirmed that it still led",
    "isolatedcandidate": "a member raised its term though no majority can have agreed to vote for it",
    "losttransfer": "the final balances do not match the acknowledged transfers",
    "currenttermcommit": "a leader took an entry of an earlier term for committed because enough members hold it",
    "singlevote": "a member voted for two candidates in one term",
    "monotoniccommit": "a member's commit index went backwards",
    "monotonicterm": "a member's term went backwards",
    "divergence": "replicas did not agree after every fault was healed",
    "notconverged": "replicas did not agree after every fault was healed",
    "convergence": "replicas did not agree after every fault was healed",
    "duplicateid": "one id was handed out twice",
    "slowrecovery": "the system took too long to answer again after a fault was healed",
    "noprogressafterheal": "nothing succeeded any more after the last fault was healed",
    "deadkey": "requests kept failing after the last fault was healed, while other keys worked",
    "didnotbite": "a fault was applied, and nothing on the affected side shows it",
    "duplicated": "an element was returned more often than it was added",
    "readyourwrites": "a client read a value older than what it had written itself",
    "monotonicreads": "a client read a value older than what it had read before",
    "monotonicwrites": "two writes of one client took effect the other way round",
    "writesfollowreads": "a write took effect before the one whose value its client had read",
    "resurrected": "an element had been removed, and is there again",
    "resurrectedelement": "an element had been removed, and is there again",
    "missingupdate": "an acknowledged update is missing in the end",
    "phantomelement": "there is something in the end that nobody put there",
    "counterovershoot": "a counter shows more than was ever added to it",
    "counterundershoot": "a counter shows less than what was added to it for certain",
    "lwwwrongwinner": "a register shows another value than that of its last write",
    "supersededvalue": "a register still shows a value that a later write had replaced",
    "toolate": "members came to agree later than was asked for",
    "liveseendead": "a member runs, and others hold it dead",
    "deadseenalive": "a member has stopped, and others take it for alive",
    "backfromthedead": "a stopped member that others knew to be dead was taken for alive again",
    "falsepositive": "members were declared dead that ran all the time",
    "fork": "two honest members decided different values at one height",
    "uncertified": "a member decided something without the votes of a quorum",
    "unasked": "something was decided that no client asked for in that form",
    "unaccounted": "a fork for which too few members are proved guilty",
    "equivocation": "an honest member signed two conflicting messages in one round",
    "amnesia": "an honest member voted against the value on which it was locked",
    "unproved": "an honest member believed a proposal that rests on votes which nobody gave",
    "framed": "an honest member accused another one without a proof",
    "forged": "a member believed something in the name of another that this one never said",
    "unboundedlog": "a node took no snapshot, so its log grew without bound",
    "unboundedmemory": "a node kept in memory what its snapshots no longer hold",
    "exception": "a node crashed on an exception in its protocol",
    "toomanyrounds": "members went on voting without a decision, though nothing disturbed them",
    "currenttermchange": "a leader changed the members before it had committed an entry of its own term",
    "latestconfiguration": "a member went by an outdated list of members",
    "staleleader": "a leader that had been replaced went on answering",
    "hastyleader": "a new leader answered before it could know what had been committed",
    "clingingleader": "a leader went on though no majority followed it",
    "disturbedleader": "a member disturbed a leader that worked, by standing for election",
    "statedivergence": "members that applied the same log hold different data",
    "failedwritetookeffect": "a read returned a value whose write had failed (dirty read)",
    "valueneverwritten": "a read returned a value that nobody wrote",
    "valuereadbeforeitwaswritten": "a read returned a value before anybody had asked to write it",
    "twocompareandsetsofonevalue": "two compare-and-sets both found a value that only one of them can have replaced",
    "standstill": "clients were not served for too long after the leader was gone",
    "leftbehind": "a member did not catch up with the others",
    "olderincarnation": "a member was held for gone again, by news older than its return",
    "impossiblevalue": "a counter shows a value that no order of the updates gives",
    "LeaderCampaigned": "a leader campaigned against itself",
    "dead-successor": "leadership was transferred to a node that was down",
    "invariant-violated": "an invariant of the protocol did not hold",
    "storm": "nodes answered one another without pause",
    "wrongecho": "a reply differs from what was sent",
    "twoholders": "two clients held the same lock or task at one moment",
    "useafterexpiry": "a lease that was over was still used",
    "renewedafterexpiry": "a lease that was over was renewed",
    "outlivedlease": "a value was still there after the lease that it was bound to",
    "expiredearly": "a value was gone before the lease that it was bound to was over",
    "releasewithoutacquire": "a lock was released by a client that did not hold it",
    "duplicatetoken": "one fencing token was given out twice",
    "tokennotmonotonic": "a later holder got a token that is not greater than an earlier one",
    "staletokenaccepted": "a client was obeyed that no longer held the lock or task",
    "claimedtooearly": "a task was given out before another one that it depends on was done",
    "finishedtwice": "two results of one task were accepted",
    "reopened": "a finished task was open again",
    "heldbynobody": "a task is held by a worker who does not know of it",
    "losttask": "a task that was added is gone",
    "lost-task": "a task that had been added is gone",
    "withheld": "a task was ready, and workers were told that none is",
    "cancelignored": "a task was cancelled, and went on all the same",
    "cycleaccepted": "a dependency was accepted that makes a task wait for itself",
    "halfadded": "only some of the tasks of one atomic request were added",
    "retriedtoosoon": "a task was given out again during its backoff",
}

_OUTCOMES = {"ok": "ok", "fail": "failed: did not happen", "info": "unknown: may happen at any later time"}


def meaning(kind: str) -> str:
    """Return the meaning of an anomaly type, or an empty string for an unknown one."""
    plain = "".join(c for c in kind.casefold() if c.isalnum())
    return _MEANINGS.get(plain, "")


def outcomes(counts: Mapping[str, int]) -> str:
    """Return the counts in words, as in ``1,002 (1,000 ok, 2 never answered)``."""
    named = (("ok", "ok"), ("fail", "failed"), ("info", "unknown"), ("open", "never answered"))
    parts = [f"{counts[kind]:,} {name}" for kind, name in named if counts[kind]]
    return f"{sum(counts.values()):,} ({', '.join(parts)})" if parts else "0"


def outcome(kind: str | None) -> str:
    """Return the completion's type in words. None means that no completion was recorded."""
    return "never answered" if kind is None else _OUTCOMES.get(kind, kind)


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
        return _plain(name.removesuffix("_milli")), f"{v / 1000:,.1f} a second"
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
