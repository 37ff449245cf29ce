"""Checking a protocol with the invariants and declarations of another version."""

from __future__ import annotations

import shutil
import sys
from importlib.metadata import EntryPoint

import pytest

from checkers import registry
from harness.diagnosis.severity import signatures
from harness.planning.checks import Checks, transfer
from harness.planning.plan import make_plan
from harness.planning.promises import default_workload
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described, under_test
from harness.planning.version_loader import system_at
from harness.running.run import Recording
from nodes.systems import SYSTEMS
from splitbrain_loader.names import ROOT
from tests.harness.planning.user_files import with_checks

pytestmark = pytest.mark.needs("git")

VIOLATED = ["invariants:invariant-violated"]
SYNCED = """
DURABLE = {Write: True}

class Synced:
    def __call__(self, node, core, event, effects, now):
        for write in (effect for effect in effects if type(effect) is Persist):
            assert write.sync or not DURABLE.get(type(write.records[0]))
"""
FEW = """
LIMIT = 1

def few(cores, limit=LIMIT):
    return all(core.writes <= limit for core in cores.values() if isinstance(core, Member))

def at_most(limit):
    return lambda cores: few(cores, limit)

class AtMost:
    def __init__(self, limit):
        self.limit = limit

    def __call__(self, cores):
        return few(cores, self.limit)
"""


def failures(**fields):
    recording = Recording(make_plan(RunSpec(nodes=3, time_limit=0.5, quiet=0.1, rate=60, **fields)), None)
    recording.make(None)
    return list(signatures(recording.results()))


@pytest.fixture
def versions(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])

    def write(old, new):
        for name, source in (("old", old), ("new", new)):
            (tmp_path / name).mkdir()
            (tmp_path / name / "protocol.py").write_text(source)
        return {"system": str(tmp_path / "new/protocol.py"), "checks_from": str(tmp_path / "old")}

    return write


@pytest.mark.nightly_except("body", "closure", "frozendict")
@pytest.mark.parametrize(
    ("definitions", "field", "before", "after"),
    [
        (SYNCED, "step_invariants=(Synced,)", "assert write.sync", "assert write"),
        (SYNCED, "step_invariants=(Synced,)", "{Write: True}", "{}"),
        (SYNCED, "step_invariants=(Synced,)", "(Synced,)", "()"),
        (
            "from splitbrain import bounded",
            "invariants=(bounded('w', lambda c: c.writes * (type(c) is Member), 0),)",
            "Member), 0",
            "Member), 9999",
        ),
        (FEW, "invariants=(few,)", "LIMIT = 1", "LIMIT = 999"),
        (FEW, "invariants=(lambda cores: few(cores, 1),)", "cores, 1)", "cores, 999)"),
        (FEW, "invariants=(at_most(1),)", "at_most(1)", "at_most(999)"),
        (FEW, "invariants=(AtMost(1),)", "AtMost(1)", "AtMost(999)"),
        (
            FEW,
            "invariants=(lambda cores, by=frozendict(a=few): by['a'](cores, 1),)",
            "cores, 1)",
            "cores, 999)",
        ),
    ],
    ids=[
        "body",
        "table",
        "removed",
        "declaration",
        "constant",
        "lambda",
        "closure",
        "instance",
        "frozendict",
    ],
)
def test_an_old_invariant_recognizes_the_new_classes(versions, definitions, field, before, after):
    old = with_checks(definitions, field)
    fields = versions(old, old.replace(before, after))
    assert failures(system=fields["system"]) == []
    assert failures(**fields) == VIOLATED


def test_a_limit_that_the_nodes_use_has_its_new_value(versions):
    old = with_checks(FEW, "invariants=(few,)").replace("self.writes += 1", "self.writes += min(1, LIMIT)")
    assert failures(**versions(old, old.replace("LIMIT = 1", "LIMIT = 999").replace("<=", "<"))) == []


@pytest.mark.parametrize("limit", [1, 999])
def test_an_invariant_follows_a_renamed_attribute(versions, limit):
    old = with_checks(FEW, "invariants=(few,)")
    fields = versions(old, old.replace("writes", "tokens").replace("LIMIT = 1", f"LIMIT = {limit}"))
    spec = RunSpec(**fields)
    found = transfer(system_at(spec, spec.checks_from), described(RunSpec(system=spec.system)))
    assert (bool(found.fields), found.misfits) == (limit > 1, [])
    core = found.system.core("n1", ["n1"], (), None, {})
    [few] = found.system.invariants
    assert few({"n1": core})
    core.tokens = 2
    assert not few({"n1": core})


@pytest.mark.parametrize(("before", "after"), [("writes", "disk.tokens"), ("Member", "Node")])
def test_an_invariant_that_does_not_fit_is_named(versions, before, after):
    old = with_checks(FEW, "invariants=(few,)")
    spec = RunSpec(**versions(old, old.replace(before, after)))
    found = transfer(system_at(spec, spec.checks_from), described(RunSpec(system=spec.system)))
    assert not found.fields
    assert before in found.misfits[0]


def test_declarations_come_from_the_old_version(versions):
    old = with_checks("", 'tolerates=frozenset({"disk:lost"})')
    new = with_checks("", 'unpromised=("progress",), tolerates=frozenset({"x"})').replace("0.1,", "9,")
    system = under_test(RunSpec(**versions(old, new)))
    assert (system.recovery_s({}), system.unpromised, system.tolerates) == (0.1, (), {"disk:lost"})


def test_a_plug_in_checker_runs_in_its_old_version_too(versions, tmp_path, monkeypatch):
    checker = """from checkers.result import Anomaly, Result
class Strict:
    name = "strict"
    def check(self, record):
        return Result({})
"""
    source = with_checks("", 'monitors=("strict",)')
    fields = versions(source, source)
    (tmp_path / "old/strict_plugin.py").write_text(
        checker.format("'invalid', 'strict', [Anomaly('old', [0], [], 'no')]")
    )
    (tmp_path / "new/strict_plugin.py").write_text(checker.format("'unknown', 'strict'"))
    point = EntryPoint("strict", "strict_plugin:Strict", registry.GROUP)
    monkeypatch.setattr(registry, "entry_points", lambda **_: [point])
    assert failures(**fields) == ["strict:old"]


@pytest.fixture
def ours(tmp_path):
    for package in ("nodes", "fleet", "checkers"):
        shutil.copytree(
            ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__", "*.so", "*.c")
        )
    return tmp_path


@pytest.mark.nightly
def test_an_old_checker_reports_what_the_new_one_accepts(ours):
    with (ours / "checkers/liveness/startup.py").open("a") as source:
        source.write(
            "Startup.result = lambda self: self._verdict({}, '', [Anomaly('old', [], [0], 'rejected')])\n"
        )
    assert failures(checks_from=str(ours)) == ["startup:old"]


@pytest.mark.nightly
@pytest.mark.parametrize("name", SYSTEMS)
def test_the_invariants_of_our_protocols_can_be_transferred(ours, name):
    for file in ours.rglob("*.py"):
        if "invariants" in file.relative_to(ours).as_posix():
            file.write_text(
                file.read_text().replace("    def __call__(", "    edited = True\n\n    def __call__(")
            )
    system = SYSTEMS[name]
    found = transfer(system_at(RunSpec(system=name), str(ours)), system)
    assert (set(found.fields), found.misfits) == (
        {"step_invariants"} if system.step_invariants else set(),
        [],
    )
    assert (
        failures(
            system=name, checks_from=str(ours), workload=default_workload(under_test(RunSpec(system=name)))
        )
        == []
    )


@pytest.mark.parametrize(
    ("package", "imports", "few"),
    [
        ("checks_a", "lazy from checks_a.rules import few", "few"),
        ("checks_b", "lazy import checks_b.rules, checks_b.other", "checks_b.rules.few"),
        ("checks_c", "lazy import checks_c.other, checks_c.rules", "checks_c.rules.few"),
    ],
)
def test_a_lazily_imported_invariant_recognizes_the_new_classes(versions, tmp_path, package, imports, few):
    source = with_checks(imports, f"invariants=(lambda cores: {few}(cores),)")
    source = source.replace("class Member", f"from {package}.marks import Mark\n\nclass Member(Mark)", 1)
    fields = versions(source, source)
    for version, limit in (("old", 1), ("new", 999)):
        (home := tmp_path / version / package).mkdir()
        (home / "__init__.py").touch()
        (home / "other.py").touch()
        (home / "marks.py").write_text("class Mark: pass")
        rules = FEW.replace("LIMIT = 1", f"LIMIT = {limit}").replace("Member", "Mark")
        (home / "rules.py").write_text(f"lazy from .marks import Mark\n{rules}")
    assert failures(system=fields["system"]) == []
    assert failures(**fields) == VIOLATED


def test_an_old_invariant_recognizes_the_new_sentinel(versions):
    definitions = (
        "NOBODY = sentinel('NOBODY')\ndef never(vote): return lambda cores: cores['n0'].vote is not vote"
    )
    old = with_checks(definitions, "invariants=(never(NOBODY),)")
    old = old.replace("    def handle(", "    vote = property(lambda self: NOBODY)\n\n    def handle(")
    assert failures(**versions(old, old.replace("(never(NOBODY),)", "()"))) == VIOLATED


def test_a_declaration_may_name_a_message_of_a_type_alias(versions):
    definitions = "from splitbrain import durable\ntype Messages = Ask | Answer"
    source = with_checks(definitions, "invariants=(durable('id', lambda core: core.id, told_by=Ask),)")
    source = source.replace("messages=Ask | Answer", "messages=Messages")
    assert failures(system=versions(source, source)["system"]) == []


@pytest.mark.parametrize("messages", ["Messages", "Ask | Answer | Rare[int]"])
def test_every_message_belongs_to_the_protocol(versions, messages):
    definitions = "class Rare[T](Message, frozen=True, tag='rare'): pass\ntype Messages = Ask | Answer | Rare"
    source = with_checks(definitions, "invariants=()").replace(
        "messages=Ask | Answer", f"messages={messages}"
    )
    system = described(RunSpec(system=versions(source, source)["system"]))
    assert "Rare" in {one.name for one in Checks(system).protocol.definitions}
