"""How much the commands print: a short verdict by default, every checker with ``--verbose``, and help in full."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

import harness.running.run
import splitbrain
from checkers.result import NOT_CHECKED, Anomaly, Result, merge
from harness.checking.verdicts import result_lines
from harness.cli.app import app_of
from harness.running.run import Outcome
from tests.command_line import Call
from tests.text import mentions

SMALL = ("--seed", "1", "--nodes", "3", "--time-limit", "1", "--rate", "50")
FAILED = "invariant one_leader failed after a step of n1"
BROKEN = Result("invalid", "invariants", [Anomaly("invariant-violated", explanation=FAILED)], FAILED)
NO_EFFECT = Result("valid", "bite", [Anomaly("did-not-bite", explanation="the kill had no effect")])
UNDECIDED = Result("unknown", "convergence", why="the history has no final phase")


def printed(*results: Result, first: tuple[str, ...] = (), verbose: bool = False) -> list[str]:
    return [line for line, _ in result_lines(merge(results), results, first, verbose=verbose)]


def listed(out: str) -> list[str]:
    """Return the checkers that have a line of their own."""
    return [line.split()[1].rstrip(":") for line in out.splitlines() if line.startswith(("  valid ", "  - "))]


def test_a_valid_run_is_brief_and_verbose_lists_every_checker(call: Call) -> None:
    seed, verdict, checked, report = call("test", *SMALL).out.splitlines()
    assert seed.startswith("seed 1; ")
    assert verdict == "verdict: valid"
    assert "linearizability" in checked
    page = Path(report.removeprefix("report: "))
    checkers = [one["checker"] for one in json.loads(page.with_name("results.json").read_text())["results"]]
    assert listed(call("test", *SMALL, "--verbose").out) == checkers
    assert listed(call("replay", str(page.parent), "-v").out) == checkers
    assert "linearizability" in listed(call("check", str(page.parent), "--verbose").out)
    for command in ("check", "replay"):
        out = call(command, str(page.parent)).out
        assert not listed(out)
        assert len(out.splitlines()) <= 5


def test_what_limits_a_valid_verdict_stays_visible() -> None:
    results = (
        Result("valid", "linearizability"),
        Result("valid", "growth", why="too few samples", reason=NOT_CHECKED),
        Result("valid", "rest", why="never idle", reason=NOT_CHECKED),
        Result("valid", "progress", why="no healthy quorum was left"),
        Result("valid", "takeover", why="no failover was tested"),
    )
    verdict, warning, unchecked, note = printed(*results, first=("warning: no failover was tested",))
    assert verdict == "verdict: valid"
    assert mentions(warning, "warning:", "failover")
    assert mentions(unchecked, "not checked:", "memory size", "idle traffic", "--verbose")
    assert mentions(note, "note: progress:", "quorum")
    (growth,) = (line for line in printed(*results, verbose=True) if "growth" in line)
    assert "too few samples" in growth
    assert "valid" not in growth


def test_an_invalid_run_shows_each_violation_once_and_nothing_else() -> None:
    assert printed(NO_EFFECT, UNDECIDED, BROKEN) == [
        "verdict: invalid",
        "  invalid invariants",
        f"    invariant-violated: {FAILED}",
    ]
    everything = "\n".join(printed(NO_EFFECT, UNDECIDED, BROKEN, verbose=True))
    assert "did-not-bite" in everything
    assert UNDECIDED.why in everything


def test_a_campaign_lists_only_the_violations_of_a_run(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    results = [NO_EFFECT, UNDECIDED, BROKEN, Result("invalid", "set-full", [Anomaly("lost")])]
    monkeypatch.setattr(
        harness.running.run, "execute", lambda _, folder, **__: Outcome("invalid", results, {}, folder)
    )
    Path("c.yaml").write_text("name: c\nbaseline: false\nseeds: [1]\n")
    out = call("run", "c.yaml", "--jobs", "1", "--no-shrink", "-v").out
    assert "also: invariants:invariant-violated\n" in out
    assert "did-not-bite" not in out


def test_a_failed_invariant_is_stated_once(tmp_path: Path) -> None:
    def never(_: object) -> str:
        return "the ledger is unbalanced"

    outcome = splitbrain.run("raft", nodes=1, time_limit=0.5, rate=20, invariants=[never], store=tmp_path)
    assert outcome.diagnosis.count("the ledger is unbalanced") == 1
    assert "invariant-violated" in outcome.diagnosis


def test_an_unknown_run_says_why() -> None:
    assert printed(NO_EFFECT, UNDECIDED) == ["verdict: unknown", f"  unknown convergence: {UNDECIDED.why}"]


def commands(command: Any, *path: str) -> Iterator[tuple[tuple[str, ...], Any]]:
    yield path, command
    for name, one in getattr(command, "commands", {}).items():
        yield from commands(one, *path, name)


def test_no_help_text_is_truncated(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "50")
    found = dict(commands(typer.main.get_command(app_of([]))))
    assert ("cluster", "sweep") in found
    for path, command in found.items():
        shown = "".join(call(*path, "--help").out.split())
        options = [one for one in command.params if getattr(one, "help", None) and not one.hidden]
        listed = [one for one in (command, *getattr(command, "commands", {}).values()) if not one.hidden]
        for one in (*listed, *options):
            assert one.help, (path, one.name)
            assert "".join(one.help.split()) in shown, (path, one.name)
