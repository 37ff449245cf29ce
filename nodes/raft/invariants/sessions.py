"""Invariants of sessions: they are those that the committed entries give (thesis 6.3).

A mistake here is the same on all nodes, so comparing them shows nothing. Other services than the key-value store may
end sessions in further ways.
"""

from __future__ import annotations

from nodes.kv import KeyValue
from nodes.raft.invariants.observed import Node
from nodes.raft.invariants.violation import ViolationError


def committed(node: Node, first: int) -> None:
    """Check a node that is the first to commit the entries from ``first`` on."""
    core, executed = node.core, node.cluster.executed
    sessions, lasts_ms = core.sessions, core.config.session_ms
    if type(core.machine) is not KeyValue:
        return
    if first <= core.log.start:  # some are compacted already
        node.cluster.executed = {client: (session[0], session[2]) for client, session in sessions.items()}
        return
    clients = _execute(node, first)
    while executed and sessions.now - executed[oldest := next(iter(executed))][1] > lasts_ms:
        if sessions.has_seen(oldest, executed.pop(oldest)[0]):  # nodes sweep at different entries
            raise ViolationError("SessionKept", f"{core.id} still used the expired session of {oldest}")
    for client in (*clients, next(iter(executed), "")):
        if client in executed:
            msg_id, time = executed[client]
            seen = [sessions.has_seen(client, msg_id + step) for step in (-1, 0, 1)]
            if seen != [True, True, False] or sessions[client][2] != time:
                session = sessions.get(client)
                kept = f"had #{session[0]} (log time {session[2]} ms)" if session else "was missing"
                if session and (session[0], session[2]) == (msg_id, time):
                    kept = "misjudged which requests were duplicates"
                why = (
                    f"by the log, request {client}:{msg_id} (log time {time} ms) was that client's last, but "
                    f"{core.id}'s session {kept}"
                )
                raise ViolationError("SessionKept", why)


def _execute(node: Node, first: int) -> list[str]:
    """Note the requests in the newly committed entries that are no duplicates. Return the clients of all."""
    core, executed, clients = node.core, node.cluster.executed, []
    for entry in core.log.slice(first, core.commit + 1 - first):
        if entry.body is not None:
            client, msg_id = entry.client, entry.msg_id
        elif entry.members and (change := entry.members.change) and change.reply:
            client, msg_id = change.client, change.msg_id
        else:
            continue
        clients.append(client)
        last = executed.get(client)
        if last is None or last[0] < msg_id or entry.time - last[1] > core.config.session_ms:
            executed.pop(client, None)
            executed[client] = msg_id, entry.time
    return clients
