"""The registry of fault families: built-in ones and plugins (entry-point group ``splitbrain.nemeses``).

Faults are named by family (``partition``) or by family and variant (``partition:halves``). A name ending in
``.py`` is the path of a user-defined family.
"""

from __future__ import annotations

from difflib import get_close_matches
from functools import cache
from importlib import import_module
from pkgutil import iter_modules
from types import ModuleType

from nemeses import types, user_file, variants
from nemeses.family import Family, Shape
from nemeses.port import Interface
from splitbrain_io.broken_plugins import loadable
from splitbrain_loader.plugins import entry_points

GROUP = "splitbrain.nemeses"


def _files(package: ModuleType) -> dict[str, ModuleType]:
    """Import the files of a package, and return them by name, in alphabetical order."""
    found = sorted(module.name for module in iter_modules(package.__path__))
    return {name: import_module(f"{package.__name__}.{name}") for name in found}


_VARIANT_FILES = _files(variants)


def _with_variants(family: Family) -> Family:
    """Return ``family`` with the variants in nemeses/variants/ whose files are named after it."""
    for file, module in _VARIANT_FILES.items():
        if file == f"{family.name}_{module.VARIANT.shape.name}".replace("-", "_"):
            family = module.VARIANT.added_to(family)
    return family


_TYPES = {module.FAMILY.name: _with_variants(module.FAMILY) for module in _files(types).values()}


def _named(*names: str) -> dict[str, Family]:
    return {name: _TYPES[name] for name in names}


# The order of the fault types decides which runs a hunt's seed gives.
FAMILIES = _named(
    "partition", "link", "kill", "power-loss", "pause", "clock", "disk", "resource", "byzantine", "membership"
)
SIMULATED = _named("step", "request")
"""built-in families that act on single steps and requests, which a hunt plans separately"""
_LAST = _named("lose-reply", "upgrade")
_OTHERS = {name: family for name, family in _TYPES.items() if name not in FAMILIES | _LAST}
_REPLACEABLE = SIMULATED | _OTHERS | _LAST
"""a plug-in with one of these names takes precedence"""
BUILT_IN = FAMILIES | _REPLACEABLE

SYNONYMS = {
    word: name
    for name, words in {
        "partition": "split split-brain splitbrain netsplit network-partition isolate isolation disconnect",
        "link": "network net netem packet packets flaky",
        "link:delay": "delay latency lag slow-network",
        "link:loss": "drop packet-loss message-loss",
        "link:duplication": "duplicate",
        "link:reordering": "reorder",
        "kill": "crash crashes crash-restart crash-stop node-crash process-kill sigkill reboot down",
        "power-loss": "power power-failure power-off outage",
        "pause": "freeze hang stop suspend sigstop gc gc-pause",
        "clock": "skew clock-skew time time-skew ntp",
        "clock:drift": "clock-drift",
        "clock:jump": "bump clock-jump",
        "disk": "io storage file-corruption",
        "resource:slow-cpu": "cpu",
        "resource:memory": "oom",
        "byzantine": "lie liar malicious bft",
        "byzantine:equivocate": "equivocation double-vote double-sign",
        "membership": "member reconfigure reconfiguration churn",
    }.items()
    for word in words.split()
}
"""what people call a fault -> its name here. These only serve as hints, so a plug-in may take any of them"""


class UnknownNameError(ValueError):
    """There is no nemesis of that name. The message is one line, and suggests the nearest name."""


def names() -> list[str]:
    """List the names of all fault families, built-in ones first, without broken plug-ins."""
    others = {e.name for e in entry_points(group=GROUP)} - BUILT_IN.keys()
    return [*BUILT_IN, *loadable(others, _from_others)]


def built_in(name: str) -> bool:
    """Return whether a family is built in, and no plug-in replaces it."""
    return name in FAMILIES or (name in _REPLACEABLE and _replaceable(name) is _REPLACEABLE[name])


def listed_name(family: Family, shape: Shape | None) -> str:
    """Return the name under which lists of supported faults have a variant."""
    return f"{family.name}:{shape.name}" if shape is not None and shape.third_party else family.name


@cache
def usable(interfaces: frozenset[Interface]) -> frozenset[str]:
    """Name the built-in faults of which at least one variant needs only these interfaces."""
    return frozenset(
        listed_name(family, shape)
        for family in BUILT_IN.values()
        for shape in family.shapes
        if interfaces.issuperset(family.interfaces(shape))
    )


@cache
def _replaceable(name: str) -> Family:
    return _from_others(name) or _REPLACEABLE[name]


def get(name: str) -> Family:
    """Return the family that ``family`` or ``family:shape`` names. Raises UnknownNameError."""
    return parse(name)[0]


def parse(name: str) -> tuple[Family, Shape | None]:
    """Resolve ``family`` or ``family:shape`` to the fault family and its variant, which is None if not given."""
    family_name, colon, shape_name = name.partition(":")
    if family_name.endswith(".py"):
        family: Family | None = user_file.from_file(family_name)
    elif family_name in _REPLACEABLE:
        family = _replaceable(family_name)
    else:
        family = FAMILIES.get(family_name) or _from_others(family_name)
    if family is None:
        raise UnknownNameError(_message(family_name, _meant(family_name), names()))
    if not colon:
        return family, None
    shape = family.shape(shape_name)
    if shape is None:
        known = [f"{family.name}:{s.name}" for s in family.shapes]
        raise UnknownNameError(_message(name, _close_variants(family, shape_name), known))
    return family, shape


def _from_others(name: str) -> Family | None:
    for entry in entry_points(group=GROUP, name=name):
        try:
            family = entry.load()
        except Exception as e:
            raise ValueError(f"nemesis {name!r}: {entry.value} cannot be loaded: {e}") from e
        if not isinstance(family, Family):
            raise ValueError(f"nemesis {name!r}: {entry.value} is not a Family")  # noqa: TRY004  bad input
        return user_file.guarded(
            family, getattr(import_module(entry.module), "__file__", None) or entry.value
        )
    return None


def _meant(word: str) -> list[str]:
    """Return the faults that an unknown fault type may mean: as a synonym, a variant's name or a misspelling."""
    meanings: dict[str, list[str]] = {}
    for family in BUILT_IN.values():
        for shape in family.shapes:
            name = f"{family.name}:{shape.name}"
            meanings[f"{family.name}-{shape.name}"] = [name]
            meanings.setdefault(shape.name, []).append(name)
    meanings |= {synonym: [name] for synonym, name in SYNONYMS.items()} | {name: [name] for name in names()}
    close = get_close_matches(word.lower().replace("_", "-"), meanings, n=1, cutoff=0.7)
    return meanings[close[0]] if close else []


def _close_variants(family: Family, word: str) -> list[str]:
    """Return the fault that an unknown variant of ``family`` may mean, if there is one."""
    for synonym in (f"{family.name}-{word}", word):
        if (name := SYNONYMS.get(synonym, "")).partition(":")[0] == family.name:
            return [name]
    close = get_close_matches(word, [shape.name for shape in family.shapes], n=1)
    return [f"{family.name}:{name}" for name in close]


def _message(name: str, meant: list[str], known: list[str]) -> str:
    hint = (
        f"did you mean {' or '.join(map(repr, meant))}?" if meant else f"expected one of {', '.join(known)}"
    )
    return f"unknown nemesis {name!r}: {hint}"
