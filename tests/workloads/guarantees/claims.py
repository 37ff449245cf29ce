"""The rows of the guarantee table for what each workload claims to find, in the "Finds" sentence of its ``doc``.

Each row is a service with one bug. It must fail with the default settings, on one node and on three, with an anomaly
that fits the claim. ``python -m tests.workloads.guarantees.claims [REGEX [SEEDS]]`` prints how often the rows do.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from unittest.mock import patch

from msgspec import Struct, convert
from msgspec.structs import replace

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.kernel import Effect, Event, Now, Reply, SetTimer, Timer
from nodes.systems import SYSTEMS
from tests.workloads.guarantees import bugs
from tests.workloads.guarantees.rows import ROWS
from tests.workloads.guarantees.table import SYSTEM, Node, Trial, label_of, system_of
from workloads import notes_tasks_locks


class Bug(Struct, frozen=True):
    """A service whose bug is in requests of the type ``target``. ``anomaly`` matches what must be reported."""

    service: type[bugs.Correct]
    target: str = ""
    anomaly: str = ""
    settings: Mapping[str, Any] = {}
    """fields of the run that describe the service or its situation"""
    sizes: Sequence[int] = (1, 3)
    unknown_to: str = ""
    """a checker whose guarantee allows each single reply, and which must therefore say that it tested nothing"""


REGISTERS = {
    "stale reads": [Bug(bugs.ReadsLag, "", "nonlinearizable")],
    "lost updates": [
        Bug(bugs.Drops, "write", "nonlinearizable"),
        Bug(bugs.ComparesNothing, "", "nonlinearizable"),
    ],
    "split brain": [Bug(bugs.Splits, "", "nonlinearizable")],
}
READ_COMMITTED = {"promises": {"isolation": "read-committed"}}
TRANSACTIONS = {
    "violations of transaction isolation": [
        Bug(bugs.DeniesApplied, "txn", "G1a"),
        Bug(bugs.ValidatesNothing, "", "lost-update|G-single|incompatible-order"),
        Bug(bugs.ValidatesOnlyWrites, "", "G2-item"),
        Bug(bugs.ReadsLag, "", "G-single"),
        Bug(bugs.NeverCommits, "", "lost-update|G-single"),
        Bug(bugs.NeverCommits, "", "incompatible-order", READ_COMMITTED, unknown_to="rw-register"),
    ]
}
COUNTERS = {
    "lost": [Bug(bugs.Drops, "add", "impossible-value")],
    "repeated updates": [Bug(bugs.Repeats, "add", "impossible-value")],
}
OR_SETS = {
    "updates that are lost": [
        Bug(bugs.Drops, "add", "missing|vanished"),
        Bug(bugs.Drops, "remove", "resurrected|returned"),
    ],
    "undone": [
        Bug(bugs.Undoes, "add", "missing|vanished"),
        Bug(bugs.Undoes, "remove", "resurrected|returned"),
    ],
    "applied twice": [
        Bug(bugs.Repeats, "add", "resurrected|returned"),
        Bug(bugs.Repeats, "remove", "missing|vanished"),
    ],
}
OLD_VALUE = "missing-update|read-your-writes|monotonic-reads|lww-wrong-winner|lost-update|superseded-value"
MERGED_REGISTERS = {
    "updates that are lost": [Bug(bugs.Drops, "write", OLD_VALUE)],
    "undone": [Bug(bugs.Undoes, "write", OLD_VALUE)],
    "applied twice": [Bug(bugs.Repeats, "write", OLD_VALUE)],
}
DEATH = {
    "start_ms": 1000,
    "stop_ms": 2000,
    "family": "kill",
    "shape": "explicit",
    "target": ["n2"],
    "permanent": True,
}


def growing_set(add: str) -> dict[str, list[Bug]]:
    return {
        "lost writes": [Bug(bugs.Drops, add, "lost")],
        "replicas that never converge": [Bug(bugs.Splits, "", "divergence|lost")],
    }


CLAIMS: dict[str, dict[str, list[Bug]]] = {
    "register": REGISTERS,
    "store": REGISTERS,
    "txn-list-append": TRANSACTIONS,
    "txn-rw-register": TRANSACTIONS,
    "g-set": growing_set("add"),
    "broadcast": growing_set("broadcast"),
    "unique-ids": {"duplicates": [Bug(bugs.Resets, "generate", "duplicate-id")]},
    "echo": {"mismatched responses": [Bug(bugs.MixesUpReplies, "echo", "wrong-echo")]},
    "bank": {
        "wrong totals": [Bug(bugs.ForgetsCredit, "transfer", "wrong-total")],
        "lost transfers": [Bug(bugs.Drops, "transfer", "lost-transfer")],
    },
    "g-counter": COUNTERS,
    "pn-counter": COUNTERS,
    "kafka": {
        "lost": [Bug(bugs.SkipsMessages, "", "lost-write")],
        "duplicated": [Bug(bugs.Repeats, "send", "duplicate")],
        "reordered messages": [Bug(bugs.ReversesBatches, "", "int-nonmonotonic-poll")],
        "reused offsets": [Bug(bugs.Drops, "send", "inconsistent-offsets")],
        "lost commits": [
            Bug(bugs.Drops, "commit_offsets", "lost-commit"),
            Bug(bugs.ForgetsCommitsWhenIdle, "", "lost-commit"),
        ],
    },
    "long-fork": {
        "reads that see two writes in opposite orders": [Bug(bugs.ReplicatesLate, "", "long-fork")]
    },
    "or-set": OR_SETS,
    "or-sets": OR_SETS,
    "lww-register": MERGED_REGISTERS,
    "mv-register": MERGED_REGISTERS,
    "membership": {
        "live nodes that are considered dead": [
            Bug(bugs.DeclaresDead, "", "live-seen-dead|wrong-member-list")
        ],
        # This needs a dead node, and another one to ask.
        "the reverse": [Bug(bugs.DetectsNoFailure, "", "dead-seen-alive", {"faults": [DEATH]}, sizes=(3,))],
    },
    "queue": {
        "lost": [Bug(bugs.Drops, "enqueue", "lost")],
        "duplicated messages": [Bug(bugs.Drops, "dequeue", "duplicated")],
    },
    "lock": {
        "simultaneous holders": [Bug(bugs.GrantsWhileHeld, "acquire", "two-holders")],
        "the acceptance of stale tokens": [
            Bug(bugs.Acknowledges, "use", "stale-token-accepted"),
            Bug(bugs.FreesSuccessor, "release", "two-holders"),
        ],
    },
    "election": {
        "reused terms": [Bug(bugs.Resets, "resign", "duplicate-token")],
        "the acceptance of stale ones": [
            Bug(bugs.Acknowledges, "lead", "stale-token-accepted"),
            Bug(bugs.FreesSuccessor, "resign", "stale-token-accepted"),
        ],
    },
    "lease": {
        "simultaneous holders": [Bug(bugs.GrantsWhileHeld, "grant", "two-holders")],
        "the acceptance of expired leases": [
            Bug(bugs.AcceptsUntilReplaced, "use", "use-after-expiry"),
            Bug(bugs.AcceptsOnceReplaced, "use", "use-after-expiry"),
            Bug(bugs.AcceptsUntilReplaced, "renew", "renewed-after-expiry"),
            Bug(bugs.AcceptsOnceReplaced, "renew", "renewed-after-expiry"),
            Bug(bugs.FreesSuccessor, "release", "two-holders"),
        ],
    },
    "tasks": {
        "tasks that are lost": [Bug(bugs.Drops, "add", "lost-task")],
        "finished twice": [Bug(bugs.AcceptsAnyResult, "", "finished-twice|stale-token-accepted")],
        "started before their dependencies": [Bug(bugs.IgnoresDependencies, "", "claimed-too-early")],
    },
}
"""workload -> a part of its "Finds" sentence -> the bugs that this stands for"""
CLAIMS[notes_tasks_locks.NAME] = {
    "the same bugs": [
        bug for part in notes_tasks_locks.PARTS for some in CLAIMS[part.name].values() for bug in some
    ]
}


class DelayingNode(Node):
    """A node that holds each reply back, so that transactions overlap."""

    def __init__(self, name: str, service: bugs.Correct) -> None:
        super().__init__(name, service)
        self._replies: dict[str, Reply] = {}

    def handle(self, event: Event, now: Now) -> list[Effect]:
        if isinstance(event, Timer):
            return [self._replies.pop(event.name)]
        effects = super().handle(event, now)
        if effects and isinstance(effects[-1], Reply):
            self._replies[event.client] = effects.pop()
            effects.append(SetTimer(event.client, self._wrapper.DELAY_NS, self._wrapper.DELAY_NS))
        return effects


class Case(Struct, frozen=True):
    """One workload against one service, on a number of nodes."""

    workload: str
    bug: Bug
    nodes: int

    @property
    def name(self) -> str:
        promised = self.bug.settings.get("promises", {}).values()
        return "/".join(
            (self.workload, *promised, label_of(self.bug.service, self.bug.target), str(self.nodes))
        )

    def run(self, seed: int = 1) -> Trial:
        fields = {"system": SYSTEM, "workload": self.workload, "nodes": self.nodes, "seed": seed}
        spec = convert({**fields, **self.bug.settings}, RunSpec)
        row = next(row for row in ROWS if row.workload == self.workload)
        correct = row.service()
        for join in row.boot[: self.nodes]:
            correct.answer(join, 0)
        service = self.bug.service(correct, self.bug.target)
        system = system_of(row, service)
        if service.DELAY_NS:
            system = replace(system, build=lambda name, *_: DelayingNode(name, service))
        with patch.dict(SYSTEMS, {SYSTEM: system}):
            recording = Recording(make_plan(spec), None)
            recording.make(None)
            return Trial(seed, service, recording.results())

    def is_right(self, trial: Trial) -> bool:
        """Return whether the bug's anomaly was reported or, if it has none, whether the run is valid."""
        if not self.bug.anomaly:
            return trial.verdict == "valid"
        if any(
            (result.checker, result.verdict) == (self.bug.unknown_to, "unknown") for result in trial.results
        ):
            return True
        found = (anomaly.type for result in trial.results for anomaly in result.anomalies)
        return trial.verdict == "invalid" and any(re.match(self.bug.anomaly, name) for name in found)


HARMLESS = {
    "txn-list-append": [Bug(bugs.Optimistic)],
    "txn-rw-register": [Bug(bugs.Optimistic)],
    "lock": [
        Bug(bugs.Acknowledges, "release"),
        Bug(bugs.AcceptsUntilReplaced, "use"),
        Bug(bugs.HasOneErrorCode),
    ],
    "election": [
        Bug(bugs.Acknowledges, "resign"),
        Bug(bugs.AcceptsUntilReplaced, "lead"),
        Bug(bugs.HasOneErrorCode),
    ],
    "lease": [Bug(bugs.Acknowledges, "release"), Bug(bugs.HasOneErrorCode)],
}
"""correct services that resemble the faulty ones"""


def cases_of(workload: str) -> Iterator[Case]:
    for some in ([Bug(bugs.Correct)], HARMLESS.get(workload, ()), *CLAIMS[workload].values()):
        yield from (Case(workload, bug, nodes) for bug in some for nodes in bug.sizes)


CASES = [case for workload in CLAIMS for case in cases_of(workload)]


def main(pattern: str = "", seeds: str = "1") -> int:
    chosen = [case for case in CASES if re.search(pattern, case.name)]
    failed = 0
    for case in chosen:
        trials = [case.run(seed) for seed in range(1, int(seeds) + 1)]
        wrong = [trial for trial in trials if not case.is_right(trial)]
        failed += bool(wrong)
        outcome = f"WRONG {len(wrong)}/{seeds}" if wrong else "ok"
        sys.stdout.write(f"{outcome:12} {case.name:50} {(wrong or trials)[0]}\n")
    faulty = sum(bool(case.bug.anomaly) for case in chosen)
    sys.stdout.write(f"{len(chosen)} cases, {faulty} with a bug, {failed} wrong\n")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
