"""A checker for a service that accepts a limited number of `take` requests per second (docs/checkers.md).

Each request takes effect sometime between its invocation and completion. The checker can therefore prove a violation
only if too many operations both start and finish within the same second.

Install this directory's parent with pip, and `--workload rate-limit` selects the checker. Without installing it, pass
this file to `--workload`. A checker needs only `name`, `anomalies` and `check(record)`; the base class and the other
declarations are optional.
"""

from collections import deque

from splitbrain.checkers import NUMBER, SECOND, Anomalies, AnomalyType, Option, Running, conclude, seconds


class RateLimit(Running):
    name = "rate-limit"
    summary = "Does a rate limiter enforce its limit?"
    guarantee = "Only a limited number of requests succeed in any second."
    accepts = (Option("per_second", NUMBER, "how many takes may succeed in any second", 2),)
    anomalies = Anomalies(AnomalyType("over-limit", "too many requests succeeded within a second"))

    def __init__(self, options=None):
        super().__init__(options)
        self._limit = self.option("per_second")
        self._recent = deque()  # successful takes from the last second
        self._taken = 0

    def ended(self, invoke, begin, op, end):
        if invoke.f != "take" or op.type != "ok":
            return
        self._taken += 1
        self._recent.append(invoke)
        self._recent = deque(i for i in self._recent if i.time > op.time - SECOND)
        if len(self._recent) > self._limit and self.found.room("over-limit"):
            first = min(i.time for i in self._recent)
            self.found.keep(
                "over-limit",
                [*(i.index for i in self._recent), op.index],
                f"{len(self._recent)} takes began and ended between {seconds(first)} and {seconds(op.time)}; "
                f"{self._limit:g} are allowed in a second",
            )

    def result(self):
        why = "" if self._taken else "nothing was taken"
        return conclude(self.name, self.anomalies, self.found, {"operations": self._taken}, why)


CHECKER = RateLimit
