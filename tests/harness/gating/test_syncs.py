"""The gate finds the syncs that a change has removed."""

import json
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import FaultEffects
from harness.gating.answers import Answer
from harness.gating.output import summary, terminal
from harness.gating.real.asking import removed_syncs
from harness.gating.real.asking.sync_counts import Operation, SyncStep, counted, missing_syncs, operations_of
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.results.decision import CORRECT, Decision, Section
from harness.gating.versions import acceptance
from harness.hunting.search_space.space import SearchSpace
from harness.live.faults.file_log import FILE
from harness.planning.spec import RunSpec
from tests.harness.gating import projects
from tests.harness.live.faults.test_intercept import run as run_intercepted
from tests.text import mentions

project = projects.project
REPLACE = "create a.new; write a.new; sync a.new; rename a.new a; sync .;"
WITHOUT_DIRECTORY = REPLACE.replace("sync .;", "")
WITHOUT_FILE = REPLACE.replace("sync a.new;", "")
RENAME = SyncStep("rename a.new", ".")
TABLE = "create 1.db; write 1.db; sync 1.db; delete 1.db;"
SERVER = (Path(__file__).parents[1] / "live/toy/saved_set.py").read_text()


def lines(script: str) -> list[dict]:
    """Translate ``verb path [new path]; ...`` into the lines of a node's log."""
    found = [{"verb": "start"}]
    for words in filter(None, map(str.split, script.split(";"))):
        line = dict(zip(("verb", "path", "new_path"), words, strict=False))
        found.append({**line, "is_directory": line.get("path") == "."})
    return found


def missing(base: str, change: str) -> list[SyncStep]:
    counts = [counted(Operation(**line) for line in lines(script)) for script in (base, change)]
    return list(missing_syncs([tuple(counts)]))


@pytest.mark.parametrize(
    ("base", "change", "step"),
    [
        (3 * REPLACE, 3 * WITHOUT_DIRECTORY, RENAME),
        (3 * REPLACE, 3 * WITHOUT_FILE, SyncStep("write a.new", "a.new")),
        (REPLACE + "create b; sync .", WITHOUT_DIRECTORY + "create b; sync .", RENAME),
        (REPLACE + "start; sync .", WITHOUT_DIRECTORY + "start; sync .", RENAME),
        (
            3 * "write db; sync db; write db; sync db;",  # data
            3 * "write db; write db; sync db;",  # data
            SyncStep("write db", "db"),
        ),
        (9 * TABLE, 8 * TABLE + TABLE.replace("sync 1.db;", ""), SyncStep("write #.db", "#.db")),
        ("sync log; write log; sync log", "write log; sync log", SyncStep("start", "log")),  # data
    ],
    ids=["directory", "file", "another-step", "next-start", "one-of-two", "one-file-of-many", "at-start"],
)
def test_a_removed_sync_is_found(base, change, step):
    assert missing(base, change) == [step]
    assert missing(change, base) == []


@pytest.mark.parametrize(
    ("base", "change"),
    [
        (REPLACE, REPLACE.replace("a.new", "b.next")),
        ("create wal; write wal; sync wal", "create log; write log; sync log"),  # data
        (REPLACE, "create a.new; write a.new; rename a.new a; sync a; sync ."),  # data
        (REPLACE + "delete old", WITHOUT_DIRECTORY + "delete old; sync ."),
        (WITHOUT_DIRECTORY + "delete old; sync .", REPLACE + "delete old"),
        (REPLACE, "create a.new; write a.new; rename a.new a; sync-all"),
        ("sync log; write log; sync log", "sync-all; write log; sync log"),  # data
        (
            "create d; create d/a; write d/a; sync d/a",
            "create d; create d/a; write d/a; rename d e; sync e/a",  # data
        ),
        (
            "create a; write a; sync a; link a b; delete a",  # data
            "create a; write a; link a b; delete a; sync b",  # data
        ),  # data
        (4 * "write log; sync log;", 4 * "write log; write log; write log; sync log;"),  # data
        (9 * REPLACE, REPLACE),
        (REPLACE, "create a.new"),
        (9 * REPLACE, 8 * REPLACE + WITHOUT_DIRECTORY),
        (TABLE + "create 2.db; write 2.db; delete 2.db", TABLE + 2 * "create 2.db; write 2.db; delete 2.db;"),
    ],
    ids=[
        "renamed-temporary",
        "renamed-log",
        "moved-after-rename",
        "moved-later",
        "moved-earlier",
        "syncfs",
        "syncfs-at-start",
        "renamed-directory",
        "hard-link",
        "smaller-writes",
        "less-often",
        "not-reached",
        "killed",
        "both-discard",
    ],
)
def test_other_differences_are_no_finding(base, change):
    assert missing(base, change) == []


@pytest.mark.needs("seccomp")
def test_the_log_has_what_changes_or_syncs_the_data(tmp_path):
    code = """import mmap, os
os.mkdir("d"); fd = os.open("d/a", os.O_RDWR | os.O_CREAT); os.write(fd, b"x"); mmap.mmap(fd, 1).flush()
os.rename("d/a", "b"); os.fsync(os.open("d", os.O_RDONLY))
os.write(os.open("b", os.O_WRONLY | os.O_CREAT | os.O_DSYNC), b"y")
os.write(os.open("../outside", os.O_WRONLY | os.O_CREAT), b"z"); os.write(2, b"a log line")
try: os.unlink("absent")
except OSError: os.unlink("b")
"""
    (node := tmp_path / "nodes/n0").mkdir(parents=True)
    assert run_intercepted(node, sys.executable, "-IS", "-c", code, calls="trace")[1] == 0
    operations = list(operations_of(tmp_path))
    assert [f"{one.verb} {one.path} {one.new_path}".strip() for one in operations] == [
        *("start", "create d", "create d/a", "write d/a", "sync d/a", "rename d/a b", "sync d"),
        *("write b", "sync b", "delete b"),
    ]
    assert [one.path for one in operations if one.is_directory] == ["d"]


@pytest.fixture
def compare(tmp_path, monkeypatch):
    """Compare two versions whose runs follow these scripts, of which the last repeats."""
    monkeypatch.setattr(removed_syncs.points, "missing", lambda: "")
    monkeypatch.setattr(removed_syncs, "runnable", lambda _: True)
    spec = RunSpec(bin="/bin/true", env="process")
    space = SearchSpace(spec, ["g-set"], {"kill": ["kill:all"], "power-loss": ["power-loss:all"]})

    def compared(base, change, **aimed):
        scripts, ended = {"syncs-base": base, "syncs-change": change}, []

        def run(name, spec):
            number = sum(one.directory.name == name for one in ended)
            (node := tmp_path / str(number) / name / "nodes/n0").mkdir(parents=True)
            script = scripts.get(name, [""])[: number + 1][-1]
            (node / FILE).write_text("".join(json.dumps(line) + "\n" for line in lines(script)) + '{"ve')
            entry = SimpleNamespace(fault_effects={"step": FaultEffects(effective=1)})
            ended.append(RealRun(spec, node.parents[1], entry=entry, **({} if name in scripts else aimed)))
            return ended[-1]

        bench = Mock(subject=Subject(spec, "/"), prepared=SimpleNamespace(space=space), has_failed=False)
        bench.runs.execute = lambda specs: [run(name, spec) for name, spec in specs.items()]
        [finding] = removed_syncs.SyncComparison(bench, 1).findings()
        return finding, ended, [call.args[0] for call in bench.examine.call_args_list]

    return compared


@pytest.mark.usefixtures("compare")
@pytest.mark.parametrize(("until", "verdict"), [(0, "unknown"), (float("inf"), "valid")])
def test_a_comparison_for_which_time_ran_out_gives_no_pass(tmp_path, until, verdict):
    spec = RunSpec(bin="/bin/true", env="process")
    bench = Mock(
        subject=Subject(spec, "/"), prepared=Mock(space=SearchSpace(spec, ["g-set"], {})), has_failed=False
    )
    bench.runs = Mock(until=until, execute=lambda specs: [RealRun(one, tmp_path) for one in specs.values()])
    comparison = removed_syncs.SyncComparison(bench, 1)
    answer = Answer(summary="", findings=comparison.findings(), limitations=comparison.limitations)
    assert answer.verdict == verdict


def test_the_same_syncs_take_one_pair_of_runs(compare):
    finding, runs, _ = compare([REPLACE], [REPLACE])
    assert (finding.level, len(runs)) == ("note", 2)


@pytest.mark.parametrize(
    ("base", "change"),
    [
        ([REPLACE], [*4 * [WITHOUT_DIRECTORY], REPLACE]),
        ([*4 * [REPLACE], WITHOUT_DIRECTORY], [WITHOUT_DIRECTORY]),
        ([REPLACE], [WITHOUT_DIRECTORY, ""]),
    ],
    ids=["the-change-syncs", "the-base-does-not", "not-reached-again"],
)
def test_a_difference_that_does_not_recur_is_no_failure(compare, base, change):
    finding, _, aimed = compare(base, change)
    assert (finding.level, aimed) == ("note", [])


def test_a_step_that_too_few_runs_reach_is_named_and_not_cleared(compare):
    finding, _, _ = compare([REPLACE], [*4 * [WITHOUT_FILE], ""])
    assert finding.level == "note"
    assert mentions(finding.text, "`a.new`", "too few")
    assert "No sync" not in finding.text


@pytest.mark.parametrize(
    ("outcome", "is_harmless"),
    [({}, True), ({"failures": [Identity("set:lost")]}, False), ({"unknown": "why"}, False)],
)
def test_power_losses_are_called_harmless_only_if_their_runs_passed(compare, outcome, is_harmless):
    finding, _, _ = compare([REPLACE], [WITHOUT_FILE], **outcome)
    assert finding.stops
    assert ("showed no" in finding.text) == is_harmless


def test_a_run_that_misses_the_step_does_not_clear_it(compare):
    finding, _, _ = compare([REPLACE], [WITHOUT_DIRECTORY, "", WITHOUT_DIRECTORY])
    assert finding.stops


def test_the_finding_about_a_directory_names_its_step(compare):
    finding, _, aimed = compare([REPLACE], [WITHOUT_DIRECTORY])
    assert finding.stops
    assert mentions(finding.text, "directory `.`", "rename a.new")
    assert "after rename a.new" in {fault.parameters.get("point") for fault in aimed[0].spec.faults}


def test_power_is_cut_just_after_a_write_that_lacks_its_sync(compare):
    finding, _, aimed = compare([REPLACE], [WITHOUT_FILE])
    assert mentions(finding.text, "file `a.new`", "write a.new")
    crashes = [fault.parameters for run in aimed for fault in run.spec.faults if fault.family == "step"]
    assert {(one["point"], one["how"]) for one in crashes} == {
        ("after rename a.new", "power-loss"),
        ("sync .", "power-loss"),
    }
    assert {one["during"] for one in crashes} == {"service", "recovery"}
    assert all(run.spec.upgrade_from is None for run in aimed)


@pytest.mark.parametrize(("key", "word"), [("sync:.", "accepted"), ("sync:a.new", "failed")])
def test_an_accepted_line_silences_only_its_own_sync(compare, key, word):
    finding, _, _ = compare([REPLACE], [WITHOUT_DIRECTORY])
    section = Section("kv", CORRECT, Answer(summary="", findings=[finding]))
    [(_, suggested)] = summary.actions(section, finding)
    assert acceptance.LINE.fullmatch(suggested)["key"] == "sync:."
    acceptance.accept([acceptance.Acceptance("kv", key, None, "it is a cache")], "kv", finding)
    assert section.word == word


def test_the_summary_names_the_sync_and_the_line_that_accepts_it(compare):
    finding, _, _ = compare([REPLACE], [WITHOUT_DIRECTORY])
    sections = [Section("kv", CORRECT, Answer(summary="", findings=[finding]))]
    decision = Decision(ref="main", base="a", head="b", is_dirty=False, command="", sections=sections)
    assert decision.verdict == "invalid"
    shown = " ".join(line.text for line in terminal.lines(decision, Path()))
    assert mentions(shown, "vanished", "kv sync:. because", acceptance.FILE)


@pytest.mark.parametrize(
    ("fields", "stated", "faults", "time_limit"),
    [
        ({"nodes": 1}, set(), ["restart", "kill"], 7.5),
        ({"nodes": 3, "recovery_s": 2}, set(), ["restart", "kill"], 13.5),
        ({"nodes": 1, "time_limit": 60}, {"time_limit"}, ["restart", "kill"], 7.5),
        ({"nodes": 1, "time_limit": 0.6}, {"time_limit"}, [], 0.6),
    ],
)
def test_a_compared_run_fits_the_cluster_and_the_users_limit(fields, stated, faults, time_limit):
    base = RunSpec(bin="/bin/true", env="process", **fields)
    space = SearchSpace(base, ["g-set"], {"kill": ["kill:all"], "restart": ["restart:all"]}, stated=stated)
    spec = removed_syncs.compared_run(space, 1)
    assert ([fault.family for fault in spec.faults], spec.time_limit) == (faults, time_limit)


@pytest.mark.nightly
@pytest.mark.needs("git", "seccomp", "fuse")
@pytest.mark.parametrize(
    ("edit", "nemesis", "code", "words"),
    [
        (
            ("os.fsync(directory)  # after the rename", "pass"),
            "kill",
            1,
            ("vanished", "rename set.new"),
        ),
        (("os.fsync(file.fileno())", "pass"), "power-loss,kill", 1, ("New failure",)),
        (('"set.new"', '"next"'), "power-loss,kill", 0, ()),
    ],
    ids=["directory", "file", "renamed"],
)
def test_a_whole_gate(project, call, edit, nemesis, code, words):
    project.commit("", **{"client.py": SERVER})
    Path("client.py").write_text(SERVER.replace(*edit))
    called = call("gate", "--base=main", "--system=client.py", f"--nemesis={nemesis}", "--minutes=1")
    assert called.code == code, called
    assert mentions(project.result("summary.md"), *words)
    assert ("vanished" in project.result("summary.md")) == ("vanished" in words)
