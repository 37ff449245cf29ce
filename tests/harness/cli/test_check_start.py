"""Commands start quickly, because they import only what they need."""

import json
import subprocess
import sys

import pytest

from harness.cli import COMMANDS

SLOW = ("rich", "yaml", "fleet", "harness.sim", "harness.live", "harness.running", "harness.report")
PROGRAM = "import sys, splitbrain.__main__ as m; code = m.main(); print(*sys.modules); sys.exit(code)"


@pytest.mark.parametrize(
    ("read", "code", "unwanted"),
    [
        (1, 0, ("nodes", "workloads", "harness.diagnosis")),
        (2, 1, ("nodes.raft", "nodes.gossip", "nodes.bft")),
    ],
    ids=["valid", "invalid"],
)
def test_a_check_imports_no_protocol_or_simulator(tmp_path, read, code, unwanted):
    ops = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", None), ("ok", "read", read)]
    lines = [json.dumps({"process": 0, "type": kind, "f": f, "value": value}) for kind, f, value in ops]
    (history := tmp_path / "history.jsonl").write_text("\n".join(lines))
    command = [sys.executable, "-c", PROGRAM, "check", history, "--model", "cas-register"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == code, done
    modules = done.stdout.splitlines()[-1].split()
    assert "checkers.linearizability" in modules
    assert [name for name in modules if name.startswith(SLOW + unwanted)] == []


@pytest.mark.nightly_except("--help")
@pytest.mark.parametrize("flag", ["--help", "-h"])
def test_the_help_lists_all_commands_and_imports_none(flag):
    done = subprocess.run([sys.executable, "-c", PROGRAM, flag], capture_output=True, text=True, check=True)
    *text, modules = done.stdout.splitlines()
    assert {line.split()[0] for line in text if line.strip()} >= COMMANDS.keys()
    commands = tuple(f"harness.cli.{module}" for module in COMMANDS.values())
    unwanted = ("checkers", "nemeses", "nodes", "workloads", "numpy", *SLOW, *commands)
    bare = [sys.executable, "-c", "import sys, typer; print(*sys.modules)"]  # old versions import rich
    ours = set(modules.split()) - set(subprocess.check_output(bare, text=True).split())
    assert [name for name in ours if name.startswith(unwanted)] == []


def imported_by(*arguments, cwd):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True, check=False, cwd=cwd
    )
    assert done.returncode in (0, 2, 254), done
    return done.stdout.splitlines()[-1].split()


def test_a_test_parses_its_arguments_before_it_imports_a_run(tmp_path):
    unwanted = (
        "numpy",
        "asyncio",
        "checkers",
        "nodes.systems",
        "workloads.registry",
        "harness.planning.plan",
    )
    unwanted += tuple(name for name in SLOW if name != "yaml")
    assert [name for name in imported_by("test", "--help", cwd=tmp_path) if name.startswith(unwanted)] == []


@pytest.mark.parametrize(
    ("flags", "wanted"),
    [("--time-limit 0.1", "harness.report"), ("--system etcd --env sim", "harness.systems.etcd")],
)
def test_a_test_imports_neither_the_board_nor_other_systems(flags, wanted, tmp_path):
    modules = imported_by("test", *flags.split(), cwd=tmp_path)
    assert wanted in modules
    unwanted = ("fleet", "nodes.gossip", "nodes.bft", "harness.systems.redis", "checkers.collections.kafka")
    assert [name for name in modules if name.startswith(unwanted)] == []
