"""Notices that a change rejects requests which the base serves. That alone raises each cost per operation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from checkers.history import Op
from checkers.runs.stats import answers, refused
from harness.comparing.sides import REQUESTS_MIN
from harness.errors import one_line
from splitbrain_io.english import listing

ERROR_MAX = 80
RISE_MIN = 0.1
"""the rejected share of a type of request must grow by this much; one of seven nodes gets 14 % of them"""


class Response(NamedTuple):
    """How a request ended. ``rejection`` is the error if a running node declined it."""

    function: str
    node: str
    rejection: str


def responses(ops: Iterable[Op]) -> Counter[Response]:
    """Count how the clients' requests ended."""
    completions = (op for op in ops if op.type != "invoke" and isinstance(op.process, int))
    return Counter(Response(op.f, op.node or "", _rejection(op)) for op in completions)


def _rejection(op: Op) -> str:
    if op.type != "fail" or answers(op) or not refused(op.error):
        return ""
    text = op.error[-1] if isinstance(op.error, list | tuple) else op.error
    return one_line(str(text or op.error))[:ERROR_MAX]


def new_rejections(old: Counter[Response], new: Counter[Response]) -> str:
    """Describe the type of request whose rejected share has grown most; "" if none has grown notably."""
    before = _rejected_shares(old)
    after = _rejected_shares(new)
    rises = {function: share - before[function] for function, share in after.items() if function in before}
    if max(rises.values(), default=0) < RISE_MIN:
        return ""
    function = max(sorted(rises), key=rises.__getitem__)
    added = (response for response, _ in (new - old).most_common() if response.function == function)
    rejected = [response for response in added if response.rejection]
    text = (
        f"The change rejects {100 * after[function]:.0f} % of the {function} requests, "
        f"and the base {100 * before[function]:.0f} %"
    )
    if not rejected:
        return f"{text}."
    error = rejected[0].rejection
    nodes = sorted(response.node for response in rejected if response.rejection == error)
    return f"{text}: {listing(nodes) or 'it'} replied {error!r}."


def _rejected_shares(counts: Counter[Response]) -> dict[str, float]:
    sent = Counter(response.function for response in counts.elements())
    rejected = Counter(response.function for response in counts.elements() if response.rejection)
    return {function: rejected[function] / total for function, total in sent.items() if total >= REQUESTS_MIN}
