"""An earlier history, whose evidence does not say what bit, is judged and told of as it was when it was made.

``earlier/told.json`` is what was said then of ``earlier/history.jsonl``, a run in which faults of all nine families
acted: some bit, some missed, and some were hidden.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers import check, read_history
from checkers.columns import columnar
from checkers.faults import faults
from checkers.runs import earlier
from harness.diagnosis.case import Case
from harness.diagnosis.faults import faults as told
from harness.diagnosis.operations import Operations
from nemeses.registry import FAMILIES

STORED = Path(__file__).parent / "earlier"
SAID: dict[str, Any] = msgspec.json.decode((STORED / "told.json").read_bytes())


def facts(result: dict[str, Any]) -> dict[str, Any]:
    """Reduce a result's messages to the fault types and numbers in them, because their wording may change."""
    fact = re.compile("|".join([*earlier.EVIDENCE, r"\d+"]))
    anomalies = [{**one, "explanation": fact.findall(one["explanation"])} for one in result["anomalies"]]
    return {**result, "why": fact.findall(result["why"]), "anomalies": anomalies}


def test_the_verdict_on_its_faults_is_what_it_was() -> None:
    found = msgspec.to_builtins(check(STORED / "history.jsonl", checker="bite"))
    del found["coverage"]["shapes"]  # counted since
    assert facts({name: found[name] for name in SAID["bite"]}) == facts(SAID["bite"])
    families = SAID["bite"]["coverage"]["families"]
    assert sorted(families) == sorted(earlier.EVIDENCE)
    assert sum(row["hidden"] for row in families.values()) > 2


def test_its_faults_are_told_as_they_were() -> None:
    ops = columnar(read_history(STORED / "history.jsonl"))
    case = Case(operations=Operations(ops), results=[], verdict="", nodes=["n0", "n1", "n2", "n3"])
    found = [
        {"number": f.number, "bite": f.bite, "clause": f.phrase.clause, "what": f.what, "seen": f.seen}
        for f in told(case)
    ]
    for now, then in zip(found, SAID["faults"], strict=True):
        if "made to" in now["what"]:  # that release stated a Byzantine node's plan as a fact
            assert (
                re.findall(r"n\d", then["what"]) == re.findall(r"n\d", now["what"])
                or "equivocate" in now["what"]
            )
            now |= {"clause": then["clause"], "what": then["what"]}
        if now["what"].startswith("no effect"):  # it quotes what was said then
            assert then["bite"] != "bit"
            assert then["what"] in now["what"]
            now |= {"clause": then["clause"], "what": then["what"]}
        now["seen"] = re.sub(r", but was running again[^;]*", "", now["seen"])  # that was left out then
        assert now == then


@pytest.mark.parametrize("family", sorted(earlier.EVIDENCE))
def test_its_families_still_take_and_need_what_they_did(family: str) -> None:
    assert FAMILIES[family].takes == (earlier.TAKES[family],)
    assert sorted(FAMILIES[family].needs) == sorted(earlier.NEEDS[family])


def test_its_faults_get_the_fields_that_it_lacks() -> None:
    assert '"bit"' not in (STORED / "history.jsonl").read_text()
    for fault in faults(read_history(STORED / "history.jsonl")):
        assert "bit" in fault.evidence
