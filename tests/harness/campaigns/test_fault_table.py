"""The table of systems by faults, the campaign ``protocols`` that uses it, and the demo."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.campaigns.output.fault_table import Cell, fault_table
from harness.campaigns.runner import read_state
from harness.demos import cluster as demo
from harness.errors import INVALID, OK, UNKNOWN
from harness.executing.entries.journal_entry import Entry, FaultEffects
from tests.command_line import Call, refused
from tests.docs import pages
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.stored import summary_of
from tests.text import mentions

EFFECTIVE, INEFFECTIVE = FaultEffects(effective=2, ineffective=1), FaultEffects(ineffective=1)
FORK = "bft-agreement:fork"
SHOULD_FORK: dict[str, Any] = {"expect": "invalid", "wanted": [FORK]}
FORKED: dict[str, Any] = {**SHOULD_FORK, "verdict": "invalid", "caught": True, "caught_by": [FORK]}


def crashed(number: int = 0, **fields: Any) -> Entry:
    return entry(number, **{"rows": {"Crashes": "kill"}, "shapes": {"kill:one": EFFECTIVE}, **fields})


def cell_of(*runs: Entry) -> Cell:
    table = fault_table(runs)
    assert table is not None
    (cell,) = table.rows["Crashes"]
    assert cell is not None
    return cell


@pytest.mark.parametrize(
    ("fields", "tone", "word"),
    [
        ({}, "valid", "2 of 3"),
        ({"shapes": {"kill:one": INEFFECTIVE, "pause:one": EFFECTIVE}}, "unknown", "no fault"),
        ({"rows": {"Crashes": "kill:leader"}}, "unknown", "no fault"),
        ({"verdict": "unknown", "undecided": "stats"}, "unknown", "stats"),
        ({"verdict": "invalid", "sign": FORK}, "invalid", "fork"),
        (FORKED, "expected", "fork"),
        ({**FORKED, "shapes": {"kill:one": INEFFECTIVE}}, "unknown", "no fault"),
        ({**FORKED, "shapes": {"kill:one": EFFECTIVE, "pause:one": EFFECTIVE}}, "expected", "other faults"),
        ({**FORKED, "wanted": [FORK, "crdt:phantom-element"]}, "invalid", "phantom-element"),
        ({**SHOULD_FORK, "verdict": "invalid", "sign": "progress:outage"}, "invalid", "not found"),
        (SHOULD_FORK, "invalid", "not found"),
    ],
)
def test_a_cell_says_only_what_its_run_supports(fields: dict[str, Any], tone: str, word: str) -> None:
    cell = cell_of(crashed(**fields))
    assert cell.tone == tone
    assert word in " ".join(cell.details)


def test_a_cell_links_to_the_run_that_decides_it() -> None:
    assert cell_of(crashed(0), crashed(1, verdict="invalid", sign=FORK)).report == "runs/1/report.html"
    assert cell_of(crashed(0, **SHOULD_FORK), crashed(1, **FORKED)).report == "runs/1/report.html"
    assert cell_of(crashed(kept=False)).report == ""


def test_only_a_campaign_with_rows_has_a_table() -> None:
    assert fault_table([entry()]) is None


def test_labels_stay_text_in_markdown(tmp_path: Path) -> None:
    text = summary_of(tmp_path, [crashed(rows={"<b>|[x](y)": "kill"})])
    assert "<b>" not in text
    assert "[x](y)" not in text
    assert "(runs/0/report.html)" in text


@pytest.mark.parametrize(("identified", "code"), [(["n1"], OK), ([], UNKNOWN), (["n1", "n2"], UNKNOWN)])
def test_the_gate_demands_evidence_against_exactly_the_byzantine_nodes(
    identified: list[str], code: int
) -> None:
    run = entry(shapes={"byzantine:equivocate": EFFECTIVE}, byzantine=["n1"], identified=identified)
    assert judge(Gate(identify_byzantine=True), [run, entry(1)], [], 0).code == code


def test_a_run_belongs_to_the_rows_of_its_faults(tmp_path: Path, call: Call) -> None:
    path = tmp_path / "c.yaml"
    text = "name: c\nmatrix: {nemesis: [['kill:leader'], [pause]]}\ntable: {A: kill, B: pause}\n"
    path.write_text(text)
    assert [run.rows for run in plan(load(path), Overrides(), "c")] == [{"A": "kill"}, {"B": "pause"}]
    path.write_text(text.replace("B: pause", "B: pase"))
    refused(call("run", str(path)), "table", "'pase'", "'pause'")


def test_without_an_engine_one_line_gives_the_other_environments(
    tmp_path: Path, call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    refused(call("run", "protocols"), "engine", "--env process", "--env sim")


@pytest.mark.nightly
def test_protocols_shows_the_guarantees_and_their_limits(tmp_path: Path, call: Call) -> None:
    [command] = pages.commands("campaigns.md")
    done = call(*command.split()[1:], "--jobs", "1")
    assert done.code == OK, done.out
    pages.check_output("campaigns.md", done.out)
    folder = tmp_path / "store" / "latest"
    state = read_state(folder)
    assert state is not None
    table = fault_table(state.runs)
    assert table is not None
    assert [column.system for column in table.columns] == ["raft", "gossip", "bft"]
    assert [[cell and cell.tone for cell in cells] for cells in table.rows.values()] == [
        *[["valid"] * 3] * 3,
        ["expected", "expected", "valid"],
        [None, None, "expected"],
    ]
    reports = [cell.report for cells in table.rows.values() for cell in cells if cell]
    assert all((folder / report).is_file() for report in reports)
    page = (folder / "report.html").read_text()
    assert re.findall(r'href="\./([^"]+)"', page.partition("</table>")[0]) == reports
    text = (folder / "summary.md").read_text()
    assert all(report in text.partition("Pass criteria")[0] for report in reports)


@pytest.mark.nightly
@pytest.mark.parametrize("seed", [0, 2, demo.SEED_BOUND - 1])
def test_the_demo_minimizes_a_bug_that_a_client_sees_and_names_one_report(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], seed: int
) -> None:
    assert demo.main(["--seed", str(seed), "--store", str(tmp_path)]) == OK
    out = capsys.readouterr().out
    assert mentions(out, "gossip", "Linearizability", "minimized", "run protocols")
    (report,) = map(Path, re.findall(r"\S+report\.html", out))
    (minimized,) = re.findall(r'href="([^"]+/shrunk/report\.html)"', report.read_text())
    assert (report.parent / minimized).is_file()


@pytest.mark.nightly
def test_the_demo_fails_without_a_bug(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "SEEDS_MAX", 2)
    assert demo.main(["--bug", "none", "--store", str(tmp_path)]) == INVALID
