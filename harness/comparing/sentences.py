"""Formats the result of a campaign comparison as English text."""

from __future__ import annotations

from collections.abc import Callable

from harness.comparing.comparison import Answer, Comparison
from harness.comparing.metrics import METRICS
from splitbrain_io.english import count, listing


def headline(found: Comparison) -> str:
    """Sum up the comparison. What only the second campaign has comes first, however few runs have it."""
    new = new_anomalies(found)
    if not new:
        return _by_metrics(found)
    listed = listing([f"\u201c{answer.title}\u201d in {figure(answer, 1)} runs" for answer in new], 3)
    has_other = any(answer.outcome == "worse" and not answer.new for answer in found.answers)
    return f"{news(found)}: {listed}. {_by_metrics(found) if has_other else ''}".rstrip()


def new_anomalies(found: Comparison) -> list[Answer]:
    """Return what only the second campaign has: first violations of safety, and among them the most frequent."""
    new = (answer for answer in found.answers if answer.new)
    return sorted(new, key=lambda answer: (answer.new != "safety", -answer.second))


def news(found: Comparison) -> str:
    """Say that the second campaign has new anomalies, and of which kind."""
    new = new_anomalies(found)
    number = "a new violation" if len(new) == 1 else f"{len(new)} new violations"
    return f"{found.second} has {number} of {listing(list(dict.fromkeys(answer.new for answer in new)))}"


def _by_metrics(found: Comparison) -> str:
    worse = [answer for answer in found.answers if answer.outcome == "worse" and not answer.new]
    if worse:
        return f"{found.second} is worse than {found.first}: {listing([_worse(answer) for answer in worse])}."
    if found.verdict == "unknown":
        looks = [_worse(answer) for answer in found.answers if answer.suspicious]
        rest = f". It looks worse in {listing(looks)}" if looks else ""
        return f"Too few runs to tell whether {found.second} is worse than {found.first}{rest}."
    better = [answer.words for answer in found.answers if answer.outcome == "better"]
    more = f"; metrics that improved: {listing(better)}" if better else ""
    perhaps = [_worse(answer) for answer in found.answers if _suspicious(answer)]
    if perhaps:
        return (
            f"{found.second} may be worse than {found.first}, but more runs are needed to confirm it: "
            f"{listing(perhaps)}{more}."
        )
    return f"There is no evidence that {found.second} is worse than {found.first}{more}."


def _suspicious(answer: Answer) -> bool:
    """Return whether a metric appears to have regressed, but not by a statistically significant amount."""
    if answer.outcome != "unsure":
        return False
    if answer.unit == "runs":
        return answer.name == "invalid" and answer.second / answer.runs[1] > answer.first / answer.runs[0]
    return answer.low is not None and answer.low > 0


def _worse(answer: Answer) -> str:
    if answer.unit == "runs":
        return f"{answer.words}: {figure(answer, 1)}, up from {figure(answer, 0)}"
    return f"{answer.words}: {change(answer)}"


def compared(found: Comparison) -> str:
    """Describe how many runs were compared, paired or unpaired, and how many were left out."""
    parts = []
    if found.pairs:
        parts.append(f"{count(found.pairs, 'pair')} of runs with the same seed")
    if any(found.others):
        parts.append(f"{found.others[0]} and {found.others[1]} runs with different seeds")
    left = (
        f"; {count(found.left_out, 'run')} excluded (no match in the other campaign)"
        if found.left_out
        else ""
    )
    return f"{listing(parts)}{left}"


def figure(answer: Answer, side: int) -> str:
    """Format one side's value of a metric: ``3 of 40``, ``5.31 ms``, ``0.2 %``."""
    value = (answer.first, answer.second)[side]
    if answer.unit == "runs":
        return f"{value:.0f} of {answer.runs[side]}"
    return METRICS[answer.name].shown(value)


def change(answer: Answer) -> str:
    """Return the difference with its interval: ``32 % higher (28 to 36 %)``, ``2.1 times as high (1.8 to 2.6)``."""
    if answer.unit == "runs" or answer.change is None:
        return ""
    if answer.change == 0 and answer.low == answer.high == 0:
        return "the same in all runs"
    if answer.change > 1:
        return f"{_times(answer.change)} times as high ({_interval(answer, _times)})"
    interval = _interval(answer, lambda end: f"{round(100 * end):+d}", " %")
    if abs(answer.change) < 0.005:
        return f"about the same ({interval})"
    return f"{100 * abs(answer.change):.0f} % {'higher' if answer.change > 0 else 'lower'} ({interval})"


def _interval(answer: Answer, shown: Callable[[float], str], unit: str = "") -> str:
    low, high = (None if end is None else shown(end) for end in (answer.low, answer.high))
    if low and high:
        return f"{low} to {high}{unit}"
    if low:
        return f"at least {low}{unit}"
    return f"at most {high}{unit}" if high else "too few runs for an interval"


def _times(change: float) -> str:
    return f"{float(f'{1 + change:.2g}'):,g}"


def label(answer: Answer) -> str:
    return "new" if answer.new and answer.outcome == "unsure" else answer.outcome


def outcome(answer: Answer) -> str:
    """Describe the significance of the difference in one metric, or how many more runs are needed."""
    if answer.outcome in {"worse", "better"}:
        where = f"worst in {answer.where}; " if answer.where and answer.outcome == "worse" else ""
        return f"{where}a difference this large occurs by chance once in {_rounded(1 / answer.chance)} comparisons"
    if answer.new:
        return "only the second campaign has it; with so few runs, the first may have it too"
    if answer.outcome == "same" and answer.unit == "runs":
        return "no difference"
    if answer.outcome == "same":
        return f"no difference beyond {100 * answer.tolerance:g} %"
    if answer.more is None:
        return (
            "the difference is so close to the tolerance that more runs are unlikely to give a clear result"
        )
    if answer.more == 1:
        return "about 1 more run per campaign is needed to decide"
    return f"about {_rounded(answer.more)} more runs per campaign are needed to decide"


def _rounded(n: float) -> str:
    """Format ``n`` rounded to two significant digits."""
    return f"{float(f'{n:.2g}'):,.0f}"
