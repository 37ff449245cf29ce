"""Checkers declare the options that they read, and other options are rejected."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import pytest

import checkers
from checkers import options, registry
from checkers.liveness.outages import Rule
from checkers.liveness.quorums import Health
from checkers.liveness.streaks import Streaks
from checkers.runs import crashes
from checkers.txn import evidence

SOURCES = Path(checkers.__file__).parent
READ = re.compile(
    r"(?:\boptions\.get|\.flag|\.option|\b(?:number|names)\((?:self\.)?options,|options\["
    r'|option_value\(self, [\w.]+,)\(?\s*"(\w+)"'
)
SIGNATURES = {(o.name, o.type, o.hidden) for o in options.declared().values()}


def read() -> Iterator[str]:
    """Yield every name that a checker looks up in its options."""
    yield from (evidence.WFR, evidence.SEQUENTIAL, evidence.LINEARIZABLE, options.REPLICATION_S.name)
    yield from (option.name for option in crashes.OPTIONS)
    for path in SOURCES.rglob("*.py"):
        yield from READ.findall(path.read_text())


def test_every_option_that_is_read_is_declared_and_every_declared_one_is_read() -> None:
    assert set(read()) == options.declared().keys()


def test_an_option_has_the_same_type_in_every_checker() -> None:
    for name in registry.BUILT_IN:
        assert {(o.name, o.type, o.hidden) for o in options.declared([name]).values()} <= SIGNATURES, name


@pytest.mark.parametrize("name", sorted(registry.BUILT_IN))
def test_declarations_are_complete(name: str) -> None:
    declared = registry.describe(name)
    assert declared.name == name
    assert declared.summary
    assert declared.guarantee.endswith(".")
    assert declared.options is not None, "`accepts` is missing"
    assert [o.name for o in declared.options if not o.meaning] == []
    assert [o.name for o in declared.options if o.default is not None and not o.type.fits(o.default)] == []
    assert [anomaly.name for anomaly in declared.anomalies if not anomaly.meaning] == []


def read_by(name: str) -> set[str]:
    """Return the options that a checker looks up, in its classes and in functions beside them that take options."""
    classes = [
        c for c in type(registry.create(name)).__mro__ if re.match(r"checkers\.(?!kernels)", c.__module__)
    ]
    texts = [inspect.getsource(c) for c in classes]
    # helpers of the liveness checkers, which are given the options
    for helper in (Rule, Streaks, Health):
        if any(re.search(rf"\b{helper.__name__}\(", text) for text in texts):
            texts.append(inspect.getsource(helper))
    for place in {import_module(c.__module__) for c in classes}:
        functions = [f for _, f in inspect.getmembers(place, inspect.isfunction)]
        texts += [inspect.getsource(f) for f in functions if "options" in inspect.signature(f).parameters]
    assumed = {evidence.WFR, evidence.SEQUENTIAL, evidence.LINEARIZABLE} if name == "rw-register" else set()
    if name == "convergence":
        assumed = {
            options.REPLICATION_S.name,
            options.EVENTUAL.name,
        }  # checkers/lost_disks.py prepares its input
    if name == "startup":
        assumed = {option.name for option in crashes.OPTIONS}
    return {found for text in texts for found in READ.findall(text)} | assumed


@pytest.mark.parametrize("name", sorted(registry.BUILT_IN))
def test_a_checker_declares_exactly_the_options_that_it_reads(name: str) -> None:
    said = options.declared([name]).keys() - options.BUDGETS
    # every read of a "counter" must fit, so there is nothing to say of the last ones
    inherited = {"linearizable", "quiet", "final_from"} if name == "counter" else set()
    assert read_by(name) - set(options.BUDGETS) - inherited == said


@pytest.mark.parametrize(
    ("given", "checkers_asked", "words"),
    [
        (["linearizable_keys"], ["list-append"], ["linearizable_keys", "list-append", "rw-register"]),
        (["fs"], ["sessions", "stats"], ["fs", "sessions, stats", "monotonic"]),
        (["model"], ["bank"], ["model", "linearizability"]),
    ],
)
def test_an_option_that_nobody_asked_would_read_is_refused(
    given: list[str], checkers_asked: list[str], words: list[str]
) -> None:
    with pytest.raises(ValueError, match=given[0]) as refused:
        options.check_read(given, checkers_asked)
    for word in words:
        assert word in str(refused.value)
    options.check_read(given, [*checkers_asked, words[-1]])
    options.check_read(given, [*checkers_asked, "theirs"])
    options.check_read(["budget_s"], checkers_asked)


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"budgt_s": 3}, ["budgt_s", "'budget_s'"]),
        ({"zzz": 3}, ["zzz", "known options:", "budget_s"]),
        ({"budget_s": "x"}, ["budget_s", "at least 0", "'x'"]),
        ({"budget_s": -1}, ["budget_s", "-1"]),
        ({"budget_s": True}, ["budget_s", "True"]),
        ({"budget_s": float("nan")}, ["budget_s", "nan"]),
        ({"min_ok_fraction": 7}, ["min_ok_fraction", "from 0 to 1"]),
        ({"fs": "read"}, ["fs", "a list of names"]),
        ({"fs": [1]}, ["fs", "a list of names"]),
        ({"gaps": 1}, ["gaps", "true or false"]),
        ({"drained": "yes"}, ["drained", "auto"]),
        ({"total": None}, ["total", "a number"]),
        ({"model": 3}, ["model", "a name"]),
    ],
)
def test_invalid_options_are_rejected(given: dict[str, object], words: list[str]) -> None:
    with pytest.raises(ValueError, match=words[0]) as refused:
        options.check(given, ["linearizability"])
    assert "\n" not in str(refused.value)
    for word in words:
        assert word in str(refused.value)


def test_valid_options_are_accepted() -> None:
    given = {
        "budget_s": 0.5,
        "total": -3,
        "drained": "auto",
        "nodes": ("n0",),
        "initial": None,
        "gaps": False,
    }
    options.check(given, ["linearizability"])


def test_a_name_that_may_be_another_packages_own_is_left_to_it() -> None:
    options.check({"per_second": 3}, ["linearizability", "theirs"])
    with pytest.raises(ValueError, match="budget_s"):
        options.check({"budget_s": "x"}, ["theirs"])


def test_the_library_refuses_them_too() -> None:
    with pytest.raises(ValueError, match="did you mean 'budget_s'"):
        checkers.check([], budget=3)
    with pytest.raises(ValueError, match=r"wfr_keys: .*list-append"):
        checkers.check([], "list-append", wfr_keys=True)
    with pytest.raises(ValueError, match=r"model: .*bank"):
        checkers.check([], "bank", "register")
