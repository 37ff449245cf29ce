"""Decides which failures a run has, and when two are the same.

A run has one failure for each cause of a crash, one for each of the user's checks that failed, and one for all other
wrong results. A loss of service belongs to the crash, if there is one. Beside wrong results, it is a failure of its
own only if its error says more than that time ran out.

Users commit ids that are checksums of ``Identity.key``, so a change to it renames their failures.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from checkers.declarations import Evidence, Severity
from checkers.errors import ErrorKind, classify, is_timeout
from checkers.result import Anomaly, Result
from checkers.runs.crash_causes import gist
from harness.diagnosis import declared, prose
from harness.diagnosis.severity import worst_first
from harness.systems.port import STATEMENT

TEXT_MAX, TITLE_MAX = 400, 160
"""how many characters of an error are stored, and how many a title has"""
TOTAL_OUTAGE = "no-progress-after-heal"
"""All requests fail in this anomaly, so it is chance which type it names."""
ANY_INVARIANT = "invariants:invariant-violated"
"""the signature of all of a protocol's own invariants, which are told apart by their names"""
INVARIANT = "invariant "
"""the beginning of the key of such an invariant"""
DIRECTORIES = re.compile(r"(?:/[\w.-]+){2,}(?=(?:/[\w.-]+){2})")
"""the beginning of a long path, without its last two parts"""
NAMING = "A failure is named after the first broken rule, and a run's headline after the worst harm."

_Found = list[tuple[Result, Anomaly]]


class Identity(msgspec.Struct, frozen=True, omit_defaults=True, eq=False):
    """A failure, as one run showed it. Two are equal if their ``key`` is. Earlier releases stored fewer fields."""

    sign: str
    """its worst anomaly, as ``checker:type``"""
    requests: tuple[str, ...] = ()
    """the types of request that were not served"""
    error: str = ""
    """the last error of those requests"""
    also: tuple[str, ...] = ()
    """its other anomalies"""
    crash: str = ""
    """what a node that crashed has said, or how it ended"""
    cause: str = ""
    """the cause of that crash (checkers/runs/crash_causes.py), or the source of a check's failed assertion"""
    invariants: tuple[str, ...] = ()
    """the rules that the nodes broke in their own state, the nearest to the defect first"""
    of_transactions: bool = False
    """whether it violates isolation, where one defect shows as different anomalies from run to run"""
    faults: tuple[str, ...] = ()
    """the types of the faults that had begun when it showed (fault_types.py)"""
    other_faults: dict[str, tuple[str, ...]] = {}
    """the same for each of its ``anomalies`` that followed other types"""
    has_ended_rules: bool = False
    """whether it broke one of several rules of an invariant, whose others were not checked after that"""
    description: str = ""
    """what happened, in words"""
    id: str = ""
    """its record (harness/failures/known.py), if that has been looked up"""
    is_accepted: bool = False
    is_beside_accepted: bool = False
    """whether it is a further anomaly of an accepted failure, which does not cover it"""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Identity) and self.key == other.key

    def __ne__(self, other: object) -> bool:  # A Struct does not derive this from ``__eq__``.
        return not self == other

    def __hash__(self) -> int:
        return hash(self.key)

    def __str__(self) -> str:
        return self.title

    @property
    def key(self) -> str:
        """What all runs with this failure have in common. The first broken invariant is nearest to the defect."""
        if self.crash:
            return f"crash: {self.cause or gist(self.crash)}"
        if self.invariants:
            return self.invariants[0]
        if self.of_transactions:
            return "isolation"
        if self.has_cause:
            return f"outage: {gist(self.error)}"
        return " ".join((self.sign, *self.requests, self.cause)).strip()

    @property
    def title(self) -> str:
        title = " ".join((self.description or title_of(self.key, self.sign)).split())
        return prose.without_middle(title, TITLE_MAX)

    @property
    def signs(self) -> tuple[str, ...]:
        return self.sign, *self.also

    @property
    def anomalies(self) -> tuple[str, ...]:
        """Its invariants and other anomalies, each as the ``key`` of a failure that has only that one."""
        unnamed = {ANY_INVARIANT} if self.invariants else set()
        return tuple(dict.fromkeys((*self.invariants, *(one for one in self.signs if one not in unnamed))))

    @property
    def consequences(self) -> list[str]:
        """Its ``anomalies``, except those that showed only after a further type of fault, as another bug would."""
        return [one for one in self.anomalies if set(self.other_faults.get(one, ())) <= set(self.faults)]

    @property
    def has_cause(self) -> bool:
        """Whether it has a crash or an error that says more than that time ran out."""
        return bool(self.crash or (self.error and not is_timeout(self.error)))

    @property
    def is_total_outage(self) -> bool:
        return any(sign.endswith(f":{TOTAL_OUTAGE}") for sign in self.signs)

    def is_lasting_error(self, *, is_embedded: bool) -> bool:
        """Return whether all requests failed to the end, with an error that more time would not cure.

        A server may reject requests in any words while it starts, so it must say that it is broken. An embedded
        library starts inside the call that opens it, which a lack of CPU only delays.
        """
        kind = classify(self.error)
        may_pass = kind & (ErrorKind.TIMEOUT | ErrorKind.UNAVAILABLE)
        is_broken = ErrorKind.DAMAGE in kind or (is_embedded and ErrorKind.UNOPENED in kind)
        return self.is_total_outage and is_broken and not may_pass

    def is_named_unlike(self, headline: str) -> bool:
        """Return whether its title and the ``headline`` of its run name different things, as ``NAMING`` explains."""
        is_wrong_result = not (self.has_cause or self.cause or self.requests)
        return is_wrong_result and self.title.casefold() not in headline.casefold()

    def includes(self, key: str) -> bool:
        """Return whether it is the failure with this key, or has that one among its further anomalies."""
        return key == self.key or (not self.crash and key in self.anomalies)

    def faults_before(self, key: str) -> tuple[str, ...]:
        """Return the types of the faults that had begun when the failure that it ``includes`` showed."""
        return self.other_faults.get(key, self.faults)

    def may_mask(self, key: str) -> bool:
        """Return whether its run cannot tell that the failure with this key is absent."""
        return self.includes(key) or (self.has_ended_rules and key.startswith(INVARIANT))

    def further(self, anomalies: Sequence[str]) -> Identity:
        """Return the failure that consists of these of its ``anomalies``, and is named after the first."""
        first, *others = anomalies
        faults = {one: self.faults_before(one) for one in anomalies}
        return Identity(
            ANY_INVARIANT if first.startswith(INVARIANT) else first,
            also=tuple(one for one in others if not one.startswith(INVARIANT)),
            invariants=tuple(one for one in anomalies if one in self.invariants),
            faults=faults[first],
            other_faults=faults,
            is_beside_accepted=True,
        )


def title_of(key: str, sign: str = "", results: Iterable[Result] = ()) -> str:
    """Describe a failure by its key, and by the declaration of its anomaly ``sign``."""
    if key.startswith(INVARIANT):
        return f"Invariant {key.removeprefix(INVARIANT)} violated"
    if key.startswith(("crash: ", "outage: ")):
        return key[0].upper() + key[1:]
    sign = sign if key == "isolation" else key.partition(" ")[0]
    anomaly = declared.of_signature(sign, results)
    words = anomaly.title or anomaly.meaning
    return words[:1].upper() + words[1:] or sign


def identities(
    results: Sequence[Result], faults_before: Callable[[Sequence[Anomaly]], Iterable[str]] = lambda _: ()
) -> list[Identity]:
    """Return the failures of a run, the worst first. ``faults_before`` gives the types that preceded anomalies."""
    groups: dict[tuple[str, ...], _Found] = {}
    for result, anomaly in worst_first(results):
        groups.setdefault(_group_of(result, anomaly), []).append((result, anomaly))
    service = groups.get(("service",), [])
    crashes = [found for (kind, *_), found in groups.items() if kind == "crash"]
    others = [found for found in groups.values() if found is not service]
    if service and others and (crashes or not _has_own_cause(_identity(service, faults_before))):
        (crashes or others)[0].extend(groups.pop(("service",)))
    return [_identity(found, faults_before) for found in groups.values()]


def stored_identities(results: Sequence[Result], summary: Mapping[str, Any]) -> list[Identity]:
    """Return the failures that were found when a run was checked. Earlier releases stored only the results."""
    return msgspec.convert(summary.get("failures", []), list[Identity]) or identities(results)


def _has_own_cause(outage: Identity) -> bool:
    """A driver's calls also fail when its assertions do."""
    return outage.has_cause and not outage.error.startswith(("AssertionError", "Violation"))


def _group_of(result: Result, anomaly: Anomaly) -> tuple[str, ...]:
    facts = anomaly.facts
    if facts.exception or facts.exit:
        return "crash", facts.cause or gist(facts.exception or facts.exit)
    if _is_of_service(result, anomaly):
        return ("service",)
    return ("wrong",) if facts.assertion is None else ("check", anomaly.type)


def _is_of_service(result: Result, anomaly: Anomaly) -> bool:
    return declared.anomaly_type(result, anomaly.type).severity in (Severity.CRASH, Severity.LIVENESS)


def _identity(found: _Found, faults_before: Callable[[Sequence[Anomaly]], Iterable[str]]) -> Identity:
    sign, *also = dict.fromkeys(_signature(*pair) for pair in found)
    result, worst = found[0]
    facts = worst.facts
    violations = sorted((pair for pair in found if _is_of_state(*pair)), key=lambda pair: _nearness(pair[1]))
    outages = [a for r, a in found if declared.anomaly_type(r, a.type).evidence is Evidence.OUTAGE]
    outages = outages if _is_of_service(result, worst) else []
    rules = tuple(dict.fromkeys(_rule(*pair) for pair in violations))
    by_name: dict[str, list[Anomaly]] = {}
    for pair in found:
        by_name.setdefault(_rule(*pair), []).append(pair[1])
    faults = {name: tuple(sorted(set(faults_before(anomalies)))) for name, anomalies in by_name.items()}
    own_faults = faults[rules[0] if rules else _rule(result, worst)]
    identity = Identity(
        sign,
        requests=tuple(
            sorted({a.facts.requests for a in outages if a.type != TOTAL_OUTAGE and a.facts.error})
        ),
        error=_shortened(next(filter(None, map(_error, outages)), "")),
        also=tuple(also),
        crash=_shortened(facts.exception or facts.exit),
        cause="" if facts.invariant else facts.cause,
        invariants=rules,
        of_transactions=bool(facts.txns),
        faults=own_faults,
        other_faults={name: types for name, types in faults.items() if types != own_faults},
        has_ended_rules=any(anomaly.facts.invariant and anomaly.facts.cause for _, anomaly in violations),
    )
    description = title_of(identity.key, sign, [result for result, _ in found])
    if facts.assertion is not None:
        description = worst.summary[:1].upper() + worst.summary[1:TEXT_MAX]
    return msgspec.structs.replace(identity, description=description)


def _signature(result: Result, anomaly: Anomaly) -> str:
    return f"{result.checker}:{anomaly.type}"


def _is_of_state(result: Result, anomaly: Anomaly) -> bool:
    """Return whether an anomaly is a broken rule that the nodes' own trace shows. That of leaders is only context."""
    return bool(anomaly.trace_indexes) and not anomaly.facts.leaders and not _is_of_service(result, anomaly)


def _nearness(anomaly: Anomaly) -> tuple[bool, float, str]:
    """Order violations by time. The protocol's own invariants come first, because they see the nodes' state."""
    return not anomaly.facts.invariant, max(anomaly.trace_indexes, default=math.inf), anomaly.type


def _rule(result: Result, anomaly: Anomaly) -> str:
    facts = anomaly.facts
    return INVARIANT + (facts.cause or facts.invariant) if facts.invariant else _signature(result, anomaly)


def _error(anomaly: Anomaly) -> str:
    """Return an outage's error with short paths, so that the run's directory does not use up ``TEXT_MAX``."""
    return DIRECTORIES.sub("/...", anomaly.facts.error.partition(STATEMENT)[0])


def _shortened(text: str) -> str:
    return " ".join(text.split())[:TEXT_MAX]
