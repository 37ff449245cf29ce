"""The names that recorders give to the fields of an operation, and their words for its outcome."""

from __future__ import annotations

import re
from functools import lru_cache

from checkers.synonyms import spelled

FIELDS = ("index", "time", "process", "type", "f", "key", "value", "node", "error")
"""the fields of an op, in the order of checkers/kernels/text.py"""
FIELDS_MAX = 4096
"""how many columns a table may have, and how many different fields the records of a file"""
ROLES = (*FIELDS, "call", "return", "output", "expected", "found", "id", "key=value", "key-part", "argument")
"""what the option ``fields`` can say that a field is.

``expected`` is the old value of a cas, ``id`` pairs two events, and ``key-part`` is a further component of the key.
Fields with the role ``argument`` hold a function's arguments, in the file's order. ``key=value`` splits a text at its
first ``=``, ``:``, comma or space. In a record of a whole operation, ``index`` orders equal times.
"""

PREVIOUS_NAMES = frozenset(
    {"prev", "previous", "old", "prevvalue", "previousvalue", "oldvalue", "prevval", "oldval"}
)
OUTPUT_NAMES = ("output", "out", "result", "res", "response", "resp", "reply", "ret", "return", "returned")
_CALL_NAMES = ("op", "operation", "command", "cmd", "call", "action")
INPUT_NAMES = ("input", "in", "request", "req", "args", "params", *_CALL_NAMES)
FLAGS = ("ok", "success", "succeeded", "successful", "applied", "swapped", "committed", "acked", "completed")
"""fields that are true if the operation succeeded"""
NOTES = ("note", "notes", "comment", "message", "msg", "description")

_NAMES = {
    "process": "p proc pid client clientid clientidx cid thread threadid tid worker workerid session sessionid "
    "processid procid actor goroutine",
    "f": "op operation function func fn method action command cmd optype opname opkind operationtype kind type",
    "key": "k register reg object obj resource topic account keyname",
    "value": "v val input in arg args argument arguments params payload data new newvalue newval to element elem "
    "item delta amount writevalue inputvalue mops ops txn",
    "output": " ".join(OUTPUT_NAMES)
    + " retval returnvalue returnedvalue outputvalue resultvalue readvalue observed "
    "observedvalue got answer total token fence fencingtoken",
    "expected": "expect expectedvalue from compare cmp " + " ".join(sorted(PREVIOUS_NAMES)),
    "found": "exists present hit",
    "error": "err errormessage errmsg",
    "id": "opid operationid requestid reqid callid",
    "time": "t ts timestamp at when",
}
_ROLES = {
    **{name: role for role, names in _NAMES.items() for name in names.split()},
    **{role: role for role in ROLES if role != "argument"},
}

UNITS = {"ns": 1, "us": 10**3, "µs": 10**3, "ms": 10**6, "s": 10**9}
_UNITS = UNITS | {"nano": 1, "micro": 10**3, "milli": 10**6, "sec": 10**9}
_CLOCK = r"(?:t|ts|time|timestamp|at|tick|step|seq|index|idx|unix|mono|monotonic|wall|rel|utc)"
_UNIT = r"(?P<unit>ns|nano|us|micro|ms|milli|sec|s)?(?:s|seconds?|onds?)?"
_TIMES = {
    "call": r"call(?:ed)?|start(?:ed)?|invoked?|invocation|inv|beg[ia]n"
    r"|sent|send|issued?|submit(?:ted)?|req(?:uest)?|t0",
    "return": r"return(?:ed)?|ret|end(?:ed)?|finish(?:ed)?|completed?|completion|res|resp|response|respond(?:ed)?"
    r"|reply|received?|recv|done|stop|ack|t1",
    "time": _CLOCK.replace("|seq|index|idx", ""),
}
_TIME_NAMES = {role: rf"{_CLOCK}?(?:{names}){_CLOCK}{{0,2}}{_UNIT}" for role, names in _TIMES.items()}

_SENSES = {
    "metadata": "latency duration elapsed took attempt attempts retries retry debug trace span note comment message "
    "msg description server host hostname replica leader endpoint addr address port term final node region "
    "zone dc level logger log tags meta metadata bytes size "
    "retried cached redirected build git line thread worker pid "
    "via served handled answered routed route forwarded coordinator follower peer proxy gateway broker backend "
    "instance pod container rack az datacenter connection conn driver hops",
    "scope": "shard seed run test scenario",
    "outcome": "code status err error errno rc exception reason outcome failure",
    "order": "seq seqno sequence index idx i order tick step clock lamport time timestamp ts at wall",
    "output": "output result response reply",
    "input": "version ver revision rev etag ttl expiry expires if cond condition precondition lease txn tx "
    "transaction consistency namespace table db bucket key value val arg input expect expected prev old new token",
}
"""What a word in the name of an unread field says about it; the last such word decides. Metadata describes how
an operation was served or recorded, not what it did. A scope is metadata too, unless it is a part of the key.
"""

RETURN, ABSENT, UNCLEAR = "return", "absent", "unclear"
_WORDS = {
    "invoke": "invoked invocation call called start begin request req send inv",
    RETURN: "returned ret response respond resp res reply end finish complete completion result",
    "ok": "okay success succeeded successful done completed committed commit "
    "ack acked acknowledged applied found stored 200 201 204",
    "fail": "failed failure aborted abort rejected mismatch conflict "
    "casfailed casmismatch preconditionfailed rolledback",
    "info": "unknown timeout timedout indeterminate pending maybe crashed crash "
    "ambiguous uncertain incomplete errmaybe",
    ABSENT: "notfound missing nokey errnokey keynotfound empty 404",
    UNCLEAR: "error err exception unavailable 500 502 503 504",
}
OUTCOMES = {word: kind for kind, words in _WORDS.items() for word in (kind, *words.split())}
"""word -> the type of an op, or ``RETURN`` (some completion), ``ABSENT`` (ok, without a value) or ``UNCLEAR``"""
OUTCOME_NAMES = frozenset(
    {"type", "status", "outcome", "state", "phase", "event", "eventtype", "kind", "code", "statuscode"}
)


def role_of(name: str) -> str | None:
    """Return what a field of this name usually is. Its values may show otherwise."""
    return _ROLES.get(spelled(name))


@lru_cache(maxsize=2 * FIELDS_MAX)
def sense_of(name: str) -> str | None:
    """Return the entry of ``_SENSES`` for a field, or None if its name says nothing."""
    leaf = name.rpartition(".")[2]
    if role_of(leaf) == "id" or ("." in name and role_of(leaf) == "process"):
        return "metadata"
    words = re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", leaf)
    senses = (
        sense for word in words[::-1] for sense, some in _SENSES.items() if word.lower() in some.split()
    )
    by_role = {"output": "output", "key": "input", "value": "input", "expected": "input"}
    return next(senses, by_role.get(role_of(leaf) or "", "order" if time_of(leaf) else None))


@lru_cache(maxsize=2 * FIELDS_MAX)
def time_of(name: str) -> tuple[str, int | None] | None:
    """If a name suggests a time, return whether it is ``call``, ``return`` or ``time``, and its unit in ns."""
    for role, pattern in _TIME_NAMES.items():
        if found := re.fullmatch(pattern, spelled(name)):
            return role, _UNITS.get(found["unit"])
    return None
