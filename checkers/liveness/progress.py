"""The checker "progress": applies the liveness rule (outages.py) to reads and writes, by cluster, node and key.

It also compares throughput (pace.py), and enforces the option ``max_recovery_s``. docs/liveness.md has the details.
The trace is read only if some requests failed for long.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable, Mapping
from typing import Any

from checkers import options as shared
from checkers.declarations import (
    LIST,
    NUMBER,
    TEXT,
    TEXTS,
    Anomalies,
    AnomalyType,
    Evidence,
    Extent,
    Option,
    OptionType,
    Requires,
    Severity,
    Topic,
)
from checkers.exemptions import with_exemptions
from checkers.faults import FINAL, MAIN, PHASE, PROBE, Fault
from checkers.formatting import canonical, identity, seconds
from checkers.history import Op
from checkers.liveness.contention import HELD, Contention
from checkers.liveness.excuses import Excuse
from checkers.liveness.outages import OVERDUE_MIN, Outage, Rule
from checkers.liveness.pace import Window
from checkers.liveness.proof import Proof, Unmet
from checkers.liveness.quorums import CONTESTED, KINDS, REAL_TIME_S, STEPS, Health
from checkers.liveness.recovery import Recovering, Recovery
from checkers.liveness.required_service import longest_with_quorum
from checkers.liveness.service import Streak, is_served
from checkers.liveness.streaks import Streaks, error_text
from checkers.liveness.timeline import Timeline
from checkers.record import Record, TraceEvent
from checkers.result import SHORT_FAULTS, Anomaly, Result, partly_checked
from checkers.running import Running
from checkers.stepwise import KEPT_MAX, MS, SECOND, Disturbances, widest_span
from splitbrain_io.english import count, listing

NEEDS = OptionType(
    "a map from names to lists of op indexes",
    lambda value: isinstance(value, Mapping) and all(map(LIST.fits, value.values())),
)


class Progress(Running):
    name = "progress"
    summary = "Are requests served whenever the nodes that they need are healthy?"
    guarantee = "Once the nodes that a request needs have had time to recover, such requests are served."
    severity = Severity.LIVENESS
    topic = Topic.SERVICE
    requires = Requires(requests=True)
    explains_omissions = True
    accepts = (
        shared.ALLOWANCE_S.using("how long healthy nodes may take to serve; by default, at least 5 s"),
        shared.PATIENCE_S.using("a lower limit for the default of `allowance_s`", 0),
        Option("max_recovery_s", NUMBER, "the longest time from each heal to the first success, if given"),
        Option("grace_ms", NUMBER, "how long after its end a lease may still block its key", 0),
        Option("read_operations", TEXTS, "the operations that only read", ("read",)),
        shared.LOCAL_OPERATIONS,
        Option("overload_error", TEXT, "a part of the error text with which the system sheds load"),
        Option("needs", NEEDS, "names of groups -> the invocations that need them", hidden=True),
        *shared.RULE,
    )
    anomalies = Anomalies(
        AnomalyType("slow-recovery", "the system took too long to recover after a fault was healed"),
        AnomalyType(
            "no-progress-after-heal",
            "the system did not recover, with no temporary fault active",
            evidence=Evidence.OUTAGE,
            extent=Extent.SINCE_HEAL,
        ),
        AnomalyType("slow-after-heal", "throughput fell below a tenth of its level before the faults"),
        AnomalyType(
            "dead-node",
            "requests to one node kept failing until the end of the run, while others were served",
            evidence=Evidence.OUTAGE,
        ),
        AnomalyType(
            "dead-key",
            "requests for one key kept failing at nodes that served other keys",
            evidence=Evidence.OUTAGE,
            extent=Extent.KEY,
        ),
        AnomalyType(
            "quorum-unavailable",
            "a healthy quorum served no reads, or no writes, for too long",
            evidence=Evidence.OUTAGE,
            extent=Extent.QUORUM,
        ),
        AnomalyType(
            "node-unavailable",
            "a healthy node served no reads, or no writes, for too long",
            evidence=Evidence.OUTAGE,
            extent=Extent.QUORUM,
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._limit_s = None if self.options.get("max_recovery_s") is None else self.option("max_recovery_s")
        self._limit = int((self._limit_s or 0) * SECOND)
        allowance_s = self.option("allowance_s")
        if allowance_s is None:
            allowance_s = max(REAL_TIME_S, self.option("patience_s"), self._limit_s or 0)
        self._allowance = max(STEPS, int(allowance_s * SECOND))
        self._nemesis = Disturbances()
        self._contention = Contention(self._allowance, int(self.option("grace_ms") * MS))
        self._streaks = Streaks(self.options, self._allowance)
        self._proof = Proof()
        self._trace: Iterable[TraceEvent] = ()
        self._asked: set[str | None] = set()
        self._begin = self._end = self._operations = self._served = self._clients = 0
        self._last_served = -1
        self._main: int | None = None
        self._final: int | None = None
        self._heal: Op | None = None
        self._at_heal = (0, 0)
        """how many operations had been invoked and served at the last heal"""
        self._before: Window | None = None
        self._pace: Window | None = None
        """the window that is being measured: before the first fault, or after the recovery from the last"""
        self._recovering: dict[int, Recovering] = {}
        self._recoveries: dict[int, Recovery] = {}
        """by fault, before and after the first success that followed its heal"""

    def check(self, record: Record) -> Result:
        fresh = type(self)({"nodes": record.nodes, **record.options})
        fresh._trace = record.trace  # noqa: SLF001
        fresh.observe_all(record.history)
        return fresh.result()

    def disturbed(self, op: Op, position: int) -> None:
        del position
        if op.f == PROBE and self._final is not None:
            self._probed(op)
            return
        self._nemesis.observe(op)
        self._streaks.interrupt()
        value = op.value if isinstance(op.value, dict) else {}
        if op.f == PHASE and value.get("name") == MAIN:
            self._main = op.time
        elif op.f == PHASE and value.get("name") == FINAL:
            self._final = op.time
            for recovering in self._recovering.values():
                recovering.skip_quiet(self._end, op.time)
        elif type(value.get("fault")) is int and value.get("phase") == "start":
            if self._pace is not None:
                self._pace.until = op.time
            self._pace = None
        elif type(value.get("fault")) is int and value.get("phase") == "stop":
            self._heal, self._at_heal = op, (self._operations, self._served)
            self._pace = Window(op.time + self._allowance)
            self._contention.healed(op.time)
            self._recovering[value["fault"]] = Recovering(op.time, self._limit)

    def _probed(self, op: Op) -> None:
        """Add an attempt of the proof of service. A success also ends the streaks of such requests."""
        attempt = self._proof.add(op)
        if op.error is None:
            invoke = Op(
                op.index, attempt.sent, op.process, "invoke", attempt.f, op.key, attempt.value, op.node
            )
            self._streaks.succeeded(invoke, op)
            self._last_served = op.time

    def began(self, op: Op, position: int) -> None:
        del position
        if not self._operations:
            self._begin = op.time
            if not self._nemesis.faults():
                self._before = self._pace = Window(op.time)
        self._end = op.time
        self._operations += 1
        self._asked.add(op.node)
        self._clients = max(self._clients, len(self.open))

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        del begin, end
        self._end = op.time
        served = is_served(op)
        if self._recovering:
            self._time_recoveries(invoke, op, served=served)
        conflict = "" if served else self._contention.explain(invoke, op, self.open.values())
        self._contention.ended(invoke, op)
        if self._pace is not None and self._final is None and not conflict:
            self._pace.add(invoke, op, served=served)
        if not served and conflict != HELD:
            self._streaks.failed(invoke, op, is_contended=bool(conflict))
            return
        self._streaks.succeeded(invoke, op)
        self._served += 1
        self._last_served = op.time

    def _time_recoveries(self, invoke: Op, op: Op, *, served: bool) -> None:
        if served:
            self._recoveries |= self._measured(invoke.time)
            self._recovering.clear()
        for recovering in self._recovering.values():
            recovering.failed(invoke.time, op.time)

    def _measured(self, served: int | None = None) -> dict[int, Recovery]:
        """Measure the unfinished recoveries up to now. ``served``: when the request that ends them was sent."""
        waiting = [invoke.time for invoke, _ in self.open.values()]
        return {fault: one.until(self._end, waiting, served) for fault, one in self._recovering.items()}

    def violated(self) -> bool:
        """Nothing is certain before the end: a fault that is still being injected may explain a slow recovery."""
        return False

    def result(self) -> Result:
        faults = Timeline(self._nemesis.faults())
        recoveries = sorted(self._recoveries.items())
        coverage: dict[str, Any] = {
            "operations": self._operations,
            "answered": self._served,
            "faults": len(self._nemesis.faults()),
            "longest_fault_ms": faults.longest(self._end) // MS,
            "allowance_ms": self._allowance // MS,
            "first_ok_ms": {str(fault): one.took / MS for fault, one in recoveries},
            "idle_ms": {str(fault): one.idle / MS for fault, one in recoveries},
            "invoked_since_heal": self._operations - self._at_heal[0],
            "answered_since_heal": self._served - self._at_heal[1],
        }
        if not self._operations:
            return Result("unknown", self.name, why="no operations were invoked", coverage=coverage)
        suspects = (streak for streak in self._streaks.all() if self._is_suspect(streak, faults))
        streaks = [self._streaks.excuse_chance(streak) for streak in suspects]
        demand = self._unmet_demand(faults)
        found = self._slow_recoveries()
        unmet = list(self._proof.unmet())
        if not (found or streaks or demand or unmet) and self._last_served >= faults.calm:
            return self._valid(faults, coverage)
        health = self._health(faults, self.options, self._trace)
        rule = Rule(self.options, self._allowance, health, faults)
        found += (
            self._outages(streaks, rule, faults)
            or self._failed_probes(unmet, rule, faults)
            or self._slowness(demand, rule, health, faults)
        )
        if found:
            result = Result("invalid", self.name, found, found[0].explanation, coverage)
        elif self._is_quorum_lost(streaks, rule, faults):
            note = "no progress was required at the end: the permanent faults left no healthy quorum"
            result = Result("valid" if self._served else "unknown", self.name, why=note, coverage=coverage)
        elif why := self._why_unproven(unmet, rule) or self._why_unknown(streaks, rule, health, faults):
            result = Result("unknown", self.name, why=why, coverage=coverage)
        else:
            result = self._valid(faults, coverage)
        result = partly_checked(result, health.skipped)
        return with_exemptions(result, *rule.exemptions(self._operations, self._end - self._begin))

    def _valid(self, faults: Timeline, coverage: dict[str, Any]) -> Result:
        """Return a valid result, with a note if all faults were too short for an outage during them to count."""
        if self._main is None or not faults.changes:
            return Result("valid", self.name, coverage=coverage)
        # The trace is too costly to read for this, so no node is taken for a leader.
        health = self._health(faults, {**self.options, "leader": ""}, ())
        needs = [groups.split() for groups in self.options.get("needs") or ()]
        longest = longest_with_quorum(faults, health, [(), *needs], self._end)
        coverage["longest_with_quorum_ms"] = longest // MS
        if not 0 < longest <= self._allowance:
            return Result("valid", self.name, coverage=coverage)
        why = (
            "service during faults was not tested, because no fault that left a quorum outlasted the recovery limit "
            f"of {seconds(self._allowance)} (longest: {seconds(longest)}). Give a fault a duration, as in "
            f"`kill:one:{math.ceil(self._allowance / SECOND) + 4}s`"
        )
        return Result("valid", self.name, why=why, coverage=coverage, reason=SHORT_FAULTS)

    def _health(self, faults: Timeline, options: Mapping[str, Any], trace: Iterable[TraceEvent]) -> Health:
        health = Health(options, self._allowance // STEPS)
        health.founders = health.founders or faults.targets.union(node or "" for node in self._asked)
        if None in self._asked:
            health.founders |= {""}  # stands for the node of a request that names none
        for event in trace:
            if event.kind in KINDS:
                health.observe(event)
        return health

    # --- outages --------------------------------------------------------------------------------------------

    def _is_final(self, streak: Streak) -> bool:
        """Return whether the run ended during the streak."""
        since = self._end - self._allowance if self._final is None else self._final
        return streak.is_open and streak.failures[-1].ended >= since

    def _is_total(self, streak: Streak, faults: Timeline) -> bool:
        """Return whether this streak of the cluster belongs to a run that served nothing after all faults healed."""
        is_whole = streak.is_open and streak.node is None and streak.key is None and not streak.is_narrow
        return is_whole and self._heal is not None and faults.is_healed and self._last_served < faults.calm

    def _is_suspect(self, streak: Streak, faults: Timeline) -> bool:
        """Return whether a streak may be an outage, as far as the history alone shows."""
        if self._main is None and not (streak.is_open and streak.since <= faults.calm):
            return False  # a history without phases may not show its faults
        if streak.is_narrow and (
            self._main is None or (None not in (streak.node, streak.key) and not self._is_final(streak))
        ):
            return False  # too few requests go to one key at one node, unless the final reads repeat them
        failures = streak.failures
        is_long = failures[-1].ended > failures[0].sent + self._allowance
        return self._is_total(streak, faults) or (
            len(failures) >= OVERDUE_MIN and (is_long or self._is_final(streak))
        )

    def _outages(self, streaks: list[Streak], rule: Rule, faults: Timeline) -> list[Anomaly]:
        """Return the outages of the cluster, or else those of nodes and keys."""
        begin = (faults.calm or self._begin) if self._main is None else self._main
        found: list[Outage] = []
        for streak in sorted(streaks, key=lambda streak: streak.is_narrow):
            if streak.is_narrow and any(_covers(outage.streak, streak) for outage in found):
                continue
            total = self._is_total(streak, faults)
            # Without a proof of service, the final requests are the only evidence of how the run ended.
            is_last_word = self._is_final(streak) and not (streak.is_narrow or self._proof.has_begun)
            idle = total or (is_last_word and streak.since <= faults.calm)
            if outage := rule.outage(streak, begin, idle=idle, total=total):
                found.append(outage)
        keys = [outage for outage in found if outage.streak.key is not None]
        dead = {outage.streak.key for outage in keys}
        wider = [outage for outage in found if _is_wider(outage, dead, streaks)]
        chosen = [outage for outage in wider if outage.streak.node is None] or [*wider, *keys]
        anomalies = [self._anomaly(outage, rule, faults) for outage in chosen[:KEPT_MAX]]
        stopped = [anomaly for anomaly in anomalies if anomaly.type == "no-progress-after-heal"]
        return stopped[:1] or sorted(anomalies, key=lambda anomaly: self.anomalies.index(anomaly.type))

    def _failed_probes(self, unmet: list[Unmet], rule: Rule, faults: Timeline) -> list[Anomaly]:
        """Return the outages that the proof of service met. Its client asked every node, until the end."""
        owed = (streak for streak, may_be_backup in unmet if not may_be_backup)
        outages = (rule.outage(streak, 0, total=True) for streak in owed)
        anomalies = [self._anomaly(outage, rule, faults) for outage in outages if outage]
        for anomaly in anomalies:
            anomaly.explanation += ". One client alone sent these requests, after the final reads"
        return anomalies

    def _why_unproven(self, unmet: list[Unmet], rule: Rule) -> str:
        """Return an explanation if the proof of service failed, or an outage was excused for too long; else ""."""
        for streak, may_be_backup in unmet:
            if not rule.is_owed(streak):
                continue
            error = error_text(streak.failures[-1].error)
            if may_be_backup:
                return (
                    f"{streak.node} kept rejecting {streak.kind} that another node served ({error}). If nodes may "
                    "do that, promise `followers_reject=true`. If not, promise `followers_reject=false`"
                )
            return (
                f"{streak.node or 'the cluster'} served no {streak.kind} after the final reads ({error}), but may "
                "still have been recovering. Check the node logs, or increase `recovery_s`"
            )
        if rule.overlong is None or not self._proof.has_begun:
            return ""
        streak, excuse = rule.overlong
        advice = "If the system need not serve then, lower `may_fail` or increase `recovery_s`"
        if excuse is Excuse.IMPATIENT:
            advice = "Increase `op_timeout`, or the client's own timeout"
        return (
            f"{streak.node or 'the cluster'} served no {streak.kind} for {CONTESTED} times the recovery limit of "
            f"{seconds(self._allowance)} although a quorum was up, and {excuse.why}. {advice}"
        )

    def _anomaly(self, outage: Outage, rule: Rule, faults: Timeline) -> Anomaly:
        streak, data = outage.streak, outage.facts()
        recovered = min(faults.calm + self._allowance, self._proof.since - 1)
        for_good = (
            streak.is_open and not streak.is_narrow and faults.is_healed and data["until_ns"] > recovered
        )
        data |= {name: n for name, n in (("absent", rule.absent(outage)), ("down", rule.down(outage))) if n}
        requests = f"{streak.kind} that need {listing(streak.needs)}" if streak.needs else streak.kind
        subject = f"{streak.node or 'the cluster'} served no {requests}"
        if streak.key is not None:
            key = outage.overdue[0].key
            kind, data["key"] = "dead-key", key if isinstance(key, str) else canonical(key).decode()
            subject = f"while other keys were served, {subject} on key {data['key']}"
        elif for_good and self._heal is not None and self._last_served <= recovered:
            kind = "no-progress-after-heal"
        elif streak.node is not None:
            alive = any(
                scope[2] == streak.node and at > recovered for scope, at in self._streaks.gaps.served.items()
            )
            kind, data["node"] = "dead-node" if for_good and not alive else "node-unavailable", streak.node
        else:
            kind = "quorum-unavailable"
        text, cited = rule.explanation(outage, subject), outage.witnesses
        if for_good and self._heal is not None and not kind.endswith("-unavailable"):
            text = f"{_describe_heal(self._heal)}; {text}"
            cited = [self._heal.index, *cited]
        return Anomaly(kind, cited, explanation=text, data=data)

    def _is_quorum_lost(self, streaks: list[Streak], rule: Rule, faults: Timeline) -> bool:
        """Return whether service ended with permanent faults, after which none was promised."""
        needs = {streak.needs for streak in streaks} or {()}
        has_ended = not faults.is_healed and self._last_served < faults.calm
        return has_ended and not any(rule.quorums(self._end, self._end + 1, groups) for groups in needs)

    def _why_unknown(self, streaks: list[Streak], rule: Rule, health: Health, faults: Timeline) -> str:
        """Return an explanation if the run ended before an outage could be proved or ruled out; otherwise ""."""
        advice = (
            f"too few requests failed after the recovery limit of {seconds(self._allowance)} to prove an outage. If "
            "the system was still recovering, increase `quiet`"
        )
        if unready := health.unready.sometime(self._end - self._allowance, self._end):
            advice = f"{listing(sorted(unready))} was not ready. Check the node logs"
        if self._last_served < faults.calm:
            since = "after the last fault" if faults.calm else "during the run"
            if self._operations == self._at_heal[0]:
                return f"no operations were invoked {since}"
            return f"no operation succeeded {since}; {advice}"
        for streak in () if self._proof.has_begun else streaks:
            if self._is_undecided(streak, rule, faults):
                where = f" at {streak.node}" if streak.node else ""
                where += "" if streak.key is None else f" on key {canonical(streak.failures[0].key).decode()}"
                if streak.failures[-1].excuse is Excuse.IMPATIENT:
                    advice = "their clients hardly waited. Increase `op_timeout`, or the client's own timeout"
                return f"the last {streak.kind}{where} failed; {advice}"
        return ""

    def _is_undecided(self, streak: Streak, rule: Rule, faults: Timeline) -> bool:
        """Return whether a kind of request was failing when it was last tried, and the run cannot tell why."""
        if streak.is_narrow or not streak.is_open:
            return False
        if self._is_final(streak):
            return rule.is_failing(streak, max(faults.calm, self._final or 0))
        # Without a probe, the final requests only read, so writes that timed out early may have stalled for good.
        is_whole = streak.node is None and streak.key is None
        is_impatient = streak.failures[-1].excuse is Excuse.IMPATIENT
        overdue_from = max(faults.calm, streak.failures[0].sent) + self._allowance
        return is_whole and is_impatient and rule.is_failing(streak, overdue_from)

    # --- throughput and recovery times ------------------------------------------------------------------------

    def _unmet_demand(self, faults: Timeline) -> int:
        after = self._pace
        if self._before is None or after is None or after is self._before or not faults.is_healed:
            return 0
        is_long = after.until - after.since >= self._allowance
        return after.unmet_demand(self._before, self._clients) if is_long else 0

    def _slowness(self, demand: int, rule: Rule, health: Health, faults: Timeline) -> list[Anomaly]:
        after, heal = self._pace, self._heal
        if not demand or after is None or heal is None:
            return []
        quorums = rule.quorums(after.since, after.until)
        if not any(health.recovered(quorum, faults, after.since, after.until) for quorum in quorums):
            return []
        text = (
            f"{_describe_heal(heal)}; only {count(after.served, 'operation')} succeeded "
            f"between {seconds(after.since)} and {seconds(after.until)}; at the throughput before the first fault, "
            f"about {demand} would have succeeded"
        )
        return [Anomaly("slow-after-heal", [heal.index], explanation=text)]

    def _slow_recoveries(self) -> list[Anomaly]:
        if self._limit_s is None:
            return []
        faults, recoveries = self._nemesis.faults(), self._recoveries | self._measured()
        spans = [widest_span(fault, self._end) for fault in faults]
        found = (self._slow_recovery(fault, recoveries.get(fault.number), spans) for fault in faults)
        return [anomaly for anomaly in found if anomaly is not None]

    def _slow_recovery(
        self, fault: Fault, recovery: Recovery | None, spans: list[tuple[int, int]]
    ) -> Anomaly | None:
        """Return an anomaly if the first success after a fault came too late, or never."""
        if fault.stop is None or recovery is None or recovery.took - recovery.idle <= self._limit:
            return None
        heal = fault.stop.time
        if any(start <= recovery.overdue and stop > heal for start, stop in spans):
            return None  # another fault was in force, and may have caused the delay
        when = "no operation succeeded after that"
        if recovery.is_served:
            when = f"the first operation succeeded {seconds(recovery.took)} later"
        limit = seconds(self._limit)
        text = f"{fault.describe()} was healed at {seconds(heal)}, and {when}; the limit is {limit}"
        data = {"fault": fault.number, "stop_ns": heal}
        return Anomaly("slow-recovery", [fault.stop.index], explanation=text, data=data)


def _is_operation(streak: Streak) -> bool:
    """Return whether a streak follows one operation in the whole cluster."""
    return streak.is_narrow and streak.node is None and streak.key is None


def _is_wider(outage: Outage, dead: set[Hashable], streaks: Iterable[Streak]) -> bool:
    """Return whether an outage shows more than that the keys ``dead`` failed.

    Beside a dead key, one that was failing already while others were served shows nothing more. The final requests
    are repeated only for such keys, so it may be that no working key was asked again.
    """
    keys = {identity(failure.key) for failure in outage.failed}
    if keys & dead:
        kind, served = outage.streak.kind, outage.streak.since
        dead = dead | {
            streak.key
            for streak in streaks
            if streak.kind == kind and streak.key is not None and streak.node is None
            if streak.is_open and streak.failures[0].ended < served
        }
    return not keys <= dead or (_is_operation(outage.streak) and len(keys) > 1)


def _covers(reported: Streak, narrow: Streak) -> bool:
    """Return whether a narrow streak may only repeat an outage that was found already."""
    if reported.key is not None and not reported.is_narrow and _is_operation(narrow):
        return False  # the other keys may have seen nothing but conflicts, while an operation failed on all of them
    is_other_key = None not in (reported.key, narrow.key) and reported.key != narrow.key
    return not (reported.is_narrow and (is_other_key or (reported.key is None and narrow.key is not None)))


def _describe_heal(heal: Op) -> str:
    """Say when the last fault ended. A script of steps is recorded as a fault, even if it injected none."""
    evidence = heal.value.get("evidence")
    is_script = isinstance(evidence, dict) and "steps" in evidence
    return f"{'the script ended' if is_script else 'the last fault was healed'} at {seconds(heal.time)}"
