"""A third-party checker's declarations take effect, and checkers without any work as before."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from checkers import Anomaly, Op, Result, check, options, registry, selftest
from checkers.declarations import Severity
from harness.diagnosis import declared
from harness.diagnosis.severity import worst_first
from splitbrain_loader import UserFileError

OPS = [Op(0, 0, 0, "invoke", "read"), Op(1, 900, 0, "ok", "read")]
IMPORTS = "from splitbrain.checkers import *\n"
DECLARATIONS = """dict(
    guarantee="Responses are prompt.",
    accepts=[Option("limit", NUMBER, "in ns", 1000), Option("limited", BOOLEAN, "derived", hidden=True)],
    anomalies=Anomalies(AnomalyType("slow", "a response was late", Severity.LIVENESS)),
)"""
FUNCTION = f"""{IMPORTS}__splitbrain__ = {DECLARATIONS}
def check(operations, limit, limited):
    return [("slow", [o], "late") for o in operations if o.completion.time > limit]
"""
CLASS = f"""{IMPORTS}
class Base(Running):
    name = "latency"
    def ended(self, invoke, begin, op, end):
        if op.time > self.option("limit") and self.found.room("slow"):
            self.found.keep("slow", [op.index], "late")
    def result(self):
        return conclude(self.name, self.anomalies, self.found, {{}})
CHECKER = type("Latency", (Base,), {DECLARATIONS})
"""


def written(tmp_path: Path, text: str) -> str:
    path = tmp_path / "latency.py"
    path.write_text(text)
    return str(path)


@pytest.mark.parametrize("text", [FUNCTION, CLASS], ids=["function", "class"])
def test_declared_options_are_validated_and_passed(tmp_path: Path, text: str) -> None:
    name = written(tmp_path, text)
    assert check(OPS, name, limited=True).verdict == "valid"
    assert check(OPS, name, limit=800).verdict == "invalid"
    with pytest.raises(ValueError, match="limit: expected a number"):
        check(OPS, name, limit="soon")
    with pytest.raises(ValueError, match="'limit'"):  # not the closer, hidden name
        check(OPS, name, limitedd=1)
    with pytest.raises(ValueError, match="gaps"):
        check(OPS, name, gaps=True)


@pytest.mark.parametrize("text", [FUNCTION, CLASS], ids=["function", "class"])
def test_a_stored_result_is_ranked_and_explained_without_the_checker(tmp_path: Path, text: str) -> None:
    name = written(tmp_path, text)
    result = msgspec.json.decode(msgspec.json.encode(check(OPS, name, limit=800)), type=Result)
    Path(name).unlink()
    assert declared.guarantee(result, "slow") == "Responses are prompt."
    assert declared.anomaly_type(result, "slow").meaning == "a response was late"
    lost = Result("invalid", "set", [Anomaly("lost")])
    assert [anomaly.type for _, anomaly in worst_first([result, lost])] == ["lost", "slow"]


@pytest.mark.parametrize("setting", ["accepts", "anomalies", "severity", "guarantee", "requires", "detects"])
def test_a_malformed_declaration_is_named(tmp_path: Path, setting: str) -> None:
    with pytest.raises(UserFileError, match=setting):
        registry.create(
            written(tmp_path, f"__splitbrain__ = {{{setting!r}: [3]}}\ndef check(operations): ...")
        )


def test_top_level_names_declare_nothing(tmp_path: Path) -> None:
    name = written(tmp_path, "accepts = anomalies = guarantee = 3\ndef check(operations): ...")
    assert check(OPS, name, whatever=1).verdict == "valid"


def test_a_class_written_for_an_earlier_release(tmp_path: Path) -> None:
    name = written(
        tmp_path,
        """from checkers.collections.echo import UniqueIds
class CHECKER(UniqueIds):
    name, anomalies, final_violations, severity = "mine", ("duplicated", "odd"), False, 3
    def summary(self): ...
""",
    )
    described = registry.describe(name)
    assert (described.summary, described.severity, described.options) == ("", Severity.SAFETY, None)
    assert options.accepts(name, "its_own")
    assert not registry.is_online(name)
    result = Result("invalid", "mine", [Anomaly("duplicated"), Anomaly("odd")])
    assert [anomaly.type for _, anomaly in worst_first([result])] == ["odd", "duplicated"]


def test_released_names() -> None:
    assert check(OPS, "bite") == check(OPS, "fault-effect") == check(OPS, "bite", nemesis=[])
    assert registry.describe("bite") == registry.describe("fault-effect")
    assert selftest.cases("bite") == selftest.cases("fault-effect") != []


def test_checking_does_not_import_every_checker() -> None:
    code = "import checkers, sys; checkers.check([], 'queue', at_least_once=True); print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    modules = {target.partition(":")[0] for target in registry.BUILT_IN.values()}
    assert len(modules.intersection(imported)) <= 3  # its own, and two that have shared helpers
