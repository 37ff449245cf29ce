"""Turns the costs that got worse into findings, for simulated and real runs.

One cause often raises several metrics, so those that got worse in the same setup are one finding. Each metric still
needs its own accepting line, with its own limit.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from harness.comparing.metrics import METRICS
from harness.gating.answers import Finding
from harness.gating.costs.results import STALLS, WORSE, Ranking, Result
from harness.gating.versions import acceptance
from splitbrain_io.english import listing

Slowdown = Sequence[Result]
"""the results of one metric that are worse, the worst first"""
EXPLAINING = (STALLS, "unanswered")
"""These lead their finding, because the other costs are divided by the operations that were served."""


def slowdowns(
    ranking: Ranking, protocol: str = "", accepting: Collection[acceptance.Acceptance] = ()
) -> Iterator[Finding]:
    """Yield the findings. An accepted metric stands alone, so that its line excuses no other."""
    unaccepted: list[Slowdown] = []
    for results in ranking.values():
        worse = [result for result in results if result.outcome == WORSE]
        if not worse:
            continue
        finding = _of_metric(worse)
        if any(line.covers(protocol, finding) for line in accepting):
            yield finding
        else:
            unaccepted.append(worse)
    unaccepted.sort(key=lambda worse: (worse[0].metric not in EXPLAINING, -worse[0].excess))
    while unaccepted:
        first, *others = unaccepted
        setups = {result.setup for result in first}
        related = [worse for worse in others if any(result.setup in setups for result in worse)]
        unaccepted = [worse for worse in others if worse not in related]
        yield _joined(first, related, protocol)


def _of_metric(worse: Slowdown) -> Finding:
    worst, *others = worse
    details = [str(result) for result in others]
    if worst.metric == STALLS:
        runs = f"in {worst.figures[1]} runs of the change, and in {worst.old:.0f} of the base"
        return Finding(
            text=f"The cluster got stuck {worst.where}, {runs}: {worst.source}.", key=STALLS, details=details
        )
    return Finding(
        text=f"The {worst}. The tolerance is {worst.allowed}.",
        key=worst.metric,
        percent=round(100 * worst.change, 1),
        details=[f"The largest increase is in {worst.source}."] if worst.source else details,
        places=[worst.place] if worst.place else [],
    )


def _joined(first: Slowdown, related: Sequence[Slowdown], protocol: str) -> Finding:
    finding = _of_metric(first)
    if rejections := first[0].rejections:
        finding.text = f"{rejections} Costs are per successful operation. {finding.text}"
    if related:
        names = [METRICS[worse[0].metric].words for worse in related]
        finding.text += (
            f" The {listing(names, len(names))} rose too; the report has the lines that accept them."
        )
    for other in map(_of_metric, related):
        line = acceptance.suggestion(protocol, other)
        finding.related_keys.append(other.key)
        finding.details += [f"{other.text} It needs its own accepting line: {line}", *other.details]
        finding.places += [place for place in other.places if place not in finding.places]
    return finding
