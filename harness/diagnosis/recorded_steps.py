"""Facts about crashes, from the recorded messages, writes and changes of state (harness/storage/messages_file.py).

They hold for any protocol, because the simulator records them without the protocol's help.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import dropwhile

from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.references import Reference, Sentence
from harness.diagnosis.roles import ENDS
from harness.storage import messages_file as kinds
from harness.storage.messages_file import Activity, read_messages

ATTRIBUTES_MAX = 4
STEPS = kinds.TIMER, kinds.STATE, kinds.WRITE


def recorded_facts(case: Case, faults: Sequence[Fault], seen: int) -> list[Sentence]:
    """Say what the nodes that ``faults`` crashed had not yet synced, and how their state differed afterwards."""
    crashes = [fault for fault in faults if fault.crashed]
    if not crashes or case.directory is None:
        return []
    activities = read_messages(case.directory)
    restarted = crashes[0].crashed if (crashes[0].stop or 0) <= seen else []
    restarts = [_changed_by_restart(node, crashes[0], activities) for node in restarted]
    return [fact for fact in (_sent_before_sync(crashes, seen, activities), *restarts) if fact]


def _citing(text: str, cited: Sequence[Activity], activities: Sequence[Activity]) -> Sentence:
    lines = (line for line, one in enumerate(activities, 1) if any(one is other for other in cited))
    return Sentence(text, tuple(Reference(kinds.MESSAGES_FILE, line) for line in lines))


def _sent_before_sync(faults: Sequence[Fault], seen: int, activities: Sequence[Activity]) -> Sentence | None:
    """Find a response that left before its write was synced, where one of ``faults`` then cut the node's power."""
    for crash, pending in _power_losses(activities):
        at = crash.time_ns
        if at > seen or not any(crash.src in f.lost_writes and f.active(at, at) for f in faults):
            continue
        for write in reversed(pending):  # the earlier ones may have survived
            if sent := _early_response(write, crash, activities):
                records = dict.fromkeys(name for record in write.body.get("records", ()) for name in record)
                names = "/".join(records)
                written = f"`{names}` record" if names else "write"
                text = (
                    f"{sent.src} sent {sent.type} to {sent.dst} at {prose.seconds(sent.sent_ns or 0)} s, before its "
                    f"{written} was synced. It lost power at {prose.seconds(at)} s, "
                    "with that write still unsynced."
                )
                return _citing(text, [sent, write, crash], activities)
    return None


def _early_response(write: Activity, crash: Activity, activities: Sequence[Activity]) -> Activity | None:
    """Return a response to the kind of message that caused ``write``, if one left between it and the ``crash``."""
    delivered = [one for one in activities if one.fate == kinds.DELIVERED]
    causes = {one.step: one for one in delivered if one.dst == crash.src}
    if (asked := causes.get(write.step)) is None:
        return None
    for one in delivered:
        if one.src != crash.src or not write.step <= one.sent_step <= crash.step or one.type == "error":
            continue
        cause = causes.get(one.sent_step) or (asked if one.sent_ns == write.time_ns else None)
        is_response = cause is not None and (cause.type, cause.src) == (asked.type, one.dst)
        if is_response and not any(_is_broadcast(one, other) for other in activities):
            return one
    return None


def _is_broadcast(a: Activity, b: Activity) -> bool:
    """Return whether these are one message to two nodes, such as a leader's proposal. That is no response."""
    is_same = (a.src, a.sent_step, a.type, a.body) == (b.src, b.sent_step, b.type, b.body)
    return is_same and a.kind == kinds.MESSAGE and a.dst != b.dst


def _power_losses(activities: Sequence[Activity]) -> Iterator[tuple[Activity, list[Activity]]]:
    """Yield each power loss that dropped data, with the node's writes that were not yet synced."""
    pending = defaultdict[str, list[Activity]](list)
    for one in activities:
        if one.kind == kinds.WRITE:
            pending[one.src].append(one)
        elif one.kind == kinds.TRACE and one.type == "synced":
            token = one.body.get("token", 0)
            pending[one.src] = [write for write in pending[one.src] if write.body.get("token", 0) > token]
        elif one.kind == kinds.TRACE and one.type in ENDS:
            writes = pending.pop(one.src, [])
            if writes and one.type == "power_lost" and one.body.get("lost_bytes"):
                yield one, writes


def _changed_by_restart(node: str, crash: Fault, activities: Sequence[Activity]) -> Sentence | None:
    """Say how the state of a crashed node differed after its restart; None if that was not recorded."""
    steps = (a for a in activities if a.time_ns >= (crash.start or 0) and a.src == node)
    later = dropwhile(lambda a: a.kind != kinds.TRACE or a.type not in ENDS, steps)
    state = next((a for a in later if a.kind in STEPS), None)
    if state is None or state.kind != kinds.STATE or state.time_ns != crash.stop:
        return None
    first: dict[str, str] = {}
    pairs = [(path, *pair) for path, pair in state.body.items() if isinstance(pair, list) and len(pair) == 2]
    # What is gone comes first, and counters come last.
    for path, *pair in sorted(pairs, key=lambda one: (one[2] is not None, str(one[1]).isdigit())):
        old, new = (value if value is None else prose.cut(str(value), 50) for value in pair)
        if old not in (None, new):
            change = f"{path} = {old} was gone" if new is None else f"{path} went from {old} to {new}"
            first.setdefault(path.partition("[")[0], change)
    told = list(first.values())[: ATTRIBUTES_MAX if len(crash.crashed) < 3 else ATTRIBUTES_MAX // 2]
    changes = "; ".join([*told, "and more"] if 0 < len(told) < len(pairs) else told)
    restart = f"The restart of {state.src} at {prose.seconds(state.time_ns)} s"
    text = f"{restart} changed its state, perhaps by design: {changes}."
    return _citing(text, [state], activities) if changes else None
