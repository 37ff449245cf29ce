"""What a verdict lacks. Each limitation is a record, and ``RULES`` says what its kind does to a pass.

Tests, campaigns, hunts and gates collect these records, and derive their output from them. Nothing reads their text.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

import msgspec

MINUTES, REQUIRE_TESTED = "--minutes", "--require-tested"
MORE_TIME = f"allow more {MINUTES}"
LESS_LOAD = "run the gate on a less busy machine"
WEAKLY = " on weak evidence"
"""follows the word for a pass that is weak"""


class Effect(StrEnum):
    """What a limitation does to a pass."""

    NOTE = "note"
    """nothing; only reports and ``--verbose`` show it"""
    WARNING = "warning"
    """it is shown beside the verdict"""
    WEAK = "weak"
    """a gate's pass is weak, which ``--strict`` rejects; a hunt does not pass"""
    INCONCLUSIVE = "inconclusive"
    """there is no pass"""


class Kind(StrEnum):
    """The kinds of limitation. Their values are stored in ``gate.json`` and ``campaign.json``."""

    TOO_FEW_RUNS = "too-few-runs"
    COST_UNDECIDED = "cost-undecided"
    UNATTRIBUTED = "unattributed"
    UNCONFIRMED = "unconfirmed"
    NO_VERDICT = "no-verdict"
    NOT_COMPARABLE = "not-comparable"
    LINES_UNKNOWN = "lines-unknown"

    FAULTS_MISSING = "faults-missing"
    NOT_EXERCISED = "not-exercised"
    NOT_SEPARATED = "not-separated"
    NOT_COMPARED = "not-compared"
    CHECKS_CHANGED = "checks-changed"
    RUN_MISSING = "run-missing"
    BELOW_FLOOR = "below-floor"
    COST_UNMEASURED = "cost-unmeasured"
    BUSY_MACHINE = "busy-machine"

    UNTRIED = "untried"
    WORKLOAD_SKIPPED = "workload-skipped"
    UNKNOWN_RUNS = "unknown-runs"
    STARVED = "starved"
    FAULTS_INEFFECTIVE = "faults-ineffective"
    FAULTS_SHORT = "faults-short"
    FAULTS_UNCREDITED = "faults-uncredited"
    LASTING_ERROR = "lasting-error"
    CHECKER_WARNING = "checker-warning"
    CHECKER_REMARK = "checker-remark"
    NOT_CHECKED = "not-checked"
    NEVER_CHECKED = "never-checked"
    EXCUSED = "excused"
    TOLERATED = "tolerated"

    NOTHING_TO_CHECK = "nothing-to-check"
    LINES_UNMEASURED = "lines-unmeasured"
    UNREACHED = "unreached"
    FAULTS_UNMET = "faults-unmet"
    INAPPLICABLE = "inapplicable"


class Rule(NamedTuple):
    """One row of the table of kinds."""

    effect: Effect
    meaning: str
    flag: str = ""
    """the flag that a suggested command raises, if it is ``MINUTES``, and otherwise omits"""
    label: str = "warning"
    """what its line begins with in the output of a test, a campaign or a hunt"""
    is_routine: bool = False
    """whether it is so common that the console leaves its remedy to ``--verbose``"""
    needs_review: bool = True
    """false for a warning that a few of any hunt's runs may earn, which a gate has only in its report"""


RULES = {
    Kind.TOO_FEW_RUNS: Rule(
        Effect.INCONCLUSIVE, "Fewer runs were checked than a pass needs.", MINUTES, "incomplete"
    ),
    Kind.COST_UNDECIDED: Rule(Effect.INCONCLUSIVE, "A cost may have grown beyond its tolerance.", MINUTES),
    Kind.UNATTRIBUTED: Rule(
        Effect.INCONCLUSIVE, "Both versions have a failure, but the base proves nothing."
    ),
    Kind.UNCONFIRMED: Rule(
        Effect.INCONCLUSIVE, "A failure was neither confirmed nor cleared.", label="unconfirmed failure"
    ),
    Kind.NO_VERDICT: Rule(
        Effect.INCONCLUSIVE,
        "A needed run broke or was aborted, most runs were unknown, or a hunt was interrupted.",
        label="incomplete",
    ),
    Kind.NOT_COMPARABLE: Rule(Effect.INCONCLUSIVE, "An upgrade or a cost could not be tested."),
    Kind.LINES_UNKNOWN: Rule(
        Effect.INCONCLUSIVE, "`--require-tested` cannot see which lines ran.", REQUIRE_TESTED
    ),
    Kind.FAULTS_MISSING: Rule(
        Effect.WEAK,
        "A fault applies, but lacks root, a package or a declaration, or keeps nodes from starting.",
        label="incomplete",
    ),
    Kind.NOT_EXERCISED: Rule(Effect.WEAK, "The runs were not seen to reach the change."),
    Kind.NOT_SEPARATED: Rule(Effect.WEAK, "The base used a part of the change."),
    Kind.NOT_COMPARED: Rule(
        Effect.WEAK, "The base lacks the system, fails without faults, or cannot be run apart."
    ),
    Kind.CHECKS_CHANGED: Rule(
        Effect.WEAK,
        "The change edits a real system's test or the settings, or the base's checks do not fit it.",
    ),
    Kind.RUN_MISSING: Rule(Effect.WEAK, "A planned run had no verdict, or sent no requests."),
    Kind.BELOW_FLOOR: Rule(Effect.WEAK, "A shortened gate made fewer runs than the default floor.", MINUTES),
    Kind.COST_UNMEASURED: Rule(Effect.WEAK, "A cost varied too much, or a setup was not measured.", MINUTES),
    Kind.BUSY_MACHINE: Rule(Effect.WEAK, "The gate's runs lacked CPU time."),
    Kind.UNTRIED: Rule(Effect.WARNING, "Time ran out before some workloads or faults were tried."),
    Kind.WORKLOAD_SKIPPED: Rule(Effect.WARNING, "A workload could not be checked."),
    Kind.UNKNOWN_RUNS: Rule(Effect.WARNING, "Some short runs were unknown.", needs_review=False),
    Kind.STARVED: Rule(
        Effect.WARNING, "A run lacked CPU time, or a failure was put down to that.", needs_review=False
    ),
    Kind.FAULTS_INEFFECTIVE: Rule(
        Effect.WARNING,
        "Faults were late or not felt, or missed their target.",
        is_routine=True,
        needs_review=False,
    ),
    Kind.FAULTS_SHORT: Rule(
        Effect.WARNING, "Faults were too short to check availability during them.", needs_review=False
    ),
    Kind.FAULTS_UNCREDITED: Rule(Effect.WARNING, "An expected failure was not shown to need its faults."),
    Kind.LASTING_ERROR: Rule(Effect.WARNING, "A node kept logging a new error after the last heal."),
    Kind.CHECKER_WARNING: Rule(
        Effect.WARNING, "A checker found that runs tested little.", needs_review=False
    ),
    Kind.CHECKER_REMARK: Rule(Effect.WARNING, "A checker qualified its valid verdict.", label="note"),
    Kind.NOT_CHECKED: Rule(Effect.WARNING, "A guarantee was not checked in a run.", label="not checked"),
    Kind.NEVER_CHECKED: Rule(
        Effect.WARNING, "A guarantee was checked in none of the runs.", label="not checked in any run"
    ),
    Kind.EXCUSED: Rule(Effect.WARNING, "A checker exempted a part of a run.", label="excused"),
    Kind.TOLERATED: Rule(
        Effect.WARNING,
        "The promises allow something suspicious.",
        label="tolerated",
        is_routine=True,
        needs_review=False,
    ),
    Kind.NOTHING_TO_CHECK: Rule(
        Effect.NOTE, "A checker of nodes or timing had nothing to check.", label="not checked in any run"
    ),
    Kind.LINES_UNMEASURED: Rule(
        Effect.NOTE, "A gate could not see whether changed lines ran.", label="not measured"
    ),
    Kind.UNREACHED: Rule(Effect.NOTE, "No run had a workload, fault variant or setting.", label="not tested"),
    Kind.FAULTS_UNMET: Rule(Effect.NOTE, "A named workload never met a fault type.", label="not tested"),
    Kind.INAPPLICABLE: Rule(
        Effect.NOTE,
        "A fault was left out on purpose, or cannot apply to this system or environment.",
        label="not tested",
    ),
}
"""Summaries list the reasons for a weak pass in this order."""


class Limitation(msgspec.Struct, frozen=True, omit_defaults=True):
    """One thing that a verdict lacks."""

    kind: Kind
    subject: str
    """what is lacking, as a clause without a period"""
    remedy: str = ""
    """what the user can do about it, as a clause; or as a sentence, if it needs a condition"""
    extent: str = ""
    """continues ``subject`` where there is room, as in `` (3 times)``"""
    names: tuple[str, ...] = ()
    """the faults, files or lines that it is about"""
    details: tuple[str, ...] = ()
    """further lines for a report"""
    minutes: int | None = None
    """the budget that would remove it, if that can be estimated; ``remedy`` then ends with ``MORE_TIME``"""

    @property
    def rule(self) -> Rule:
        return RULES[self.kind]

    @property
    def effect(self) -> Effect:
        return self.rule.effect

    @property
    def text(self) -> str:
        """The subject with its remedy."""
        lack = f"{self.subject}{self.extent}"
        if not self.remedy:
            return lack
        separator = ". " if self.remedy[0].isupper() else "; "
        estimate = "" if self.minutes is None else f", about {self.minutes}"
        return f"{lack}{separator}{self.remedy}{estimate}"

    @property
    def line(self) -> str:
        """Its line in a summary, a report or verbose output."""
        return f"{self.rule.label}: {self.text}"

    @property
    def brief(self) -> str:
        """Its line on the console."""
        shown = Limitation(self.kind, self.subject) if self.rule.is_routine else self
        return msgspec.structs.replace(shown, extent="").line


def having(limitations: Iterable[Limitation], *effects: Effect) -> list[Limitation]:
    """Return the limitations that have one of these effects, each once."""
    return list(dict.fromkeys(one for one in limitations if one.effect in effects))


def rank(limitation: Limitation) -> int:
    """Return the position of its kind in ``RULES``."""
    return list(RULES).index(limitation.kind)


def full_lines(limitations: Iterable[Limitation]) -> list[str]:
    """Return the lines for a report or verbose output. Details are indented."""
    return [line for one in limitations for line in (one.line, *(f"  {detail}" for detail in one.details))]


def brief_lines(limitations: Iterable[Limitation]) -> list[str]:
    """Return the lines that the console shows without ``--verbose``."""
    return list(dict.fromkeys(one.brief for one in limitations if one.effect is not Effect.NOTE))
