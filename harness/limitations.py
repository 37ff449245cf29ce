"""What a verdict lacks. Each limitation is a record, and ``RULES`` says what its kind does to a pass.

Tests, campaigns, hunts and gates collect these records, and derive their output from them. Nothing reads their text.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

import msgspec

MINUTES = "--minutes"
MORE_TIME = f"allow more {MINUTES}"
WEAKLY = " on weak evidence"
"""follows the word for a pass of an earlier release that lacked faults"""


class Effect(StrEnum):
    """What a limitation does to a pass."""

    NOTE = "note"
    """nothing; only reports and ``--verbose`` show it"""
    WARNING = "warning"
    """it is shown beside the verdict"""
    UNTESTED = "untested"
    """a gate says "Not tested" in place of "Passed", unless another system has run the change"""
    INCONCLUSIVE = "inconclusive"
    """there is no pass"""


class Kind(StrEnum):
    """The kinds of limitation. Their values are stored in ``gate.json`` and ``campaign.json``."""

    TOO_FEW_RUNS = "too-few-runs"
    FAULTS_MISSING = "faults-missing"
    NOT_SEPARATED = "not-separated"
    UNCONFIRMED = "unconfirmed"
    NO_VERDICT = "no-verdict"

    NOT_EXERCISED = "not-exercised"

    NOT_COMPARED = "not-compared"
    UNTRIED = "untried"
    STARVED = "starved"
    FAULTS_INEFFECTIVE = "faults-ineffective"
    FAULTS_SHORT = "faults-short"
    LASTING_ERROR = "lasting-error"
    CHECKER_WARNING = "checker-warning"
    CHECKER_REMARK = "checker-remark"
    NOT_CHECKED = "not-checked"
    NEVER_CHECKED = "never-checked"
    EXCUSED = "excused"
    TOLERATED = "tolerated"

    UNREACHED = "unreached"
    INAPPLICABLE = "inapplicable"

    @classmethod
    def _missing_(cls, value: object) -> Kind | None:
        return next((kind for kind, names in FORMER_KINDS.items() if value in names), None)


FORMER_KINDS = {
    Kind.TOO_FEW_RUNS: ("below-floor", "cost-undecided", "attribution-unfinished"),
    Kind.NOT_SEPARATED: ("unattributed",),
    Kind.NO_VERDICT: ("not-comparable", "run-missing", "lines-unknown", "perhaps-more-frequent"),
    Kind.NOT_COMPARED: ("cost-unmeasured", "checks-changed", "old-failures"),
    Kind.UNTRIED: ("workload-skipped",),
    Kind.STARVED: ("busy-machine",),
    Kind.LASTING_ERROR: ("logged-crash",),
    Kind.CHECKER_WARNING: ("unknown-runs", "faults-uncredited"),
    Kind.UNREACHED: ("faults-unmet", "lines-unmeasured"),
    Kind.INAPPLICABLE: ("nothing-to-check",),
}
"""Releases before 0.10.0 stored these further kinds, which are read as the kind beside them."""

WARNING_LABEL = "warning"


class Rule(NamedTuple):
    """One row of the table of kinds."""

    effect: Effect
    meaning: str
    label: str = WARNING_LABEL
    """what its line begins with in the output of a test, a campaign or a hunt"""
    is_routine: bool = False
    """whether it is so common that the console leaves its remedy to ``--verbose``"""
    needs_review: bool = True
    """false for a warning that a few of any hunt's runs may earn, which a gate has only in its report"""


RULES = {
    Kind.FAULTS_MISSING: Rule(
        Effect.INCONCLUSIVE,
        "A fault applies, but lacks root, a package or a declaration, or keeps nodes from starting.",
        label="incomplete",
    ),
    Kind.NOT_SEPARATED: Rule(Effect.INCONCLUSIVE, "The base used a part of the change, or proves nothing."),
    Kind.TOO_FEW_RUNS: Rule(
        Effect.INCONCLUSIVE, "Fewer runs were checked than a pass needs.", label="incomplete"
    ),
    Kind.UNCONFIRMED: Rule(
        Effect.INCONCLUSIVE, "A failure was neither confirmed nor cleared.", label="unconfirmed failure"
    ),
    Kind.NO_VERDICT: Rule(
        Effect.INCONCLUSIVE,
        "A needed run or check gave no result, most runs were unknown, or a hunt was interrupted.",
        label="incomplete",
    ),
    Kind.NOT_EXERCISED: Rule(Effect.UNTESTED, "No changed line ran."),
    Kind.NOT_COMPARED: Rule(Effect.WARNING, "The base lacks the system, or does not work."),
    Kind.UNTRIED: Rule(
        Effect.WARNING,
        "A workload was skipped, a hunt steered around a failure, or no run used a part of the change.",
    ),
    Kind.STARVED: Rule(
        Effect.WARNING, "A run lacked CPU time, or a failure was put down to that.", needs_review=False
    ),
    Kind.FAULTS_INEFFECTIVE: Rule(
        Effect.WARNING,
        "Faults were late, had no effect, or missed their target.",
        is_routine=True,
        needs_review=False,
    ),
    Kind.FAULTS_SHORT: Rule(
        Effect.WARNING, "Faults were too short to check availability during them.", needs_review=False
    ),
    Kind.LASTING_ERROR: Rule(Effect.WARNING, "A node kept logging a new error after the last heal."),
    Kind.CHECKER_WARNING: Rule(
        Effect.WARNING,
        "Some runs tested little or were unknown, or an expected failure needed no fault.",
        needs_review=False,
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
    Kind.UNREACHED: Rule(
        Effect.NOTE,
        "No run had a workload, fault variant, setting or pair of them, or a gate steered around a failure.",
        label="not tested",
    ),
    Kind.INAPPLICABLE: Rule(
        Effect.NOTE,
        "A fault was left out on purpose, or a fault or checker cannot apply to this system or environment.",
        label="not tested",
    ),
}
"""A gate lists the limitations of an answer in this order."""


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
    def in_a_gate(self) -> str:
        """Its text below a gate's verdict, with its label unless the verdict already says that."""
        is_said = self.effect is Effect.INCONCLUSIVE or self.rule.label == WARNING_LABEL
        return self.text if is_said else self.line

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
