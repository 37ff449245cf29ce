"""Describe trace events in words."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from checkers.record import TraceEvent
from checkers.replicas.invariants import rule_in
from checkers.requests import OWN_CLIENTS, SETUP_CLIENT, named, ordinal, parse, plain_name
from harness.diagnosis import prose

_LABELLED_ID = re.compile(r"\bc[^\s~]* ?~\d+[+-]\d+:-?\d+")
"""a request of a client to which a hunt has given an unusual name"""


def _request(identity: str) -> str:
    """Describe a client request id: ``c4:12`` gives ``client 4's 12th operation``."""
    if found := parse(str(identity)):
        return f"client {found[0]}'s {ordinal(found[1])} operation"
    client = str(identity).partition(":")[0]
    if client == SETUP_CLIENT:
        return "a setup request"
    return "a request from Splitbrain itself" if OWN_CLIENTS.fullmatch(client) else identity


def _update(identity: str) -> str:
    """Describe an update by its origin and number: ``n3/65fc39a4:6`` gives ``n3's update #6``."""
    found = re.fullmatch(r"([^/:]+)(?:/\w+)?:(\d+)", str(identity))
    return f"{found[1]}'s update #{found[2]}" if found else f"update {identity}"


def _without_label(identity: re.Match[str]) -> str:
    found = parse(identity[0])
    return f"c{found[0]}:{found[1]}" if found else identity[0]


def with_plain_ids(text: str) -> str:
    """Spell out the ids in what nodes and their checks say: ``request c3:1`` gives ``request #1 of client 3``."""
    text = _LABELLED_ID.sub(_without_label, text)
    text = re.sub(rf"\b{OWN_CLIENTS.pattern}:\d+\b", "from Splitbrain itself", text)
    text = re.sub(r"\b(read|write) (c\d+:\d+)\b", r"\1 (request \2)", text)  # the number counts all requests
    text = re.sub(r"""(?<![\w"'])c(\d+):(\d+)\b""", r"#\2 of client \1", text)
    origins = set(re.findall(r"\b(n\d+)/([0-9a-f]{8}):", text))
    if len(origins) > len(dict(origins)):
        return text  # only the ids tell a node's incarnations apart
    return re.sub(r"\b(n\d+)/[0-9a-f]{8}:(\d+)\b", r"#\2 of \1", text)


def with_plain_timestamps(text: str) -> str:
    """Name the writer in a register's timestamp by its node: ``[17, n2/27878140]`` gives ``17 from n2``."""
    return re.sub(r'(timestamp \(?)\[(\d+), ?"?(n\d+)/[0-9a-f]{8}"?\]', r"\1\2 from \3", text)


def invariant_reason(event: TraceEvent, length: int) -> str:
    """Say why an invariant failed, cut to ``length``. The name of a rule follows the reason instead of leading it."""
    why = str(event.data.get("why") or "")
    rule = rule_in(why)
    if not rule:
        return prose.cut(why, length)
    reason = prose.cut(why.removeprefix(f"{rule}: "), length)
    if re.search(r" \([a-z ]+\)$", reason):  # one remark in parentheses is enough
        return f"{reason[:-1]}; rule `{rule}`)"
    return f"{reason} (rule `{rule}`)"


def invariant_words(name: str) -> str:
    """Refer to an invariant so that its identifier reads as one."""
    return f"the invariant `{name}`"


def client_words(name: str) -> str:
    """Name the sender of a request: ``c4`` gives ``client 4``."""
    return (
        "Splitbrain itself"
        if OWN_CLIENTS.fullmatch(name)
        else re.sub(r"^c(?=\d+$)", "client ", plain_name(name))
    )


def alteration_words(data: dict[str, Any]) -> str:
    """Describe a message that a Byzantine node altered (nodes/alterations.py)."""
    sent = f"sent {client_words(str(data.get('to')))} a false {data.get('type')}"
    if isinstance(true := data.get("instead_of"), dict):
        return f"{sent}, instead of the {true.get('type')} for {client_words(str(true.get('to')))}"
    false, true = (prose.cut(prose.compact(data.get(name)), prose.VALUE_MAX) for name in ("false", "true"))
    return f"{sent}: `{data.get('field') or 'its content'}` was {false} instead of {true}"


def _describe_statement(event: TraceEvent) -> str:
    """Describe a signed proposal or vote: the node's own, or one that it received.

    A node reports its own only once it is durable, which may be later than the step that signed it.
    """
    data = event.data
    did = "recorded its own" if data["by"] == event.node else f"received {data['by']}'s"
    block = f"block {data['value'][:8]}" if data["value"] else "no block"
    return f"{did} {data['kind']} for {block} in round {data['round']} of height {data['height']}"


def _appended(data: dict[str, Any]) -> str:
    entries, first = data.get("entries", []), data.get("index", 0)
    shown = [
        f"{first + n} (term {term}{f', {_request(who)}' if who else ''})"
        for n, (term, who) in enumerate(entries)
    ]
    return f"appended {'entry' if len(shown) == 1 else 'entries'} {prose.listing(shown, 5)}"


def _role(data: dict[str, Any]) -> str:
    if data["role"] == "unknown":
        return "stopped reporting its role"
    more = (f"{name} {v}" for name, v in data.items() if name != "role" and (name, v) != ("term", 0))
    return " in ".join(filter(None, (f"became {data['role']}", ", ".join(more))))


def _started(data: dict[str, Any]) -> str:
    begun = f"started (incarnation {data['incarnation']})" if "incarnation" in data else "started"
    if "last_index" not in data:
        return begun
    return (
        f"{begun} in term {data.get('term', '?')}; "
        f"its log ended at entry {data.get('last_index', '?')} (term {data.get('last_term', '?')})"
    )


def _describe_membership(event: TraceEvent) -> str:
    """Describe a membership event, in which one node marks another as alive, suspect or dead."""
    data = event.data
    if data["member"] == event.node:
        return f"declared itself {data['state']} (incarnation {data['incarnation']})"
    by = f", as reported by {data['from']}" if data.get("from") not in (None, event.node) else ""
    return f"marked {data['member']} as {data['state']} (incarnation {data['incarnation']}{by})"


def _reported(event: TraceEvent) -> str:
    fields = ", ".join(
        f"{name.replace('_', ' ')} {prose.figure(value)}" for name, value in event.data.items()
    )
    return ": ".join(filter(None, (f"reported {event.kind.replace('_', ' ')}", fields)))


_EVENT_FORMATTERS: dict[str, Callable[[dict[str, Any]], str]] = {
    "role": _role,
    "altered": alteration_words,
    "unsynced": lambda d: (
        f"lost {d['lost_writes']:,} writes ({d['lost_bytes']:,} bytes) and {d['lost_names']} directory "
        f"entries after {d['syncs']:,} sync calls"
    ),
    "believes": lambda d: f"considered {d['master']} the master",
    "vote": lambda d: f"voted for {d['for']} in term {d['term']}",
    "append": _appended,
    "truncate": lambda d: f"removed the entries after {d['after']} from its log",
    "snapshot": lambda d: f"replaced its log up to entry {d['last_index']} with a snapshot",
    "commit": lambda d: f"committed up to entry {d['index']} (of term {d['entry_term']}) in term {d['term']}",
    "apply": lambda d: f"applied its log up to entry {d['index']}",
    "started": _started,
    "decide": lambda d: (
        (
            f"decided block {d['id'][:8]} at height {d['height']}, round {d['round']}: "
            f"{prose.listing([_request(one) for one in d['value']] or ['no request'], 6)}"
        )
        if "height" in d
        else f"decided {with_plain_ids(named(str(d['value'])))} at index {d['index']}"
    ),
    "conflict": lambda d: f"reported that {d['by']} had signed conflicting messages",
    "update": lambda d: (
        f"accepted {'add' if d['f'] == 'count' else d['f']} {prose.compact(d['value'])} as {_update(d['id'])}"
    ),
    "learned": lambda d: f"received {_update(d['id'])} from {d['from']}",
    "forgot": lambda d: f"dropped the tombstone for a removal ({_update(d['id'])})",
    "usage": lambda d: (
        f"held {d['data_bytes'] or 0:,} bytes of data and a {d['log_bytes']:,}-byte log; it had sent "
        f"{d['sent_bytes']:,} bytes so far"
    ),
    "health": lambda d: "was healthy" if d["healthy"] else f"was not healthy: {d['why']}",
    "panic": lambda d: f"crashed: {d['why']}",
    "hang": lambda _: "began a step that never returned",
    "inner_crash": lambda d: f"had a thread or child process crash: {d.get('line') or d['signal']}",
    "state": lambda d: f"held data with checksum {d['state']} after entry {d['index']}",
    "incompatible": lambda d: (
        f"could not read {'the field ' + d['field'] + ' of ' if d['field'] else ''}the {d['writer']} version's "
        f"{d['what']} {d['tag']}"
    ),
    "invariant": lambda d: f"invariant {d['name']} failed" + (f": {d['why']}" if d.get("why") else ""),
    "cue": lambda d: f"was chosen for any waiting {d['name']} fault",
    "killed": lambda _: "killed",
    "disk_lost": lambda d: f"lost its disk, which held {d.get('lost_bytes', 0):,} bytes",
    "power_lost": lambda d: f"lost power, discarding {d.get('lost_bytes', 0):,} unsynced bytes",
    "paused": lambda _: "paused",
    "resumed": lambda _: "resumed",
}


def trace_words(event: TraceEvent) -> str:
    """Describe an event, as in ``became leader in term 3``. Of an unknown event, list the fields."""
    formatter = _EVENT_FORMATTERS.get(event.kind)
    try:
        if event.kind == "member":
            return _describe_membership(event)
        if event.kind == "heard":
            return _describe_statement(event)
        return formatter(event.data) if formatter else _reported(event)
    except KeyError, TypeError, ValueError:
        return _reported(event)
