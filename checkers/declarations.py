"""What a checker declares about itself: its options, and the anomalies that it reports (checkers/record.py)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from typing import Any, NamedTuple, Self

import msgspec
from msgspec.structs import replace

FOREVER_S = 1e9
"""longer time limits, such as infinity, are reduced to this one, which can be converted to nanoseconds"""


class OptionType(NamedTuple):
    """The values that an option takes: ``what`` names them for a user, and ``fits`` tests one."""

    what: str
    fits: Callable[[Any], bool]


AMOUNT = OptionType("a number", lambda value: isinstance(value, int | float) and not isinstance(value, bool))
NUMBER = OptionType("a number of at least 0", lambda value: AMOUNT.fits(value) and value >= 0)
FRACTION = OptionType("a number from 0 to 1", lambda value: AMOUNT.fits(value) and 0 <= value <= 1)
BOOLEAN = OptionType("true or false", lambda value: isinstance(value, bool))
TEXT = OptionType("a name", lambda value: isinstance(value, str))
LIST = OptionType("a list", lambda value: isinstance(value, list | tuple))
TEXTS = OptionType("a list of names", lambda value: LIST.fits(value) and all(map(TEXT.fits, value)))
ANYTHING = OptionType("a value", lambda _: True)


class Option(NamedTuple):
    """An option of a checker. If ``default`` is None, ``meaning`` says what happens without the option.

    A ``hidden`` option is one that the harness derives. It is accepted, but left out of listings and hints.
    """

    name: str
    type: OptionType
    meaning: str
    default: Any = None
    hidden: bool = False

    def using(self, meaning: str, default: Any = None) -> Option:
        """Return a shared option with what it means to one checker, and its default there."""
        return self._replace(meaning=meaning, default=default)

    def value_in(self, options: Mapping[str, Any]) -> Any:
        """Return the option's value, or else its default. Raises ValueError for a value of another type."""
        if self.name not in options:
            return self.default
        value = options[self.name]
        if not self.type.fits(value):
            raise ValueError(f"option {self.name}: expected {self.type.what}, got {value!r}")
        return min(value, FOREVER_S) if self.type is NUMBER and self.name.endswith("_s") else value


class Severity(StrEnum):
    """How an anomaly ranks among the others of its run, most severe first.

    From ``SAFETY`` to ``INTERNAL``, anomalies that clients saw precede all those that cite trace events.
    """

    CAUSE = "cause"
    """a safety violation that explains others, and so ranks as if clients had seen it"""
    SAFETY = "safety"
    INTERNAL = "internal"
    """a broken invariant of the protocol, which clients need not notice"""
    MINOR = "minor"
    """a safety violation that weighs less than others, such as lost data"""
    CRASH = "crash"
    """a node's crash: after safety violations, and before the outages that it causes"""
    LIVENESS = "liveness"
    """something happened too late, or not at all"""


class Topic(StrEnum):
    """What a checker examines. A workload needs at least one checker of ``CORRECTNESS``."""

    CORRECTNESS = "correctness"
    SERVICE = "service"  # only whether nodes run and respond
    RUN = "run"  # the quality of the test, not the system


class Evidence(StrEnum):
    """What the operations and events that an anomaly cites show. The diagnosis dates and tells it accordingly."""

    MISSED_WRITE = "missed-write"
    """a write, and then the reads that lack it"""
    LOST_WRITE = "lost-write"
    """the same with final reads, in which the diagnosis looks for further lost writes"""
    VANISHED_WRITE = "vanished-write"
    """a missed write, about which the reads on other nodes say nothing"""
    UNREPLICATED_WRITE = "unreplicated-write"
    """a lost write, about which the reads on other nodes say nothing"""
    DIVERGENCE = "divergence"
    """final reads that disagree"""
    RESURRECTION = "resurrection"
    """a remove, and a later read of the removed data"""
    MISREAD = "misread"
    """a transaction that read an invalid value; ``data["txns"]`` lists the writer, then the reader"""
    LAST_RESPONSE = "last-response"
    """operations of which the last got the wrong response"""
    NO_ORDER = "no-order"
    """operations on one key that are not linearizable; ``coverage`` counts the ``keys``"""
    OUTAGE = "outage"
    """some of the requests that failed in a period without service"""
    OMISSION = "omission"
    """events after which something was left undone"""
    EXCEPTION = "exception"
    """the event of a crash, and its repetitions"""


class Extent(StrEnum):
    """How a headline measures the damage, from the result's ``coverage`` or the anomaly's ``Facts``."""

    ELEMENTS = "elements"  # the counts ``lost`` and ``stable``
    SINCE_HEAL = "since-heal"  # the counts ``invoked_since_heal`` and ``answered_since_heal``
    QUORUM = "quorum"  # the period in which a healthy ``quorum`` did not serve
    KEY = "key"  # the period in which one ``key`` failed while others were served
    FAILOVER = "failover"  # the period after the leader failed, against ``allowance_ns``
    UNREADY = "unready"  # the ``node`` of each anomaly of the type, which stayed unready


class AnomalyType(msgspec.Struct, frozen=True, omit_defaults=True):
    """A type of anomaly. ``meaning`` is a clause that can lead a report: what was observed, or what it implies.

    ``severity`` and ``guarantee`` default to those of the checker. ``kinds`` gives the meanings of the subtypes that
    the checker names in ``Anomaly.data["kind"]``. ``title`` begins the headline of a failure: it is what the field
    calls the anomaly, such as "stale read". ``kind_titles`` has those of subtypes.
    """

    name: str
    meaning: str
    severity: Severity | None = None
    guarantee: str = ""
    kinds: dict[str, str] = {}
    title: str = ""
    kind_titles: dict[str, str] = {}
    evidence: Evidence | None = None
    timing: bool | None = None
    """whether a slow machine can cause it in a correct system; by default, whether its severity is ``LIVENESS``"""
    lagging: bool = False
    """whether a lagging replica can cause it; a run then repeats its final reads for ``agree_s``"""
    extent: Extent | None = None

    def __post_init__(self) -> None:
        for field, kind, expected in (
            ("meaning", str, "a text"),
            ("title", str, "a text"),
            ("severity", Severity | None, "a Severity"),
            ("evidence", Evidence | None, "an Evidence"),
            ("extent", Extent | None, "an Extent"),
            ("timing", bool | None, "True or False"),
        ):
            if not isinstance(getattr(self, field), kind):
                raise TypeError(f"anomaly {self.name!r}: {field}: expected {expected}")

    @property
    def is_timing(self) -> bool:
        return self.severity is Severity.LIVENESS if self.timing is None else self.timing


class Anomalies(tuple[str, ...]):  # noqa: SLOT001 (a tuple cannot have slots)
    """The names of a checker's anomalies, in the order of its results. ``types`` has their declarations."""

    types: tuple[AnomalyType, ...]

    def __new__(cls, *types: AnomalyType) -> Self:
        if not all(isinstance(declared, AnomalyType) for declared in types):
            raise TypeError(f"Anomalies: expected AnomalyType objects, got {types!r:.60}")
        self = super().__new__(cls, (declared.name for declared in types))
        self.types = types
        return self

    def __getnewargs__(self) -> tuple[Any, ...]:
        return self.types


class Requires(msgspec.Struct, frozen=True):
    """What a workload's checker requires of the system (docs/promises.md)."""

    level: str | None = None
    """the weakest consistency model or isolation level under which it applies"""
    transactional: bool = False
    """whether a promised ``isolation`` counts; its option ``model``, if any, is then set to the promised level"""
    agree_s: float | None = None
    """if replicas must agree in the final reads, for how many seconds a run waits for that by default"""
    requests: bool = False
    """whether it is left out of the monitors of a run without requests"""
    final_reads: bool = False
    """whether it is left out for a history without final reads"""
    whole_reads: bool = False
    """whether each read must return all that was written, so that runs under load read seldom"""

    def __post_init__(self) -> None:
        if not isinstance(self.level, str | None):
            raise TypeError(f"Requires: level: expected a name, got {self.level!r}")
        if self.agree_s is not None and not (NUMBER.fits(self.agree_s) and self.agree_s <= FOREVER_S):
            raise TypeError(f"Requires: agree_s: expected a number of seconds, got {self.agree_s!r}")


class Detects(msgspec.Struct, frozen=True):
    """How well a checker detects each kind of defect. Hunts prefer the workload with the highest number.

    The built-in checkers have up to 4, and up to 20 for ``conflicts``.
    """

    lost_writes: int = 0
    """0 unless it accounts for every acknowledged write, so that no later write can hide a loss"""
    stale_reads: int = 0
    isolation: int = 0
    conflicts: int = 0
    """errors among a few concurrent requests; this is the workload's weight in dense simulated runs"""

    def __post_init__(self) -> None:
        for field, value in msgspec.structs.asdict(self).items():
            if not isinstance(value, int) or value < 0:
                raise TypeError(f"Detects: {field}: expected a whole number of at least 0, got {value!r}")


class Description(NamedTuple):
    """All that a checker declares, with defaults filled in. ``options`` includes the hidden ones.

    ``options`` is None if the checker does not say which it reads. It is then given any option.
    """

    name: str
    summary: str
    guarantee: str
    severity: Severity
    options: tuple[Option, ...] | None
    anomalies: tuple[AnomalyType, ...]
    requires: Requires = Requires()
    detects: Detects = Detects()
    topic: Topic = Topic.CORRECTNESS
    explains_omissions: bool = False
    """whether a valid result has a ``why`` only if something was left out, with or without a ``reason``"""

    def has_option(self, name: str) -> bool:
        return any(option.name == name for option in self.options or ())

    @property
    def visible_options(self) -> tuple[Option, ...]:
        return tuple(option for option in self.options or () if not option.hidden)


def description(checker: Any) -> Description:
    """Collect the declarations of a checker or its class.

    All are optional. An attribute of another type than expected is the checker's own, and is ignored.
    """

    def declared(name: str, kind: Any, default: Any) -> Any:
        value = getattr(checker, name, None)
        return value if isinstance(value, kind) else default

    guarantee, severity = declared("guarantee", str, ""), declared("severity", Severity, Severity.SAFETY)
    options = getattr(checker, "accepts", None)
    names = declared("anomalies", Iterable, ())
    types = names.types if isinstance(names, Anomalies) else [AnomalyType(name, "") for name in names]
    return Description(
        declared("name", str, ""),
        declared("summary", str, ""),
        guarantee,
        severity,
        tuple(options or ()) if are_options(options) and not _borrows(checker, "accepts") else None,
        tuple(replace(t, severity=t.severity or severity, guarantee=t.guarantee or guarantee) for t in types),
        Requires() if _borrows(checker, "requires") else declared("requires", Requires, Requires()),
        Detects() if _borrows(checker, "detects") else declared("detects", Detects, Detects()),
        Topic.CORRECTNESS if _borrows(checker, "topic") else declared("topic", Topic, Topic.CORRECTNESS),
        declared("explains_omissions", bool, default=False),
    )


def guarantee_in_force(checker: Any, options: Mapping[str, Any]) -> str:
    """Return what a checker tests under these options. A subclass's ``guarantee`` beats an inherited method."""
    for owner in (checker, *type(checker).__mro__):
        declared = getattr(owner, "__dict__", {})
        if "guarantee_for" in declared:
            return str(checker.guarantee_for(options))
        if "guarantee" in declared:
            break
    guarantee = getattr(checker, "guarantee", "")
    return guarantee if isinstance(guarantee, str) else ""


def are_options(value: Any) -> bool:
    """Return whether ``value`` is a list or tuple of well-formed options."""
    return LIST.fits(value) and all(isinstance(o, Option) and isinstance(o.type, OptionType) for o in value)


def _borrows(checker: Any, name: str) -> bool:
    """Return whether a third-party checker only inherits a built-in one's declaration, which may not fit it."""
    kind = checker if isinstance(checker, type) else type(checker)
    owner = next((base for base in kind.__mro__ if name in vars(base)), kind)
    return owner.__module__.startswith("checkers.") and not kind.__module__.startswith("checkers.")


def final_violations(checker: Any) -> Any:
    """Return a batch checker's ``final_violations`` (checkers/record.py), or None if it declares none."""
    return getattr(checker, "final_violations", None)


def option_value(checker: Any, options: Mapping[str, Any], name: str) -> Any:
    """Return the value in ``options`` of an option that ``checker`` or a base class declares, or its default."""
    for kind in type(checker).__mro__:
        for option in vars(kind).get("accepts", ()):
            if isinstance(option, Option) and option.name == name:
                return option.value_in(options)
    raise LookupError(f"the option {name!r} is not declared in `accepts`")
