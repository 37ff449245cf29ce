"""Uses the trace to explain how a removed set element reappeared.

A remove cancels the adds that its node had seen. Every member must keep the remove's tombstone until no member can
still send one of those adds. A member that drops the tombstone too early (event ``forgot``) may accept such an add as
new (event ``learned``), or fail to propagate the remove.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from checkers.formatting import canonical, seconds
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from splitbrain_io.english import count, listing

KIND = "resurrected-element"


class _Remove(msgspec.Struct):
    """A remove operation on a replicated set.

    - ``undone``: the ids of the adds that it cancelled.
    - ``known``: node -> the event in which the node received the remove.
    - ``forgot``: node -> the event in which the node dropped the tombstone.
    """

    event: TraceEvent
    undone: frozenset[str]
    known: dict[str, TraceEvent]
    forgot: dict[str, TraceEvent]


class _Element(msgspec.Struct):
    """The adds and removes of one set element, by id.

    ``returns`` lists the element's resurrections as (event, remove) pairs. In each event, a node accepted a cancelled
    add because it had already dropped that remove's tombstone.
    """

    adds: dict[str, TraceEvent] = {}
    removes: dict[str, _Remove] = {}
    returns: list[tuple[TraceEvent, _Remove]] = []


def explain_resurrections(result: Result, trace: Iterable[TraceEvent]) -> Result:
    """Extend each ``resurrected-element`` anomaly with an explanation from the trace, where there is one."""
    names = {_name(a.data.get("key"), a.data["element"]) for a in result.anomalies if a.type == KIND}
    if not names:
        return result
    stories = _read(trace, names)
    anomalies = [_with_story(a, stories) if a.type == KIND else a for a in result.anomalies]
    return msgspec.structs.replace(result, anomalies=anomalies)


def _name(key: object, element: object) -> bytes:
    return canonical([key, element])


def _read(trace: Iterable[TraceEvent], names: set[bytes]) -> dict[bytes, _Element]:
    stories = {name: _Element() for name in names}
    owners: dict[str, _Element] = {}  # id of an update -> the element that it added or removed
    for event in trace:
        if event.kind == "update":
            story = stories.get(_name(event.data.get("key"), event.data.get("value")))
            if story is not None:
                owners[_id(event)] = story
                _updated(story, event)
        elif event.kind in ("learned", "forgot") and (owner := owners.get(_id(event))) is not None:
            _heard(owner, event)
    return stories


def _id(event: TraceEvent) -> str:
    return str(event.data.get("id"))


def _updated(story: _Element, event: TraceEvent) -> None:
    if event.data.get("f") != "remove":
        story.adds[_id(event)] = event
        return
    undone = frozenset(map(str, event.data.get("removes") or ()))
    story.removes[_id(event)] = _Remove(event, undone, {event.node: event}, {})


def _heard(story: _Element, event: TraceEvent) -> None:
    remove = story.removes.get(_id(event))
    if remove is not None:
        (remove.known if event.kind == "learned" else remove.forgot).setdefault(event.node, event)
    elif event.kind == "learned":
        for remove in story.removes.values():
            if _id(event) in remove.undone and event.node in remove.forgot:
                story.returns.append((event, remove))


def _with_story(anomaly: Anomaly, stories: dict[bytes, _Element]) -> Anomaly:
    story = stories[_name(anomaly.data.get("key"), anomaly.data["element"])]
    shown_by = [str(node) for node in anomaly.data.get("nodes", ())]
    unknown = [r for r in story.removes.values() if any(node not in r.known for node in shown_by)]
    if story.returns:
        text, events = _returned(story)
        back = story.returns[0][0]
        facts: dict[str, object] = {"returned": {"from": back.data.get("from"), "to": back.node}}
    elif unknown:
        remove = unknown[-1]
        unaware = [node for node in shown_by if node not in remove.known]
        text, events = _stayed(remove, unaware)
        facts = {"unaware": unaware}
    else:
        return anomaly
    return anomaly.continued(
        text,
        data={**anomaly.data, **facts},
        trace_indexes=sorted(event.index for event in events),
    )


def _returned(story: _Element) -> tuple[str, list[TraceEvent]]:
    """Explain how a node that had dropped the tombstone received the removed element again from a peer."""
    back, remove = story.returns[0]
    taker, source, forgot = back.node, str(back.data.get("from")), remove.forgot[back.node]
    heard = remove.known.get(source)
    ignorant = heard is None or heard.index > back.index
    why = f"{source} had not yet learned of the remove, and " if ignorant else ""
    others = sorted({event.node for event, _ in story.returns[1:]} - {taker})
    spread = f". {count(len(others), 'more node')} then accepted it: {listing(others)}" if others else ""
    text = (
        f"How the element reappeared: {_undone(remove)}. At {seconds(back.time)} {source} sent the element "
        f"back to {taker}. {why}{taker} had dropped its tombstone at {seconds(forgot.time)}, so it treated "
        f"the element as new{spread}"
    )
    return text, [*(add for name, add in story.adds.items() if name == _id(back)), remove.event, forgot, back]


def _stayed(remove: _Remove, ignorant: list[str]) -> tuple[str, list[TraceEvent]]:
    """Explain that a removed element survived because the members in ``ignorant`` never received the remove."""
    forgot = sorted(remove.forgot.values(), key=lambda event: event.index)
    text = f"Why the element is still present: {_undone(remove)}, and {listing(ignorant)} never learned of the remove"
    if forgot:
        text += (
            f". {listing([event.node for event in forgot])} had received the remove, but started to discard "
            f"tombstones at {seconds(forgot[0].time)}, before the remove had reached every node"
        )
    return text, [remove.event, *forgot]


def _undone(remove: _Remove) -> str:
    return f"it was removed on {remove.event.node} ({seconds(remove.event.time)})"
