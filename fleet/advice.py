"""Recommends a protocol and cluster size for a fleet of agents, and builds a campaign that tests that cluster.

| requirement | strategy | nodes |
|---|---|---|
| one machine | Raft | 1 |
| f machines may be lost | Raft | 2f + 1 |
| notes stay writable during a partition | gossip | one on each machine |
| the same, with tasks; or more machines than voters | hybrid | one on each machine, 3 or 5 of them voters |
| b members may be Byzantine and f more may be lost | Tendermint (`bft`) | 3 (b + f) + 1 |
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from splitbrain_io.english import count
from splitbrain_io.errors import UsageError

Strategy = Literal["raft", "gossip", "hybrid", "tendermint"]

VOTERS = (3, 5)
"""the sizes of a hybrid fleet's Raft core"""
CHANGE_EVERY_S = 10
"""Assumed interval in which each agent makes one change and renews one lease."""
CHANGES_MAX = 1000
"""Conservative estimate of the changes per second that one leader can commit to an ordinary disk."""
BFT_CHANGES_MAX = 200
"""The same for Tendermint's validators, which verify and sign each request."""
SEEDS = 20
"""how many simulated runs test an advised configuration"""
INTERVAL_S = 2
"""Seconds between faults of the same kind; short enough for every kind to occur in every run."""
PROVED_NODES_MAX = 9
"""A larger hybrid fleet is tested with this many nodes, which one machine can run as processes."""
UNKNOWN_MAX = 2
"""Number of runs that may be inconclusive: by chance, a run can lack the operations that its checker needs."""


class Requirements(msgspec.Struct, frozen=True):
    """The user's requirements for a cluster.

    ``machines`` is the number available, or None for no limit. ``survive`` is the number of machine failures to
    tolerate, or None for the strategy's default. ``liars`` is the number of Byzantine members to tolerate.
    """

    agents: int = 10
    machines: int | None = None
    survive: int | None = None
    liars: int = 0
    cut_off: bool = False
    """whether both sides of a split network must go on accepting writes"""
    tasks: bool = False
    """whether tasks and locks are required; without ``cut_off`` they are always offered"""


class Advice(msgspec.Struct, frozen=True):
    """A recommended protocol and cluster size, with the reasons for it."""

    strategy: Strategy
    members: int
    quorum: int
    """how many members must agree on a change"""
    may_fail: int
    may_lie: int
    changes_per_s: float
    serves: str
    reasons: list[str]
    start: str
    """the command that starts the cluster"""
    voters: int = 0
    """how many members of a hybrid fleet run Raft; 0 for the other strategies"""

    @property
    def headline(self) -> str:
        protocol = self.strategy if self.strategy in ("gossip", "hybrid") else self.strategy.capitalize()
        voters = f" with {self.voters} voters" if self.strategy == "hybrid" else ""
        return f"{count(self.members, f'{protocol} node')}{voters}, for {self.serves}"


def advise(needs: Requirements) -> Advice:
    """Return the simplest cluster that meets the requirements. Raises UsageError with the reason if none does."""
    if needs.machines is not None and (needs.survive or 0) >= needs.machines:
        raise UsageError(
            f"advise: --survive {needs.survive}: you have only {count(needs.machines, 'machine')}, and at "
            "least one must survive to serve requests"
        )
    load = 2 * needs.agents / CHANGE_EVERY_S
    if needs.cut_off and not needs.tasks and not needs.liars:
        return _gossip(needs, load)
    who, most = ("validators", BFT_CHANGES_MAX) if needs.liars else ("a leader", CHANGES_MAX)
    if load > most:
        raise UsageError(
            f"advise: --agents {needs.agents}: these agents would make {load:,.0f} changes per second, but "
            f"{who} can commit only about {most:,}. More nodes do not help, so give each project its "
            "own fleet."
        )
    if needs.liars:
        return _tendermint(needs, load)
    voters = 2 * max(needs.survive or 0, 1) + 1
    if needs.cut_off or (voters in VOTERS and (needs.machines or 0) > voters):
        return _hybrid(needs, voters, load)
    return _raft(needs, load)


def _raft(needs: Requirements, load: float) -> Advice:
    survive = needs.survive
    if survive is None:
        survive = 0 if (needs.machines or 1) < 3 else 1
    members = 2 * survive + 1
    _check_majority(f"--survive {survive}", needs, members)
    quorum = members // 2 + 1
    if survive:
        reasons = [
            _explain_majority(members, "machine"),
            "during a partition, a side without a majority is unavailable",
        ]
    else:
        reasons = [
            "a single node recovers from crashes and power losses, but not from the loss of its disk",
            "two nodes would be worse than one, because the fleet would stop if either node failed",
        ]
    reasons.append(_explain_load(needs, load))
    start = "splitbrain fleet up"
    if survive:
        start += " --host HOST1"
        reasons.append(
            "each node needs its own machine; the first machine prints the join command for the others"
        )
    return Advice("raft", members, quorum, survive, 0, load, "notes, claims and tasks", reasons, start)


def _hybrid(needs: Requirements, voters: int, load: float) -> Advice:
    if voters not in VOTERS:
        raise UsageError(
            f"advise: --survive {needs.survive} needs {voters} voters, but a hybrid fleet has at most "
            f"{max(VOTERS)}. Only a hybrid fleet supports --cut-off with --tasks."
        )
    _check_majority("--cut-off with --tasks", needs, voters)
    members = needs.machines or voters
    spare = members - voters
    reasons = [
        f"tasks and locks use Raft; {_explain_majority(voters, 'voter')}",
        f"a dead voter is replaced automatically, because the fleet has {count(spare, 'spare machine')}"
        if spare
        else "add a spare machine so that a dead voter can be replaced automatically",
        "notes use gossip and stay writable during a partition, but claims need a majority of the voters",
        (
            "if two writes to a note are concurrent, the later one wins; unreplicated writes are lost if "
            "the machine that holds them is lost"
        ),
        _explain_load(needs, load),
        "the first machine prints one join command for all the other machines",
    ]
    if not needs.cut_off:
        reasons.append(
            "use `consistent` notes, which live in Raft, if you need `if_revision` or cannot afford to lose one"
        )
    start = f"splitbrain fleet up --strategy hybrid --voters {voters} --host HOST1"
    serves = "notes, claims and tasks"
    return Advice("hybrid", members, voters // 2 + 1, voters // 2, 0, load, serves, reasons, start, voters)


def _gossip(needs: Requirements, load: float) -> Advice:
    members = needs.machines if needs.machines is not None else (needs.survive or 1) + 1
    if members < 2:
        raise UsageError("advise: --cut-off needs 2 machines, because a single machine cannot be partitioned")
    reasons = [
        (
            f"the fleet can lose {members - 1} of its {members} nodes, because each node serves requests on its "
            "own; the nodes converge after a partition heals"
        ),
        "if two writes to a note are concurrent, the later write wins",
        "claims and tasks are rejected, because both sides of a partition could grant the same task",
        "if you need tasks or locks too, add --tasks for a hybrid fleet",
    ]
    hosts = ",".join(f"HOST{i + 1}" for i in range(members))
    start = f"splitbrain fleet up --strategy gossip --hosts {hosts}"
    return Advice("gossip", members, 1, members - 1, 0, load, "notes", reasons, start)


def _tendermint(needs: Requirements, load: float) -> Advice:
    if needs.cut_off:
        raise UsageError(
            "advise: --cut-off cannot be combined with --liars; Byzantine nodes must be outvoted, and an isolated "
            "node cannot outvote them"
        )
    survive = needs.survive or 0
    faulty = needs.liars + survive
    members = 3 * faulty + 1
    if (n := needs.machines) is not None and n < members:
        raise UsageError(
            f"advise: --liars {needs.liars} needs {members} machines with one node each. With "
            f"{count(n, 'machine')}, {_only((n - 1) // 3)} may be Byzantine or down, because more than "
            "two thirds must work correctly."
        )
    reasons = [
        (
            f"up to {faulty} of the {members} nodes may be Byzantine or down, because more than two thirds "
            "must work correctly"
        ),
        (
            f"{2 * members // 3 + 1} nodes must agree, and a client accepts a response once {faulty + 1} nodes have "
            "returned it"
        ),
        "every agent signs its requests with a key of its own; the operator's key must stay off untrusted machines",
        "Tendermint protects against untrusted machines, but no protocol can detect incorrect work by an agent",
        f"{needs.agents} agents make about {load:g} changes per second; reads also go through consensus",
        "run the command on each machine; it makes that machine's signing key and prints the next step",
    ]
    start, serves = "splitbrain fleet up --strategy bft --host HOST", "notes, claims and tasks"
    return Advice(
        "tendermint", members, 2 * members // 3 + 1, survive, needs.liars, load, serves, reasons, start
    )


def _check_majority(option: str, needs: Requirements, voters: int) -> None:
    if (n := needs.machines) is not None and n < voters:
        raise UsageError(
            f"advise: {option} needs {voters} machines with one node each. With {count(n, 'machine')}, "
            f"{_only((n - 1) // 2)} can fail, because a majority must stay up."
        )


def _explain_majority(voters: int, noun: str) -> str:
    lost = voters // 2
    return f"the fleet can lose {lost} of its {voters} {noun}s, because the remaining {noun}s still form a majority"


def _only(number: int) -> str:
    return f"only {number}" if number else "none"


def _explain_load(needs: Requirements, load: float) -> str:
    return (
        f"{needs.agents} agents make about {load:g} changes per second (one change and one lease renewal per "
        f"agent every {CHANGE_EVERY_S} s); a leader can commit about {CHANGES_MAX:,} per second"
    )


def campaign(advice: Advice) -> dict[str, Any]:
    """Return the contents of a campaign file that tests the recommended cluster under faults."""
    from fleet.hybrid.system import SYSTEM as HYBRID  # noqa: PLC0415  slow to import

    defaults: dict[str, Any] = {"nodes": advice.members, "interval": INTERVAL_S}
    if advice.strategy == "gossip":
        defaults |= {"system": "notes"}
        matrix: dict[str, Any] = {"workload": ["g-set"], "nemesis": [["partition"]]}
    elif advice.strategy == "hybrid":
        # A spare node is added where there is none, or no voter could be replaced.
        nodes = min(max(advice.members, advice.voters + 1), PROVED_NODES_MAX)
        config = {**HYBRID.defaults["config"], "voters": advice.voters}
        defaults |= {"system": "hybrid", "nodes": nodes, "rate": 100, "options": {"config": config}}
        matrix = {"workload": [HYBRID.defaults["workload"]], "nemesis": [["partition", "kill", "pause"]]}
    elif advice.strategy == "tendermint":
        defaults |= {"system": "fleet-bft", "liars": advice.may_lie}
        matrix = {"workload": ["tasks", "register"], "nemesis": [["byzantine"]]}
        if advice.may_fail:
            matrix["nemesis"] = [["byzantine", "kill"]]
    else:
        defaults |= {"system": "fleet"}
        nemesis = ["partition", "kill", "pause"] if advice.members > 1 else ["kill", "power-loss"]
        matrix = {"workload": ["tasks", "register"], "nemesis": [nemesis]}
    seeds = {"count": SEEDS // len(matrix["workload"])}
    as_processes = {"env": "process", "transport": "tcp", "time_limit": 20}
    runs = [
        {"name": "simulated", "matrix": matrix, "seeds": seeds},
        {"name": "processes", "defaults": as_processes, "matrix": matrix},
    ]
    if advice.strategy == "hybrid":
        # Random kills rarely outlast the waiting time, so in half of the runs the leader dies for good.
        seeds["count"] //= 2
        death = {
            "workload": HYBRID.defaults["workload"],
            "faults": HYBRID.defaults["faults"],
            "time_limit": 10,
        }
        runs += [
            {"name": "replacement", "defaults": death, "seeds": seeds},
            {"name": "replacement-processes", "defaults": as_processes | death},
        ]
    return {
        "name": f"advised-{advice.strategy}-{advice.members}",
        "defaults": defaults,
        "runs": runs,
        "criteria": {"invalid": 0, "unknown": UNKNOWN_MAX},
    }
