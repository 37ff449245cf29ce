"""Sorting edges by source, and finding strongly connected components.

The components are found by Pearce's algorithm (Information Processing Letters 116, 2016), without recursion.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence


def by_source(
    src: Sequence[int],
    dst: Sequence[int],
    cls: Sequence[int],
    start: MutableSequence[int],
    to: MutableSequence[int],
    of: MutableSequence[int],
) -> None:
    """Convert the edge list (``src``, ``dst``, ``cls``) to compressed sparse row form with a stable counting sort.

    Afterwards, the edges of node n are the range ``start[n]:start[n + 1]`` of ``to`` (targets) and ``of`` (edge
    types). ``start`` must initially be all zeros.
    """
    nodes = len(start) - 1
    for edge in range(len(src)):
        start[src[edge]] += 1
    total = 0
    for node in range(nodes):
        total += start[node]
        start[node] = total
    start[nodes] = total
    for back in range(len(src)):
        edge = len(src) - 1 - back
        place = start[src[edge]] - 1
        start[src[edge]] = place
        to[place] = dst[edge]
        of[place] = cls[edge]


def components(
    start: Sequence[int],
    to: Sequence[int],
    of: Sequence[int],
    mask: int,
    inside: Sequence[int],
    barrier: Sequence[int],
    spans: Sequence[int],
    rindex: MutableSequence[int],
    stack: MutableSequence[int],
    calls: MutableSequence[int],
    nexts: MutableSequence[int],
    roots: MutableSequence[int],
) -> None:
    """Find the strongly connected components of a graph in compressed sparse row form (``start``, ``to``).

    Only nodes marked in ``inside`` and edges whose type ``of[e]`` has its bit set in ``mask`` are considered.

    To avoid a quadratic number of real-time edges, points in time are represented by *barrier* nodes, numbered after
    the graph's own nodes. Transaction t has an edge to ``barrier[t]``, the first barrier after its completion (-1 if
    none). Barrier b has edges to barrier b + 1 and to the transactions invoked in between, ``spans[b]:spans[b + 1]``.
    Pass an empty ``barrier`` to ignore real time.

    ``rindex`` (zeroed, one entry per node and barrier) receives each node's component id, or 0 for an excluded node.
    ``stack``, ``calls``, ``nexts`` and ``roots`` are scratch arrays of the same length.
    """
    nodes = len(start) - 1
    timed = len(barrier)
    barriers = len(spans) - 1
    limit = nodes + barriers + 2
    number = limit
    index = 1
    kept = 0
    for origin in range(nodes):
        if not inside[origin] or rindex[origin] != 0:
            continue
        depth = 0
        calls[0] = origin
        nexts[0] = start[origin]
        roots[0] = 1
        rindex[origin] = index
        index += 1
        while depth >= 0:
            node = calls[depth]
            at = nexts[depth]
            target = -1
            if node < nodes:
                high = start[node + 1]
                while at < high:
                    if (mask >> of[at]) & 1 and inside[to[at]]:
                        target = to[at]
                        break
                    at += 1
                if target < 0 and at == high and node < timed and barrier[node] >= 0:
                    target = nodes + barrier[node]
            else:
                high = spans[node - nodes + 1]
                while at < high:
                    if inside[at]:
                        target = at
                        break
                    at += 1
                if target < 0 and at == high and node - nodes + 1 < barriers:
                    target = node + 1
            if target >= 0:
                nexts[depth] = at + 1
                if rindex[target] == 0:
                    depth += 1
                    calls[depth] = target
                    nexts[depth] = start[target] if target < nodes else spans[target - nodes]
                    roots[depth] = 1
                    rindex[target] = index
                    index += 1
                elif rindex[target] < rindex[node]:
                    rindex[node] = rindex[target]
                    roots[depth] = 0
                continue
            low = rindex[node]
            if roots[depth]:
                index -= 1
                while kept > 0 and low <= rindex[stack[kept - 1]]:
                    kept -= 1
                    rindex[stack[kept]] = number
                    index -= 1
                rindex[node] = number
                number -= 1
            else:
                stack[kept] = node
                kept += 1
            depth -= 1
            if depth >= 0 and rindex[node] < rindex[calls[depth]]:
                rindex[calls[depth]] = rindex[node]
                roots[depth] = 0
