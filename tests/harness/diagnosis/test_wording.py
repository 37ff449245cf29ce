"""A diagnosis depends on the fields of results, never on their wording, and tolerates fields that are missing."""

from __future__ import annotations

import ast
import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from checkers import registry, selftest
from checkers.columns import columnar
from checkers.declarations import AnomalyType, Evidence
from checkers.result import NOT_CHECKED, Anomaly, Result
from harness.diagnosis.case import Case, of_history, of_run
from harness.diagnosis.findings import findings
from harness.diagnosis.headline import Headline, headline
from harness.diagnosis.verdict_summary import judged
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.run import execute
from harness.storage import run_reader
from tests.harness.diagnosis.runs import Run
from tests.harness.report.reader import Text
from tests.sample_size import sized

ROOT = Path(__file__).parents[3]
EARLIER = Path(__file__).parent / "earlier"
OTHER = "lorem ipsum. Dolor: n9 at 7.000000 s"

PLANTED: dict[str, dict[str, Any]] = {
    "raft": {"bug": "acknowledges-before-sync", "nemesis": ["power-loss:all"], "nodes": 3},
    "gossip": {"bug": "counts-twice", "workload": "pn-counter", "nemesis": ["link:duplication"], "nodes": 3},
    "bft": {"bug": "short-quorum", "nemesis": ["partition"], "nodes": 4},
    "fleet": {"bug": "own-clock", "workload": "tasks", "nemesis": ["clock"], "nodes": 3},
}


pairs = cache(selftest.cases)


def summary(case: Case) -> Headline:
    found = headline(case, findings(case, []))
    assert found is not None
    return found


def diagnosis(case: Case) -> tuple[object, ...]:
    """Return all of the summary but the lines that may quote a checker."""
    found = summary(case)
    return found.promise, found.name, found.cause, [(event.time, event.link) for event in found.events]


def changed(case: Case, change: Callable[[Anomaly], Anomaly], **fields: Any) -> Case:
    results = [replace(r, anomalies=[change(a) for a in r.anomalies], **fields) for r in case.results]
    return replace(case, results=results)


def reworded(case: Case, text: str) -> Case:
    return changed(case, lambda a: replace(a, explanation=text, summary=a.summary and text), why=text)


def rejected(checker: str, directory: Path) -> Iterator[Case]:
    """Yield the checker's result for each invalid record of its self-test."""
    for pair in pairs(checker):
        record = selftest.records(pair)[1]
        result = registry.create(checker).check(record)
        if result.verdict == "invalid":
            trace = directory / "trace.jsonl"
            trace.write_bytes(msgspec.json.Encoder().encode_lines(record.trace))
            yield of_history(columnar(record.history), [result], trace)


@pytest.mark.nightly
@pytest.mark.parametrize("system", PLANTED)
def test_a_planted_bug_gets_the_same_diagnosis_in_other_words(tmp_path, system):
    spec = RunSpec(system=system, time_limit=2, interval=0.5, quiet=1, rate=40, **PLANTED[system])
    for seed in range(1, 20):
        (directory := tmp_path / str(seed)).mkdir()
        if execute(replace(spec, seed=seed), directory, report=False).verdict == "invalid":
            break
    case = of_run(run_reader.read(directory))
    assert len(summary(case).events) > 1
    assert diagnosis(reworded(case, OTHER)) == diagnosis(reworded(case, "")) == diagnosis(case)


NEVER_INVALID = {"availability", "fault-effect", "stats", "well-formed"}
"""These checkers make a run unknown at worst, and only an invalid run gets a diagnosis."""


@pytest.mark.parametrize("checker", sorted(NEVER_INVALID))
def test_an_exempt_checker_rejects_no_record(tmp_path, checker):
    assert pairs(checker)
    assert list(rejected(checker, tmp_path)) == []


@pytest.mark.nightly_except("linearizability", "set-full")
@pytest.mark.parametrize("checker", [name for name in registry.BUILT_IN if name not in NEVER_INVALID])
def test_every_type_of_anomaly_gets_the_same_diagnosis_in_other_words(tmp_path, checker):
    diagnosed = 0
    for case in rejected(checker, tmp_path):
        diagnosed += 1
        assert diagnosis(reworded(case, OTHER)) == diagnosis(reworded(case, "")) == diagnosis(case)
        bare = changed(case, lambda anomaly: replace(anomaly, data={}, summary=""))
        assert summary(bare).lines()
    assert diagnosed


def as_third_party(case: Case, types: list[AnomalyType]) -> Case:
    """Store the result as that of a user's checker, with names that no built-in anomaly has."""
    renamed = [replace(one, name=f"my-{one.name}") for one in types]
    stored = msgspec.json.decode(msgspec.json.encode(renamed), type=list[AnomalyType])
    return changed(case, lambda a: replace(a, type=f"my-{a.type}"), checker="mine", anomaly_types=stored)


@pytest.mark.nightly_except("set-full", "progress")
@pytest.mark.parametrize("checker", ["set-full", "crdt", "sessions", "progress", "startup", "list-append"])
def test_a_users_checker_with_the_same_declarations_gets_the_same_diagnosis(tmp_path, checker):
    for case in rejected(checker, tmp_path):
        own = as_third_party(case, registry.describe(checker).anomalies)
        assert diagnosis(own)[1:] == diagnosis(case)[1:]


@pytest.mark.nightly_except("set-full")
@pytest.mark.parametrize("checker", sized(["set-full", "causal"], sorted(registry.BUILT_IN)))
def test_a_wrongly_declared_kind_of_evidence_still_gives_a_summary(tmp_path, checker):
    for case in rejected(checker, tmp_path):
        for evidence in Evidence:
            types = [AnomalyType(a.type, "it is odd", evidence=evidence) for a in case.results[0].anomalies]
            assert summary(as_third_party(case, types)).lines()


def test_an_undeclared_anomaly_is_named_like_its_built_in_namesake(tmp_path):
    for case in rejected("set-full", tmp_path):
        assert summary(changed(case, lambda anomaly: anomaly, checker="mine")).name == summary(case).name


def test_a_checker_that_checked_nothing_is_recognized_by_its_reason():
    results = [Result("valid", "mine", why=OTHER, reason=NOT_CHECKED), Result("valid", "set", why=OTHER)]
    assert "checked by set;" in judged(of_history(columnar(Run().ops), results), [])


@pytest.mark.parametrize(
    ("anomaly", "details"),
    [
        ("CurrentTermCommit", "Figure 8"),
        ("ElectionRestriction", "entry 0 of term 0"),
        ("state-divergence", "the state of n1 is 78"),  # data
        ("resurrected-element", "n0 never heard"),
    ],
)
def test_results_of_the_last_release_get_a_report(tmp_path, anomaly, details):
    shutil.copytree(EARLIER / anomaly, tmp_path, dirs_exist_ok=True)
    found = summary(of_run(run_reader.read(tmp_path)))
    assert details in found.details
    assert found.details in Text(run_report(tmp_path).read_text("utf-8")).text


def test_a_history_without_times_is_explained_without_times():
    """Checkers that are about time are exempt."""
    for checker in registry.BUILT_IN.keys() - {"fault-effect", "leases", "tasks"}:
        for pair in pairs(checker):
            record = selftest.records(pair)[1]
            if not record.trace:
                untimed = replace(record, history=[replace(op, time=0) for op in record.history])
                assert "0.000000" not in str(registry.create(checker).check(untimed).anomalies), checker


TEXTS = ("explanation", "why")
PARSERS = {"startswith", "endswith", "split", "rsplit", "partition", "rpartition", "replace", "find", "index"}
PATTERNS = {"match", "fullmatch", "search", "sub", "findall", "finditer", "split"}


def parsed(node: ast.AST) -> list[ast.expr]:
    """Return the expressions whose text ``node`` takes apart or searches."""
    match node:
        case ast.Call(func=ast.Attribute(value=owner, attr=name), args=arguments):
            return [owner] * (name in PARSERS) + arguments * (name in PATTERNS)
        case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=searched):
            return searched
    return []


def test_no_code_of_the_harness_parses_what_a_checker_wrote():
    found = [
        f"{path.relative_to(ROOT)}:{text.lineno}"
        for path in sorted((ROOT / "harness").rglob("*.py"))
        if any(f".{name}" in path.read_text("utf-8") for name in TEXTS)
        for node in ast.walk(ast.parse(path.read_bytes()))
        for text in parsed(node)
        if isinstance(text, ast.Attribute) and text.attr in TEXTS
    ]
    assert found == []
