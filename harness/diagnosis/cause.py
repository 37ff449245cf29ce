"""Say what is known about the cause of a failure. Only an experiment implicates a fault."""

from __future__ import annotations

from collections.abc import Sequence

from harness.diagnosis import prose, references
from harness.diagnosis.case import Case
from harness.diagnosis.faults import STEPPED, Fault, without_scripts
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import Incident
from harness.diagnosis.nearby_faults import period, preceding, strikes
from harness.diagnosis.references import Reference, References
from harness.storage.experiments import EXPERIMENTS_FILE, Experiments, Replay
from harness.storage.shrunk import SHRUNK_FILE
from nemeses.family import HONESTY
from nemeses.types import upgrade
from splitbrain_io.english import were

FLOOD_PER_REQUEST, FLOOD_PER_NODE_S = 200, 1000
"""A flood exceeds both: heartbeats alone are many per request in a quiet run, and a busy run has many per second."""

IN_TIMELINE = "the report's timeline has all"


def flood(case: Case) -> str:
    """Say so if the nodes exchanged far more messages than the requests explain; else return ""."""
    requests, node_seconds = len(case.operations), len(case.nodes) * case.end / prose.SECOND
    if not requests or case.delivered <= max(FLOOD_PER_REQUEST * requests, FLOOD_PER_NODE_S * node_seconds):
        return ""
    return (
        f"The nodes flooded each other with {case.delivered:,} messages, {case.delivered // requests:,} for each "
        "request. They may be forwarding or answering messages endlessly."
    )


def cause(case: Case, found: Findings) -> str:
    """Return what is known about the part of the faults, or "" if that is nothing."""
    worst = found.incidents[0]
    if malformed := _malformed_request(case, worst):
        return malformed
    if not any(fault.start is not None for fault in found.faults):
        return "No fault was injected." if case.is_run else ""
    if case.experiments is not None and (replayed := _replayed(case.experiments)):
        return replayed
    if all(fault.start is None for fault in without_scripts(found.faults)):
        return _only_scripts(found.faults)
    return _without_replays(case, found) if case.experiments is None else ""


def _only_scripts(faults: Sequence[Fault]) -> str:
    """Say how long the scripts were in control, because the failure may have come after their end."""
    stops = [fault.stop for fault in faults if fault.start is not None]
    until = "" if None in stops else f" until {prose.seconds(max(stop or 0 for stop in stops))} s"
    return f"No fault was injected, but a script controlled the timers and the delivery of messages{until}."


def support_of_cause(case: Case, found: Findings) -> References:
    """Refer to the experiments, or else to the faults. Only the whole history shows that there were none."""
    if case.experiments is not None and case.experiments.replays:
        basis = [Reference(EXPERIMENTS_FILE)]
    else:
        basis = [*references.to_faults(found.faults)] or [Reference(references.HISTORY)]
    shrinking = [Reference(SHRUNK_FILE)] if case.is_smallest else []
    crash = references.to_events(found.incidents[0].events[:1] if case.sends_malformed else ())
    counts = [Reference(references.RESULTS)] if flood(case) else []
    return references.joined(basis, shrinking, crash, counts)


def _without_replays(case: Case, found: Findings) -> str:
    if any(fault.type == STEPPED for fault in found.faults):
        return ""  # its steps also fire the timers and send the requests, so of course they matter
    if not preceding(found.faults, found.incidents[0]):
        return "No fault had taken effect by the time of these events."
    if case.is_smallest:
        which = "any one of its faults" if len(case.schedule) > 1 else "its fault"
        return f"Without {which}, the minimized run does not fail in this way."
    return ""


def unlisted_faults(case: Case, found: Findings, listed: int) -> str:
    """Count the faults before the anomaly that no replay ruled out, if they are more than the ``listed`` ones."""
    worst = found.incidents[0]
    if case.is_shrunk:
        total = len(strikes(found.faults))
        counted = f"This summary lists the nearest {listed} of the {total:,} times that a fault acted"
        return f"{counted}; {IN_TIMELINE}." if total > listed else ""
    before = preceding(found.faults, worst)
    kept = [one for one in before if case.experiments is None or one.type in case.experiments.remaining]
    if len(kept) <= listed:
        return ""
    inventory = _inventory(before, worst, listed)
    stops = [fault.stop for fault in before if fault.stop is not None]
    if case.is_real and not found.blamed and len(stops) == len(before):
        return f"{inventory} No fault was active between {prose.seconds(max(stops))} s and these events."
    return inventory


def _replayed(experiments: Experiments) -> str:
    remaining = experiments.remaining
    if not remaining:
        return "No fault is needed: the failure also occurs in a replay without faults."
    if not experiments.replays:
        return ""
    suspects = [name for name in remaining if name != STEPPED]
    tested = [name for name in suspects if experiments.without(name)]
    untested = [name for name in suspects if name not in tested]
    dropped = [name for name in experiments.types if name not in remaining]
    sentences = []
    if tested:
        sentences.append(f"Replays point to the {_types(tested)}: {_absence(experiments, tested)}.")
    if dropped:
        sentences.append(f"The anomaly did recur without the {_types(dropped)}{_other_seed(experiments)}.")
    if upgrade.NAME in dropped:
        sentences.append("So the old version has it even without an upgrade.")
    if untested and sentences:
        sentences.append(f"There was no time to replay it without the {_types(untested)}.")
    return " ".join(sentences)


def _absence(experiments: Experiments, tested: Sequence[str]) -> str:
    """Say what became of the replays that lacked one of the ``tested`` types."""
    replays = min((experiments.without(name) for name in tested), key=len)
    counted = prose.count(len(replays), "replay")
    if experiments.until_s is not None:
        counted += f" of the first {experiments.until_s} s"
    if len(tested) > 1:
        return f"with each type removed in turn, this anomaly did not recur in at least {counted} each"
    lacked = "any fault" if len(experiments.types) > 1 and not any(one.kept for one in replays) else "them"
    outcome = f"without {lacked}, this anomaly did not recur in {counted}"
    others = [replay.other.rpartition(":")[2] for replay in replays if replay.outcome == "other failure"]
    if not others:
        return outcome
    names = " or ".join(f"`{name}`" for name in dict.fromkeys(others)) if all(others) else "other anomalies"
    return f"{outcome} ({len(others)} had {names})"


def _other_seed(experiments: Experiments) -> str:
    """Say so if the fewest types failed only with a seed other than the run's, which the first replay has."""
    recurred = Replay(experiments.remaining, experiments.replays[0].seed, "same failure")
    return "" if recurred in experiments.replays else ", with another seed"


def _types(names: Sequence[str]) -> str:
    plain = {
        "byzantine": "Byzantine",
        STEPPED: "scripted",
        "step:isolate": "precisely timed isolation",
        "request:retry": "client retry",
    }
    words = [plain.get(name, name.replace("step:", "precisely timed ")) for name in names]
    return f"{prose.listing(words, 8)} faults"


def _inventory(before: Sequence[Fault], worst: Incident, listed: int) -> str:
    """Count the faults before the anomaly, and for a lost write those while it disappeared."""
    anomaly = "the failure" if worst.damage.loss is None else "the read that missed the write"
    if len(before) == 1:
        return f"Only one fault preceded {anomaly}."
    types = list(dict.fromkeys(fault.type for fault in before))
    faults = "faults" if STEPPED in types else _types(types)
    counted = f"{len(before):,} {faults} preceded {anomaly}"
    if any(fault.struck and fault.type != STEPPED for fault in before):  # one such fault acts many times
        counted = f"The {faults} acted {len(before):,} times before {anomaly}"
    during = sum(fault.active(*period(worst)) for fault in before)
    if worst.damage.loss is not None and during:
        share = {len(before): "all", 1: "only one"}.get(during, f"{during:,}")
        counted += f", {share} of them active since the write was last confirmed"
    return f"{counted}. To stay short, this summary lists {listed or 'none'} of them; {IN_TIMELINE}."


def _malformed_request(case: Case, worst: Incident) -> str:
    """Say so if a node crashed after the history's end, when it was sent malformed requests; else return ""."""
    if not (case.sends_malformed and worst.events):
        return ""
    crash = worst.events[0]
    if crash.kind != "panic" or crash.time < case.end:
        return ""
    last = f", the last being {body}" if (body := crash.data.get("request")) else ""
    return (
        f"{crash.node} crashed after Splitbrain had sent malformed requests on purpose{last}. "
        "A node must reject such a request with error code 12."
    )


def _byzantine_nodes(faults: Sequence[Fault]) -> list[str]:
    return sorted({node for fault in faults if HONESTY in fault.takes for node in fault.targets})


def exceeds_tolerance(case: Case, faults: Sequence[Fault]) -> bool:
    """Return whether more nodes were made Byzantine than the system is known to tolerate."""
    return len(_byzantine_nodes(faults)) > (case.tolerance or 0)


def byzantine(case: Case, faults: Sequence[Fault]) -> str:
    """Name the nodes that were made Byzantine, and compare their number with the tolerance; "" if there are none."""
    nodes = _byzantine_nodes(faults)
    if not nodes:
        return ""
    named = f"{prose.listing(nodes, 12)} {were(nodes)} Byzantine"
    if case.tolerance is None:
        return f"{named}. The run does not record how many such nodes the system tolerates."
    limit = f"this cluster of {len(case.nodes)} tolerates {case.tolerance or 'none'}"
    if exceeds_tolerance(case, faults):
        return f"{named}. That exceeds the tolerance: {limit}, so its guarantees need not hold."
    return f"{named}. That is within the tolerance: {limit}."
