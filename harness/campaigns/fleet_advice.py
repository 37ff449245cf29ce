"""Recommends a protocol and cluster size for a fleet of agents, and builds a campaign that tests that cluster.

| requirement | strategy | members |
|---|---|---|
| one machine | Raft | 1 |
| f machines may be lost | Raft | 2f + 1 |
| members keep writing while the network is split | gossip | one on each machine |
| b members may be Byzantine and f more may be lost | Tendermint | 3 (b + f) + 1 |
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from harness.errors import UsageError

Strategy = Literal["raft", "gossip", "tendermint"]

CHANGE_EVERY_S = 10
"""Assumed interval in which each agent makes one change and renews one lease."""
CHANGES_MAX = 1000
"""Conservative estimate of the changes per second that one leader can commit to an ordinary disk."""
SEEDS = 20
"""how many simulated runs test an advised configuration"""
INTERVAL_S = 2
"""Seconds between faults of the same kind; short enough for every kind to occur in every run."""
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

    @property
    def headline(self) -> str:
        members = "1 member" if self.members == 1 else f"{self.members} members"
        protocol = self.strategy if self.strategy == "gossip" else self.strategy.capitalize()
        return f"{members} of {protocol}, for {self.serves}"


def advise(needs: Requirements) -> Advice:
    """Return the smallest cluster that meets the requirements. Raises UsageError with the reason if none does."""
    if needs.machines is not None and (needs.survive or 0) >= needs.machines:
        raise UsageError(
            f"advise: --survive {needs.survive}: with {_n_machines(needs.machines)} "
            "at least one must be left to serve"
        )
    load = 2 * needs.agents / CHANGE_EVERY_S
    if load > CHANGES_MAX and not needs.cut_off:
        raise UsageError(
            f"advise: --agents {needs.agents}: {load:,.0f} changes a second (a change and a renewal of each agent in "
            f"{CHANGE_EVERY_S} s) pass one leader, which decides about {CHANGES_MAX:,}; more members do not add to "
            "that: give each project a fleet of its own"
        )
    if needs.liars:
        return _tendermint(needs, load)
    return _gossip(needs, load) if needs.cut_off else _raft(needs, load)


def _raft(needs: Requirements, load: float) -> Advice:
    survive = needs.survive
    if survive is None:
        survive = 0 if (needs.machines or 1) < 3 else 1
    members = 2 * survive + 1
    if needs.machines is not None and needs.machines < members:
        n = needs.machines
        raise UsageError(
            f"advise: --survive {survive}: takes {members} machines, a member on each; of {n} members {n // 2 + 1} "
            f"must agree, so {_only_n_may((n - 1) // 2)} be lost: floor(({n} - 1) / 2)"
        )
    quorum = members // 2 + 1
    if survive:
        reasons = [
            f"{_n_machines(survive)} may be lost: floor(({members} - 1) / 2) = {survive}, as {quorum} must agree",
            "a side of a split network that has no majority serves nobody until it is healed",
        ]
    else:
        reasons = [
            "one member survives kills and power losses of its machine, not the loss of its disk",
            "two members would be worse: both must agree, so the loss of either stops them",
        ]
    reasons.append(_explain_load(needs, load))
    start = "splitbrain fleet up"
    if survive:
        start += " --host HOST1"
        reasons.append(
            f"each member needs its own machine: the first prints the command for the other {members - 1}"
        )
    return Advice("raft", members, quorum, survive, 0, load, "notes, claims and tasks", reasons, start)


def _gossip(needs: Requirements, load: float) -> Advice:
    members = needs.machines if needs.machines is not None else (needs.survive or 1) + 1
    if members < 2:
        raise UsageError("advise: --cut-off: takes 2 machines; a single one is never cut off from itself")
    reasons = [
        f"each of the {members} members answers alone, so {members - 1} may be lost; after a split all become equal",
        "of two writes that had not seen one another the later one stays",
        "claims and tasks are refused: both sides of a split would give the same task away",
        "notes by gossip beside claims and tasks by Raft, in one fleet, do not exist yet",
    ]
    hosts = ",".join(f"HOST{i + 1}" for i in range(members))
    start = f"splitbrain fleet up --strategy gossip --hosts {hosts}"
    return Advice("gossip", members, 1, members - 1, 0, load, "notes", reasons, start)


def _tendermint(needs: Requirements, load: float) -> Advice:
    if needs.cut_off:
        raise UsageError(
            "advise: --cut-off: not with --liars; members that lie must be outvoted, and who is cut off writes alone"
        )
    survive = needs.survive or 0
    faulty = needs.liars + survive
    members = 3 * faulty + 1
    if needs.machines is not None and needs.machines < members:
        raise UsageError(
            f"advise: --liars {needs.liars}: takes {members} machines, a member on each; of {needs.machines} members "
            f"{_only_n_may((needs.machines - 1) // 3)} lie or be lost: floor(({needs.machines} - 1) / 3)"
        )
    reasons = [
        f"{faulty} of {members} members may lie or be lost: floor(({members} - 1) / 3) = {faulty}",
        f"{2 * members // 3 + 1} must agree, and a client believes what {faulty + 1} say",
        "claims and tasks are refused: blocks carry no time, so no lease would ever end",
        "no protocol notices an agent that is wrong: members that lie are machines of somebody else",
        _explain_load(needs, load),
    ]
    start = f"splitbrain cluster up --system bft --nodes {members} --env process"
    return Advice(
        "tendermint", members, 2 * members // 3 + 1, survive, needs.liars, load, "registers", reasons, start
    )


def _n_machines(count: int) -> str:
    return f"{count} machine{'s' if count > 1 else ''}"


def _only_n_may(count: int) -> str:
    return f"only {count} may" if count else "none may"


def _explain_load(needs: Requirements, load: float) -> str:
    return (
        f"{needs.agents} agents make about {load:g} changes a second (a change and a renewal of each in "
        f"{CHANGE_EVERY_S} s); one leader decides {CHANGES_MAX:,}"
    )


def campaign(advice: Advice) -> dict[str, Any]:
    """Return the contents of a campaign file that tests the recommended cluster under faults."""
    defaults: dict[str, Any] = {"nodes": advice.members, "interval": INTERVAL_S}
    if advice.strategy == "gossip":
        defaults |= {"system": "notes"}
        matrix: dict[str, Any] = {"workload": ["g-set"], "nemesis": [["partition"]]}
    elif advice.strategy == "tendermint":
        defaults |= {"system": "bft", "liars": advice.may_lie}
        matrix = {"workload": ["register"], "nemesis": [["byzantine"]]}
        if advice.may_fail:
            matrix["nemesis"] = [["byzantine", "kill"]]
    else:
        defaults |= {"system": "fleet"}
        nemesis = ["partition", "kill", "pause"] if advice.members > 1 else ["kill", "power-loss"]
        matrix = {"workload": ["tasks", "register"], "nemesis": [nemesis]}
    return {
        "name": f"advised-{advice.strategy}-{advice.members}",
        "defaults": defaults,
        "runs": [
            {"name": "simulated", "matrix": matrix, "seeds": {"count": SEEDS // len(matrix["workload"])}},
            {
                "name": "processes",
                "defaults": {"env": "process", "transport": "tcp", "time_limit": 20},
                "matrix": matrix,
            },
        ],
        "gate": {"invalid": 0, "unknown": UNKNOWN_MAX},
    }
