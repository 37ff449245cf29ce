"""The names that recorders give to the fields of an operation, and their words for its outcome."""

from __future__ import annotations

import re
from functools import lru_cache

from checkers.synonyms import spelled

FIELDS = ("index", "time", "process", "type", "f", "key", "value", "node", "error")
"""the fields of an op, in the order of checkers/kernels/text.py"""
ROLES = (*FIELDS, "call", "return", "output", "expected", "found", "id")
"""what the option ``fields`` can say that a field is"""

PREVIOUS_NAMES = frozenset(
    {"prev", "previous", "old", "prevvalue", "previousvalue", "oldvalue", "prevval", "oldval"}
)
OUTPUT_NAMES = ("output", "out", "result", "res", "response", "resp", "reply", "ret", "return", "returned")
INPUT_NAMES = (
    "input",
    "in",
    "request",
    "req",
    "op",
    "operation",
    "command",
    "cmd",
    "call",
    "args",
    "params",
    "action",
)
FLAGS = ("ok", "success", "succeeded", "successful", "applied", "swapped", "committed", "acked", "completed")
"""fields that are true if the operation succeeded"""

_NAMES = {
    "process": "p proc pid client clientid clientidx cid thread threadid tid worker workerid session sessionid "
    "processid procid actor goroutine",
    "f": "op operation function func fn method action command cmd optype opname opkind operationtype kind type",
    "key": "k register reg object obj resource topic account keyname",
    "value": "v val input in arg args argument arguments params payload data new newvalue newval to element elem "
    "item delta amount writevalue inputvalue mops ops",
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
    **{role: role for role in ROLES},
}

_UNITS = {
    "ns": 1,
    "nano": 1,
    "us": 10**3,
    "micro": 10**3,
    "ms": 10**6,
    "milli": 10**6,
    "s": 10**9,
    "sec": 10**9,
}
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

_INCIDENTAL = (
    r"(?:latency|duration|elapsed|took|attempt|retries|retry|debug|trace|span|note|comment|message|msg|reason|"
    r"exception|server|host|replica|leader|endpoint|target(?:node|server)|term|final|node|seq).*|id|i|opid|req(?:uest)?id"
)
"""fields that describe how an operation was served or recorded, not what it did"""

RETURN, ABSENT, UNCLEAR = "return", "absent", "unclear"
_WORDS = {
    "invoke": "invoked invocation call called start begin request req send inv",
    RETURN: "returned ret response respond resp res reply end finish complete completion result",
    "ok": "okay success succeeded successful done completed committed commit "
    "ack acked acknowledged applied found stored",
    "fail": "failed failure aborted abort rejected mismatch conflict "
    "casfailed casmismatch preconditionfailed rolledback",
    "info": "unknown timeout timedout indeterminate pending maybe crashed crash "
    "ambiguous uncertain incomplete errmaybe",
    ABSENT: "notfound missing nokey errnokey keynotfound empty",
    UNCLEAR: "error err exception unavailable",
}
OUTCOMES = {word: kind for kind, words in _WORDS.items() for word in (kind, *words.split())}
"""word -> the type of an op, or ``RETURN`` (some completion), ``ABSENT`` (ok, without a value) or ``UNCLEAR``"""
OUTCOME_NAMES = frozenset(
    {"type", "status", "outcome", "state", "phase", "event", "eventtype", "kind", "code", "statuscode"}
)


def role_of(name: str) -> str | None:
    """Return what a field of this name usually is. Its values may show otherwise."""
    return _ROLES.get(spelled(name))


def is_incidental(name: str) -> bool:
    return re.fullmatch(_INCIDENTAL, spelled(name)) is not None


@lru_cache(maxsize=1024)
def time_of(name: str) -> tuple[str, int | None] | None:
    """If a name suggests a time, return whether it is ``call``, ``return`` or ``time``, and its unit in ns."""
    for role, pattern in _TIME_NAMES.items():
        if found := re.fullmatch(pattern, spelled(name)):
            return role, _UNITS.get(found["unit"])
    return None
