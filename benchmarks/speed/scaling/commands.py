"""The rows of the other commands, and of the API's functions that run tests."""

import json
import shutil
import subprocess
from functools import partial
from pathlib import Path

from benchmarks.earlier import ROOT
from benchmarks.speed.scaling.row import INVALID, Row

WITHOUT_A_ROW = {
    "bugs": "it runs a fixed campaign, like the row `run, failures`",
    "cluster": "it starts real nodes and waits for a person",
    "vm build": "it compiles a kernel, and has no input",
    "test --env docker, ssh, vm": "their cost is that of the nodes; see the benchmarks `overhead` and `guest`",
    "check --model counter, any amounts and timeouts": "that is a subset sum problem, which uses up any budget",
    "advise --prove": "it runs a fixed campaign, partly on real nodes",
}
PYTHON = 'python -P "$PROGRAMS"'


def write_campaign(directory: Path, runs: int, **fields: object) -> None:
    defaults = {"nodes": 3, "time_limit": 1, "quiet": 1, "rate": 30, **fields}
    campaign = {"name": "nightly", "defaults": defaults, "seeds": runs, "baseline": False, "keep": "all"}
    (directory / "campaign.yaml").write_text(json.dumps(campaign))


def write_protocol(directory: Path, _: int = 0) -> None:
    shutil.copy(ROOT / "examples/primary/primary.py", directory)


def write_repository(directory: Path, files: int) -> None:
    """Commit a protocol among many other files, and then make it acknowledge writes before they are durable."""
    write_protocol(directory)
    for number in range(files):
        source = directory / "src" / f"package{number // 50}" / f"module{number}.py"
        source.parent.mkdir(parents=True, exist_ok=True)
        source.write_text(
            "".join(f"def function{line}(x):\n    return x + {number}\n\n" for line in range(50))
        )
    (directory / ".gitignore").write_text("output.txt\n")
    git = ["git", "-c", "user.name=benchmark", "-c", "user.email=benchmark@example.org", "-c", "gc.auto=0"]
    for arguments in (["init", "-b", "main"], ["add", "."], ["commit", "-m", "Begin"]):
        subprocess.run([*git, *arguments], cwd=directory, check=True, capture_output=True)
    protocol = directory / "primary.py"
    protocol.write_text(protocol.read_text().replace("self.data.apply(record.body)", "del record"))


def write_plan(directory: Path, tasks: int) -> None:
    """Write tasks that each depend on the previous one and on an earlier one."""
    plan = [
        {
            "name": f"task{number}",
            "what": f"Implement part {number} and its tests",
            "after": sorted({f"task{number - 1}", f"task{number // 2}"}) if number else [],
        }
        for number in range(tasks)
    ]
    (directory / "plan.json").write_text(json.dumps(plan))


def write_tests(directory: Path, seeds: int) -> None:
    (directory / "test_raft.py").write_text(
        f"import pytest\nimport splitbrain\n\n@pytest.mark.splitbrain(seeds={seeds})\n"
        "def test_raft(seed):\n    splitbrain.run('raft', nodes=3, time_limit=1, rate=30, seed=seed).assert_valid()\n"
    )


def single_run(
    name: str,
    flags: str,
    sizes: tuple[int, int] = (1, 3),
    unit: str = "seconds",
    exit_code: int = 0,
    reason: str = "",
) -> Row:
    return Row(f"test {name}", f"splitbrain test --seed 1 {flags}", sizes, unit, exit_code, reason=reason)


def on_board(name: str, commands: str, sizes: tuple[int, int]) -> Row:
    script = f"splitbrain fleet up; {commands}; splitbrain fleet down --all --yes"
    return Row(name, script, sizes, "tasks", write=write_plan)


TIMED = "--time-limit $N --interval 1 --nemesis partition,kill"
RAFT = single_run("raft", f"{TIMED} --nodes 3")
STALE = single_run(
    "raft, stale reads",
    "--time-limit $N --interval 1 --nemesis partition --nodes 3 --bug short-read-quorum",
    exit_code=INVALID,
)
GOSSIP = single_run("gossip", f"{TIMED} --system gossip --workload lww-register --nodes 3")
BFT = single_run(
    "bft", "--time-limit $N --interval 1 --system bft --nodes 4 --rate 20 --nemesis byzantine:equivocate"
)
HYBRID = single_run("hybrid", f"{TIMED} --system hybrid --workload notes-tasks-locks --nodes 3 --rate 50")
CAMPAIGN = Row("run", "splitbrain run campaign.yaml --jobs 1", (1, 10), "runs", write=write_campaign)
FAILURES = Row(
    "run, failures",
    "splitbrain run campaign.yaml --jobs 1",
    (1, 3),
    "runs",
    INVALID,
    partial(write_campaign, bug="short-read-quorum", nemesis="partition", time_limit=3, rate=100),
)
BOARD = on_board(
    "fleet add, list, status, export",
    "splitbrain fleet add --file plan.json; splitbrain fleet list; splitbrain fleet status; "
    "splitbrain fleet export board.json",
    (10, 1_000),
)

ROWS = [
    RAFT,
    RAFT.then("check a run of raft", "splitbrain check latest"),
    RAFT.then("report a valid run", "splitbrain report latest"),
    RAFT.then("replay", "splitbrain replay latest"),
    RAFT.then("replay --messages", "splitbrain replay latest --messages"),
    STALE,
    STALE.then("check a failed run", "splitbrain check latest", INVALID),
    STALE.then("report a failed run", "splitbrain report latest"),
    STALE.then("export --issue", "splitbrain export latest --issue"),
    STALE.then("shrink", "splitbrain shrink latest --jobs 1"),
    GOSSIP,
    GOSSIP.then("check a run of gossip", "splitbrain check latest"),
    BFT,
    BFT.then("check a run of bft", "splitbrain check latest"),
    BFT.then("evidence verify", "splitbrain evidence verify store/latest/evidence.json"),
    HYBRID,
    HYBRID.then("check a run of hybrid", "splitbrain check latest"),
    single_run("many clients", "--nodes 3 --time-limit 2 --concurrency $N", (2, 50), "clients"),
    single_run("many nodes", "--nodes $N --time-limit 2", (1, 3), "nodes"),
    single_run(
        "high rate",
        "--nodes 3 --time-limit 1 --concurrency 50 --workload txn-list-append --rate $N",
        (20, 500),
        "per s",
    ),
    single_run(
        "processes", "--env process --nodes 1 --time-limit 1 --quiet 0.2 --rate $N", (20, 200), "per s"
    ),
    CAMPAIGN,
    CAMPAIGN.then("report a campaign", "splitbrain report latest"),
    CAMPAIGN.then("compare", "splitbrain compare nightly nightly --report out.html"),
    CAMPAIGN.then("serve", f"{PYTHON} serve"),
    CAMPAIGN.then("export --artifact", "splitbrain export --artifact results"),
    CAMPAIGN.then("prune", "splitbrain prune --max-mb 0"),
    FAILURES,
    FAILURES.then("known", "splitbrain known"),
    Row(
        "run --dry-run",
        "splitbrain run campaign.yaml --dry-run",
        (1, 500),
        "runs",
        write=partial(write_campaign, nemesis="partition,kill"),
    ),
    Row("hunt", "splitbrain hunt --seed 1 --jobs 1 --runs 0 --short-runs $N || test $? = 2", (1, 20), "runs"),
    Row(
        "gate",
        "splitbrain gate --base main --system primary.py --seed 1 --jobs 1",
        exit_code=INVALID,
        write=lambda directory, _: write_repository(directory, 1000),
    ),
    Row("init", "splitbrain init", (1, 300), "files", write=write_repository),
    Row("doctor", "splitbrain doctor --system raft --nodes 3 --workload register --nemesis kill"),
    Row(
        "mutate",
        "splitbrain mutate --system primary.py --sample 3 --short-runs 20 --cpu-seconds 0.2 --seed 1 --jobs 1 "
        "|| test $? = 2",  # a slow machine leaves mutants untried
        write=write_protocol,
    ),
    Row("list", "splitbrain list checkers"),
    Row("schema", "splitbrain schema"),
    Row("advise", "splitbrain advise --machines 9 --survive 2"),
    Row("vm name", "splitbrain vm name"),
    BOARD,
    BOARD.then(
        "fleet import, cancel, purge",
        "rm -r .fleet; splitbrain fleet import board.json; splitbrain fleet cancel task0 --dependents; "
        "splitbrain fleet purge; splitbrain fleet down --all --yes",
    ),
    on_board(
        "fleet work",
        "splitbrain fleet add --file plan.json; splitbrain fleet work --until-done -- true",
        (1, 10),
    ),
    on_board("api Fleet", f"{PYTHON} fleet", (2, 100)),
    Row("api run, messages, state", f"{PYTHON} run", (1, 3), "seconds"),
    Row("api hunt", f"{PYTHON} hunt", (2, 30), "runs", write=write_protocol),
    Row("api strategies", f"{PYTHON} strategies", (1, 50), "examples"),
    Row("pytest plugin", "python -m pytest -q test_raft.py", (1, 5), "seeds", write=write_tests),
]
