"""CONTRIBUTING.md: the checker and the fault variant that it adds."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

from checkers.record import Record
from nemeses import registry
from tests.checkers.histories import History
from tests.docs import pages
from tests.nemeses.test_families import cut_of


def test_the_checker_reads_its_option(tmp_path: Path) -> None:
    pages.write("../CONTRIBUTING.md", tmp_path)
    latency = runpy.run_path(str(tmp_path / "checkers/liveness/latency.py"))["Latency"]
    history = History()
    assert latency().check(Record(history.ops)).verdict == "unknown"
    history.done(0, "read")
    assert history.judge(latency()).verdict == "valid"
    assert history.judge(latency(), max_latency_ms=0).verdict == "invalid"


def test_the_variant_cuts_one_link(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pages.write("../CONTRIBUTING.md", tmp_path)
    variant = runpy.run_path(str(tmp_path / "nemeses/variants/partition_one_link.py"))["VARIANT"]
    monkeypatch.setitem(registry.FAMILIES, "partition", variant.added_to(registry.get("partition")))
    cut, effect = cut_of("one-link", "leader")
    [leader], [other] = effect.detail["groups"]
    assert cut == {(leader, other), (other, leader)}
