"""Looks for mistakes in a system's setup, with one trial and one crash on a new cluster.

A trial shows only whether a workload works. This module also looks at where the nodes keep their data, whether the
hooks agree with the requests, what the client makes of a lost connection, and whether the nodes start again.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from functools import partial
from io import BytesIO
from pathlib import Path
from textwrap import shorten
from typing import NamedTuple, cast

import msgspec
from msgspec.structs import replace

from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Result, merge
from checkers.runs.stats import answers
from harness.campaigns.calibration.observed_failures import last_logs
from harness.diagnosis.run_summary import why
from harness.errors import UsageError
from harness.hunting.preparing import ignored_requests, lost_connection, node_files_and_ports, register_probe
from harness.hunting.preparing.workload_trials import TRIAL_S, contained, outcome, trial_of
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.workload_ranking import telling
from harness.live.cluster import LiveCluster
from harness.live.leftovers import run_scratch
from harness.live.members.start_failures import advice_for, explain_exit, explain_stalls
from harness.planning.checker_options import options_of
from harness.planning.environment import Cluster
from harness.planning.guest import natively
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import SECOND
from harness.running.recording.history_recorder import Recorder
from harness.running.verdict import client_mistakes
from harness.running.verdict.checking import run_checkers
from harness.storage.logs import LOG_FILE
from splitbrain_loader import UserFileError
from workloads import registry as workloads

RATE = 100.0
"""requests a second; enough that a kind of request does not always fail by chance"""
LATE_SHARE = 0.9
"""a cluster was not ready if it served nothing in this share of the trial"""
FAILURE_MAX = 400
PROMISE_LESS = "correct the system or its client, or if it promises less, pass --promise consistency=..."
AT_EVERY_START = "`command` runs at every start, so initialize the data only if `place.starts` is 1"
NEED_DURABILITY = ("kill", "restart", "power-loss")
START, DATA, REQUESTS, HOOKS, OUTCOMES, RESTART = "start", "data", "requests", "hooks", "outcomes", "restart"
"""the parts of a setup, in the order in which a mistake in one may cause trouble in the next"""


class Severity(IntEnum):
    WARNING = 0
    """runs test less than they could"""
    PROBLEM = 1
    """runs may have wrong verdicts, or none"""
    FATAL = 2
    """no run can be valid"""


class Mistake(NamedTuple):
    """What is wrong with a part of the setup. ``text`` includes the remedy."""

    part: str
    text: str
    severity: Severity = Severity.PROBLEM
    is_of_setup: bool = True
    """false for a failure that may just as well be a bug in the system"""


class Examination(msgspec.Struct):
    """What was found on one cluster. ``checked`` has the parts that were looked at."""

    workload: str
    nodes: int
    start_s: float = 0.0
    checked: list[str] = []
    mistakes: list[Mistake] = []
    history: Sequence[Op] = ()
    client_mistake: str = ""
    """the mistake in the client that explains why the history is not valid, if one is evident"""
    logs: dict[str, bytes] = {}

    @property
    def problems(self) -> list[Mistake]:
        return [one for one in self.mistakes if one.severity >= Severity.PROBLEM]


def examine(space: SearchSpace) -> Examination:
    """Examine the setup with its most telling workload.

    If the requests fail, the client may mean another workload that sends the same ones, so those are tried too.
    """
    first = "register" if "register" in space.workloads else telling(space.workloads)[0]
    sent = set(workloads.get(first).requests)
    found = _examine(space, first)
    has_served = any(op.type == "ok" for op in found.history)
    is_unreachable = not has_served and any(op.type in ("fail", "info") for op in _of_clients(found.history))
    if _serves(found) or REQUESTS not in found.checked or is_unreachable or space.system.workloads:
        return found
    alike = (name for name in space.workloads if name != first and set(workloads.get(name).requests) == sent)
    return next(filter(_serves, (_examine(space, name) for name in alike)), found)


def examine_requests(space: SearchSpace, workload: str) -> Examination:
    """Examine the setup with a further workload, and without a crash."""
    return _examine(space, workload, may_crash=False)


def _serves(found: Examination) -> bool:
    return REQUESTS in found.checked and all(one.part != REQUESTS for one in found.problems)


def _examine(space: SearchSpace, workload: str, *, may_crash: bool = True) -> Examination:
    spec = trial_of(space.base, workload)
    if not spec.drivers:
        spec = replace(spec, rate=space.base.rate if "rate" in space.stated else RATE)
    planned = make_plan(natively(spec))
    found = Examination(workload, len(planned.spec.node_names()), checked=[START])
    began, created = time.monotonic(), time.time()

    async def main(opened: Cluster) -> None:
        cluster = cast("LiveCluster", opened)
        await cluster.start_all()
        found.start_s = time.monotonic() - began
        await _look(planned, cluster, found, created, space, may_kill=may_crash and "kill" in space.faults)
        found.logs = last_logs(Path(folder))  # without the errors that stopping the cluster causes

    with run_scratch() as folder:
        try:
            planned.environment.drive(planned, Path(folder), BytesIO(), [], lambda *_: None, main)
        except (UsageError, UserFileError) as e:
            found.mistakes.append(Mistake(found.checked[-1], with_advice(str(e)), Severity.FATAL))
        found.logs = found.logs or last_logs(Path(folder))
    return found


def with_advice(error: str) -> str:
    """Return an error with the advice for its cause, unless it has that already."""
    advice = advice_for(error)
    return error if advice in error else f"{error}; {advice}"


def flag_to_skip(space: SearchSpace, faults: Iterable[str]) -> str:
    """Return the flag that leaves out ``faults``. It replaces the system's list, so it repeats that."""
    return f"--promise skip_faults={','.join(dict.fromkeys([*space.system.promises.skip_faults, *faults]))}"


async def _look(
    planned: Plan,
    cluster: LiveCluster,
    found: Examination,
    created: float,
    space: SearchSpace,
    *,
    may_kill: bool,
) -> None:
    """``created`` is the Unix time at which the nodes were first started."""
    recorder, began = Recorder(None, unbuffered=False), time.time()
    reason, results = await outcome(planned, cluster, recorder)
    history = found.history = recorder.ops
    if exited := _exited(planned, cluster):
        found.mistakes.append(Mistake(START, f"without any fault, {exited}", Severity.FATAL))
        return
    writers = client_mistakes.writing_nodes(history, planned.workload.reads)
    is_visible = node_files_and_ports.is_visible(planned)
    if is_visible and writers:
        has_data = node_files_and_ports.uses_data_directory(cluster, began)
        found.mistakes += _of_data(planned, cluster, began, space, has_data=has_data)
        if has_data or any(one.part == DATA for one in found.mistakes):
            found.checked.append(DATA)
    elif is_visible and (misplaced := node_files_and_ports.misplaced_data(cluster, created)):
        found.checked.append(DATA)  # without writes, only a mistake says something about the data
        found.mistakes.append(Mistake(DATA, misplaced))
    found.checked.append(REQUESTS)
    probed = await register_probe.wrong_result(planned, cluster, history) if planned.sut.has_client else ""
    cause = found.client_mistake = _client_mistake(planned, history, results)
    has_leads = bool(writers) and planned.sut.has_leads_hook
    wrong_leader = await node_files_and_ports.wrong_leader(planned, cluster, history) if has_leads else ""
    if wrong_leader:  # A follower that is taken for the leader fails the proof of service.
        results = [result for result in results if result.checker != "progress"]
    found.mistakes += (
        _with_stall(one, cluster) for one in _of_requests(planned, history, reason, results, probed, cause)
    )
    if not (writers and planned.sut.has_client):
        return
    if has_leads:
        found.checked.append(HOOKS)
    if wrong_leader:
        found.mistakes.append(Mistake(HOOKS, wrong_leader))
    if found.problems or not may_kill or not lost_connection.applies_to(planned):
        return
    found.checked.append(OUTCOMES)
    if misreport := await lost_connection.misreported(planned, cluster, history):
        severity = Severity.PROBLEM if misreport.is_certain else Severity.WARNING
        found.mistakes.append(Mistake(OUTCOMES, misreport.text, severity))
    found.checked.append(RESTART)
    try:
        await contained(_restart(planned, cluster), cluster)
        failure = _exited(planned, cluster)
    except UsageError as e:
        failure = str(e)
    if failure:
        advice = "" if advice_for(failure) else f"; {AT_EVERY_START}"
        found.mistakes.append(
            Mistake(RESTART, f"a node does not start again after a crash: {failure}{advice}")
        )


def _of_data(
    planned: Plan, cluster: LiveCluster, began: float, space: SearchSpace, *, has_data: bool
) -> Iterator[Mistake]:
    if misplaced := node_files_and_ports.misplaced_data(cluster, began):
        yield Mistake(DATA, misplaced)
    elif "kill" in space.faults and not has_data:
        text = (
            "no node wrote to its data directory while it served; make the server keep its data in `place.folder`, "
            f"or if it promises no durability, pass {flag_to_skip(space, NEED_DURABILITY)}"
        )
        yield Mistake(DATA, text, Severity.WARNING)
    if planned.sut.max_clusters != 1 and (shared := node_files_and_ports.shared_port(planned, cluster)):
        yield Mistake(START, shared, Severity.WARNING)


def _client_mistake(planned: Plan, history: Sequence[Op], results: list[Result]) -> str:
    """Name the mistake in a client file that explains why a history is not valid; "" if none is evident."""
    if merge(results) == "valid" or not planned.sut.has_client:
        return ""
    if wrong := client_mistakes.wrong_results(history):
        return wrong
    failed = [result.checker for result in results if result.verdict == "invalid"]

    def is_valid(ops: list[Op]) -> bool:
        return merge(run_checkers(failed, Record(ops, options=options_of(planned)))) == "valid"

    return ignored_requests.hint(history, is_valid) if failed else ""


def _of_requests(
    planned: Plan, history: Sequence[Op], reason: str, results: list[Result], probed: str, cause: str
) -> Iterator[Mistake]:
    """``probed`` is what single requests have shown, and ``cause`` is the client's mistake in the history."""
    late_s = _unserved_s(history)
    verdict = merge(results)
    refusals = list(client_mistakes.undeclared_refusals(history, planned.workload.reads))
    if refusals and {one.checker for one in results if one.verdict == "invalid"} == {"progress"}:
        cause = cause or refusals[0]  # the follower rejects reads too, and so seems to be stuck
    if not reason and late_s > LATE_SHARE * TRIAL_S:
        text = (
            f"the nodes counted as ready, but served no request for {late_s:.0f} s; "
            "define `ready`, and return True only once a node can serve"
        )
        yield Mistake(REQUESTS, text, Severity.WARNING)
    elif unserved := reason or client_mistakes.never_served(history):
        yield Mistake(REQUESTS, reason or cause or probed or unserved, Severity.FATAL)
    elif cause or probed:
        yield Mistake(REQUESTS, cause or probed)
    elif verdict == "invalid":
        failure = shorten(why(results, "invalid"), FAILURE_MAX, placeholder=" ...")
        text = f"{planned.spec.workload} fails without faults ({failure}); {PROMISE_LESS}"
        yield Mistake(REQUESTS, text, is_of_setup=False)
    elif planned.sut.has_client:
        for text in refusals:
            yield Mistake(REQUESTS, text, Severity.WARNING)


def _with_stall(mistake: Mistake, cluster: LiveCluster) -> Mistake:
    """If requests are not served at all, add the cause that some node has logged."""
    logs = {node: cluster.folders[node] / LOG_FILE for node in cluster.members}
    if mistake.severity is Severity.FATAL and (stall := explain_stalls(logs)):
        return mistake._replace(text=f"{mistake.text}; {stall}")
    return mistake


def _of_clients(history: Sequence[Op]) -> list[Op]:
    return [op for op in history if op.process != NEMESIS]


def _unserved_s(history: Sequence[Op]) -> float:
    """Return for how long the first requests failed; 0 if none failed, or if all did."""
    ops = _of_clients(history)
    served = next(filter(answers, ops), None)
    if served is None or all(op.type == "invoke" for op in ops[: ops.index(served)]):
        return 0.0
    return (served.time - ops[0].time) / SECOND


def _exited(planned: Plan, cluster: LiveCluster) -> str:
    """Say why a node has exited by itself; "" if all run, or if a supervisor expects them to exit."""
    if planned.sut.is_supervised:
        return ""
    for node in planned.spec.member_names():
        if cluster.exit_reason(node) and not cluster.up(node) and not cluster.is_kept_down(node):
            runner = cluster.member(node).runner
            said = explain_exit(runner.folder / LOG_FILE, cluster.last_words(node))
            return f"{node} {runner.describe_exit()}; {said}"
    return ""


async def _restart(planned: Plan, cluster: LiveCluster) -> None:
    """Crash all nodes, and start them again as a run would."""
    nodes = planned.sut.exemptions.targets(cluster.members, "kill")
    await cluster.at_once([partial(cluster.kill, node) for node in nodes])
    await cluster.at_once([partial(cluster.start, node) for node in nodes])
    await cluster.tend()
