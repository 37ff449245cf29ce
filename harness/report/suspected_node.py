"""The fallback diagnosis of a failure: blame the node that responded incorrectly or stopped responding."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from harness.diagnosis import words
from harness.report.anomalies import View
from harness.report.leadership import from_leadership
from harness.report.roles import LOOKS
from harness.report.silence import SILENCES
from harness.report.suspicion import Evidence, Suspicion
from harness.report.wrong_answers import REPEATED
from harness.report.wrong_steps import first_sentence

LATER_NS = 30_000_000_000
"""An election may explain why a write was lost. One that came later than this after the write is not considered."""
STARTUP_NS = 100_000_000
"""A first crash within this time after a restart counts as a failure to start."""
UNANSWERED_MIN = 3
"""a node that leaves this many messages without a reply counts as silent"""


def fallback_suspicion(view: View, run: Evidence, *, is_first: bool = False) -> Suspicion:
    """Blame the node that gave the wrong response, acknowledged the lost write, or stopped responding.

    ``is_first`` is true if ``view`` is the earliest of several similar anomalies; it only affects the wording.
    """
    if view.type in SILENCES:
        return _diagnose_outage(view, run)
    moment = min(view.damaged if view.lacking else view.seen, run.roles.end - 1)
    if not view.answered:
        if not (view.marks and view.explanation):
            return Suspicion()
        last = max(view.marks)[1]
        guilty = sorted({node for _, node in view.marks}) if view.type == "disagreement" else [last]
        how = f"{first_sentence(view.explanation[0])}{_term_regression(view, run)}"
        cited = [event for event in run.events if event.index in view.events]
        return Suspicion(how=how, who=run.suspects(guilty, moment), nodes=frozenset(guilty), earlier=cited)
    who = run.suspects(view.answered, moment)
    rival = _newer_leader_clause(view.answered, moment, run)
    if view.lacking:
        return _diagnose_loss(view, run, who, rival, is_first=is_first)
    if view.wrong is None:
        found = from_leadership(view, run) or Suspicion(how=f"It was seen at {who}{rival}.")
        evidence = [first_sentence(part) for part in view.explanation[:1] if view.ring is None]
        return msgspec.structs.replace(
            found, how=" ".join([*evidence, found.how]), decisive=frozenset(view.ops)
        )
    nodes = frozenset(view.answered)
    if view.type in _MISREAD_DIAGNOSES and view.written:
        led, taker = run.roles.leader(view.start), words.listing(view.written)
        leader = led[0] if led is not None and led[0] not in view.written else ""
        taken = f"{taker} while {leader} was {run.leader}" if leader else taker
        how, defect = _MISREAD_DIAGNOSES[view.type]
        suspects = [leader] if leader else view.written
        return Suspicion(
            how=how.format(taken, who),
            who=run.suspects(suspects, view.start),
            defect=defect,
            nodes=frozenset(suspects),
        )
    return Suspicion(
        how=f"The {'first ' if is_first else ''}wrong answer came from {who}{rival}.", who=who, nodes=nodes
    )


_MISREAD_DIAGNOSES = {
    "duplicate-elements": ("One append, asked for at {0}, took effect twice.", REPEATED),
    "G1a": (
        "The write was refused at {0}, and took effect all the same; {1} showed it.",
        "A write that was refused, or undone, can be read (dirty read).",
    ),
    "G1b": (
        "The transaction that was seen half done went through {0}; {1} showed it.",
        "What a transaction has not finished yet can be read.",
    ),
}
"""Maps an anomaly type to (explanation template, likely defect). {0} is the node that took the write, {1} the node
that served the read.
"""


def _diagnose_loss(view: View, run: Evidence, who: str, rival: str, *, is_first: bool) -> Suspicion:
    what = "The first of them" if is_first else "It"
    missing = "no member" if set(view.lacking) >= set(run.roles.lanes) else words.listing(view.lacking)
    had = "had" if missing == "no member" else "did not have"
    known = "was read at" if view.was_read else "was acknowledged by"
    next_leader = _next_leader_clause(view, run)
    if any(run.was_down(node, view.damaged, view.seen) for node in view.answered):
        defect = "A write is acknowledged before it is safe on disk, or on the disks of enough members."
    elif next_leader:
        defect = "A write is acknowledged before a majority of the members has it."
    else:
        defect = "What one member acknowledges does not reach the others."
    return Suspicion(
        how=f"{what} {known} {who}{rival}{next_leader}; in the end {missing} {had} it.",
        who=who,
        defect=defect,
        nodes=frozenset(view.answered),
    )


def _diagnose_outage(view: View, run: Evidence) -> Suspicion:
    """Diagnose an outage by looking for crashed or unresponsive members, a missing leader, or rejected requests."""
    roles = run.roles
    if crashed := _diagnose_crashes(view, run):
        return crashed
    quiet = [(count, since, node) for node, (since, count) in roles.silent.items() if count >= UNANSWERED_MIN]
    if quiet:
        count, since, node = max(quiet)
        others = "; the others answered no client" if view.type == "no-progress-after-heal" else ""
        quiet_since = f"{node} said nothing more from {words.seconds(since)} s on"
        return Suspicion(
            how=f"{quiet_since}, though {count:,} messages reached it{others}.",
            who=node,
            defect="A member stops working, and does not end.",
            nodes=frozenset({node}),
        )
    leaderless = ""
    if view.type == "no-progress-after-heal" and roles.leaders and roles.leader(roles.end - 1) is None:
        led = [span.stop for spans in roles.lanes.values() for span in spans if LOOKS[span.role] == "leader"]
        leaderless = f"No member was {run.leader} from {words.seconds(max(led))} s on. " if led else ""
    requests = [row for row in view.rows if row.process]
    if view.type == "dead-key" and {row.kind for row in requests[1:]} == {"fail"} and requests[0].open:
        first, last = requests[0], requests[-1]
        return Suspicion(
            how=f"The outcome of the {first.what} at {words.seconds(first.start)} s is unknown "
            f"({first.error or 'no reply'}); the next requests were refused ({last.error or 'no reason given'}).",
            defect="A request whose reply was lost took effect, and blocks the key.",
        )
    contacted = sorted({row.node for row in requests if row.node})
    errors = sorted({row.error for row in requests if row.error})
    error_text = f" ({words.listing(errors, 3)})" if errors else ""
    how = (
        f"{leaderless}Asked in vain: {words.listing(contacted)}{error_text}."
        if contacted
        else leaderless.rstrip()
    )
    return Suspicion(how=how, defect="The members elect no leader." if leaderless else "")


def _diagnose_crashes(view: View, run: Evidence) -> Suspicion | None:
    """Blame the members that exited by themselves and stayed down. Return None if there are none."""
    last = {event.node: event for event in run.events if event.kind in ("started", "panic")}
    asked = {row.node for row in view.rows if row.process}
    nodes = sorted(
        node
        for node, event in last.items()
        if event.kind == "panic" and (view.type == "no-progress-after-heal" or node in asked)
    )
    if not nodes:
        return None
    who, first = words.listing(nodes), last[nodes[0]]
    why = words.shorten(str(first.data.get("why", "no reason given")), 200)
    crashes = [next(e for e in run.events if (e.kind, e.node) == ("panic", node)) for node in nodes]
    at_start = all(run.was_down(e.node, e.time - STARTUP_NS, e.time - 1) for e in crashes)
    return Suspicion(
        how=f"{who} crashed{' on restart' if at_start else ''} and stayed down ({first.node}: {why}).",
        who=who,
        defect="A member cannot start from the files that it left behind."
        if at_start
        else "A member crashes.",
        earlier=crashes,
        nodes=frozenset(nodes),
    )


def _term_regression(view: View, run: Evidence) -> str:
    """Return a sentence naming the nodes that restarted with a lower term, or an empty string."""
    time = max(view.marks)[0]
    forgot, latest = [], 0
    for node, lane in run.roles.lanes.items():
        spans = [span for span in lane if span.start <= time]
        before = max((span.term for span in spans if LOOKS[span.role] == "down"), default=0)
        if spans and spans[-1].term < before:
            forgot.append(node)
            latest = max(latest, before)
    if not forgot:
        return ""
    epochs = f"{run.case.roles.epoch}s up to {latest}"
    return f" {words.listing(forgot)} had been in {epochs}, and no longer knew it once started again."


def _newer_leader_clause(answered: Sequence[str], time: int, run: Evidence) -> str:
    """Return ", while n1 was already leader of term 3" if a node in ``answered`` was in an older term, else ""."""
    known = min(
        (s.term for n in answered for s in run.roles.lanes.get(n, ()) if s.start <= time < s.stop), default=0
    )
    led = run.roles.leader(time)
    if led is None or led[0] in answered or not 0 < known < led[1]:
        return ""
    return f", while {led[0]} was already {run.leader} of {run.term(led[1])}"


def _next_leader_clause(view: View, run: Evidence) -> str:
    """Return ", and n1 became leader at 3.000 s" if the leader changed after the lost write, else ""."""
    for time, node, _ in run.roles.leaders:
        if view.damaged < time < min(view.seen, view.damaged + LATER_NS) and node not in view.answered:
            return f", and {node} became {run.leader} at {words.seconds(time)} s"
    return ""
